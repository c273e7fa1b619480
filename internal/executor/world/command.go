package world

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/stall"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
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
	*stall.Process
	inspect func(pid int) // may be nil
}

// Close implements program.Transport.
func (p inspectedProcess) Close() {
	if p.inspect != nil {
		p.inspect(p.PID())
	}
	p.Process.Close()
}

// describeProgram starts a program with the additional variables env, and gets its description. If
// inspect is not nil, it is called before the program is told to exit.
func describeProgram(ctx context.Context, command []string, s subjects.Settings, env []string, inspect func(pid int)) (program.Description, error) {
	p, err := live.StartProcess(command, env...)
	if err != nil {
		return program.Description{}, err
	}
	stalls := stall.New(time.Now())
	defer stalls.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, describeTimeout,
		fmt.Errorf("the program did not answer %q within %s", protocol.Describe, describeTimeout))
	defer cancel()
	rt := live.NewRuntime(live.NewClock(stalls.Now, live.ClockConfig{}))
	return program.Describe(ctx, rt, inspectedProcess{stalls.Watch(p), inspect}, s)
}

// verifyClock starts a program once with an offset wall clock, and returns nil if that took effect. If the
// program reports its time, that decides. Otherwise its processes are inspected.
func verifyClock(ctx context.Context, command []string, s subjects.Settings) (err error) {
	clock, err := faketime.New()
	if err != nil {
		return faketime.Unsupportedf("%v", err)
	}
	defer func() { err = cmp.Or(err, clock.Close()) }()
	if err := clock.Set(faketime.TrialOffset); err != nil {
		return err
	}
	var inspectErr error
	from := time.Now()
	d, err := describeProgram(ctx, command, s, clock.Env(), func(pid int) { inspectErr = clock.Reaches(pid) })
	switch {
	case err != nil:
		return faketime.Unsupportedf("with an offset wall clock, %v", err)
	case d.Wall.IsZero():
		return inspectErr
	case faketime.Shows(d.Wall, faketime.TrialOffset, from, time.Now()):
		return nil
	}
	return cmp.Or(inspectErr, faketime.Unsupportedf("wall_ns in the program's description ignores libfaketime; it must be the wall clock, read on this host"))
}
