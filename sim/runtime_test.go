package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// With Config.PreemptEvery, and only with it, tasks of one process interleave, time passes between
// statements, and a clock reading may be stale when it is used.
func TestPreemptAtClockRead(t *testing.T) {
	for _, every := range []int{0, 3} {
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, PreemptEvery: every})
		n := w.Node(0)
		var order []int
		passed, old := false, false
		for i := range 2 {
			n.Go(func() {
				for range 200 {
					before := w.Now()
					now := n.Runtime().Now() - sim.BootOf(n)
					passed = passed || w.Now() > before
					old = old || now < w.Now()
					order = append(order, i)
				}
			})
		}
		run(t, w, time.Second)
		turns := 0
		for i := 1; i < len(order); i++ {
			if order[i] != order[i-1] {
				turns++
			}
		}
		preempted := w.Counters().Preemptions
		if every == 0 && (preempted != 0 || turns != 1 || passed || old) {
			t.Errorf("not asked for: %d interruptions, %d turns, time passed %v, old readings %v", preempted, turns, passed, old)
		}
		if every > 0 && (preempted < 50 || turns < 20 || !passed || !old) {
			t.Errorf("%d interruptions, %d turns, time passed %v, old readings %v", preempted, turns, passed, old)
		}
	}
}

// The deferred functions of a crashed task run, and are not preempted when they read the clock.
func TestPreemptedTaskUnwindsOnCrash(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, PreemptEvery: 1,
		Plan: fault.Plan{{Effect: fault.Crash, Start: 10 * time.Millisecond}}})
	n := w.Node(0)
	unwound := 0
	for range 20 {
		n.Go(func() {
			defer func() {
				for range 20 {
					_ = n.Runtime().Now()
				}
				unwound++
			}()
			for {
				_ = n.Runtime().Now()
			}
		})
	}
	run(t, w, time.Second)
	if unwound != 20 {
		t.Errorf("%d of 20 tasks were unwound", unwound)
	}
}

// The reply arrives and the timeout expires during a pause. A real process can then see any of
// three outcomes, and each occurs for some seed.
func TestTimeoutRacesReplyAfterPause(t *testing.T) {
	outcomes := map[string]int{}
	for seed := range uint64(100) {
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(seed), Clients: 1,
			Plan: fault.Plan{{Effect: fault.Pause, Start: 100 * time.Microsecond, Duration: 50 * time.Millisecond}}})
		n := w.Node(0)
		n.Go(func() {
			timeout := errors.New("timeout")
			ctx, cancel := n.Runtime().(timeoutRuntime).WithTimeoutCause(context.Background(), 20*time.Millisecond, timeout)
			defer cancel()
			_, err := n.Store().Put(ctx, "k", nil)
			switch {
			case err == nil && ctx.Err() == nil:
				outcomes["answered"]++
			case err == nil:
				outcomes["answered, and timed out"]++
			case errors.Is(err, timeout):
				outcomes["timed out"]++
			default:
				t.Errorf("seed %d: %v", seed, err)
			}
			if w.Now() < 50*time.Millisecond {
				t.Errorf("seed %d: a paused process saw its answer at %v", seed, w.Now())
			}
		})
		run(t, w, time.Second)
		w.Close()
	}
	for _, what := range []string{"answered", "answered, and timed out", "timed out"} {
		if outcomes[what] < 10 {
			t.Errorf("%s: %d of 100 runs", what, outcomes[what])
		}
	}
}

// A timeout behaves like any other context for derived contexts, context.Cause and values.
func TestTimeoutImplementsContext(t *testing.T) {
	type key struct{}
	errSlow, errGone := errors.New("slow"), errors.New("gone")
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	n := w.Node(0)
	n.Go(func() {
		rt := n.Runtime().(timeoutRuntime)
		for _, c := range []struct {
			name string
			end  func(parent context.CancelCauseFunc, stop context.CancelFunc)
			want error
		}{
			{"its time", func(context.CancelCauseFunc, context.CancelFunc) { _ = rt.Sleep(context.Background(), time.Second) }, errSlow},
			{"its parent", func(parent context.CancelCauseFunc, _ context.CancelFunc) { parent(errGone) }, errGone},
			{"its stop", func(parent context.CancelCauseFunc, stop context.CancelFunc) { stop(); parent(errGone) }, context.Canceled},
		} {
			for _, derive := range []bool{false, true} {
				parent, cancel := context.WithCancelCause(context.WithValue(context.Background(), key{}, "kept"))
				ctx, stop := rt.WithTimeoutCause(parent, time.Second, errSlow)
				asked := ctx
				if derive {
					var free context.CancelFunc
					asked, free = context.WithCancel(ctx)
					defer free()
				}
				if asked.Err() != nil {
					t.Errorf("%s, derived %t: ended at once: %v", c.name, derive, asked.Err())
				}
				c.end(cancel, stop)
				if got := context.Cause(asked); got != c.want || !errors.Is(asked.Err(), context.Canceled) {
					t.Errorf("ended by %s, derived %t: %v, cause %v; want cause %v", c.name, derive, asked.Err(), got, c.want)
				}
				if asked.Value(key{}) != "kept" {
					t.Errorf("ended by %s, derived %t: the value is gone", c.name, derive)
				}
				stop()
			}
		}
	})
	run(t, w, time.Minute)
}
