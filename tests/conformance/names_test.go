//go:build sdk

package conformance_test

import (
	"context"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// testLongestNames lets a writer wait for a reader, which takes every kind of key. Each name is as
// long as a name can be, in characters that some store escapes.
func testLongestNames(t *testing.T, opened backend.Instance) {
	store := connectStore(t, opened, 0, "")
	config := configOf(opened, quietTTL)
	config.Fair = lock.CanScan(store) == nil
	c := storetest.Client(t, store, "a", config)
	for _, name := range []string{strings.Repeat("n", 944), strings.Repeat(".", 944), strings.Repeat("語", 104), strings.Repeat("/", 314)} {
		holder := acquire(t, c, name)
		for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared, lock.Exclusive} {
			holder = handOver(t, store, config, holder, mode)
		}
		storetest.Must(t, holder.Release(t.Context()))
	}
}

// handOver releases holder once a new client waits for its lock, and returns the lease of that client.
func handOver(t *testing.T, store lock.Store, config lock.Config, holder *lock.Lease, mode lock.Mode) (next *lock.Lease) {
	t.Helper()
	waiting := make(chan struct{})
	config.Hooks.Waiting = func(*lock.HeldError) { close(waiting) }
	c := storetest.Client(t, store, "b", config)
	concurrently(t, 2, func(ctx context.Context, i int) (err error) {
		if i == 0 {
			next, err = c.Acquire(ctx, holder.Name(), lock.WithMode(mode))
			return err
		}
		select {
		case <-waiting:
		case <-ctx.Done():
		}
		return holder.Release(ctx)
	})
	return next
}
