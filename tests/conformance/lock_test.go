//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// meteredStore counts writes. Once cut is set it fails all requests, as if its process had exited.
type meteredStore struct {
	lock.Store
	noWatch bool
	cut     atomic.Bool

	mu      sync.Mutex
	written map[version]bool
}

// A version is what a write replaces. The copies of a slow request have the same.
type version struct {
	key      string
	revision lock.Revision
}

// writes returns the number of writes so far, without their copies.
func (s *meteredStore) writes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.written)
}

func (s *meteredStore) count(v version) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.written == nil {
		s.written = map[version]bool{}
	}
	s.written[v] = true
}

func (s *meteredStore) Capabilities() lock.Capabilities {
	caps := lock.CapabilitiesOf(s.Store)
	caps.Watch = caps.Watch && !s.noWatch
	return caps
}

func (s *meteredStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if s.cut.Load() {
		return lock.Record{}, lock.ErrUnavailable
	}
	return s.Store.Get(ctx, key)
}

func (s *meteredStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.cut.Load() {
		return "", lock.ErrUnavailable
	}
	s.count(version{key, old})
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *meteredStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	if s.cut.Load() {
		return lock.ErrUnavailable
	}
	s.count(version{key, old})
	return s.Store.Delete(ctx, key, old)
}

func (s *meteredStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if s.cut.Load() {
		return lock.Record{}, lock.ErrUnavailable
	}
	return s.Store.(lock.Watcher).Wait(ctx, key, after)
}

func (s *meteredStore) CanScan() error { return lock.CanScan(s.Store) }

func (s *meteredStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if s.cut.Load() {
		return nil, lock.ErrUnavailable
	}
	return s.Store.(lock.Scanner).Scan(ctx, dir)
}

// A fairInstance is a backend whose clients set Config.Fair.
type fairInstance struct{ backend.Instance }

// configOf returns the settings of a client of opened.
func configOf(opened backend.Instance, ttl time.Duration) lock.Config {
	_, fair := opened.(fairInstance)
	return lock.Config{TTL: ttl, PollEvery: 10 * time.Millisecond, Fair: fair}
}

// testFair checks the order of waiters, and repeats other tests with Config.Fair.
func testFair(t *testing.T, opened backend.Instance) {
	store := connectStore(t, opened, 0, "")
	if why := lock.CanScan(store); why != nil {
		if _, err := lock.New(store, lock.Config{Fair: true}); err == nil {
			t.Error("New accepts Fair, although", why)
		}
		return
	}
	for _, c := range []struct {
		name string
		test func(*testing.T, backend.Instance)
	}{
		{"queue", testQueue},
		{"semaphore", testSemaphore},
		{"hand-off", testHandOff},
		{"mutual exclusion", testMutualExclusion},
		{"takeover", testTakeover},
		{"takeover by tries", testTakeoverByTries},
		{"goroutines", testGoroutines},
		{"readers", testReaders},
		{"prune", testPrune},
		{"exit after close", testExitAfterClose},
		{"lost reply", testLostReply},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, fairInstance{opened}) })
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

// auxiliaryKeys returns the tickets and readers' keys of a lock. ok is false if the store cannot tell.
func auxiliaryKeys(t *testing.T, store lock.Store, name string) (keys []string, ok bool) {
	t.Helper()
	for _, prefix := range []string{"lockproof-queue/", "lockproof-readers/"} {
		dir := prefix + url.PathEscape(name) + "/"
		if lock.CanScan(store) == nil {
			found, err := store.(lock.Scanner).Scan(t.Context(), dir)
			storetest.Must(t, err)
			keys = slices.AppendSeq(keys, maps.Keys(found))
		} else if lister, lists := store.(lock.Lister); lists {
			found, err := lister.List(t.Context(), dir)
			storetest.Must(t, err)
			keys = append(keys, found...)
		} else {
			return nil, false
		}
	}
	return keys, true
}

