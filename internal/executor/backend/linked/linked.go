// Package linked finds a backend by name among those that are linked into a test binary.
//
// Package locktest, which users import in their tests, must not import the backends that have a
// server. Otherwise every user would depend on the Go client libraries of all those servers.
// Instead, a user who needs such a backend imports the package testbed or testbed/sdk, whose init
// function calls [Register]. The drivers of database/sql work in the same way.
package linked

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
)

// A Finder returns the backend with the given name. It fails the test if there is no such backend,
// and may skip the test if the backend's server is not installed.
type Finder func(t testing.TB, name string) backend.Kind

// finder is the Finder that [Find] uses. Only init functions write it, so it needs no mutex.
var finder Finder = findBuiltIn

// Register makes [Find] use f instead of the previous Finder. So f must also find every backend
// that the previous Finder could find. Register may be called only from an init function.
func Register(f Finder) { finder = f }

// Find returns the backend with the given name. It fails the test if there is no such backend, and
// may skip the test if the backend's server is not installed.
func Find(t testing.TB, name string) backend.Kind {
	t.Helper()
	return finder(t, name)
}

// findBuiltIn is the Finder of the backends that need no server.
func findBuiltIn(t testing.TB, name string) backend.Kind {
	t.Helper()
	k, err := backend.Find([]backend.Kind{backend.File(), backend.Memory(), backend.None()}, name)
	if err != nil {
		t.Fatalf(`locktest: On: %v; for servers, add import _ "github.com/lockproof/lockproof/testbed"`, err)
	}
	return k
}
