package replica

// This file supervises one replica. It starts the replica's processes, and turns their output and
// their exits into events of the history.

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
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A journal holds what the replicas of one probe share in order to write events to the probe's
// history.
type journal struct {
	// d is the executor's driver, which keeps the probe's clock and history, and injects faults.
	d *executor.Driver
	// secrets masks the passwords and keys in text that goes into the history.
	secrets *redact.Redactor
	// hooks are the parts of the probe that the workload supplies.
	hooks Hooks

	// mu guards Replica.state in every replica. It is also held during each call of
	// hooks.Event. See Group.Lock.
	mu sync.Mutex
	// recent has the last lines that the replicas have printed, and is guarded by mu; see remember.
	recent []string
}

// A State sums up what a replica has done so far, in all its processes. Times count from the start of
// the probe, and are 0 if the event has not happened yet.
type State struct {
	// Units counts the units of work, or, in an application with tasks, the tasks that the replica
	// has begun.
	Units int
	// Done counts the tasks that the replica has ended.
	Done int
	// Lines counts the lines of output that are not work.
	Lines int
	// Exits counts the processes that have ended, for any reason.
	Exits int
	// Failures counts the processes that have exited with an error.
	Failures int
	// Started is when the replica's latest process started.
	Started time.Duration
	// Asked is when the replica last sent one of the lock's requests, or when the server last pushed
	// a message to it.
	Asked time.Duration
	// Progress is when the replica last did a unit of work or began a task.
	Progress time.Duration
}

// A Replica supervises one copy of the application, much as systemd would. After a call of Start
// the application is "wanted", and the replica starts a new process whenever the previous process
// has exited. Replica implements world.Client.
type Replica struct {
	*journal
	state   State         // guarded by journal.mu
	index   int           // the replica's client number in the history and in the log of requests
	host    world.Host    // starts processes so that the replica's faults reach them
	command []string      // the application and its arguments, with the placeholders still in them
	env     *environment  // the values of the placeholders, and the application's variables
	delay   time.Duration // the time from the exit of a process to the start of the next process
	backoff time.Duration // what is added to the delay for every two processes in a row that have not worked

	// startMu is held while a process starts, and Crash waits for it. Otherwise a crash fault could
	// come when a start is under way but there is no process to kill yet, and the new process would
	// survive the fault.
	startMu sync.Mutex
	// wanted reports whether the application should run. Clearing it prevents the next start, but
	// does not end the current process.
	wanted atomic.Bool
	// wake tells Run that r.wanted has been set. It has a buffer of one, so that no signal
	// is lost.
	wake chan struct{}
	// process is the latest process, which may have exited. It is nil before the first start.
	process atomic.Pointer[live.Process]
	// failed is the latest process that has failed, or nil.
	failed atomic.Pointer[live.Process]
	// killedAt is the time at which a crash fault killed the latest process, in nanoseconds since the
	// start of the probe. It is 0 if the process has not been killed.
	killedAt atomic.Int64
}

const (
	// RestartDelay is the time from the exit of a service to its next start.
	RestartDelay = time.Second
	// repeatDelay is the time from the exit of a job, or of the load, to its next start. It is short
	// because a job may try the lock only once, and exit if the lock is held. For example, c0 works,
	// and c1 is refused and exits. Then c0's lease expires, although c0 is still working. That bug
	// shows only if c1 starts again and takes the lock before c0 has finished.
	repeatDelay = 200 * time.Millisecond
	// maxBackoffs limits the growth of that time for a job that is stuck, whose restarts would keep the CPUs busy.
	maxBackoffs = 15
)

