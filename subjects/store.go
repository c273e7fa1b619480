package subjects

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// RawStore is a lock.Store with the unconditional operations that published protocols use.
// The reference lock does not use them.
type RawStore interface {
	lock.Store
	// Put writes value unconditionally.
	Put(ctx context.Context, key string, value []byte) (lock.Revision, error)
	// Remove deletes key unconditionally; a missing key is not an error.
	Remove(ctx context.Context, key string) error
}

// ConditionalStore is a store whose writes can depend on the current value, as with the
// condition expressions of DynamoDB and the transactions of etcd. The simulated store is one.
type ConditionalStore interface {
	// PutIf writes value if cond returns true for the current value, which is nil if the key does
	// not exist. Otherwise the error wraps lock.ErrConflict. The store may call cond late or twice,
	// so it must be a pure function.
	PutIf(ctx context.Context, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error)
	// Change atomically applies change to the value of key and returns the resulting record. change
	// receives the store's time and the current value, and returns nil to leave the record
	// unchanged. If notify is false, the record keeps its revision and watchers are not woken. Like
	// cond, change must be a pure function.
	Change(ctx context.Context, key string, change func(now time.Duration, current []byte) (next []byte, notify bool)) (lock.Record, error)
}

// PutIf calls store.PutIf. If store is not a ConditionalStore, the error wraps lock.ErrRefused.
func PutIf(ctx context.Context, store RawStore, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error) {
	c, ok := store.(ConditionalStore)
	if !ok {
		return "", errNoValueConditions
	}
	return c.PutIf(ctx, key, value, cond)
}

// Change calls store.Change. If store is not a ConditionalStore, the error wraps lock.ErrRefused.
func Change(ctx context.Context, store RawStore, key string, change func(now time.Duration, current []byte) (next []byte, notify bool)) (lock.Record, error) {
	c, ok := store.(ConditionalStore)
	if !ok {
		return lock.Record{}, errNoValueConditions
	}
	return c.Change(ctx, key, change)
}

var errNoValueConditions = fmt.Errorf("this store has no writes that depend on the value: %w", lock.ErrRefused)

// CASOnly adapts store to RawStore. Its Put and Remove always fail with lock.ErrRefused.
func CASOnly(store lock.Store) RawStore { return casOnly{store} }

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

// Put implements RawStore.
func (c casOnly) Put(context.Context, string, []byte) (lock.Revision, error) {
	return "", errNoRawWrites
}

// Remove implements RawStore.
func (c casOnly) Remove(context.Context, string) error { return errNoRawWrites }
