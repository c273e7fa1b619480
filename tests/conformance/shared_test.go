//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestMain(m *testing.M) {
	slow.Overlap()
	storetest.Main(m, func() error { return stopSharedExcept("") })
}

// The shared servers that are running, and the errors of those that did not start, by name.
var (
	sharedMu      sync.Mutex
	sharedServers = map[string]*container.Server{}
	sharedErrors  = map[string]error{}
)

// usedWith pairs the servers between which the docstore tests alternate.
var usedWith = map[string]string{"dynamodb": "firestore", "firestore": "dynamodb"}

// shared returns the named server, which a store's tests share, or skips or fails the test.
//
// Tests run in the order of their files, store by store, so starting a server stops that of
// the previous store. A parallel test must therefore start its own.
func shared(t testing.TB, name string) *container.Server {
	t.Helper()
	require.Enabled(t, name)
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if sharedServers[name] == nil && sharedErrors[name] == nil {
		storetest.Must(t, stopSharedExcept(usedWith[name]))
		if srv, err := container.Start(context.Background(), name); err != nil {
			sharedErrors[name] = err
		} else {
			sharedServers[name] = srv.AsSuperuser()
		}
	}
	require.Available(t, name, sharedErrors[name])
	return sharedServers[name]
}

func stopSharedExcept(keep string) (err error) {
	for name, srv := range sharedServers {
		if name != keep {
			err = errors.Join(err, srv.Stop())
			delete(sharedServers, name)
		}
	}
	return err
}
