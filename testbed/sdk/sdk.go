// Package sdk adds the servers of package testbed to the backends of package locktest, with a
// lock.Store on each server that has one. Import it for that side effect if the lock under test uses
// Env.Store:
//
//	import _ "github.com/lockproof/lockproof/testbed/sdk"
//
//	func TestMyLock(t *testing.T) {
//		locktest.Run(t, spec, locktest.On("dynamodb"))
//	}
//
// It can also use a server in Docker, or an external server that an environment variable names (see
// docs/guides/servers.md). It links the SDK of every store, which takes minutes to compile.
package sdk

import (
	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	// This import makes testbed register first. A test that imports both packages then gets the
	// backends of this package, which include those of testbed.
	_ "github.com/lockproof/lockproof/testbed"
)

func init() { linked.Register(sdk.Backend) }
