package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/lockproof/lockproof/sim"
)

// A timeout behaves like any other context for derived contexts, context.Cause and values.
func TestTimeoutImplementsContext(t *testing.T) {
	type key struct{}
	errSlow, errGone := errors.New("slow"), errors.New("gone")
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	n := w.Node(0)
	n.Go(func() {
		rt := n.Runtime().(*sim.Runtime)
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
