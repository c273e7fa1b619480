package models_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

type nopObserver struct{}

func (nopObserver) RenewInvoked(subject.Lease)               {}
func (nopObserver) RenewReturned(subject.Lease, error, bool) {}

// recordingStore records the requests to a store.
type recordingStore struct {
	subject.RawStore
	requests []string
}

func (s *recordingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.requests = append(s.requests, "get")
	return s.RawStore.Get(ctx, key)
}

func (s *recordingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if old == "" {
		s.requests = append(s.requests, "create")
	} else {
		s.requests = append(s.requests, "cas")
	}
	return s.RawStore.CompareAndSwap(ctx, key, old, value)
}

func (s *recordingStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	s.requests = append(s.requests, "delete")
	return s.RawStore.Delete(ctx, key, old)
}

func (s *recordingStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	s.requests = append(s.requests, "put")
	return s.RawStore.Put(ctx, key, value)
}

func (s *recordingStore) Remove(ctx context.Context, key string) error {
	s.requests = append(s.requests, "remove")
	return s.RawStore.Remove(ctx, key)
}

func (s *recordingStore) PutIf(ctx context.Context, key string, value []byte, cond func([]byte) bool) (lock.Revision, error) {
	s.requests = append(s.requests, "put-if")
	return subjects.PutIf(ctx, s.RawStore, key, value, cond)
}

// take returns the requests since the last call.
func (s *recordingStore) take() string {
	requests := strings.Join(s.requests, ", ")
	s.requests = nil
	return requests
}

func open(t *testing.T, tested subjects.Subject, n *sim.Node) (subject.Locker, *recordingStore) {
	s := &recordingStore{RawStore: n.Store()}
	l, err := tested.New(subject.Env{
		Client: n.Index(), Owner: n.String(), Store: s, Runtime: n.Runtime(), Monotonic: n.Monotonic, Wall: n.Wall, Observe: nopObserver{},
		Settings: subject.Settings{TTL: 10 * time.Second, RenewEvery: 3 * time.Second, PollEvery: time.Second, RequestTimeout: time.Second},
	})
	if err != nil {
		t.Error(err)
	}
	return l, s
}

func acquire(t *testing.T, l subject.Locker, o subject.Options) subject.Lease {
	lease, err := l.Acquire(t.Context(), "job", o)
	if err != nil {
		t.Error(err)
	}
	return lease
}

// sequence is the requests of an acquire, four seconds of holding the lock, a release, the four
// seconds after it, a refused acquire, and the takeover from a crashed client.
type sequence struct{ Acquire, Hold, Release, After, Refused, Takeover string }

func sequenceOf(t *testing.T, tested subjects.Subject) (s sequence) {
	cfg := sim.Config{Chooser: sim.NewRandom(1), Clients: 2}
	if tested.BucketTTL {
		cfg.Store.BucketTTL = 10 * time.Second
	}
	w, err := sim.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	first, second := w.Node(0), w.Node(1)
	first.Go(func() {
		l, requests := open(t, tested, first)
		lease := acquire(t, l, subject.Options{})
		s.Acquire = requests.take()
		_ = first.Runtime().Sleep(t.Context(), 4*time.Second)
		s.Hold = requests.take()
		if err := lease.Release(t.Context()); err != nil {
			t.Error(err)
		}
		s.Release = requests.take()
		_ = first.Runtime().Sleep(t.Context(), 4*time.Second)
		s.After = requests.take()
		acquire(t, l, subject.Options{})
		first.Crash(time.Hour)
		_ = first.Runtime().Sleep(t.Context(), time.Hour)
	})
	second.Go(func() {
		_ = second.Runtime().Sleep(t.Context(), 10*time.Second)
		l, requests := open(t, tested, second)
		var held *lock.HeldError
		if _, err := l.Acquire(t.Context(), "job", subject.Options{Try: true}); !errors.As(err, &held) {
			t.Errorf("a lock that is held: %v", err)
		}
		s.Refused = requests.take()
		acquire(t, l, subject.Options{})
		s.Takeover = requests.take()
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	return s
}

// polls returns the requests of n polls.
func polls(n int, requests string) string { return strings.Repeat(requests+", ", n) }

func TestRequestSequences(t *testing.T) {
	for _, want := range []struct {
		subject subjects.Subject
		sequence
	}{
		{models.NATSLock(), sequence{"get, put", "get, put", "get, remove", "", "get", polls(9, "get") + "put"}},
		{models.NATSLockCorrected(), sequence{"get, create", "get, cas", "get, delete", "", "get", polls(9, "get") + "create"}},
		{models.DocLock(), sequence{"get, put", "get, cas", "remove", "get", "get", polls(49, "get") + "cas"}},
		{models.DocLockReused(), sequence{"get, put", "get, cas", "remove", "get", "get", polls(49, "get") + "cas"}},
		{models.DynamoLock(), sequence{"get, put-if", "put-if", "put-if", "", "get", polls(21, "get") + "put-if"}},
		{models.LockGate2020(), sequence{"get, create", "get, cas", "get, cas", "", "get", polls(9, "get") + "cas"}},
		{models.LockGate(), sequence{"get, create", "get, cas", "get, cas", "", "get, get, cas", polls(5, "get, get, cas") + "get, get, cas"}},
	} {
		t.Run(want.subject.Name, func(t *testing.T) {
			if diff := cmp.Diff(want.sequence, sequenceOf(t, want.subject)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestConcurrentRelease(t *testing.T) {
	for _, tested := range []subjects.Subject{
		models.NATSLock(), models.DocLock(), models.DynamoLock(), models.LockGate2020(), models.LockGate(),
	} {
		w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.Close)
		n := w.Node(0)
		done := 0
		n.Go(func() {
			l, _ := open(t, tested, n)
			lease := acquire(t, l, subject.Options{})
			for range 2 {
				n.Go(func() {
					if err := lease.Release(t.Context()); err != nil {
						t.Error(err)
					}
					done++
				})
			}
		})
		if err := w.Run(time.Minute); err != nil {
			t.Fatal(err)
		}
		if done != 2 {
			t.Errorf("%s: %d of 2 releases have returned", tested.Name, done)
		}
	}
}