// wantNoAuxiliaryKeys waits until the clients' background tasks have left only the record of a lock.
func wantNoAuxiliaryKeys(t *testing.T, opened backend.Instance, name string) {
	t.Helper()
	store := connectStore(t, opened, 0, "")
	storetest.Eventually(t, "tickets and readers' keys are deleted", func() bool {
		keys, _ := auxiliaryKeys(t, store, name)
		return len(keys) == 0
	})
}

// Waiters are served in order of arrival, whatever the store makes of the name.
func testQueue(t *testing.T, opened backend.Instance) {
	serveInOrder(t, opened, "Team A/queue.1")
}

func testSemaphore(t *testing.T, opened backend.Instance) {
	acquire(t, newQuietClient(t, opened, 0), "permit.1") // so that the waiters get the other permit, one after another
	serveInOrder(t, opened, "permit.0", "permit.1")
}

func newQuietClient(t *testing.T, opened backend.Instance, i int) *lock.Client {
	t.Helper()
	return newClient(t, opened, connectStore(t, opened, i, ""), fmt.Sprint("c", i), quietTTL)
}

// serveInOrder holds the first of the locks, lets clients wait for any of them, and then releases it. It
// checks that they get the lock in order, and that their tickets are neither listed nor left behind.
func serveInOrder(t *testing.T, opened backend.Instance, names ...string) {
	t.Helper()
	const clients = 3
	holder := newQuietClient(t, opened, 0)
	held := acquire(t, holder, names[0])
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
			info, err := holder.Inspect(t.Context(), names[0])
			return err == nil && len(info.Queue) == i
		})
	}
	if _, lists := connectStore(t, opened, 0, "").(lock.Lister); lists {
		if listed, err := holder.List(t.Context(), "lockproof-"); err != nil || len(listed) > 0 {
			t.Errorf("listed %q, %v", listed, err)
		}
	}
	storetest.Must(t, held.Release(t.Context()))
	for range clients {
		storetest.Must(t, storetest.Await(t, done))
	}
	for _, name := range names {
		wantNoAuxiliaryKeys(t, opened, name)
	}
}

// The goroutines of one client exclude each other like clients, whether they watch or poll.
func testGoroutines(t *testing.T, opened backend.Instance) {
	const goroutines = 20
	for _, noWatch := range []bool{false, true} {
		name := fmt.Sprint("goroutines-", noWatch)
		config := configOf(opened, quietTTL)
		config.PollEvery = 500 * time.Millisecond // all of them poll
		c := storetest.Client(t, &meteredStore{Store: connectStore(t, opened, 0, ""), noWatch: noWatch}, "c", config)
		before := wantFree(t, c, name)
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
		wantNoAuxiliaryKeys(t, opened, name)
		if token := wantFree(t, c, name); token != before+goroutines {
			t.Errorf("token %d after %d and %d grants", token, before, goroutines)
		}
	}
}

