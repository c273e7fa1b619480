package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// Command returns a subject for a program that speaks the subject protocol (docs/reference/subject-protocol.md).
// It starts the program to get its name, capabilities and promises.
func Command(ctx context.Context, name string, command ...string) (subjects.Subject, error) {
	defaults := scenario.Scenario{}.WithDefaults().Settings(0)
	first, err := describeProgram(ctx, command, defaults, nil, nil)
	if err != nil {
		return subjects.Subject{}, fmt.Errorf("%s: %w", name, err)
	}
	var mu sync.Mutex
	var failed error
	known := map[subjects.Settings]history.Promises{}
	promises := func(s subjects.Settings) history.Promises {
		mu.Lock()
		defer mu.Unlock()
		p, ok := known[s]
		if !ok {
			d, err := describeProgram(context.WithoutCancel(ctx), command, s, nil, nil)
			failed = cmp.Or(failed, err)
			p, known[s] = d.Promises, d.Promises
		}
		return p
	}
	describeErr := func() error {
		mu.Lock()
		defer mu.Unlock()
		return failed
	}
	s := first.Subject(name)
	s.RealServer, s.Promises = true, promises
	s.Program = &subjects.Program{Command: command, Can: first.Can, DescribeErr: describeErr}
	s.Program.WallClockErr = sync.OnceValue(func() error { return verifyClock(context.WithoutCancel(ctx), command, defaults) })
	return s, nil
}

// describeTimeout bounds the wait for a description, even if the program is starved of CPU time
// throughout.
const describeTimeout = 2 * time.Minute

// inspectedProcess is a process that is inspected before it is closed.
type inspectedProcess struct {
	*watchedProcess
	inspect func(pid int) // may be nil
}

// Close implements program.Transport.
func (p inspectedProcess) Close() {
	if p.inspect != nil {
		p.inspect(p.PID())
	}
	p.watchedProcess.Close()
}

// describeProgram starts a program with the additional variables env, and gets its description. If
// inspect is not nil, it is called before the program is told to exit.
func describeProgram(ctx context.Context, command []string, s subjects.Settings, env []string, inspect func(pid int)) (program.Description, error) {
	p, err := live.StartProcess(command, env...)
	if err != nil {
		return program.Description{}, err
	}
	began := time.Now()
	stalls := stallMonitor{now: func() time.Duration { return time.Since(began) }}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithTimeoutCause(ctx, describeTimeout,
		fmt.Errorf("the program did not answer %q within %s", protocol.Describe, describeTimeout))
	defer cancel()
	rt := live.NewRuntime(live.NewClock(stalls.now, live.ClockConfig{}))
	return program.Describe(ctx, rt, inspectedProcess{stalls.watchProcess(ctx, watchers.Go, p), inspect}, s)
}

// programState tracks the successive processes of a client whose subject is a program. A fault that
// outlasts one process affects the next one too.
type programState struct {
	described *subjects.Program
	// fakeClock is set, before the first launch, if the client will get wall-clock faults. Other
	// clients run without libfaketime.
	fakeClock bool
	// lane says in which shared process the client's next incarnation runs, if it shares one.
	lane lane

	mu      sync.Mutex
	process *live.Process // the current one, or the last
	client  *program.Client
	earlier []string // see Outcome.Earlier
	stops   int
	stopped []*live.Process // by the present pause; a client that was closed moves to another
	skew    protocol.ClockSkew
	wall    *faketime.Clock // nil unless the wall clock is set from outside
	wallErr error           // the first failure to set it
}

