// Package backend describes the real stores on which runs, benchmarks and conformance tests take
// place. Begin with its three main types, in backend.go:
//
//   - A [Kind] describes a backend, such as "etcd", and can open it.
//   - An [Instance] is an open backend: a server that was found or started, and a namespace on it.
//     The namespace is a bucket, table or directory for the data of the runs. Closing the Instance
//     removes it. Some backends have no server, such as [Memory], or no namespace, such as [Server].
//   - A [Connection] is one client's connection to an Instance.
//
// A lock reaches a backend in one of two ways. It calls the lock.Store of a Connection, or it
// connects by itself to the server, through a client library. If the backend has a network, the
// traffic of each client passes through a proxy, which injects the network faults.
//
// This package has the backends [Memory], [File], [None] and [Server]. The backends for particular
// servers, such as etcd, are in internal/servers. Their Stores need an SDK, which is the
// Go client library of a server.
//
// A [Pool] lets one run after another use the same server.
//
// [Find] looks up a backend by name, in a list of Kinds that the caller supplies. Package locktest,
// which runs in a user's Go tests, cannot know which backends the user has imported. So it looks
// them up through package backend/linked instead.
package backend

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Kind describes a backend and how to open it.
type Kind struct {
	// Name is the value of the flag --backend that selects this backend.
	Name string
	// Summary says in one line what the backend is and where its server comes from.
	Summary string
	// Server names the server that the backend needs. The environment variable LOCKPROOF_REQUIRE
	// uses the same name. Server is empty if the backend needs no server.
	Server string
	// Variable is the environment variable with which the user can name a server of their own, if there is one.
	Variable string
	// given has the addresses of a [Server] backend.
	given []string
	// Faults lists faults that can be injected on this backend, in the syntax of the flag --faults. An
	// empty string stands for the default list, [LibraryFaults].
	//
	// The list need not be complete. The function world.Lacks, which works out what a run can
	// inject, looks for only two entries. If "partition" is listed, the backend has a network, so
	// each client gets a proxy and the faults that need a proxy are possible. If a failover of the
	// store is listed, the backend supports Faults.Failover.
	Faults string
	// NoStore means that the backend's Connections have no Store. Such a backend can be used only
	// by subjects that connect by themselves, such as client libraries and programs.
	NoStore bool
	// NeedsSDK means that the backend's Store needs the server's SDK, which this Kind lacks. Package
	// internal/servers/sdk has a Kind with the same name and with a Store. If NeedsSDK is set, NoStore
	// is set too, and Open may be nil.
	NeedsSDK bool
	// OneRecord means that the store keeps all locks in one record, so that writes to different
	// locks conflict with each other.
	OneRecord bool
	// Protocol is the server's wire protocol: [HTTP], [NATS], [TLS], [MySQL], or empty for any other.
	//
	// The protocol matters if a subject connects by itself, because some faults then need a proxy
	// that understands the subject's requests. The proxy can deliver a request twice only in HTTP
	// and NATS. It can answer a request with a refusal, as if from the server, only in HTTP.
	Protocol live.Protocol
	// Attach returns a Store for a client that runs in a child process, and a function that closes
	// the connection. The parent process has already opened the backend, and the parameter s says
	// where to find it. Attach is nil if the backend does not support clients in child processes.
	Attach func(ctx context.Context, s subject.Server, o Options) (store lock.Store, hangUp func(), err error)
	// Restarts reports whether the server can be stopped and started again with Faults.Stop and
	// Faults.Start. If Restarts is nil, the server cannot be restarted. If it returns false, the reason
	// is that the server is not a child process; see [Kind.Foreign].
	Restarts func() bool
	// Open finds or starts the server, and creates the namespace. It gives up when ctx ends.
	Open func(ctx context.Context, o Options) (Instance, error)
}

// Foreign reports whether the server runs outside this process and its children: it is the user's, or it
// is in Docker. Such a server has the host's clock, and several Instances may have the same one.
func (k Kind) Foreign() bool { return k.Restarts != nil && !k.Restarts() }

// The names of the two backends whose server is a Kubernetes API server.
const (
	Kubernetes  = "kubernetes"
	KindCluster = "kind" // always a cluster in Docker, which the program kind creates
)

// StandsFor returns the backend as which clients know the named one. That is the named backend
// itself, unless it is only another way to get the same kind of server.
func StandsFor(name string) string {
	if name == KindCluster {
		return Kubernetes
	}
	return name
}

// Values of Kind.Protocol.
const (
	HTTP  = live.HTTP1
	NATS  = live.NATS
	TLS   = live.TLS
	MySQL = live.MySQL
)

// InProcessFaults is the value of Kind.Faults for a store without a network. There is no proxy for
// such a store, so faults can act only on the clients and on their calls of the Store.
const InProcessFaults = "clock-offset,clock-rate,clock-jump,lose-request,lose-reply,duplicate-request,error-reply,crash"

