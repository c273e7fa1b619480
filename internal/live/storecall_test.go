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
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// loggedRig is a rig whose client 0 has a store that logs its calls.
type loggedRig struct {
	*rig
	requests *wire.Log
	inner    subject.RawStore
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

func TestStoreFaultsAtRequests(t *testing.T) {
	const applied = " delivered replied"
	for _, c := range []struct {
		kind   fault.Effect
		moment fault.Moment
		want   error // of the call
		fate   string
	}{
		{fault.DelayReply, fault.Applied, context.DeadlineExceeded, applied},
		{fault.LoseRequest, fault.Sent, context.DeadlineExceeded, ""},
		{fault.LoseReply, fault.Applied, context.DeadlineExceeded, applied},
		{fault.Partition, fault.Sent, context.DeadlineExceeded, ""},
		{fault.Partition, fault.Applied, context.DeadlineExceeded, applied},
		{fault.Partition, fault.Answered, nil, applied + " answered"},
		{fault.Crash, fault.Sent, ErrKilled, ""},
		{fault.Crash, fault.Applied, ErrKilled, applied},
		{fault.ResetRequest, fault.Sent, errReset, ""},
		{fault.ResetReply, fault.Applied, errReset, applied},
		{fault.ErrorReply, fault.Sent, lock.ErrUnavailable, " replied answered"},
	} {
		t.Run(fmt.Sprint(c.kind, "/", c.moment), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newLoggedRig()
				in := inject(t, r.targets, c.kind, fault.Trigger{Op: "CompareAndSwap", Moment: c.moment, Nth: 1})
				if _, err := r.store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
					t.Fatal(err)
				}
				in.expectArmed()
				_, err := write(t, r.store)
				in.await()
				if !errors.Is(err, c.want) || err != nil && lock.Definite(err) != (c.kind == fault.ErrorReply) {
					t.Errorf("got %v, want %v", err, c.want)
				}
				in.end()
				synctest.Wait()
				expectFate(t, r.requests.Get(2), string(c.kind)+c.fate)
				if want := c.moment != fault.Sent; r.written() != want {
					t.Errorf("written is %v", !want)
				}
			})
		})
	}
}

func TestStoreDelayedWriteOutlivesCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		in := inject(t, r.targets, fault.DelayRequest, first(fault.Sent))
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
		expectFate(t, r.requests.Get(1), "delay-request delivered replied")
	})
}

func TestStoreCountsOnlyRequestsSinceInject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		join := NewRuntime(r.clock).Go(func() { _, _ = r.store.Wait(t.Context(), "k", "") })
		synctest.Wait()
		in := inject(t, r.targets, fault.DelayReply, first(fault.Applied))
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
			Op: "Wait", Class: fault.Waits, Text: "Wait k", Reply: "revision " + string(revision) + ": v",
			Sent: 1, Delivered: 1, Replied: 1, Answered: 1 + time.Second, Fault: fault.DelayReply,
		}
		if diff := cmp.Diff(want, r.requests.Get(4), cmpopts.IgnoreUnexported(want)); diff != "" {
			t.Error(diff)
		}
	})
}

func TestStorePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		in := inject(t, r.targets, fault.Partition, fault.Trigger{})
		if _, err := write(t, r.store); !errors.Is(err, context.DeadlineExceeded) || r.written() {
			t.Errorf("during the partition: got %v, written %v", err, r.written())
		}
		in.end()
		if _, err := write(t, r.store); err != nil {
			t.Error(err)
		}
	})
}

func TestInjectAfterIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		in := inject(t, r.targets, fault.Partition, fault.Trigger{Class: fault.Reads, Moment: fault.Answered, Nth: 1, Idle: 5 * time.Second})
		for range 3 {
			_, _ = r.store.Get(t.Context(), "k")
			time.Sleep(time.Second)
			_, _ = r.store.Put(t.Context(), "k", nil)
		}
		in.await()
		if at := r.clock.True(); at != 7*time.Second {
			t.Errorf("fired at %s", at)
		}
	})
}

func TestStoreHasNoConflict(t *testing.T) {
	_, err := newLoggedRig().targets.Inject(fault.Fault{Effect: fault.ConflictReply, Trigger: first("")}, nil)
	if !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
}

// scanning is a store that has one key in every directory.
type scanning struct{ subject.RawStore }

func (scanning) CanScan() error { return nil }

func (scanning) Scan(_ context.Context, dir string) (map[string]lock.Record, error) {
	return map[string]lock.Record{dir + "a": {Revision: "1"}}, nil
}

func TestScanIsLoggedAndFaultedAsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLoggedRig()
		store := NewStore(scanning{r.inner}, r.targets.Clients[0].Store)
		end := start(t, r.targets, "error-reply c0 writes every")
		if records, err := store.Scan(t.Context(), "q/"); err != nil || len(records) != 1 {
			t.Errorf("while writes fail: %v, %v", records, err)
		}
		end()
		if got := r.requests.Get(1); got.Text != "Scan q/" || got.Reply != "keys: a" {
			t.Errorf("logged %q with the reply %q", got.Text, got.Reply)
		}
		defer start(t, r.targets, "error-reply c0 reads every")()
		if _, err := store.Scan(t.Context(), "q/"); !errors.Is(err, lock.ErrUnavailable) {
			t.Errorf("while reads fail: %v", err)
		}
	})
}

func TestCanScanIsThatOfInnerStore(t *testing.T) {
	faults := NewStoreFaults("c0", seeded())
	if err := lock.CanScan(NewStore(subjects.CASOnly(scanning{memory.New()}), faults)); err != nil {
		t.Error(err)
	}
	store := NewStore(subjects.CASOnly(struct{ lock.Store }{memory.New()}), faults)
	if lock.CanScan(store) == nil {
		t.Error("a store without Scan can scan")
	}
	if _, err := store.Scan(t.Context(), "q/"); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("its Scan returned %v", err)
	}
}