// Start asks Run to start the application, and to restart it after each exit. It does not wait for
// the process to start.
func (r *Replica) Start() {
	r.wanted.Store(true)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// KeepDown prevents the next start of the application, until Start is called. It does not end the
// current process.
func (r *Replica) KeepDown() { r.wanted.Store(false) }

// Wanted reports whether the application is meant to run, and so is restarted after an exit.
func (r *Replica) Wanted() bool { return r.wanted.Load() }

// Index returns the replica's client number in the history and in the log of requests.
func (r *Replica) Index() int { return r.index }

// Name returns the value of the placeholder {name} in the replica's command.
func (r *Replica) Name() string { return fmt.Sprintf("replica-%d", r.index) }

// Crash implements world.Client. The world calls it just before it kills the replica's process. The
// application then stays down until Start is called.
func (r *Replica) Crash() {
	r.startMu.Lock()
	defer r.startMu.Unlock()
	r.wanted.Store(false)
	r.killedAt.Store(int64(r.d.Now()))
}

// Run implements world.Client. It runs one process after another whenever the application is wanted,
// until ctx ends.
func (r *Replica) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-r.wake:
		case <-ctx.Done():
		}
		for idle := 0; r.wanted.Load() && r.d.Err() == nil; idle++ {
			units := r.Status().Units
			if err := r.runOnce(ctx); err != nil {
				r.d.World().Fail(err)
			}
			if r.Status().Units > units {
				idle = 0
			}
			r.d.Sleep(r.delay + time.Duration(min(idle/2, maxBackoffs))*r.backoff)
		}
	}
}

// portInUse matches the error that an application prints if it cannot listen on a port because the
// port is taken.
var portInUse = regexp.MustCompile(`(?i)address already in use|EADDRINUSE`)

// runOnce starts one process, waits for its exit, and adds the exit to the history. It returns an
// error only if the probe cannot go on; a process that fails is merely recorded.
func (r *Replica) runOnce(ctx context.Context) error {
	said := new(lastwords.Log)
	p, err := r.launch(said)
	if p == nil {
		return err
	}
	defer context.AfterFunc(ctx, p.Kill)()
	<-p.Done()
	if errors.Is(p.Result(), live.ErrTooMuchOutput) {
		return refuseOutput("the program", p.Result())
	}
	e := history.Event{Op: history.OpExit, Phase: history.OK, Detail: "exits"}
	if killed := r.killedAt.Load(); killed > 0 && p.Result() != nil {
		// A fault has killed the process, so the exit is not the application's failure.
		e.At = killed
		e.Phase = history.Info
		e.Detail = "is killed"
	} else if p.Result() != nil {
		r.failed.Store(p)
		e.Phase = history.Fail
		e.Detail = strings.TrimSuffix(fmt.Sprintf("exits: %v: %v", p.Result(), said.Message()), ": ")
	}
	r.Note(e)
	if e.Phase == history.Fail && portInUse.MatchString(p.Output()) {
		return setupError("the replicas collide on a port; give each its own with {free-port}, or turn that listener off%s",
			lastOutput("program", p))
	}
	return nil
}

