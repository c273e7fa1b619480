package election

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/lock"
)

// leaveToExpire ends a lease and its renewals without freeing the lock, not even when the election is
// closed. It is a release whose write the election's store refuses.
func leaveToExpire(ctx context.Context, lease *lock.Lease) {
	_ = lease.Release(context.WithValue(context.WithoutCancel(ctx), noWriteKey{}, true))
}

// noWriteKey marks the context of a write that must not be sent.
type noWriteKey struct{}

var errLeftToExpire = fmt.Errorf("%w: the lease is left to expire", lock.ErrRefused)

// A guardedStore is the store as the election's client sees it. It refuses the write of leaveToExpire,
// and passes everything else on.
type guardedStore struct{ lock.Store }

// CompareAndSwap implements lock.Store.
func (s guardedStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if ctx.Value(noWriteKey{}) != nil {
		return "", errLeftToExpire
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// Capabilities implements lock.Capable.
func (s guardedStore) Capabilities() lock.Capabilities {
	capabilities := lock.CapabilitiesOf(s.Store)
	_, watches := s.Store.(lock.Watcher)
	capabilities.Watch = capabilities.Watch && watches
	return capabilities
}

// Wait implements lock.Watcher. It may be called only if Capabilities says so.
func (s guardedStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	return s.Store.(lock.Watcher).Wait(ctx, key, after)
}

// CanScan implements lock.Scanner.
func (s guardedStore) CanScan() error { return lock.CanScan(s.Store) }

// Scan implements lock.Scanner. It may be called only if CanScan returns nil.
func (s guardedStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	return s.Store.(lock.Scanner).Scan(ctx, dir)
}
