package lock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// A lyingStore answers at once, but some of its answers are made up and lead nowhere.
type lyingStore struct {
	*memory.Store
	lie      lie
	requests atomic.Int64
}

// A lie may return the answer to the nth request, which is a get, scan, cas, delete or wait. An empty
// record and no error leave the answer to the store.
type lie func(op, key string, n int64) (lock.Record, error)

// maxLies ends a busy loop, during which the fake clock would never advance.
const maxLies = 5000

func (s *lyingStore) answer(op, key string, honestly func() (lock.Record, error)) (lock.Record, error) {
	n := s.requests.Add(1)
	if n > maxLies {
		return lock.Record{}, lock.ErrRefused
	}
	if rec, err := s.lie(op, key, n); rec.Revision != "" || err != nil {
		return rec, err
	}
	return honestly()
}

func (s *lyingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.answer("get", key, func() (lock.Record, error) { return s.Store.Get(ctx, key) })
}

func (s *lyingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	return s.answer("wait", key, func() (lock.Record, error) { return s.Store.Wait(ctx, key, after) })
}

func (s *lyingStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	found, _ := s.Store.Scan(ctx, dir)
	rec, err := s.answer("scan", dir, func() (lock.Record, error) { return lock.Record{}, nil })
	if rec.Revision != "" {
		found[dir+"00000000000000000001-ghost-exclusive"] = rec
	}
	return found, err
}

func (s *lyingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rec, err := s.answer("cas", key, func() (rec lock.Record, err error) {
		rec.Revision, err = s.Store.CompareAndSwap(ctx, key, old, value)
		return rec, err
	})
	return rec.Revision, err
}

func (s *lyingStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	return errOf(s.answer("delete", key, func() (lock.Record, error) { return lock.Record{}, s.Store.Delete(ctx, key, old) }))
}

// conflicts makes the writes of the keys conflict for which match returns true. To the client, that
// looks the same as reads that are always stale.
func conflicts(match func(key string) bool) lie {
	return func(op, key string, _ int64) (lock.Record, error) {
		if (op == "cas" || op == "delete") && match(key) {
			return lock.Record{}, lock.ErrConflict
		}
		return lock.Record{}, nil
	}
}

// changing answers the requests op with a new version each time. Its holder changes if there are several.
func changing(holders int64, ops ...string) lie {
	return func(op, _ string, n int64) (lock.Record, error) {
		if !slices.Contains(ops, op) {
			return lock.Record{}, nil
		}
		value := fmt.Appendf(nil, `{"v":3,"beat":%d,"token":1,"holder":{"id":"h%d","ttl_ms":9000}}`, n, n%holders)
		return lock.Record{Value: value, Revision: lock.Revision(fmt.Sprint("made up ", n))}, nil
	}
}

// Each call is canceled after a ttl, and its cleanups get another.
func TestBackoffBoundsRequestsWhateverStoreAnswers(t *testing.T) {
	for name, lie := range map[string]lie{
		"every write conflicts":            conflicts(func(string) bool { return true }),
		"writes of the record conflict":    conflicts(func(key string) bool { return key == "k" }),
		"writes of a reader conflict":      conflicts(func(key string) bool { return key == readerKey("left") }),
		"the holder renews without end":    changing(1, "get", "wait"),
		"the holder changes without end":   changing(maxLies, "get", "wait"),
		"scans show a ticket that is gone": changing(1, "scan"),
	} {
		for _, mode := range modes {
			eachOrder(t, fmt.Sprint(name, ", ", mode), func(t *testing.T, cfg lock.Config) {
				s := &lyingStore{Store: memory.New(), lie: lie}
				put(t, s.Store, "k", `{"v":3,"token":5,"readers":["left"],"read_token":5}`)
				_ = newClient(t, s, cfg).Do(within(t, ttl), "k", hold(0), lock.WithMode(mode))
				time.Sleep(ttl)
				if n := s.requests.Load(); n > 150 {
					t.Errorf("%d requests in two ttls", n)
				}
			})
		}
	}
}

func TestBackoffBoundsRequestsOfHolder(t *testing.T) {
	run(t, "", func(t *testing.T) {
		var stale atomic.Bool
		s := &lyingStore{Store: memory.New(), lie: conflicts(func(string) bool { return stale.Load() })}
		l := mustAcquire(t, newClient(t, s, config("a")), "k")
		stale.Store(true)
		<-l.Context().Done()
		if err := l.Release(t.Context()); err == nil || s.requests.Load() > 150 {
			t.Errorf("%d requests for a renewal and a release: %v", s.requests.Load(), err)
		}
	})
}