// Options configure an Instance.
type Options struct {
	// Namespace names the bucket, table or directory that holds the data. It may contain letters,
	// digits and dashes. The backends for particular servers require it, and those of this package
	// ignore it.
	Namespace string
	// Expiry, if positive, makes the store remove each key that has not been written for this long.
	// Open fails if the store cannot expire keys.
	Expiry time.Duration
	// PingEvery is the interval at which a client checks that its connection is alive. An attempt
	// to connect times out after twice this interval. Zero means 500 ms.
	PingEvery time.Duration
	// ClockFaults asks for a server whose wall clock can be set with Faults.Clock. The server is
	// then traced, and runs more slowly. If the clock cannot be set on this host, Open still succeeds,
	// and Faults.Clock returns an error.
	ClockFaults bool
	// Abrupt makes Faults.Failover stop the primary server as a power loss does. By default, the server may
	// first hand its role to another, which saves the cluster the time to notice its absence.
	Abrupt bool
	// Wanted, if set, ends when the server is of no more use. A fault then stops waiting for the server
	// to shut down or to start, and may leave it down.
	Wanted context.Context
}

// An Instance is an open backend, to which clients can connect. Connect is safe for concurrent use.
type Instance interface {
	// Describe returns the name and version of the server, and says so if the server is an
	// emulator.
	Describe() string
	// Address returns the host:port to which the given client's proxy forwards. In a cluster, it
	// may differ between clients. It is "" if the backend has no network.
	Address(client int) string
	// Connect returns a connection that the given client shares with no other client. If the
	// argument via is not empty, Connect dials that address instead of the server. It is normally
	// the address of the client's proxy. Connect retries until ctx ends, because a client may start
	// during a partition.
	Connect(ctx context.Context, client int, via string) (*Connection, error)
	// Faults returns the functions that inject faults into the server.
	Faults() Faults
	// Close removes the namespace, if there is one, and stops whatever Open started.
	Close() error
}

// A Connection is one client's connection to an Instance.
type Connection struct {
	// Store reads and writes the records of the locks. It is nil if Kind.NoStore is set.
	Store lock.Store
	// Access contains the credentials for a client library that connects by itself.
	Access subject.Credentials
	// Baseline lets a benchmark time a single write to the store, made without any lock library. An
	// acquire needs at least one write, so the benchmark compares acquires with that time.
	//
	// Baseline creates a record under the given key, which must not exist yet. The returned Swap
	// updates that record through the store's client library, on the same connection as Store.
	// Baseline is nil if Kind.NoStore is set.
	//
	// In some stores, a waiting client watches the locks' namespace, and the store notifies it of
	// each write there. Those notifications would slow the timed writes, so such a store keeps the
	// record outside that namespace.
	Baseline func(ctx context.Context, key string) (Swap, error)
	// Close closes the connection. Calls in progress return an error.
	Close func()
}

// A Swap is a conditional write to the record that Connection.Baseline has created. It writes the
// given value, provided that nobody else has changed the record since the previous write.
type Swap func(ctx context.Context, value []byte) error

// Faults has the functions that inject faults into the server. A function is nil if the backend
// does not support its fault.
type Faults struct {
	// Stop stops the server, and Start starts it again with the same address and data. If the
	// backend consists of several independent servers, both functions act on the first server.
	Stop, Start func() error
	// Failover stops the primary server of a cluster, so that another member takes over. It returns a
	// function that starts the stopped server again.
	Failover func() (restore func() error, err error)
	// Replace is like Failover, but also erases the data of the server that it stops.
	Replace func() (restore func() error, err error)
	// LoseWrites makes a pair of servers lose writes, in two steps. LoseWrites itself disconnects
	// the secondary server from the primary, which goes on acknowledging writes. Later, the caller
	// must call the returned function. It promotes the secondary to primary, so that all writes
	// since the disconnection are lost, and then restores a healthy pair of servers.
	LoseWrites func() (failover func() error, err error)
	// Lag delays the writes on their way from the store's primary server to a secondary, which
	// stays connected. The argument d is the delay, and 0 removes the delay.
	Lag func(d time.Duration) error
	// Clock sets the offset of the server's wall clock from the host's. It works only if
	// Options.ClockFaults was set, and if Kind.Open started the server instead of finding one that
	// was already running.
	//
	// If the clock cannot be set on this host, the error says why, and wraps errors.ErrUnsupported.
	Clock func(offset time.Duration) error
}

// Server returns the functions of f as a live.Server, the form in which package live uses them to
// inject faults.
func (f Faults) Server() *live.Server {
	return &live.Server{
		Stop:       f.Stop,
		Start:      f.Start,
		Failover:   f.Failover,
		Replace:    f.Replace,
		LoseWrites: f.LoseWrites,
		Clock:      f.Clock,
		Lag:        f.Lag,
	}
}

// RejectExpiry returns an error if o.Expiry is set. A backend that cannot expire keys calls it from
// Open, and passes the backend's name for the error message.
func (o Options) RejectExpiry(name string) error {
	if o.Expiry > 0 {
		return fmt.Errorf("the %s store cannot expire keys by itself, which this subject needs", name)
	}
	return nil
}