// launch implements machine.
func (in *incarnation) launch(env subjects.Env) (subjects.Locker, error) {
	if in.slot.run.pool != nil {
		return in.join(env)
	}
	described := in.slot.run.subject.Program
	clockEnv, err := in.slot.program.clockEnv()
	if err != nil {
		return nil, err
	}
	process, err := live.StartProcess(described.Command, clockEnv...)
	if err != nil {
		return nil, err
	}
	link := in.slot.run.stalls.watchProcess(in.slot.run.ctx, in.slot.run.background.Go, process)
	c := program.Start(env, link, described.Can)
	p := &in.slot.program
	p.mu.Lock()
	defer p.mu.Unlock()
	if in.killed { // the client crashed meanwhile
		process.Kill()
		return c.Locker(), nil
	}
	in.process, p.process, p.client = process, process, c
	p.stopIfPaused()
	c.SetClock(p.skew)
	return c.Locker(), nil
}

// join is like launch, in a shared process.
func (in *incarnation) join(env subjects.Env) (subjects.Locker, error) {
	p := &in.slot.program
	p.mu.Lock()
	lane := p.lane
	p.lane.successor = !lane.successor && lane.client == 0 // what a crashed client leaves in its process must not reach the next
	p.mu.Unlock()
	s, err := in.slot.run.pool.join(in.slot.run, lane)
	if err != nil {
		return nil, err
	}
	c := program.Start(env, s, p.described.Can)
	p.mu.Lock()
	defer p.mu.Unlock()
	if in.killed { // the client crashed meanwhile
		s.Close()
		return c.Locker(), nil
	}
	in.seat, p.process, p.client, p.wall, p.earlier = s, s.host.Process, c, s.host.wall, s.earlier
	p.stopIfPaused()
	return c.Locker(), nil
}

// killProgram kills the incarnation's process, if it has one, and any that it is launching. If it shares
// one, the caller must close the seat once the connections are cut.
func (in *incarnation) killProgram() *seat {
	p := &in.slot.program
	p.mu.Lock()
	process, s := in.process, in.seat
	in.killed = true
	p.mu.Unlock()
	if process != nil {
		process.Kill()
	}
	return s
}

// ownProcess returns the client's current process, or nil.
func (p *programState) ownProcess() *live.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process
}

// stop stops the client's process until resume.
func (p *programState) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops++
	p.stopIfPaused()
}

// stopIfPaused stops the current process during a pause. p.mu must be held.
func (p *programState) stopIfPaused() {
	if p.stops > 0 && p.process != nil && !slices.Contains(p.stopped, p.process) {
		p.process.Stop()
		p.stopped = append(p.stopped, p.process)
	}
}

func (p *programState) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops--
	if p.stops > 0 {
		return
	}
	for _, process := range p.stopped {
		process.Continue()
	}
	p.stopped = nil
}

// startPrograms prepares the clients of a subject that is a program. They all use the host's monotonic
// clock, so that the times that programs report are comparable.
func (l *liveRun) startPrograms() error {
	if failed := l.subject.Program.DescribeErr; failed != nil && failed() != nil {
		return failed()
	}
	boot, ok := protocol.Monotonic()
	if !ok {
		boot = time.Duration(l.choices.Choose("boot", uint64(time.Hour)))
	}
	for _, s := range l.slots {
		s.program.described = l.subject.Program
		s.program.lane.client = s.index
		s.program.fakeClock = s.program.fakeClock || slices.Contains(l.skewed, s.index) || skewsWall(l.scenario.Plan, s.index)
		s.clock = live.NewClock(l.now, live.ClockConfig{Now: boot, Wall: time.Duration(l.started.UnixNano())})
		in, err := s.prepareProgram()
		if err != nil {
			return fmt.Errorf("client c%d: %w", s.index, err)
		}
		s.install(in)
	}
	return nil
}

// prepareProgram returns an incarnation whose program makes its own connections.
func (s *slot) prepareProgram() (*incarnation, error) {
	library, err := s.openLibrary(s.access)
	if err != nil {
		return nil, err
	}
	return &incarnation{
		slot: s, runtime: live.NewRuntime(s.clock), store: live.NewStore(subjects.CASOnly(noStore{}), s.faults), library: library,
		disconnect: func() {}, done: make(chan struct{}),
	}, nil
}
