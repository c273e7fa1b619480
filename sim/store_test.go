package sim_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// TestStoreConformance runs the backend conformance suite. The suite uses goroutines and real time,
// so a bridge forwards each call into a running world.
func TestStoreConformance(t *testing.T) {
	for _, current := range []bool{false, true} {
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2,
			Store: sim.StoreConfig{Watch: true, ConflictReturnsCurrent: current}})
		b := newBridge(t, w)
		options := backendtest.Options{Other: bridged{b, w.Node(1)}, Timeout: 10 * time.Second}
		for _, c := range backendtest.Cases() {
			if c.Name == "wait-no-goroutine-leak" {
				continue // it counts goroutines, and a world keeps its coroutines until Close
			}
			if err := c.Run(context.Background(), bridged{b, w.Node(0)}, options); err != nil {
				t.Error(err)
			}
		}
		b.stop()
	}
}

// bridge runs functions of other goroutines as tasks. Its one goroutine owns the
// world; stop ends it and waits for it.
type bridge struct {
	calls chan func(ended func())
	done  chan struct{}
	once  sync.Once
	wait  sync.WaitGroup
}

func newBridge(t *testing.T, w *sim.World) *bridge {
	b := &bridge{calls: make(chan func(ended func())), done: make(chan struct{})}
	pending := 0
	begin := func(call func(ended func())) {
		pending++
		call(func() { pending-- })
	}
	b.wait.Go(func() {
		for {
			if pending == 0 {
				select { // no call is pending, so the world need not run
				case call := <-b.calls:
					begin(call)
				case <-b.done:
					return
				}
			}
			select {
			case call := <-b.calls:
				begin(call)
			case <-b.done:
				return
			default:
			}
			w.At(w.Now(), func() {}) // contexts may have ended
			if err := w.Run(w.Now() + 100*time.Microsecond); err != nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(b.stop)
	return b
}

func (b *bridge) stop() {
	b.once.Do(func() { close(b.done) })
	b.wait.Wait()
}

// do runs f as a task of n and waits for it.
func (b *bridge) do(n *sim.Node, f func()) {
	returned := make(chan struct{})
	b.calls <- func(ended func()) {
		n.Go(func() {
			defer close(returned)
			f()
			ended()
		})
	}
	<-returned
}

// noDeadline hides a context's deadline, which the simulator rejects.
type noDeadline struct{ context.Context }

func (noDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

type bridged struct {
	*bridge
	n *sim.Node
}

func (s bridged) Capabilities() lock.Capabilities { return s.n.Store().Capabilities() }

func (s bridged) Get(ctx context.Context, key string) (r lock.Record, err error) {
	s.do(s.n, func() { r, err = s.n.Store().Get(noDeadline{ctx}, key) })
	return r, err
}

func (s bridged) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (rev lock.Revision, err error) {
	s.do(s.n, func() { rev, err = s.n.Store().CompareAndSwap(noDeadline{ctx}, key, old, value) })
	return rev, err
}

func (s bridged) Delete(ctx context.Context, key string, old lock.Revision) (err error) {
	s.do(s.n, func() { err = s.n.Store().Delete(noDeadline{ctx}, key, old) })
	return err
}

func (s bridged) Wait(ctx context.Context, key string, after lock.Revision) (r lock.Record, err error) {
	s.do(s.n, func() { r, err = s.n.Store().Wait(noDeadline{ctx}, key, after) })
	return r, err
}

// expireBytes is a StoreConfig.Expire under which a byte b expires at b seconds.
func expireBytes(now time.Duration, value []byte) (next []byte, due time.Duration) {
	for _, b := range value {
		if at := time.Duration(b) * time.Second; due == 0 || at < due {
			due = at
		}
	}
	if due == 0 || due > now {
		return nil, due
	}
	return slices.DeleteFunc(slices.Clone(value), func(b byte) bool { return time.Duration(b)*time.Second <= now }), due
}

func TestChangePartialExpiryNotifiesWatchers(t *testing.T) {
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Store: sim.StoreConfig{Expire: expireBytes, Watch: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	n := w.Node(0)
	n.Go(func() {
		ctx, store := t.Context(), n.Store()
		add := func(b byte, notify bool) lock.Record {
			r, err := store.Change(ctx, "k", func(_ time.Duration, current []byte) ([]byte, bool) { return append(slices.Clone(current), b), notify })
			if err != nil {
				t.Error(err)
			}
			return r
		}
		first := add(9, true)
		if second := add(5, false); second.Revision != first.Revision || string(second.Value) != "\x09\x05" {
			t.Errorf("a change that is not seen left %q after %q", second, first)
		}
		for _, want := range []struct {
			value string
			at    time.Duration
		}{{"\x09", 5 * time.Second}, {"", 9 * time.Second}} {
			r, err := store.Wait(ctx, "k", first.Revision)
			if late := w.Now() - want.at; err != nil || string(r.Value) != want.value || late < 0 || late > 100*time.Millisecond {
				t.Errorf("%v: %q, %v", w.Now(), r, err)
			}
			first = r
		}
		if last := add(20, true); last.Revision == first.Revision {
			t.Error("a change that is seen has the old revision")
		}
	})
	if err := w.Run(15 * time.Second); err != nil {
		t.Fatal(err)
	}
	if r, ok := w.Peek("k"); !ok || string(r.Value) != "\x14" {
		t.Errorf("%q is left", r)
	}
}