// launch starts a process. If the application is no longer wanted, launch returns neither a process
// nor an error.
//
// Each line that the process prints goes to hooks.Line. If the hook asks for the line to be
// recorded, and the line is not blank, the line is added to the history and passed to said.Add.
func (r *Replica) launch(said *lastwords.Log) (*live.Process, error) {
	r.startMu.Lock()
	defer r.startMu.Unlock()
	if !r.wanted.Load() {
		return nil, nil
	}
	command, variables := r.env.command(r.command...)
	if err := r.env.writePorts(); err != nil {
		return nil, err
	}
	r.Note(history.Event{Op: history.OpStart, Phase: history.Info, Detail: "starts"})
	// A private key spans several lines, so masking it takes a filter that sees all lines in order.
	var keys redact.KeyFilter
	p, err := r.host.Start(command, variables, func(line string) {
		text := child.Head(keys.Line(line))
		r.remember(text)
		if op, record := r.hooks.Line(r, line); record && strings.TrimSpace(line) != "" {
			r.Note(history.Event{Op: op, Phase: history.Info, Detail: text})
			said.Add(text)
		}
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, err
	} else if err != nil {
		return nil, setupError("%v"+EnvironmentNote, err)
	}
	r.killedAt.Store(0)
	r.process.Store(p)
	r.d.Notify()
	return p, nil
}

// MaxLines is how many lines of ordinary output are kept for each replica, and for the load. An
// application may print without end, so later lines are dropped.
const MaxLines = 5000

// Note adds an event of r to the history, and updates r.state. If e.At is 0, the event gets the
// current time. To keep the history small, Note drops a unit of work that closely follows the
// previous unit, and any output beyond MaxLines.
func (r *Replica) Note(e history.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.At = cmp.Or(e.At, int64(r.d.Now()))
	e.Client = r.index
	// workEvery is the least time between two recorded units of work. The time of a unit is accurate
	// only to within limits.WorkSlack, because a line of output takes time to be written and read. So
	// units that are much closer together than that would tell the checker nothing new.
	const workEvery = limits.WorkSlack / 10
	// maxText is how many bytes of an event's text are kept.
	const maxText = 200
	s := &r.state
	switch e.Op {
	case history.OpStart:
		s.Started = e.Time()
	case history.OpWork:
		if (e.Time() - s.Progress).Abs() < workEvery {
			return
		}
		s.Units++
	case history.OpOutput:
		s.Lines++
		if s.Lines > MaxLines {
			return
		}
	case history.OpExit:
		s.Exits++
		if e.Phase == history.Fail {
			s.Failures++
		}
	case history.OpTask:
		if e.Phase == history.Invoke {
			s.Units++
		} else {
			s.Done++
		}
	}
	if r.hooks.Event != nil {
		r.hooks.Event(e)
	}
	if e.Op == history.OpWork || e.Op == history.OpTask && e.Phase == history.Invoke {
		s.Progress = max(s.Progress, e.Time())
	}
	e.Detail = strings.ToValidUTF8(r.secrets.Slice(e.Detail, 0, min(len(e.Detail), maxText)), "")
	r.d.Note(e)
	r.d.Notify()
}

// Status returns a copy of r.state.
func (r *Replica) Status() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Without a server, the application may take its lock in a way that leaves no request in the log.
	// Asked would then stay 0, and a script that waits for the replica to ask for the lock would wait
	// in vain. So count the start of a process as asking.
	if !r.d.HasServer() {
		r.state.Asked = max(r.state.Asked, r.state.Started)
	}
	return r.state
}

// StatusLocked returns a copy of r.state to a caller that holds Group.Lock. Unlike Status, it does
// not count a start as asking for the lock.
func (r *Replica) StatusLocked() State { return r.state }

// Runs reports whether the latest process of r is still running. There is one exception. The effect
// fault.KillMain kills that process, but not its children. After such a fault, Runs keeps returning
// true until the children have exited too.
func (r *Replica) Runs() bool {
	// If the launch method is starting a process, wait until it has stored the process in
	// r.process. Otherwise Runs could return false although the new process is already working.
	r.startMu.Lock()
	defer r.startMu.Unlock()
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

// Unconnected reports whether r has a proxy to the server, but none of its processes has ever
// connected to the proxy.
func (r *Replica) Unconnected() bool { return r.d.HasServer() && !r.host.Connected() }

// setupError returns an error that blames the user's command or flags, rather than the application's
// lock. It wraps executor.ErrSetup.
func setupError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", executor.ErrSetup, fmt.Sprintf(format, args...))
}

// refuseOutput returns the set-up error for a command that has printed too much.
func refuseOutput(who string, err error) error {
	return setupError("%s prints %v; let it log less, or to a file in {dir}", who, err)
}

// lastOutput returns the last lines that p has printed, for the end of an error message. The lines
// get the heading "last output of the X", where X is the source. The result is "" if p is
// nil or has printed nothing.
func lastOutput(source string, p *live.Process) string {
	if p == nil {
		return ""
	}
	return p.Quote(source)
}
