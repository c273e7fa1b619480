// Package testbed adds real servers to the backends of package locktest. Import it for that side
// effect, and name a server with locktest.On:
//
//	import _ "github.com/lockproof/lockproof/testbed"
//
//	func TestMyLock(t *testing.T) {
//		locktest.Run(t, spec, locktest.On("postgres"))
//	}
//
// "locksim list" prints the names. Each run starts and stops its own server, which must be installed
// as docs/guides/servers.md describes; NATS is embedded and needs no installation.
//
// The package links no client but that of NATS. On the other servers it therefore runs only locks that
// make their own connections, and only if it can start the server as a child process. Package
// [github.com/lockproof/lockproof/testbed/sdk] lifts both limits.
package testbed

import (
	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	"github.com/lockproof/lockproof/internal/servers"
)

func init() { linked.Register(servers.Backend) }
