// Package setup has what the backends of packages servers and sdk share.
package setup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

const (
	// ClusterSize is the smallest cluster that survives the loss of a server.
	ClusterSize = 3
	// defaultPingEvery is the default of backend.Options.PingEvery.
	defaultPingEvery = 500 * time.Millisecond
	// retryDelay is the pause between two attempts to reach a server.
	retryDelay = 20 * time.Millisecond
	// AdminTimeout bounds deleting a namespace or finding a cluster's leader.
	AdminTimeout = 5 * time.Second
)

// PingEvery returns o.PingEvery or its default.
func PingEvery(o backend.Options) time.Duration {
	if o.PingEvery <= 0 {
		return defaultPingEvery
	}
	return o.PingEvery
}

// BaselineNamespace returns the namespace of the baseline records. It is separate so that
// clients watching the locks are not notified of baseline writes.
func BaselineNamespace(o backend.Options) string { return o.Namespace + "-baseline" }

// Retry calls f until it succeeds, it is refused or ctx is done. timeout bounds each call.
func Retry[T any](ctx context.Context, timeout time.Duration, f func(ctx context.Context) (T, error)) (T, error) {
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

// WithAdminTimeout calls f with a fresh context, since that of the run may be done.
func WithAdminTimeout(f func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), AdminTimeout)
	defer cancel()
	return f(ctx)
}

// AttachFunc is the type of backend.Kind.Attach.
type AttachFunc = func(context.Context, subject.Server, backend.Options) (lock.Store, func(), error)

// AttachWith returns a backend.Kind.Attach that uses the store of the connection that
// dial returns. The options passed to dial name the run's namespace.
func AttachWith(dial func(context.Context, subject.Server, backend.Options) (*backend.Connection, error)) AttachFunc {
	return func(ctx context.Context, s subject.Server, o backend.Options) (lock.Store, func(), error) {
		o.Namespace = s.Namespace
		c, err := dial(ctx, s, o)
		if err != nil {
			return nil, nil, err
		}
		return c.Store, c.Close, nil
	}
}

// NoWarnings is the logger of all stores. Their servers hold only test data, and
// every client of a run would repeat a warning.
var NoWarnings = slog.New(slog.DiscardHandler)

// Faults returns the faults of a server that is the child process p, or none if p is nil. If o asks
// for Faults.Clock, it restarts the server, which must have no clients yet.
func Faults(ctx context.Context, o backend.Options, p *local.Process) (backend.Faults, error) {
	if p == nil {
		return backend.Faults{}, nil
	}
	wanted := cmp.Or(o.Wanted, context.Background())
	faults := backend.Faults{
		Stop:  func() error { return p.ShutdownContext(wanted) },
		Start: func() error { return p.Start(wanted) },
	}
	if !o.ClockFaults {
		return faults, nil
	}
	err := p.FakeClock(ctx)
	if errors.Is(err, errors.ErrUnsupported) {
		faults.Clock = func(time.Duration) error { return err }
		return faults, nil
	}
	faults.Clock = func(offset time.Duration) error { return p.SetClock(wanted, offset) }
	return faults, err
}

// Backend returns the one of kinds with the given name. It ends the test if there is none, or if
// its server is one of servers and is not available.
func Backend(t testing.TB, name string, kinds []backend.Kind, servers []local.Kind) backend.Kind {
	t.Helper()
	k, err := backend.Find(kinds, name)
	if err != nil {
		t.Fatal(err)
	}
	if server, ok := local.FindKind(servers, k.Server); ok {
		_, err = server.Source(t.Context())
		if !require.Required(name) {
			name = k.Server
		}
		require.Available(t, name, err)
	}
	return k
}
