package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// A sequenceStore has one key, whose revision counts its writes. Like NATS and etcd, it gives out the same
// revisions again after it has lost writes.
type sequenceStore struct {
	mu     sync.Mutex
	values [][]byte
}

func (s *sequenceStore) Get(context.Context, string) (lock.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.values) == 0 {
		return lock.Record{}, lock.ErrNotFound
	}
	return lock.Record{Value: s.values[len(s.values)-1], Revision: lock.Revision(strconv.Itoa(len(s.values)))}, nil
}

func (s *sequenceStore) CompareAndSwap(_ context.Context, _ string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n, _ := strconv.Atoi(string(old)); n != len(s.values) {
		return "", lock.ErrConflict
	}
	s.values = append(s.values, value)
	return lock.Revision(strconv.Itoa(len(s.values))), nil
}

func (s *sequenceStore) Delete(context.Context, string, lock.Revision) error { return lock.ErrRefused }

// lose forgets the last n writes.
func (s *sequenceStore) lose(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = s.values[:len(s.values)-n]
}

// A cutStore fails its writes while it is cut.
type cutStore struct {
	lock.Store
	cut atomic.Bool
}

func (s *cutStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.cut.Load() {
		return "", errBroken
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// In each case client a knows a revision that is lost. Three ttls later, that revision names a live holder.
func TestLostRevisionDoesNoHarmAfterTTL(t *testing.T) {
	type world struct {
		*testing.T
		a     *lock.Client
		link  *cutStore
		other *lock.Client
	}
	for name, know := range map[string]func(w world) (lost int, use func()){
		"the guess of an acquire": func(w world) (int, func()) {
			mustRelease(w, mustAcquire(w, w.a, "k"))
			return 2, func() { _, _ = w.a.TryAcquire(w.Context(), "k") }
		},
		"the release of an expired lease": func(w world) (int, func()) {
			l := mustAcquire(w, w.a, "k", lock.WithManualRenewal())
			return 1, func() { _ = l.Release(w.Context()) }
		},
		"a write that is being repeated": func(w world) (int, func()) {
			mustRelease(w, mustAcquire(w, w.other, "k"))
			w.link.cut.Store(true)
			startAcquire(within(w.T, 5*ttl), w.a, "k")
			synctest.Wait()
			return 2, func() {
				w.link.cut.Store(false)
				time.Sleep(ttl / 2)
			}
		},
		"the sighting of a holder": func(w world) (int, func()) {
			mustAcquire(w, w.other, "k", lock.WithManualRenewal())
			_, _ = w.a.TryAcquire(w.Context(), "k")
			return 1, func() { _, _ = w.a.TryAcquire(w.Context(), "k") }
		},
	} {
		run(t, name, func(t *testing.T) {
			store := new(sequenceStore)
			link := &cutStore{Store: store}
			lost, use := know(world{t, newClient(t, link, config("a")), link, newClient(t, store, config("other"))})
			store.lose(lost)
			time.Sleep(3 * ttl)
			b := newClient(t, store, config("b"))
			l := mustAcquire(t, b, "k", lock.WithManualRenewal())
			for range lost - 1 {
				if err := l.Renew(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			use()
			if err := l.Renew(t.Context()); err != nil {
				t.Errorf("the live holder was overwritten: %v", err)
			}
		})
	}
}

func TestTokenKnownToBeOldIsNotGranted(t *testing.T) {
	for how, learn := range map[string]func(*testing.T, testClient){
		"held": func(t *testing.T, c testClient) {
			tamper(t, c.store, `{"v":3,"token":8}`)
			mustRelease(t, mustAcquire(t, c.Client, "k"))
		},
		"refused": func(t *testing.T, c testClient) {
			tamper(t, c.store, heldBy("other", 9))
			_, _ = c.TryAcquire(t.Context(), "k")
		},
		"inspected": func(t *testing.T, c testClient) {
			tamper(t, c.store, `{"v":3,"token":9}`)
			inspect(t, c.Client)
		},
	} {
		for _, restored := range []string{"", `{"v":3,"token":2}`, `{"v":3,"token":3,"readers":["gone"],"read_token":3}`} {
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
				run(t, fmt.Sprint(how, ", ", restored, ", ", mode), func(t *testing.T) {
					logged := defaultLog(t)
					c := newTestClient(t, memory.New(), "a")
					learn(t, c)
					if tamper(t, c.store, restored); restored == "" {
						_ = c.store.Remove(t.Context(), "k")
					}
					if token := mustAcquire(t, c.Client, "k", lock.WithMode(mode)).Token(); token != 10 {
						t.Errorf("token %d after 9", token)
					}
					if got := logged(); !strings.Contains(got, "ERROR the token went back") {
						t.Errorf("logged %q", got)
					}
				})
			}
		}
	}
}

func TestWaiterGoesOnFromTokenOfDeletedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defaultLog(t)
		c := newTestClient(t, memory.New(), "a")
		tamper(t, c.store, heldBy("other", 9))
		waiter := startAcquire(t.Context(), c.Client, "k")
		synctest.Wait()
		_ = c.store.Remove(t.Context(), "k")
		if waiter.wait(t); waiter.err != nil || waiter.lease.Token() != 10 {
			t.Errorf("got %v, %v", waiter.lease, waiter.err)
		}
	})
}

func TestDefaultLoggerGetsOnlyLossOfValidLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := defaultLog(t)
		c := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, c.Client, "k")
		c.store.always(unavailable)
		<-l.Context().Done()
		if got := logged(); got != "" {
			t.Errorf("an outage was logged: %s", got)
		}
		c.store.set(nil)
		l = mustAcquire(t, c.Client, "k")
		tamper(t, c.store, heldBy("thief", 9))
		<-l.Context().Done()
		if got := logged(); !errors.Is(context.Cause(l.Context()), lock.ErrLost) || !strings.Contains(got, "ERROR lease lost") {
			t.Errorf("logged %q", got)
		}
	})
}
