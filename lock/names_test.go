package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// A shortKeyStore writes no longer keys than the contract of Store requires.
type shortKeyStore struct{ *memory.Store }

func (s shortKeyStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if len(key) > 1024 {
		return "", fmt.Errorf("%w: the key has %d bytes", lock.ErrRefused, len(key))
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// longestNames returns names that take exactly 944 bytes once escaped.
func longestNames() []string {
	return []string{strings.Repeat("n", 944), strings.Repeat("語", 104) + "12345678", strings.Repeat("a/", 236)}
}

func TestLongestNameWorksWhenCallsWait(t *testing.T) {
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		c := newClient(t, shortKeyStore{memory.New()}, cfg)
		for _, name := range longestNames() {
			holder := mustAcquire(t, c, name)
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared, lock.Exclusive} {
				go func(holder *lock.Lease) {
					synctest.Wait() // until the next call waits
					if err := holder.Release(context.WithoutCancel(t.Context())); err != nil {
						t.Error(err)
					}
				}(holder)
				holder = mustAcquire(t, c, name, lock.WithMode(mode))
			}
			mustRelease(t, holder)
		}
	})
}

func TestLongerNameIsRefusedWhileLockIsFree(t *testing.T) {
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		store := newStore(memory.New())
		c, ctx := newClient(t, store, cfg), t.Context()
		for _, name := range longestNames() {
			name += "n"
			for what, err := range map[string]error{
				"exclusive": errOf(c.TryAcquire(ctx, name)),
				"shared":    errOf(c.TryAcquire(ctx, name, shared())),
				"any":       errOf(c.AcquireAny(ctx, []string{"k", name}, lock.WithWaitLimit(0))),
				"inspect":   errOf(c.Inspect(ctx, name)),
			} {
				if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "945 bytes, more than 944") {
					t.Errorf("%s, %.9s: %.40v", what, name, err)
				}
			}
		}
		wantCalls(t, store, "refused names")
	})
}
