package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// meteredStore counts requests. Once cut is set it fails them, as if its process had exited.
type meteredStore struct {
	lock.Store
	noWatch    bool
	requests   atomic.Int64 // reads and writes, except for queueReads
	queueReads atomic.Int64
	watches    atomic.Int64
	cut        atomic.Bool
}

func (s *meteredStore) admit(count *atomic.Int64) error {
	if s.cut.Load() {
		return lock.ErrUnavailable
	}
	count.Add(1)
	return nil
}

func (s *meteredStore) Capabilities() lock.Capabilities {
	caps := lock.CapabilitiesOf(s.Store)
	caps.Watch = caps.Watch && !s.noWatch
	return caps
}

func (s *meteredStore) Get(ctx context.Context, key string) (lock.Record, error) {
	count := &s.requests
	if strings.HasPrefix(key, "lockproof-queue/") {
		count = &s.queueReads
	}
	if err := s.admit(count); err != nil {
		return lock.Record{}, err
	}
	return s.Store.Get(ctx, key)
}

func (s *meteredStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if err := s.admit(&s.requests); err != nil {
		return "", err
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *meteredStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if s.cut.Load() {
		return lock.Record{}, lock.ErrUnavailable
	}
	s.watches.Add(1)
	return s.Store.(lock.Watcher).Wait(ctx, key, after)
}

// wantRequests checks that n operations took one request each, and at most one look at the queue.
// It allows a quarter more, for the first read and for retries.
func (s *meteredStore) wantRequests(t *testing.T, n int) {
	t.Helper()
	if got, limit := int(s.requests.Load()), n+n/4; got > limit {
		t.Errorf("%d requests for %d operations, want at most %d", got, n, limit)
	}
	if got, limit := int(s.queueReads.Load()), n+n/4; got > limit {
		t.Errorf("%d reads of the queue for %d operations, want at most %d", got, n, limit)
	}
}

// quietTTL is so long that no heartbeat is sent during a test.
const quietTTL = time.Hour

// concurrently calls f(0) to f(n-1), each in a goroutine, and ends the test if one fails.
func concurrently(t *testing.T, n int, f func(ctx context.Context, i int) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout)
	defer cancel()
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(ctx, i) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func acquire(t *testing.T, c *lock.Client, name string, opts ...lock.Option) *lock.Lease {
	t.Helper()
	lease, err := c.Acquire(t.Context(), name, append(opts, lock.WithWaitLimit(storetest.Timeout))...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// wantFree checks that the lock has no holder or waiter, and returns its last token.
func wantFree(t *testing.T, c *lock.Client, name string) uint64 {
	t.Helper()
	info, err := c.Inspect(t.Context(), name)
	if err != nil || info.Held() || len(info.Queue) > 0 {
		t.Errorf("want a free lock, got %+v, %v", info, err)
	}
	return info.Token
}

// Waiters are served in order of arrival, whatever the store makes of the name.
func testQueue(t *testing.T, opened backend.Instance) {
	const name = "Team A/queue.1"
	holder := newQuietClient(t, opened, 0)
	serveInOrder(t, opened, acquire(t, holder, name), []string{name}, func() ([]lock.WaiterInfo, error) {
		info, err := holder.Inspect(t.Context(), name)
		return info.Queue, err
	})
}

func testSemaphore(t *testing.T, opened backend.Instance) {
	names := []string{"permit.0", "permit.1"}
	holder := newQuietClient(t, opened, 0)
	acquire(t, holder, names[1]) // so that the waiters get the other permit, one after another
	serveInOrder(t, opened, acquire(t, holder, names[0]), names, func() ([]lock.WaiterInfo, error) {
		return holder.WaitersForAny(t.Context(), names)
	})
}

// newQuietClient returns a client whose turn in a queue lasts for as long as a busy host may need.
// A waiter keeps its place only if it notices the release within its turn, and a watch that starts late
// or misses an event may need 7 seconds for that; see backends/internal/watch.
func newQuietClient(t *testing.T, opened backend.Instance, i int) *lock.Client {
	t.Helper()
	return storetest.Client(t, connectStore(t, opened, i, ""), fmt.Sprint("c", i), lock.Config{TTL: quietTTL, PollEvery: 10 * time.Second})
}

// serveInOrder lets clients wait for any of the names, and then releases held. It checks that they
// get the lock in order, and that their records are neither listed nor left behind.
func serveInOrder(t *testing.T, opened backend.Instance, held *lock.Lease, names []string, waiters func() ([]lock.WaiterInfo, error)) {
	t.Helper()
	const clients = 3
	done := make(chan error, clients)
	for i := 1; i <= clients; i++ {
		c := newQuietClient(t, opened, i)
		go func() {
			l, err := c.AcquireAny(t.Context(), names)
			if err == nil {
				err = l.Release(t.Context())
			}
			if err == nil && l.Token() != held.Token()+uint64(i) {
				err = fmt.Errorf("waiter %d got token %d after %d", i, l.Token(), held.Token())
			}
			done <- errors.Join(err, c.Close(t.Context()))
		}()
		storetest.Eventually(t, "the client waits", func() bool {
			queue, err := waiters()
			return err == nil && len(queue) == i
		})
	}
	store := connectStore(t, opened, 0, "")
	if _, lists := store.(lock.Lister); lists {
		if listed, err := newClient(t, store, "operator", quietTTL).List(t.Context(), "lockproof-"); err != nil || len(listed) > 0 {
			t.Errorf("listed %q, %v", listed, err)
		}
	}
	storetest.Must(t, held.Release(t.Context()))
	for range clients {
		storetest.Must(t, storetest.Await(t, done))
	}
	for _, name := range []string{names[0], "lockproof-gate/" + names[0]} {
		for _, key := range []string{"lockproof-queue/" + name, "lockproof-inbox/" + name, "lockproof-gate/" + name} {
			if record, err := store.Get(t.Context(), key); !errors.Is(err, lock.ErrNotFound) {
				t.Errorf("%s is left behind: %s, %v", key, record.Value, err)
			}
		}
	}
}

// The goroutines of one client wait in its memory, not by polling or watching the store.
func testLocalQueue(t *testing.T, opened backend.Instance) {
	goroutines := slow.Size(20, 100)
	for _, noWatch := range []bool{false, true} {
		name := fmt.Sprint("local-queue-", noWatch)
		store := &meteredStore{Store: connectStore(t, opened, 0, ""), noWatch: noWatch}
		c := newClient(t, store, "c", quietTTL)
		var started sync.WaitGroup
		started.Add(goroutines)
		var inside atomic.Int64
		concurrently(t, goroutines, func(ctx context.Context, _ int) error {
			started.Done()
			return c.Do(ctx, name, func(ctx context.Context, _ *lock.Lease) error {
				defer inside.Add(-1)
				if inside.Add(1) > 1 {
					return errors.New("two holders")
				}
				started.Wait()
				return lock.SystemRuntime{}.Sleep(ctx, time.Millisecond)
			})
		})
		store.wantRequests(t, 2*goroutines)
		// A holder may watch the record, and wake up once or twice for its own writes.
		if got := store.watches.Load(); got > int64(3*goroutines) {
			t.Errorf("%d watches for %d grants", got, goroutines)
		}
		if token := wantFree(t, c, name); token != uint64(goroutines) {
			t.Errorf("token %d after %d grants", token, goroutines)
		}
	}
}

// The readers of one client share a record, and must not spend their leases on conflicts
// with each other.
func testReaders(t *testing.T, opened backend.Instance) {
	store := &meteredStore{Store: connectStore(t, opened, 0, "")}
	c := newClient(t, store, "c", quietTTL)
	leases := make([]*lock.Lease, slow.Size(20, 100))
	concurrently(t, len(leases), func(ctx context.Context, i int) (err error) {
		leases[i], err = c.Acquire(ctx, "readers", lock.WithMode(lock.Shared))
		return err
	})
	store.requests.Add(-int64(len(leases))) // before it joins others, a reader reads the record along with the queue
	concurrently(t, len(leases), func(ctx context.Context, i int) error { return leases[i].Renew(ctx) })
	concurrently(t, len(leases), func(ctx context.Context, i int) error { return leases[i].Release(ctx) })
	store.wantRequests(t, 3*len(leases))
	if token := wantFree(t, c, "readers"); token != 1 {
		t.Errorf("the readers ended with token %d, want 1", token)
	}
}

// A client that only tries keeps its observations from one call to the next.
func testTakeoverByTries(t *testing.T, opened backend.Instance) {
	store := &meteredStore{Store: connectStore(t, opened, 0, "")}
	dead := acquire(t, newClient(t, store, "dead", 300*time.Millisecond), "tried")
	store.cut.Store(true)
	c := newClient(t, connectStore(t, opened, 1, ""), "next", longTTL)
	storetest.Eventually(t, "a try succeeds", func() bool {
		next, err := c.TryAcquire(t.Context(), "tried")
		if err != nil && !errors.Is(err, lock.ErrHeld) {
			t.Fatal(err)
		}
		if err == nil && (dead.Valid() || next.Token() != dead.Token()+1) {
			t.Errorf("taken over with token %d from %d, which is valid: %v", next.Token(), dead.Token(), dead.Valid())
		}
		return err == nil
	})
}

// Release cancels the lease's context, which must not cancel the release.
func testReleaseWithLeaseContext(t *testing.T, opened backend.Instance) {
	c := newClient(t, connectStore(t, opened, 0, ""), "c", quietTTL)
	lease := acquire(t, c, "own-context")
	if err := lease.Release(lease.Context()); err != nil {
		t.Error(err)
	}
	wantFree(t, c, "own-context")
}

// A process may exit as soon as Close returns, wherever its calls of Do were.
func testExitAfterClose(t *testing.T, opened backend.Instance) {
	const goroutines = 8
	connection := connectStore(t, opened, 0, "")
	observer := newClient(t, connectStore(t, opened, 1, ""), "observer", quietTTL)
	for round := range slow.Size(3, 10) {
		store, name := &meteredStore{Store: connection}, fmt.Sprint("closed-", round)
		c := newClient(t, store, "c", quietTTL)
		var grants atomic.Int64
		busy := make(chan struct{})
		concurrently(t, 1+goroutines, func(ctx context.Context, i int) (err error) {
			if i == 0 {
				defer store.cut.Store(true)
				select {
				case <-busy:
				case <-ctx.Done():
				}
				return c.Close(ctx)
			}
			for err == nil {
				err = c.Do(ctx, name, func(context.Context, *lock.Lease) error {
					if grants.Add(1) == 2 {
						close(busy)
					}
					// Vary whether Close meets a holder, a release or an acquire.
					return lock.SystemRuntime{}.Sleep(ctx, time.Duration(round%3)*time.Millisecond)
				})
			}
			if errors.Is(err, lock.ErrClosed) {
				return nil
			}
			return err
		})
		wantFree(t, observer, name)
	}
}

// After a failover that loses a release and some grants, each lock returns to one holder.
func testLostWrites(t *testing.T, opened backend.Instance) {
	loseWrites := opened.Faults().LoseWrites
	if loseWrites == nil {
		t.Skip("the backend cannot be made to lose writes")
	}
	a := newClient(t, connectStore(t, opened, 0, ""), "a", 3*time.Second)
	release := func(l *lock.Lease) {
		if err := l.Release(t.Context()); err != nil && !errors.Is(err, lock.ErrLost) { // on a busy host
			t.Error(err)
		}
	}
	released := acquire(t, a, "lost-release")
	failover, err := loseWrites()
	if err != nil {
		t.Fatal(err)
	}
	release(released)
	release(acquire(t, a, "lost-grants"))
	// The next holder gets the same token as the first of these, and a smaller one than the second.
	forgotten := []*lock.Lease{acquire(t, a, "lost-grant"), acquire(t, a, "lost-grants")}
	if err := failover(); err != nil {
		t.Fatal(err)
	}

	b := newClient(t, connectStore(t, opened, 1, ""), "b", quietTTL)
	var current []*lock.Lease
	for _, old := range forgotten {
		next := acquire(t, b, old.Name())
		if current = append(current, next); next.Token() != 1 {
			t.Fatalf("%s: token %d, so the grant was not lost", old.Name(), next.Token())
		}
	}
	for i, old := range forgotten {
		// A lease that no renewal extends ends within its TTL.
		storetest.Eventually(t, "the forgotten lease ends", func() bool {
			if old.Renew(t.Context()) == nil {
				t.Fatalf("%s: the forgotten lease was renewed", old.Name())
			}
			return errors.Is(context.Cause(old.Context()), lock.ErrLost)
		})
		if err := current[i].Renew(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if next := acquire(t, b, "lost-release"); next.Token() != released.Token()+1 {
		t.Errorf("token %d came after %d", next.Token(), released.Token())
	}
}
