//go:build sdk

package conformance_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

const (
	crowdSize      = 64
	crowdRoundTrip = 40 * time.Millisecond
	crowdRenewal   = 2 * time.Second
	crowdLock      = "crowded"
)

// Many distant waiters arrive at once. While they wait, each costs the same however many there are.
// Then they are served in the order of their tickets.
func TestFairCrowd(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"etcd", "nats", "kubernetes"} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(t, name)
			held := acquire(t, c.holder, crowdLock)
			var queue []string
			// The first comes alone. Of several that find the queue empty, each may go for the lock.
			for _, n := range []int{1, crowdSize / 4, crowdSize} {
				queue = c.growTo(t, n)
				c.wantOneWritePerRenewal(t)
			}
			storetest.Must(t, held.Release(t.Context()))
			for range crowdSize {
				storetest.Must(t, storetest.Await(t, c.done))
			}
			if !slices.Equal(c.served, queue) {
				t.Errorf("served %v\ntickets %v", c.served, queue)
			}
			wantNoAuxiliaryKeys(t, c.opened, crowdLock)
		})
	}
}

// A crowd is a holder and its waiters. Each waiter is a client with a connection of its own.
type crowd struct {
	opened  backend.Instance
	proxy   *live.Proxy
	holder  *lock.Client
	waiters []*meteredStore
	done    chan error

	mu     sync.Mutex
	served []string
}

func newCrowd(t *testing.T, name string) *crowd {
	t.Helper()
	k, err := backend.Find(sdk.Stores(), name)
	storetest.Must(t, err)
	require.Enabled(t, k.Server)
	opened, err := k.Open(t.Context(), backend.Options{Namespace: fmt.Sprintf("lockproof-crowd-%016x", lock.SystemRuntime{}.Uint64())})
	require.Server(t, k.Server, err)
	storetest.StopOnCleanup(t, opened.Close)
	c := &crowd{opened: opened, proxy: storetest.Proxy(t, opened.Address(0)), done: make(chan error, crowdSize)}
	c.proxy.AddLatency(live.Requests, crowdRoundTrip/2)
	c.proxy.AddLatency(live.Replies, crowdRoundTrip/2)
	c.holder = storetest.Client(t, connectStore(t, opened, 0, ""), "holder", lock.Config{TTL: quietTTL, Fair: true})
	return c
}

// growTo starts waiters, all at once, until there are n. It returns their owners in the order of their tickets.
func (c *crowd) growTo(t *testing.T, n int) (owners []string) {
	t.Helper()
	start := make(chan struct{})
	for len(c.waiters) < n {
		i := len(c.waiters) + 1
		owner := fmt.Sprint("w", i)
		store := &meteredStore{Store: connectStore(t, c.opened, i, c.proxy.Addr())}
		c.waiters = append(c.waiters, store)
		client := storetest.Client(t, store, owner, lock.Config{TTL: quietTTL, RenewEvery: crowdRenewal, Fair: true})
		go func() {
			select {
			case <-start:
			case <-t.Context().Done():
			}
			c.done <- client.Do(t.Context(), crowdLock, func(context.Context, *lock.Lease) error {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.served = append(c.served, owner)
				return nil
			})
		}()
	}
	close(start)
	storetest.Eventually(t, "all have a ticket", func() bool {
		info, _ := c.holder.Inspect(t.Context(), crowdLock)
		owners = nil
		for _, w := range info.Queue {
			owners = append(owners, w.Owner)
		}
		return len(owners) == n
	})
	return owners
}

// wantOneWritePerRenewal counts the waiters' writes until each has made a few. A slow host only lowers
// their number, except that a write is made again if it has conflicted with a copy of itself.
func (c *crowd) wantOneWritePerRenewal(t *testing.T) {
	t.Helper()
	const few = 3
	began := time.Now()
	before := make([]int, len(c.waiters))
	for i, w := range c.waiters {
		before[i] = w.writes()
	}
	total := 0
	storetest.Eventually(t, "all renew their tickets", func() bool {
		least := few
		total = 0
		for i, w := range c.waiters {
			n := w.writes() - before[i]
			total += n
			least = min(least, n)
		}
		return least == few
	})
	renewals := int(time.Since(began)/crowdRenewal) + 1
	t.Logf("%d waiters made %d writes in the time of %d renewals", len(c.waiters), total, renewals)
	if limit := len(c.waiters) * (renewals + 1); total > limit {
		t.Errorf("want at most %d writes", limit)
	}
}