// A waiter that misses its chances must pause, or it would send requests at every grant. But it must watch
// again afterwards, or each new call would be quicker to see a release, and it would starve.
func TestWaiterThatMissesGrantsPausesAndWatchesAgain(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		tamper(t, a.store, heldBy("first", 1))
		startAcquire(t.Context(), a.Client, "k")
		changeHands(t, a.store.Store, ttl)
		a.store.takeCalls()
		changeHands(t, a.store.Store, ttl)
		calls := a.store.takeCalls()
		if watches := len(slices.DeleteFunc(slices.Clone(calls), func(op string) bool { return op != "wait" })); watches < 5 || len(calls) > 60 {
			t.Errorf("%d requests in a ttl, of which %d are watches", len(calls), watches)
		}
	})
}

// changeHands gives the lock "k" a new holder every 20 ms for the time d, so fast that nobody sees it free.
func changeHands(t *testing.T, mem *memory.Store, d time.Duration) {
	for end := fakeNow() + d; fakeNow() < end; time.Sleep(20 * ms) {
		put(t, mem, "k", heldBy(fakeNow().String(), 1))
	}
}

// A user with a watch may set PollEvery very high.
func TestLongPollEveryDoesNotDelayRenewal(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := newStore(memory.New())
		l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl, PollEvery: time.Hour}), "k")
		s.takeCalls()
		s.set(func(c call) effect {
			if c.op == "cas" && c.count < 6 {
				return retried
			}
			return pass
		})
		time.Sleep(2 * ttl)
		wantKept(t, l)
	})
}

func TestFirstUseOfNameTakesOneRoundTrip(t *testing.T) {
	// Where a conflict does not tell the current version, a client guesses only after a name was new.
	for kind, want := range map[string]string{"current": "[1 1 2 2 1]", "neither": "[2 1 3 2 2]"} {
		run(t, kind, func(t *testing.T) {
			const roundTrip = 100 * ms
			s := newLink(memory.New(), allCaps[kind], roundTrip)
			s.steady = true
			put(t, s.Store, "old 1", freeRecord)
			put(t, s.Store, "old 2", freeRecord)
			c := newClient(t, s, config("a"))
			var got []int64
			for _, name := range []string{"new 1", "new 2", "old 1", "old 2", "new 3"} {
				began := fakeNow()
				mustAcquire(t, c, name)
				got = append(got, int64((fakeNow()-began)/roundTrip))
			}
			if fmt.Sprint(got) != want {
				t.Errorf("round trips: %v, want %s", got, want)
			}
		})
	}
}

// The waiter does not read a ticket that its watch reports gone. Its next scan checks that anyway.
func TestQueuedWaiterBelievesWatch(t *testing.T) {
	run(t, "", func(t *testing.T) {
		a := newFairClient(t, memory.New(), "a")
		key := putTicket(t, a.store.Store, 1, "first", lock.Exclusive)
		waiter := startAcquire(t.Context(), a.Client, "k")
		time.Sleep(time.Second)
		a.store.set(func(c call) effect {
			if c.key == key {
				t.Errorf("a %s of the ticket that is gone", c.op)
			}
			return pass
		})
		_ = a.store.Remove(t.Context(), key)
		wantNear(t, "granted at", waiter.wait(t), time.Second, 0)
	})
}

// A watch that lags behind may not know a ticket yet.
func TestQueuedWaiterIsNotMisledByWatch(t *testing.T) {
	run(t, "", func(t *testing.T) {
		s := &lyingStore{Store: memory.New(), lie: func(op, _ string, _ int64) (lock.Record, error) {
			return lock.Record{}, map[string]error{"wait": lock.ErrNotFound}[op]
		}}
		putTicket(t, s.Store, 1, "first", lock.Exclusive)
		_, err := newClient(t, s, fair(config("a"))).Acquire(t.Context(), "k", lock.WithWaitLimit(ttl/2))
		if !errors.Is(err, lock.ErrHeld) || s.requests.Load() > 150 {
			t.Errorf("after %d requests: %v", s.requests.Load(), err)
		}
	})
}
