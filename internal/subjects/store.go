package subjects

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// PutIf calls store.PutIf. If store is not a ConditionalStore, the error wraps lock.ErrRefused.
func PutIf(ctx context.Context, store subject.RawStore, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error) {
	c, ok := store.(subject.ConditionalStore)
	if !ok {
		return "", fmt.Errorf("this store has no writes that depend on the value: %w", lock.ErrRefused)
	}
	return c.PutIf(ctx, key, value, cond)
}

// Scan calls store.Scan. If the store cannot scan, the error wraps lock.ErrRefused.
func Scan(ctx context.Context, store lock.Store, dir string) (map[string]lock.Record, error) {
	if err := lock.CanScan(store); err != nil {
		return nil, fmt.Errorf("%w: %w", err, lock.ErrRefused)
	}
	return store.(lock.Scanner).Scan(ctx, dir)
}

// CASOnly adapts store to RawStore. Its Put and Remove always fail with lock.ErrRefused.
func CASOnly(store lock.Store) subject.RawStore { return casOnly{store} }

type casOnly struct{ lock.Store }

var errNoRawWrites = fmt.Errorf("this store has no unconditional writes: %w", lock.ErrRefused)

// Capabilities implements lock.Capable.
func (c casOnly) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(c.Store) }

// Wait implements lock.Watcher.
func (c casOnly) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	w, ok := c.Store.(lock.Watcher)
	if !ok {
		return lock.Record{}, fmt.Errorf("this store cannot watch: %w", lock.ErrRefused)
	}
	return w.Wait(ctx, key, after)
}

// Scan implements lock.Scanner.
func (c casOnly) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	return Scan(ctx, c.Store, dir)
}

// CanScan implements lock.Scanner.
func (c casOnly) CanScan() error { return lock.CanScan(c.Store) }

// Put implements RawStore.
func (c casOnly) Put(context.Context, string, []byte) (lock.Revision, error) {
	return "", errNoRawWrites
}

// Remove implements RawStore.
func (c casOnly) Remove(context.Context, string) error { return errNoRawWrites }