// Readers hold the lock together, and renew and release without writing its record. A writer waits
// for the last of them.
func testReaders(t *testing.T, opened backend.Instance) {
	const name = "Team A/readers.1"
	config := configOf(opened, quietTTL)
	config.PollEvery = time.Second // also bounds the pause of a reader that has lost to others
	c := storetest.Client(t, connectStore(t, opened, 0, ""), "reader", config)
	leases := make([]*lock.Lease, 20) // enough for one of them to look for readers that have left
	concurrently(t, len(leases), func(ctx context.Context, i int) (err error) {
		leases[i], err = c.Acquire(ctx, name, lock.WithMode(lock.Shared))
		return err
	})
	before, err := c.Inspect(t.Context(), name)
	storetest.Must(t, err)
	last, others := leases[0], leases[1:]
	concurrently(t, len(others), func(ctx context.Context, i int) error {
		if token := others[i].Token(); token != last.Token() {
			return fmt.Errorf("readers have the tokens %d and %d", token, last.Token())
		}
		return errors.Join(others[i].Renew(ctx), others[i].Release(ctx))
	})
	after, err := c.Inspect(t.Context(), name)
	if err != nil || len(before.Holders) != len(leases) || len(after.Holders) != 1 || after.Revision != before.Revision {
		t.Errorf("before the releases: %+v\nafter them: %+v, %v", before, after, err)
	}

	waiting, done := make(chan error, 1), make(chan error, 1)
	config.Hooks.Waiting = func(held *lock.HeldError) { waiting <- held }
	writer := storetest.Client(t, connectStore(t, opened, 1, ""), "writer", config)
	go func() {
		done <- writer.Do(t.Context(), name, func(_ context.Context, l *lock.Lease) error {
			if last.Valid() || l.Token() <= last.Token() {
				return fmt.Errorf("token %d after a reader with %d, which is valid: %t", l.Token(), last.Token(), last.Valid())
			}
			return nil
		})
	}()
	_ = storetest.Await(t, waiting)
	storetest.Must(t, last.Renew(t.Context()))
	storetest.Must(t, last.Release(t.Context()))
	storetest.Must(t, storetest.Await(t, done))
	wantNoAuxiliaryKeys(t, opened, name)
	wantFree(t, c, name)
}

// Prune deletes the key of a dead reader and the ticket of a dead waiter, and spares a live reader.
func testPrune(t *testing.T, opened backend.Instance) {
	const read, awaited = "pruned/read", "pruned/awaited"
	store := connectStore(t, opened, 0, "")
	if _, ok := auxiliaryKeys(t, store, read); !ok {
		t.Skip("the store can neither scan nor list")
	}
	config := configOf(opened, quietTTL)
	config.RenewEvery = time.Second // Prune waits for a renewal
	c := storetest.Client(t, store, "live", config)
	reader := acquire(t, c, read, lock.WithMode(lock.Shared))
	acquire(t, c, awaited)

	connection := &meteredStore{Store: connectStore(t, opened, 1, "")}
	dead := newClient(t, opened, connection, "dead", 3*time.Second)
	acquire(t, dead, read, lock.WithMode(lock.Shared))
	if config.Fair {
		go func() { _, _ = dead.Acquire(t.Context(), awaited) }() // Close waits for it
		storetest.Eventually(t, "the client has a ticket", func() bool {
			keys, _ := auxiliaryKeys(t, store, awaited)
			return len(keys) > 0
		})
	}
	connection.cut.Store(true)

	names := []string{read, awaited}
	concurrently(t, len(names), func(ctx context.Context, i int) error {
		_, err := c.Prune(ctx, names[i])
		return err
	})
	readers, _ := auxiliaryKeys(t, store, read)
	tickets, _ := auxiliaryKeys(t, store, awaited)
	if err := reader.Renew(t.Context()); err != nil || len(readers) != 1 || len(tickets) != 0 {
		t.Errorf("left %q and %q; the live reader's renewal: %v", readers, tickets, err)
	}
}

// A client that only tries keeps its observations from one call to the next.
func testTakeoverByTries(t *testing.T, opened backend.Instance) {
	store := &meteredStore{Store: connectStore(t, opened, 0, "")}
	dead := acquire(t, newClient(t, opened, store, "dead", 300*time.Millisecond), "tried")
	store.cut.Store(true)
	c := newClient(t, opened, connectStore(t, opened, 1, ""), "next", longTTL)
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
	c := newClient(t, opened, connectStore(t, opened, 0, ""), "c", quietTTL)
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
	observer := newClient(t, opened, connectStore(t, opened, 1, ""), "observer", quietTTL)
	for round := range slow.Size(3, 10) {
		store, name := &meteredStore{Store: connection}, fmt.Sprint("closed-", round)
		c := newClient(t, opened, store, "c", quietTTL)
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
	a := newClient(t, opened, connectStore(t, opened, 0, ""), "a", 3*time.Second)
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

	b := newClient(t, opened, connectStore(t, opened, 1, ""), "b", quietTTL)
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
