// Package backend defines the real stores that a lock can run on. A Target is a server, found or started,
// with a container (a bucket, table or directory) that is removed afterwards. Runs, benchmarks and
// conformance tests use it.
//
// This package contains the stores that need no server. Others need an SDK and are passed in by the
// program that links it, as the commands do. There is no registry.
package backend

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Kind is a kind of real store.
type Kind struct {
	// Name is the value for --backend.
	Name string
	// Summary is one line: what it is, and where its server is found.
	Summary string
	// Server is the kind of server that it needs, as in `locksim servers get`; empty if it needs none.
	Server string
	// Faults are the faults that a run injects by default, in the syntax of --faults.
	Faults string
	// Protocol is the protocol of the server: HTTP or NATS, which a proxy can parse, or
	// TLS. Then single requests and replies of a client library can be lost.
	Protocol live.Protocol
	// Attach connects the client of a run from a process of its own, to a server that another process
	// opened, with the Env.Server of that run. It is nil if that is not possible.
	Attach func(ctx context.Context, s subjects.Server, o Options) (store lock.Store, hangUp func(), err error)
	// Restarts reports whether the server can be stopped and started (Faults.Stop). nil: it cannot.
	Restarts func() bool
	// Open finds or starts the server and creates the container. It gives up when ctx ends.
	Open func(ctx context.Context, o Options) (Instance, error)
	// Load is set instead of Open for a server that runs in the simulator (Simulated).
	Load func(ctx context.Context) (*Service, error)
}

// The protocols of a Kind.
const (
	HTTP = live.HTTP1
	NATS = live.NATS
	TLS  = live.TLS
)

// InProcessFaults are the default faults of a store without a network, where faults can be injected only
// into calls.
const InProcessFaults = "clock-offset,clock-rate,clock-jump,lose-request,lose-reply,duplicate-request,throttle,crash"

// Options configure a Target. Container is required.
type Options struct {
	// Namespace is the name of the container: letters, digits and dashes.
	Namespace string
	// Expiry: the store must remove keys that have not been written for this long. A kind that cannot
	// do this returns an error.
	Expiry time.Duration
	// PingEvery is the interval at which a client checks its connection, and half of its timeout for
	// connecting. Default 500 ms.
	PingEvery time.Duration
}

// Instance is a real store that clients can connect to. Connect is safe for concurrent use.
type Instance interface {
	// Describe returns the name and version of the server, and says if it is an emulator.
	Describe() string
	// Address returns the server address for the proxy of a client, host:port; empty if there is no
	// network.
	Address(client int) string
	// Connect opens separate connections for a client, through the address via if that is not empty. It
	// retries until ctx ends, because a client may start during a partition.
	Connect(ctx context.Context, client int, via string) (*Connection, error)
	// Faults returns the faults that can be injected into the server.
	Faults() Faults
	// Close removes the container and stops what was started.
	Close() error
}

// Connection is one client's connection to the store.
type Connection struct {
	// Store is nil if the server is known only by its address.
	Store lock.Store
	// Access contains the credentials for a client library that connects by itself.
	Access subjects.Credentials
	// Baseline creates a record at key, which must be new, and returns a function that performs one
	// conditional update of it, directly with the store's client library on the same connection. No lock
	// on this store can be faster. On a store that can watch, the record is not in the container of the
	// locks, so that watching clients do not slow it down.
	Baseline func(ctx context.Context, key string) (Swap, error)
	// Close closes the connection. Calls in progress return an error.
	Close func()
}

// Swap writes value if the record has not changed since the last call.
type Swap func(ctx context.Context, value []byte) error

// Faults are functions that inject faults into the server. Those that are not possible are nil.
type Faults struct {
	// Stop and Start stop and start the server, which keeps its address and data.
	Stop, Start func() error
	// Failover stops the leader of a cluster. restore starts that server again.
	Failover func() (restore func() error, err error)
}

// Find returns the kind with the given name.
func Find(kinds []Kind, name string) (Kind, error) {
	var names []string
	for _, k := range kinds {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	if len(names) == 0 {
		return Kind{}, fmt.Errorf("backend %q: no real stores were given", name)
	}
	return Kind{}, fmt.Errorf("unknown backend %q; there are %s", name, strings.Join(names, ", "))
}

// RejectExpiry returns an error if o asks for Expiry, for a kind of store that cannot expire keys.
func (o Options) RejectExpiry(name string) error {
	if o.Expiry > 0 {
		return fmt.Errorf("the %s store cannot expire keys by itself, which this subject needs", name)
	}
	return nil
}
