package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/redact"
)

// A journal passes the events of a probe's replicas on to its history.
type journal struct {
	d       *executor.Driver
	secrets *redact.Redactor
	work    *regexp.Regexp // matches the lines that are work; nil if none is
	tasks   *taskTracker   // nil unless the application has tasks

	mu       sync.Mutex // also guards the state of each replica
	advances func(history.Event) bool
}

// A state is what a replica has done so far.
type state struct {
	units, lines, exits int
	// failures counts the exits with an error.
	failures int
	// started is when its last process did, and asked when it last sent a request of its lock.
	started, asked time.Duration
	// progress is the time of its last unit of work, or of its exit if that counts as one.
	progress time.Duration
}

// A replica is a world.Client that supervises a program: while that is wanted, it starts it again whenever it has exited.
type replica struct {
	*journal
	state   state
	index   int
	host    world.Host
	command []string
	env     *environment
	delay   time.Duration // between an exit and the next start

	starting sync.Mutex // held while a process starts
	wanted   atomic.Bool
	wake     chan struct{}                // has room for one
	process  atomic.Pointer[live.Process] // the latest
	killed   atomic.Int64                 // when that was, or 0
}

// The times after which a service is started again, and a job or the load. A job's rivals must try late in its work too.
const restartDelay, repeatDelay = time.Second, 200 * time.Millisecond

// start makes the program run from now on.
func (r *replica) start() {
	r.wanted.Store(true)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Crash implements world.Client. The program stays down until start.
func (r *replica) Crash() {
	r.starting.Lock()
	defer r.starting.Unlock()
	r.wanted.Store(false)
	r.killed.Store(int64(r.d.Now()))
}

// Run implements world.Client.
func (r *replica) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
		for r.wanted.Load() && r.d.Err() == nil {
			if err := r.runOnce(ctx); err != nil {
				r.d.World().Fail(err)
			}
			r.d.Sleep(r.delay)
		}
	}
}

// portInUse matches what programs say if their port is taken.
var portInUse = regexp.MustCompile(`(?i)address already in use|EADDRINUSE`)

// runOnce runs one process, and notes its exit.
func (r *replica) runOnce(ctx context.Context) error {
	said := new(lastWords)
	p, err := r.launch(said)
	if p == nil {
		return err
	}
	defer context.AfterFunc(ctx, p.Kill)()
	<-p.Done()
	e := history.Event{Op: history.OpExit, Phase: history.OK, Detail: "exits"}
	if killed := r.killed.Load(); killed > 0 && p.Result() != nil {
		e.At, e.Phase, e.Detail = killed, history.Info, "is killed"
	} else if p.Result() != nil {
		e.Phase, e.Detail = history.Fail, strings.TrimSuffix(fmt.Sprintf("exits: %v: %v", p.Result(), said), ": ")
	}
	r.note(e)
	if e.Phase == history.Fail && portInUse.MatchString(p.Output()) {
		return setupError("the replicas collide on a port; give each its own with {free-port}, or turn that listener off%s", lastOutput("program", p))
	}
	return nil
}

// launch starts a process, unless none is wanted any more.
func (r *replica) launch(said *lastWords) (*live.Process, error) {
	r.starting.Lock()
	defer r.starting.Unlock()
	if !r.wanted.Load() {
		return nil, nil
	}
	command, variables := r.env.command(r.command...)
	if err := r.env.writePorts(); err != nil {
		return nil, err
	}
	r.note(history.Event{Op: history.OpStart, Phase: history.Info, Detail: "starts"})
	var keys redact.KeyFilter
	p, err := r.host.Start(command, variables, func(line string) {
		e := history.Event{Op: history.OpOutput, Phase: history.Info, Detail: keys.Line(line)}
		if r.tasks != nil && r.noteTask(0, line) != "" {
			return
		}
		if r.work != nil && r.work.MatchString(line) {
			e.Op = history.OpWork
		}
		if strings.TrimSpace(line) != "" {
			r.note(e)
			said.add(e.Detail)
		}
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, err
	} else if err != nil {
		return nil, setupError("%v"+reduced, err)
	}
	r.killed.Store(0)
	r.process.Store(p)
	r.d.Notify()
	return p, nil
}

// maxLines is how many lines of output are kept of each replica, and of the load.
const maxLines = 5000

// note adds an event of r to the history, at the current time unless it has one.
func (r *replica) note(e history.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At, e.Client = cmp.Or(e.At, int64(r.d.Now())), r.index
	// A program may print without end. Work that follows so closely adds nothing, nor does its later output.
	const workEvery, maxText = limits.WorkSlack / 10, 200
	s := &r.state
	switch e.Op {
	case history.OpStart:
		s.started = e.Time()
	case history.OpWork:
		if (e.Time() - s.progress).Abs() < workEvery {
			return
		}
		s.units++
	case history.OpOutput:
		s.lines++
		if s.lines > maxLines {
			return
		}
	case history.OpExit:
		s.exits++
		if e.Phase == history.Fail {
			s.failures++
		}
	case history.OpTask:
		if e.Phase == history.Invoke {
			s.units++
		}
	}
	if r.tasks != nil {
		r.tasks.log.Add(e)
	}
	if r.advances(e) {
		s.progress = max(s.progress, e.Time())
	}
	e.Detail = strings.ToValidUTF8(r.secrets.Slice(e.Detail, 0, min(len(e.Detail), maxText)), "")
	r.d.Note(e)
	r.d.Notify()
}

// status returns the state of r. A lock without a server counts as asked for when the program starts.
func (r *replica) status() state {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.d.HasServer() {
		r.state.asked = max(r.state.asked, r.state.started)
	}
	return r.state
}

// runs reports whether r has a process, or the children of one.
func (r *replica) runs() bool {
	r.starting.Lock() // a process may print before launch has stored it
	defer r.starting.Unlock()
	p := r.process.Load()
	if p == nil {
		return false
	}
	select {
	case <-p.Done():
		return false
	default:
		return true
	}
}

// unconnected reports whether r has a proxy, and has not used it.
func (r *replica) unconnected() bool { return r.d.HasServer() && !r.host.Connected() }

func setupError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", executor.ErrSetup, fmt.Sprintf(format, args...))
}

// lastOutput returns the last lines of p for an error message. p may be nil.
func lastOutput(whose string, p *live.Process) string {
	const shown = 8
	if p == nil || p.Output() == "" {
		return ""
	}
	lines := strings.Split(p.Output(), "\n")
	return "\nlast output of the " + whose + ":\n" + strings.Join(lines[max(0, len(lines)-shown):], "\n")
}
