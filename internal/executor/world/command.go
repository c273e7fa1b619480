package world

// This file turns a command line into a subject, by starting the program and asking it to describe
// its lock.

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
	"github.com/lockproof/lockproof/locktest/subject"
)

// Command returns a subject with the given name for a program that speaks the subject protocol
// (docs/reference/subject-protocol.md). The argument "command" is the executable and its arguments.
//
// Command starts the program once and asks it to describe its lock. Some questions cannot be
// answered from that description. So the returned subject starts the program again to answer each
// of these, and remembers the answer:
//
//   - What does the lock promise with certain lease settings?
//   - Can the program's wall clock be offset?
func Command(ctx context.Context, name string, command ...string) (subjects.Subject, error) {
	defaults := scenario.Scenario{}.WithDefaults().Settings(0)
	first, err := describeProgram(ctx, command, defaults, nil, nil)
	if err != nil {
		return subjects.Subject{}, fmt.Errorf("%s: %w", name, err)
	}
	// The promises depend on the lease settings, so "known" caches them for each value of the
	// settings. Subject.Promises cannot return an error, so "failed" keeps the first error for
	// Program.DescribeErr to report. mu guards both variables.
	var mu sync.Mutex
	var failed error
	known := map[subject.Settings]history.Promises{}
	promises := func(s subject.Settings) history.Promises {
		mu.Lock()
		defer mu.Unlock()
		p, ok := known[s]
		if !ok {
			d, err := describeProgram(context.WithoutCancel(ctx), command, s, nil, nil)
			failed = cmp.Or(failed, err)
			p = d.Promises
			known[s] = p
		}
		return p
	}
	describeErr := func() error {
		mu.Lock()
		defer mu.Unlock()
		return failed
	}
	s := first.Subject(name)
	s.RealServer = true
	s.Promises = promises
	s.Program = &subjects.Program{Command: command, Can: first.Can, DescribeErr: describeErr}
	s.Program.WallClockErr = sync.OnceValue(func() error {
		return verifyClock(context.WithoutCancel(ctx), command, defaults)
	})
	return s, nil
}

// describeTimeout is the longest time that describeProgram waits for a program's description.
// program.Describe has a shorter timeout, but that one does not count time in which the program is
// starved of CPU time. On an overloaded host it might therefore never expire.
const describeTimeout = 2 * time.Minute

// An inspectedProcess is a program.Transport with a hook. Its method Close first calls the hook,
// which can examine the process while the process is still running.
type inspectedProcess struct {
	*stall.Process
	// inspect is called with the process. It may be nil.
	inspect func(*live.Process)
}

// Close implements program.Transport.
func (p inspectedProcess) Close() {
	if p.inspect != nil {
		p.inspect(p.Process.Process)
	}
	p.Process.Close()
}

// describeProgram starts a program, asks it to describe its lock for the settings s, and makes it
// exit. env has additional environment variables. If the function "inspect" is not nil, it is
// called with the process before the program is told to exit.
func describeProgram(
	ctx context.Context, command []string, s subject.Settings, env []string, inspect func(*live.Process),
) (program.Description, error) {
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

// verifyClock returns nil if the wall clock of a program can be offset, and otherwise an error that
// says why not. The offset comes from libfaketime, a library that is loaded into a process to
// change the time that the process reads. That does not work for every program, so verifyClock
// starts the program once with an offset clock.
//
// If the program's description includes a reading of its wall clock, that reading must show the
// offset. If there is no reading, verifyClock instead checks with faketime.Clock.Reaches that all
// of the program's processes use libfaketime.
func verifyClock(ctx context.Context, command []string, s subject.Settings) (err error) {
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
	d, err := describeProgram(ctx, command, s, clock.Env(), func(p *live.Process) { inspectErr = clock.Reaches(p.PID(), p.Group()...) })
	switch {
	case err != nil:
		return faketime.Unsupportedf("with an offset wall clock, %v", err)
	case d.Wall.IsZero():
		return inspectErr
	case faketime.Shows(d.Wall, faketime.TrialOffset, from, time.Now()):
		return nil
	}
	return cmp.Or(inspectErr, faketime.Unsupportedf(
		"wall_ns in the program's description ignores libfaketime; it must be the wall clock, read on this host"))
}
