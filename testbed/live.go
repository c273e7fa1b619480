package testbed

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Default faults of the backends that are reached through a proxy.
const (
	serverFaults  = "clock-offset,clock-rate,clock-jump,network,crash"
	clusterFaults = serverFaults + ",store-failover"
)

const (
	// clusterSize is the smallest cluster that survives the loss of a server.
	clusterSize = 3
	// defaultPingEvery is the default of backend.Options.PingEvery.
	defaultPingEvery = 500 * time.Millisecond
	// retryDelay is the pause between two attempts to reach a server.
	retryDelay = 20 * time.Millisecond
	// adminTimeout bounds deleting a namespace or finding a cluster's leader.
	adminTimeout = 5 * time.Second
)

func pingEvery(o backend.Options) time.Duration {
	if o.PingEvery <= 0 {
		return defaultPingEvery
	}
	return o.PingEvery
}

// baselineNamespace returns the namespace of the baseline records. It is separate so that
// clients watching the locks are not notified of baseline writes.
func baselineNamespace(o backend.Options) string { return o.Namespace + "-baseline" }

// retry calls f until it succeeds, it is refused or ctx is done. timeout bounds each call.
func retry[T any](ctx context.Context, timeout time.Duration, f func(ctx context.Context) (T, error)) (T, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		result, err := f(attempt)
		cancel()
		if err == nil || ctx.Err() != nil || errors.Is(err, lock.ErrRefused) {
			return result, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
	}
}

// withAdminTimeout calls f with a fresh context, since that of the run may be done.
func withAdminTimeout(f func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	return f(ctx)
}

// attachFunc is the type of backend.Kind.Attach.
type attachFunc = func(context.Context, subjects.Server, backend.Options) (lock.Store, func(), error)

// attachWith returns a backend.Kind.Attach that uses the store of the connection that
// dial returns. The options passed to dial name the run's namespace.
func attachWith(dial func(context.Context, subjects.Server, backend.Options) (*backend.Connection, error)) attachFunc {
	return func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		o.Namespace = s.Namespace
		c, err := dial(ctx, s, o)
		if err != nil {
			return nil, nil, err
		}
		return c.Store, c.Close, nil
	}
}
