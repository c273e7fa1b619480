package subjects

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/lock"
)

// CASOnly returns store as a RawStore whose unconditional writes always fail.
func CASOnly(store lock.Store) RawStore { return conditional{store} }

// conditional is a store without unconditional writes.
type conditional struct{ lock.Store }

var errConditional = fmt.Errorf("this store has no unconditional writes: %w", lock.ErrRefused)

// Capabilities implements lock.Capable.
func (c conditional) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(c.Store) }

// Wait implements lock.Watcher; it is called only if the store can watch.
func (c conditional) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	w, ok := c.Store.(lock.Watcher)
	if !ok {
		return lock.Record{}, fmt.Errorf("this store cannot watch: %w", lock.ErrRefused)
	}
	return w.Wait(ctx, key, after)
}

// Put implements RawStore.
func (c conditional) Put(context.Context, string, []byte) (lock.Revision, error) {
	return "", errConditional
}

// Remove implements RawStore.
func (c conditional) Remove(context.Context, string) error { return errConditional }
