package random

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// simulateWith simulates s with any subject, in a world that preempts tasks as sim.Config.PreemptEvery says.
func simulateWith(s scenario.Scenario, subject subjects.Subject, preemptEvery int) (*executor.Result, error) {
	subject.Name, subject.Preemptible, s.World = s.Subject, true, &scenario.Variant{PreemptEvery: preemptEvery}
	return Runner{}.Run(context.Background(), subject, s)
}

// lockerFunc adapts a function to subject.Locker.
type lockerFunc func(context.Context) (subject.Lease, error)

func (f lockerFunc) Acquire(ctx context.Context, _ string, _ subject.Options) (subject.Lease, error) {
	return f(ctx)
}

func TestSubjectFailureIsError(t *testing.T) {
	cause := errors.New("subject failed")
	outside := make(chan struct{})
	t.Cleanup(func() { close(outside) })
	for name, c := range map[string]struct {
		make func(subject.Env) (subject.Locker, error)
		want error
	}{
		"refuses its settings": {func(subject.Env) (subject.Locker, error) { return nil, cause }, cause},
		"panics in New":        {func(subject.Env) (subject.Locker, error) { panic(cause) }, cause},
		"panics in Acquire": {func(subject.Env) (subject.Locker, error) {
			return lockerFunc(func(context.Context) (subject.Lease, error) { panic(cause) }), nil
		}, cause},
		"panics in a task": {func(e subject.Env) (subject.Locker, error) {
			return lockerFunc(func(ctx context.Context) (subject.Lease, error) {
				e.Runtime.Go(func() { panic(cause) })
				return nil, e.Runtime.Sleep(ctx, time.Second)
			}), nil
		}, cause},
		"blocks outside of the world": {func(subject.Env) (subject.Locker, error) {
			return lockerFunc(func(context.Context) (subject.Lease, error) {
				<-outside
				return nil, cause
			}), nil
		}, sim.ErrStuck},
	} {
		t.Run(name, func(t *testing.T) {
			s := fixture.Short(t, reference.Name, "none")
			s.Clients = 2
			runner := Runner{}
			if c.want == sim.ErrStuck {
				runner.StuckAfter = 50 * time.Millisecond
			}
			r, err := runner.Run(t.Context(), subjects.Subject{Name: s.Subject, New: c.make}, s)
			if err == nil && r.Stuck != "" {
				err = sim.ErrStuck
			}
			if !errors.Is(err, c.want) {
				t.Errorf("error %v, want %v", err, c.want)
			}
		})
	}
}

func TestIndefiniteAcquireEndsProcess(t *testing.T) {
	refusal := errors.New("unknown outcome")
	s := fixture.Short(t, reference.Name, "none")
	s.Clients = 1
	r, err := simulateWith(s, subjects.Subject{New: func(e subject.Env) (subject.Locker, error) {
		return lockerFunc(func(ctx context.Context) (subject.Lease, error) {
			_ = e.Runtime.Sleep(ctx, time.Second)
			return nil, refusal
		}), nil
	}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	processes := map[int]bool{}
	for _, e := range r.History {
		if e.Phase != history.Info {
			continue
		}
		if processes[e.Process] {
			t.Errorf("process %d continued after an acquire with an unknown outcome", e.Process)
		}
		processes[e.Process] = true
	}
	if len(processes) == 0 {
		t.Error("no acquire was recorded with an unknown outcome")
	}
	if err := linearizability.Validate(r.Params, r.History); err != nil {
		t.Error(err)
	}
}

// clockedLease reads the clock in ValidUntil, where a task can be preempted and then paused.
type clockedLease struct {
	until time.Duration
	env   subject.Env
}

func (l *clockedLease) Token() uint64                 { return 1 }
func (l *clockedLease) Lost() context.Context         { return context.Background() }
func (l *clockedLease) Release(context.Context) error { return nil }

func (l *clockedLease) ValidUntil() (time.Duration, bool) {
	l.env.Runtime.Now()
	return l.until, true
}

func TestExpiryIsRecordedWhileHolderIsPreempted(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.Clients = 1
	r, err := simulateWith(s, subjects.Subject{New: func(e subject.Env) (subject.Locker, error) {
		return lockerFunc(func(context.Context) (subject.Lease, error) {
			return &clockedLease{e.Observe.(*call.Client).Node().Local() + 1, e}, nil
		}), nil
	}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	granted := map[int64]int64{}
	for _, e := range r.History {
		if e.Op == history.OpAcquire {
			granted[e.Grant] = e.At
		} else if e.Op == history.OpExpire && e.At != granted[e.Grant]+1 {
			t.Errorf("a lease of 1ns expired after %dns", e.At-granted[e.Grant])
		}
	}
	if len(granted) < 3 {
		t.Error("too few grants")
	}
}

// This error used to be swallowed, and the run never ended.
func TestSubjectRestartFailureEndsRun(t *testing.T) {
	refused := errors.New("not twice")
	tested, err := registry.Find(reference.Name)
	if err != nil {
		t.Fatal(err)
	}
	open, made := tested.New, 0
	tested.New = func(env subject.Env) (subject.Locker, error) {
		if made++; made > 3 {
			return nil, refused
		}
		return open(env)
	}
	s := scenario.Scenario{Clients: 3}.WithDefaults()
	s.Plan = fault.Plan{{Effect: fault.Crash, Start: time.Second}}
	if _, err := simulateWith(s, tested, 0); !errors.Is(err, refused) {
		t.Errorf("the run ended with %v, want %v", err, refused)
	}
}
