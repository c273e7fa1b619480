package lock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// replica answers every third read with any version of the key that it has returned before.
type replica struct {
	*link
	mu   sync.Mutex
	seen map[string][]lock.Record
}

func (s *replica) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.link.Get(ctx, key)
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		return rec, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen[key] = append(s.seen[key], rec)
	if seen := s.seen[key]; rand.N(3) == 0 {
		rec = seen[rand.N(len(seen))]
	}
	if rec.Revision == "" {
		return rec, lock.ErrNotFound
	}
	return rec, nil
}

func TestStaleReadsNeverGiveTwoHolders(t *testing.T) {
	t.Parallel()
	for kind, caps := range allCaps {
		run(t, kind, func(t *testing.T) {
			s := &replica{link: newLink(memory.New(), caps, 20*time.Millisecond), seen: map[string][]lock.Record{}}
			var resource guarded
			var all sync.WaitGroup
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Exclusive, lock.Shared, lock.Shared, lock.Shared} {
				c := newClient(t, s, lock.Config{TTL: time.Second})
				all.Go(func() {
					for ctx := within(t, 20*time.Second); ctx.Err() == nil; time.Sleep(rand.N(time.Second)) {
						_ = c.Do(ctx, "k", resource.use(t, mode, rand.N(time.Second)), lock.WithMode(mode))
					}
				})
			}
			all.Wait()
			if token := inspect(t, newClient(t, s.Store, config("a"))).Token; token < 5 {
				t.Errorf("the lock was granted only %d times", token)
			}
		})
	}
}

// The contender keeps reading a record that would admit it, or whose holders seem to have died.
func TestStaleReadDoesNotAdmitContender(t *testing.T) {
	for _, c := range []struct{ before, holder, contender lock.Mode }{
		{lock.Shared, lock.Exclusive, lock.Shared},
		{lock.Shared, lock.Shared, lock.Exclusive},
		{lock.Exclusive, lock.Shared, lock.Exclusive},
		{lock.Exclusive, lock.Exclusive, lock.Exclusive},
	} {
		run(t, fmt.Sprint(c), func(t *testing.T) {
			s := newStaleReadStore()
			s.caps.Watch = false
			a := newClient(t, s.Store, config("a"))
			l := mustAcquire(t, a, "k", lock.WithMode(c.before))
			s.old, _ = s.Store.Get(t.Context(), "k")
			s.staleReads = 100
			mustRelease(t, l)
			l = mustAcquire(t, a, "k", lock.WithMode(c.holder))
			if _, err := newClient(t, s, config("b")).Acquire(t.Context(), "k", lock.WithMode(c.contender), lock.WithWaitLimit(3*ttl)); err == nil {
				t.Error("granted")
			}
			wantKept(t, l)
		})
	}
}
