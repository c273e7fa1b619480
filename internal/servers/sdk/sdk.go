// Package sdk has the backends of package servers with a lock.Store on each, for locks that are
// written against that interface. It also uses external servers and Docker. It links the SDK of
// every store, which takes minutes to compile. The public package testbed/sdk offers it to users of
// locktest. Begin with [All], and with the type driver, which makes the clients of one backend.
package sdk

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
)

// All is like servers.All.
func All() []backend.Kind {
	kinds := servers.All()
	for i, k := range kinds {
		if k.NeedsSDK {
			kinds[i] = drivers[k.Name].complete(k)
		}
	}
	return kinds
}

// Stores returns the backends in [All] that have a lock.Store.
func Stores() []backend.Kind {
	return slices.DeleteFunc(All(), func(k backend.Kind) bool { return k.NoStore })
}

// Backend is like servers.Backend. A cluster that kind creates lasts until the end of the test.
func Backend(t testing.TB, name string) backend.Kind {
	t.Helper()
	release := container.KeepCluster()
	t.Cleanup(func() {
		if err := release(); err != nil {
			t.Error(err)
		}
	})
	return setup.Backend(t, name, All(), container.Kinds())
}
