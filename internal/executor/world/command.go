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
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/live/stall"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Command returns a subject with the given name for a program that speaks the subject protocol
// (docs/reference/subject-protocol.md). The command argument is the executable and its arguments.
//
// Command starts the program once and asks it to describe its lock. Some questions cannot be
// answered from that description. So the returned subject starts the program again to answer each
// of these, unless ctx has ended, and remembers the answer:
//
//   - What does the lock promise with certain lease settings?
//   - Can the program's wall clock be offset?
//
// The backend k decides which variables the program inherits.
func Command(ctx context.Context, k backend.Kind, name string, command ...string) (subjects.Subject, error) {
	defaults := scenario.Scenario{}.WithDefaults().Settings(0)
	first, err := describeProgram(ctx, k, command, defaults, nil)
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
			d, err := describeProgram(ctx, k, command, s, nil)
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
		return verifyClock(ctx, k, command, defaults)
	})
	return s, nil
}

// describeTimeout is the longest time that describeProgram waits for a program's description.
// program.Describe has a shorter timeout, but that one does not count time in which the program is
// starved of CPU time. On an overloaded host it might therefore never expire.
const describeTimeout = 2 * time.Minute

// describeProgram starts a program, asks it to describe its lock for the settings s, and makes it
// exit. If the clock is nil, the program has the host's.
func describeProgram(ctx context.Context, k backend.Kind, command []string, s subject.Settings, clock *faketime.Clock) (program.Description, error) {
	p, err := live.Launcher{Clock: clock, Env: k.Environ()}.StartProcess(command)
	if err != nil {
		return program.Description{}, err
	}
	stalls := stall.New(time.Now())
	defer stalls.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, describeTimeout,
		fmt.Errorf("the program did not answer %q within %s", protocol.Describe, describeTimeout))
	defer cancel()
	rt := live.NewRuntime(live.NewClock(stalls.Now, live.ClockConfig{}))
	return program.Describe(ctx, rt, stalls.Watch(p), s)
}

// verifyClock returns nil if the wall clock of a program can be offset, and otherwise an error that
// says why not. It starts the program once with an offset clock. If the program's description includes
// a reading of its wall clock, that reading must show the offset. It does not if the command only talks
// to the real program, as "docker run" and "ssh" do.
func verifyClock(ctx context.Context, k backend.Kind, command []string, s subject.Settings) error {
	clock, err := faketime.New()
	if err != nil {
		return err
	}
	if err := clock.Set(faketime.TrialOffset); err != nil {
		return err
	}
	from := time.Now()
	d, err := describeProgram(ctx, k, command, s, clock)
	switch {
	case err != nil:
		return faketime.Unsupportedf("with an offset wall clock, %v", err)
	case clock.Err() != nil:
		return clock.Err()
	case !d.Wall.IsZero() && !faketime.Shows(d.Wall, faketime.TrialOffset, from, time.Now()):
		return faketime.Unsupportedf("wall_ns in the program's description ignores an offset; " +
			"it must be the wall clock, read by the command's own process or by one that it starts")
	}
	return nil
}
