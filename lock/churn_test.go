package lock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// farStore answers after twice the time of a message, and tells little.
type farStore struct {
	*memory.Store
	oneWay time.Duration
}

func (farStore) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

func (s farStore) Get(ctx context.Context, key string) (lock.Record, error) {
	time.Sleep(s.oneWay)
	defer time.Sleep(s.oneWay)
	return s.Store.Get(ctx, key)
}

func (s farStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	time.Sleep(s.oneWay)
	defer time.Sleep(s.oneWay)
	rev, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		err = lock.ErrConflict
	}
	return rev, err
}

// Clients that come and go write their places to the record that the holder must renew. It
// must not lose its lease to them.
func TestAQueueThatChangesAllTheTimeCostsNoLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		store := farStore{memory.New(), 50 * time.Millisecond}
		l := mustAcquire(t, newClient(t, store, config("holder")), "k")
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		waiter := newClient(t, store, config("patient"))
		all.Go(func() { _, _ = waiter.Acquire(ctx, "k") }) // because of it, others queue soon
		for i := range 40 {
			c := newClient(t, store, config(fmt.Sprint(i)))
			all.Go(func() {
				for ctx.Err() == nil {
					if l, err := c.Acquire(ctx, "k", lock.WaitLimit(2*time.Second)); err == nil {
						_ = l.Release(context.Background())
					}
				}
			})
		}
		time.Sleep(5 * ttl)
		if !l.Valid() {
			t.Errorf("after five leases: %v", context.Cause(l.Context()))
		}
		cancel()
		all.Wait()
		_ = l.Release(context.Background())
	})
}
