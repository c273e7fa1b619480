// Package backend defines the real stores that runs, benchmarks and conformance tests use. A [Kind]
// opens an [Instance]: a server, found or started, with a namespace (a bucket, table or directory)
// that is removed afterwards.
//
// This package has the backends that need no SDK. The others are in module testbed. There is no
// registry: callers pass in the kinds they link.
package backend

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// Kind describes a backend and how to open it.
type Kind struct {
	// Name is the value for --backend.
	Name string
	// Summary says in one line what the backend is and where its server comes from.
	Summary string
	// Server names the server that the backend needs, as in LOCKPROOF_REQUIRE, or is empty.
	Server string
	// Faults are faults that the backend can inject, in the syntax of --faults. It must list those of its
	// network and its failovers; world.LiveKinds adds the others.
	Faults string
	// NoStore means that a Connection has no Store. The backend is then only for subjects that use their
	// own client library, or are programs.
	NoStore bool
	// NeedsSDK means that the backend has a Store, but only in package testbed/sdk. NoStore is set too,
	// and Open is nil if the backend is of no use without it.
	NeedsSDK bool
	// OneRecord means that all locks share one record, so that writes to different locks conflict.
	OneRecord bool
	// Protocol is the server's wire protocol. If the proxy can parse it (HTTP or NATS, but not TLS),
	// it can drop individual requests and responses of a client library.
	Protocol live.Protocol
	// Attach connects a client in a separate process to a server that the run has opened. s is the
	// run's Env.Server. Attach is nil if the backend does not support this.
	Attach func(ctx context.Context, s subjects.Server, o Options) (store lock.Store, hangUp func(), err error)
	// Restarts reports whether the server can be stopped and started (Faults.Stop). Nil means it
	// cannot.
	Restarts func() bool
	// Open finds or starts the server and creates the namespace. It returns when ctx ends.
	Open func(ctx context.Context, o Options) (Instance, error)
}

// Values of Kind.Protocol.
const (
	HTTP = live.HTTP1
	NATS = live.NATS
	TLS  = live.TLS
)

// InProcessFaults are the faults of a store without a network, where faults can be injected only
// into calls.
const InProcessFaults = "clock-offset,clock-rate,clock-jump,lose-request,lose-reply,duplicate-request,error-reply,crash"

// Options configure an Instance.
type Options struct {
	// Namespace names the bucket, table or directory, with letters, digits and dashes. It is required.
	Namespace string
	// Expiry, if set, makes the store remove keys that have not been written for this long. Open fails
	// if the store cannot do that.
	Expiry time.Duration
	// PingEvery is the interval at which a client checks its connection, and half of its connect
	// timeout. The default is 500 ms.
	PingEvery time.Duration
	// ClockFaults asks for Faults.Clock. The server then runs under libfaketime, which slows it down.
	// Open does not fail if that is impossible.
	ClockFaults bool
}

// Instance is an open backend that clients can connect to. Connect is safe for concurrent use.
type Instance interface {
	// Describe returns the name and version of the server, and says if it is an emulator.
	Describe() string
	// Address returns the host:port to which a client's proxy forwards, or "" if there is no network.
	Address(client int) string
	// Connect opens separate connections for a client, through the address via if that is not empty. It
	// retries until ctx ends, because a client may start during a partition.
	Connect(ctx context.Context, client int, via string) (*Connection, error)
	// Faults returns the faults that can be injected into the server.
	Faults() Faults
	// Close removes the namespace and stops whatever Open started.
	Close() error
}

// Connection is one client's connection to the store.
type Connection struct {
	// Store and Baseline are nil if Kind.NoStore is set.
	Store lock.Store
	// Access contains the credentials for a client library that connects by itself.
	Access subjects.Credentials
	// Baseline creates a record at key, which must be new, and returns a function that makes one
	// conditional update to it, using the store's client library directly on the same connection. No
	// lock on this store can be faster. If the store supports watches, the record is outside the
	// locks' namespace, so that watchers do not slow it down.
	Baseline func(ctx context.Context, key string) (Swap, error)
	// Close closes the connection. Calls in progress return an error.
	Close func()
}

// Swap writes value if the record has not changed since the last call.
type Swap func(ctx context.Context, value []byte) error

// Faults has the functions that inject faults into the server. Unsupported ones are nil.
type Faults struct {
	// Stop and Start stop and start the server, which keeps its address and data. Of several
	// independent servers, they affect the first.
	Stop, Start func() error
	// Failover stops the leader of a cluster. restore starts that server again.
	Failover func() (restore func() error, err error)
	// LoseWrites detaches the replica from a primary that goes on acknowledging writes. failover promotes
	// the replica, so that those writes are lost, and restores a healthy pair. It must be called.
	LoseWrites func() (failover func() error, err error)
	// Lag delays the writes that reach a replica, which stays connected. 0 ends that.
	Lag func(d time.Duration) error
	// Clock sets the offset of the server's wall clock from the host's, and asks the server for its
	// time to confirm it. The error wraps errors.ErrUnsupported, and names the remedy, if the clock
	// cannot be set on this host. Clock needs Options.ClockFaults, and a server that Open started.
	Clock func(offset time.Duration) error
}

// Server returns the target of these faults.
func (f Faults) Server() *live.Server {
	return &live.Server{Stop: f.Stop, Start: f.Start, Failover: f.Failover, LoseWrites: f.LoseWrites, Clock: f.Clock, Lag: f.Lag}
}

// RejectExpiry returns an error if o.Expiry is set. Backends that cannot expire keys call it from
// Open.
func (o Options) RejectExpiry(name string) error {
	if o.Expiry > 0 {
		return fmt.Errorf("the %s store cannot expire keys by itself, which this subject needs", name)
	}
	return nil
}
