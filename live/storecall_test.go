package live

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// loggedRig is a rig whose client 0 has a store that logs its calls.
type loggedRig struct {
	*rig
	requests *wire.Log
	inner    subjects.RawStore
	store    *Store
}

func newLoggedRig() loggedRig {
	r := loggedRig{rig: newRig(), inner: memory.New()}
	r.requests = wire.NewLog(func() time.Duration { return 1 + r.clock.True() }, nil)
	c := &r.targets.Clients[0]
	c.Store.LogTo(r.requests, 0)
	r.store = NewStore(r.inner, c.Store)
	c.Crash = func() { r.store.Kill(nil) }
	return r
}

func (r loggedRig) written() bool {
	_, err := r.inner.Get(context.Background(), "k")
	return err == nil
}

func TestStoreTargetedFaults(t *testing.T) {
	const applied = " delivered replied"
	for _, c := range []struct {
		kind   fault.Kind
		moment fault.Moment
		want   error // of the call
		fate   string
	}{
		{fault.TargetedDelay, fault.Applied, context.DeadlineExceeded, applied},
		{fault.TargetedLoseRequest, fault.Sent, context.DeadlineExceeded, ""},
		{fault.TargetedLoseReply, fault.Applied, context.DeadlineExceeded, applied},
		{fault.TargetedPartition, fault.Sent, context.DeadlineExceeded, ""},
		{fault.TargetedPartition, fault.Applied, context.DeadlineExceeded, applied},
		{fault.TargetedPartition, fault.Answered, nil, applied + " answered"},
		{fault.TargetedCrash, fault.Sent, ErrKilled, ""},
		{fault.TargetedCrash, fault.Applied, ErrKilled, applied},
		{fault.TargetedReset, fault.Sent, errReset, ""},
		{fault.TargetedReset, fault.Applied, errReset, applied},
		{fault.TargetedReject, fault.Sent, lock.ErrUnavailable, " replied answered"},
	} {
		t.Run(fmt.Sprint(c.kind, "/", c.moment), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newLoggedRig()
				in := inject(t, r.targets, c.kind, fault.Selector{Op: "CompareAndSwap", Moment: c.moment, Nth: 1})
				if _, err := r.store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
					t.Fatal(err)
				}
				in.expectArmed()
				_, err := write(t, r.store)
				in.await()
				if !errors.Is(err, c.want) || err != nil && lock.Definite(err) != (c.kind == fault.TargetedReject) {
					t.Errorf("got %v, want %v", err, c.want)
				}
				in.end()
				synctest.Wait()
				expectFate(t, r.requests.Get(2), string(c.kind)+c.fate)
				if want := observable(c.moment) == fault.Applied; r.written() != want {
					t.Errorf("written is %v", !want)
				}
			})
		})
	}
}

func TestStoreDelayedWriteOutlivesCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		in := inject(t, r.targets, fault.TargetedDelay, first(fault.Sent))
		over, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := r.store.Put(over, "k", nil); err == nil {
			t.Error("a call whose context had ended succeeded")
		}
		in.expectArmed()
		if _, err := write(t, r.store); !errors.Is(err, context.DeadlineExceeded) || lock.Definite(err) {
			t.Errorf("got %v", err)
		}
		r.store.Kill(nil)
		var writtenAtDisconnect bool
		r.store.AfterDelayed(func() { writtenAtDisconnect = r.written() })
		time.Sleep(time.Hour)
		if r.written() {
			t.Fatal("written during the delay")
		}
		in.end()
		r.store.Drain(t.Context())
		if !writtenAtDisconnect {
			t.Error("not written before the client was disconnected")
		}
		expectFate(t, r.requests.Get(1), "targeted-delay delivered replied")
	})
}

func TestStoreCountsOnlyRequestsSinceInject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		join := NewRuntime(r.clock).Go(func() { _, _ = r.store.Wait(t.Context(), "k", "") })
		synctest.Wait()
		in := inject(t, r.targets, fault.TargetedDelay, first(fault.Applied))
		revision, _ := r.inner.Put(t.Context(), "k", []byte("v"))
		join()
		r.requests.Sent(wire.Request{Client: 1, Op: "Get"})
		r.requests.Sent(wire.Request{Op: "PING", Background: true})
		in.expectArmed()
		join = NewRuntime(r.clock).Go(func() {
			if _, err := r.store.Wait(t.Context(), "k", ""); err != nil {
				t.Error(err)
			}
		})
		in.await()
		time.Sleep(time.Second)
		in.end()
		join()
		want := wire.Request{
			Op: "Wait", Text: "Wait k", Reply: "revision " + string(revision) + ": v",
			Sent: 1, Delivered: 1, Answered: 1 + time.Second, Fault: fault.TargetedDelay,
		}
		if diff := cmp.Diff(want, r.requests.Get(4), cmpopts.IgnoreUnexported(want)); diff != "" {
			t.Error(diff)
		}
	})
}

func TestStorePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		in := inject(t, r.targets, fault.Partition, fault.Selector{})
		if _, err := write(t, r.store); !errors.Is(err, context.DeadlineExceeded) || r.written() {
			t.Errorf("during the partition: got %v, written %v", err, r.written())
		}
		in.end()
		if _, err := write(t, r.store); err != nil {
			t.Error(err)
		}
	})
}

func TestInjectorTargetedFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		p := plan(t, `
			0.5s +3s targeted-delay c0 writes sent:2
			0.5s +2s targeted-partition c0 5s reads answered:1
			0.5s +1s targeted-crash c0 waits sent:1`)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var applied []Applied
		join := NewRuntime(r.clock).Go(func() { applied = r.run(ctx, t, p) })
		for range 3 { // at 0s, at 1s, and at 2s with the write delayed until 5s
			_, _ = r.store.Get(ctx, "k")
			_, _ = r.store.Put(ctx, "k", nil)
			time.Sleep(time.Second)
		}
		join()
		want := []Applied{{p[0], 2 * time.Second, 5 * time.Second}, {p[1], 7 * time.Second, 9 * time.Second}}
		if diff := cmp.Diff(want, applied); diff != "" {
			t.Error(diff)
		}
	})
}

func TestStoreHasNoConflict(t *testing.T) {
	_, err := newLoggedRig().targets.Inject(fault.Fault{Kind: fault.TargetedConflict, Selector: first(fault.Sent)}, nil)
	if !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
}
