package subject_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// newNode returns the node of a simulated world, and a function that runs the world for a minute.
func newNode(t *testing.T) (n *sim.Node, run func()) {
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w.Node(0), func() {
		if err := w.Run(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMutexIsFIFO(t *testing.T) {
	n, run := newNode(t)
	rt := n.Runtime()
	m := subject.NewMutex(rt)
	var order []int
	inside := 0
	for i := range 5 {
		n.Go(func() {
			_ = rt.Sleep(t.Context(), time.Duration(i)*time.Millisecond)
			if err := m.Lock(t.Context()); err != nil {
				t.Error(err)
			}
			defer m.Unlock()
			if inside++; inside != 1 {
				t.Errorf("%d tasks hold the mutex", inside)
			}
			_ = rt.Sleep(t.Context(), time.Second)
			inside--
			order = append(order, i)
		})
	}
	run()
	if want := []int{0, 1, 2, 3, 4}; !slices.Equal(order, want) {
		t.Errorf("order %v, want %v", order, want)
	}
}

func TestMutexLockCanceled(t *testing.T) {
	n, run := newNode(t)
	rt := n.Runtime()
	m := subject.NewMutex(rt)
	why := errors.New("why")
	done := 0
	n.Go(func() {
		_ = m.Lock(t.Context())
		ctx, cancel := context.WithCancelCause(t.Context())
		n.Go(func() {
			if err := m.Lock(ctx); !errors.Is(err, why) {
				t.Errorf("got %v", err)
			}
			done++
		})
		_ = rt.Sleep(t.Context(), time.Second)
		cancel(why)
		_ = rt.Sleep(t.Context(), time.Second)
		m.Unlock()
		if err := m.Lock(t.Context()); err != nil { // not handed to the canceled waiter
			t.Error(err)
		}
		done++
	})
	run()
	if done != 2 {
		t.Errorf("%d of 2 tasks have finished", done)
	}
}

func TestTickerDropsMissedTicks(t *testing.T) {
	n, run := newNode(t)
	rt := n.Runtime()
	var ticks []string
	n.Go(func() {
		began := rt.Now()
		ticker := subject.NewTicker(rt, time.Second)
		for _, work := range []time.Duration{300 * time.Millisecond, 0, 2500 * time.Millisecond, 0, 0} {
			if err := ticker.Wait(t.Context()); err != nil {
				t.Error(err)
			}
			ticks = append(ticks, fmt.Sprint(rt.Now()-began))
			_ = rt.Sleep(t.Context(), work)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := ticker.Wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
	run()
	// The work after 3s lasts until 5.5s: the tick of 4s was missed, that of 5s is late.
	if want := []string{"1s", "2s", "3s", "5.5s", "6s"}; !slices.Equal(ticks, want) {
		t.Errorf("ticks at %v, want %v", ticks, want)
	}
}
