package executor_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/sim"
)

// A runFunc plays a generator in a world that has a plan of faults.
type runFunc func(context.Context, fault.Plan, func(*executor.Driver) error) error

// inBothWorlds calls test with a function that plays a generator: in the simulator, and on the memory store.
func inBothWorlds(t *testing.T, test func(*testing.T, runFunc)) {
	on := func(t *testing.T, name string) {
		test(t, func(ctx context.Context, plan fault.Plan, play func(*executor.Driver) error) error {
			lab := executor.Lab{Backends: []backend.Kind{backend.Memory()}}
			s := scenario.Scenario{Backend: name, Clients: 2, TTL: scenario.Duration(time.Second), Duration: scenario.Duration(3 * time.Second), Plan: plan}
			return errors.Join(lab.Run(ctx, executor.RunSpec{Subject: reference.Subject(), Scenario: s.WithDefaults(), Play: play}), lab.Close())
		})
	}
	t.Run("simulated", func(t *testing.T) { on(t, scenario.BackendSim) })
	t.Run("live", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { on(t, "memory") }) })
}

// outline returns the grants, faults and crashes of a history.
func outline(h history.Events) string {
	var all []string
	for _, e := range h {
		if e.Op == history.OpFault || e.Op == history.OpCrash || e.Op == history.OpAcquire && e.Phase == history.OK {
			all = append(all, fmt.Sprintf("c%d %v %v", e.Client, e.Op, e.Phase))
		}
	}
	return strings.Join(all, ", ")
}

func TestGeneratorGivesSameHistoryInBothWorlds(t *testing.T) {
	inBothWorlds(t, func(t *testing.T, run runFunc) {
		var got string
		err := run(t.Context(), nil, func(d *executor.Driver) error {
			name := d.NewLock()
			d.Acquire(0, name).Wait(time.Minute)
			heal, err := d.Inject(fault.Fault{Effect: fault.Partition}, nil)
			if err != nil {
				return err
			}
			d.Acquire(1, name).Wait(time.Minute)
			err = heal()
			got = outline(d.Record(0, []string{name}, false).History)
			return err
		})
		if want := "c0 acquire ok, c0 fault invoke, c1 acquire ok, c0 fault ok"; err != nil || got != want {
			t.Errorf("history %q, %v; want %q", got, err, want)
		}
	})
}

func TestPlanRestartsTasks(t *testing.T) {
	inBothWorlds(t, func(t *testing.T, run runFunc) {
		crash := fault.Fault{Effect: fault.Crash, Start: time.Second, Duration: time.Second}
		var once, always atomic.Int32
		var r *executor.Result
		err := run(t.Context(), fault.Plan{crash}, func(d *executor.Driver) error {
			d.Once(0, func(context.Context, *call.Client) { once.Add(1) })
			d.Always(0, func(context.Context, *call.Client) { always.Add(1) })
			d.Sleep(d.PlayPlan(0) - d.Now())
			r = d.Record(0, nil, false)
			return nil
		})
		if err != nil || once.Load() != 1 || always.Load() != 2 {
			t.Fatalf("the tasks ran %d and %d times, %v; want 1 and 2", once.Load(), always.Load(), err)
		}
		if want := []sim.Firing{{Fault: crash, At: crash.Start, Until: crash.End()}}; !slices.Equal(r.Firings, want) {
			t.Errorf("faults %v, want %v", r.Firings, want)
		}
	})
}

func TestInterruptEndsWaits(t *testing.T) {
	inBothWorlds(t, func(t *testing.T, run runFunc) {
		interrupt := errors.New("interrupt")
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		slept := true
		err := run(ctx, nil, func(d *executor.Driver) error {
			cancel(interrupt)
			slept = d.Sleep(time.Hour)
			return nil
		})
		if slept || !errors.Is(err, interrupt) {
			t.Errorf("slept %v, error %v", slept, err)
		}
	})
}

// The memory store cannot expire keys, and says so only when it is opened.
func TestLabReopensBackendForExpiry(t *testing.T) {
	lab := executor.Lab{Backends: []backend.Kind{backend.Memory()}}
	defer lab.Close()
	s := executor.RunSpec{Subject: reference.Subject(), Scenario: scenario.Scenario{Backend: "memory"}.WithDefaults()}
	s.Play = func(*executor.Driver) error { return nil }
	if err := lab.Run(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	s.Subject.BucketTTL = true
	if err := lab.Run(t.Context(), s); err == nil {
		t.Error("a subject that needs keys to expire ran on the store of one that does not")
	}
}
