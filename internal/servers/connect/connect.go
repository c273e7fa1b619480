// Package connect opens a [lock.Store] given the name of a backend and the address of
// its server, the way lockrun does:
//
//	kind, err := connect.Find("postgres")
//	...
//	store, closeStore, err := kind.Open(ctx, connect.Options{Server: url})
//
// It creates a missing bucket, table or collection. It never starts a server or deletes
// anything; package servers does that for tests. [Redis], [Etcd] and the like return
// just the client, configured as for a store.
//
// The package links the SDK of every backend. Begin with [Backend].
package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/lock"
)

// A Backend is a store that can be opened by name.
type Backend struct {
	// Name is the value of --backend. Package servers uses the same names.
	Name string
	// Server is the help text for Options.Server.
	Server string
	// Variable is the environment variable that provides the default of Options.Server.
	// The SDK may read credentials from others.
	Variable string
	// Namespace is the help text for Options.Namespace, including its default.
	Namespace string
	// Open connects to the store; ctx bounds only the call. The caller must call
	// closeStore, after which requests fail. An error that matches [lock.ErrRefused]
	// is permanent.
	Open func(ctx context.Context, o Options) (store lock.Store, closeStore func(), err error)
}

// Options select a store. The zero value selects the default namespace on the server
// named by the environment.
type Options struct {
	Server    string
	Namespace string
	// Existing makes a missing namespace an error instead of creating it.
	Existing bool
	// PingEvery is the keepalive interval, for SDKs that have one. A connection is
	// closed after two missed pings, and dialing times out after two intervals. The
	// default is TTL/20, or 1s without a TTL.
	PingEvery time.Duration
	// TTL is as in [Endpoint].
	TTL time.Duration
	// AllowUnsafe opens a store that would be refused with [lock.ErrUnsafe].
	AllowUnsafe bool
	// Logger receives the backend's warnings, such as the risks that AllowUnsafe accepts.
	// The default is [slog.Default].
	Logger *slog.Logger
}

// Endpoint tells a client how to reach a server.
type Endpoint struct {
	// Server is the address, in the format of Options.Server.
	Server string
	// Via, if set, is the host:port of a proxy to dial instead of the server.
	Via string
	// Temporary marks a server that was started for a test. The user's credentials and settings
	// in the environment are not meant for it.
	Temporary bool
	// DialTimeout bounds each connection attempt. Zero selects the client's default.
	DialTimeout time.Duration
	// TTL, if set, is the length of the leases that depend on the client. The SDK's own
	// timeouts and pauses then follow it, so that the client waits for a slow server and
	// reconnects soon after an outage.
	TTL time.Duration
}

const (
	// pingsPerTTL is as often as a lock retries a failed renewal.
	pingsPerTTL = 20
	// maxConnectTimeout lets a client with a long lease move on from a server that hangs.
	maxConnectTimeout = 10 * time.Second
)

// connectTimeout bounds a connection attempt with its handshake, which takes several round trips.
func (e Endpoint) connectTimeout() time.Duration {
	return cmp.Or(min(e.TTL/2, maxConnectTimeout), e.DialTimeout)
}

// dialer gives up early, because the kernel resends a lost SYN at ever longer intervals.
func (e Endpoint) dialer() *net.Dialer {
	return &net.Dialer{Timeout: min(e.DialTimeout, e.connectTimeout())}
}

// defaultNamespace is the default name of the bucket, table or collection.
const defaultNamespace = "locks"

// All returns the backends.
func All() []Backend {
	return []Backend{fileBackend, natsBackend, dynamodbBackend, etcdBackend, kubernetesBackend, mongodbBackend, postgresBackend, redisBackend}
}

// Find returns the backend with the given name.
func Find(name string) (Backend, error) {
	var names []string
	for _, k := range All() {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return Backend{}, fmt.Errorf("unknown backend %q; available: %s", name, strings.Join(names, ", "))
}

func (o Options) namespace() string { return cmp.Or(o.Namespace, defaultNamespace) }

func (o Options) pingEvery() time.Duration {
	if o.PingEvery <= 0 {
		return cmp.Or(o.TTL/pingsPerTTL, time.Second)
	}
	return o.PingEvery
}

// endpoint returns the endpoint of o. The server defaults to the environment variable.
func (o Options) endpoint(variable string) Endpoint {
	server := cmp.Or(o.Server, os.Getenv(variable))
	return Endpoint{Server: server, DialTimeout: 2 * o.pingEvery(), TTL: o.TTL}
}

func errNoServer(title, variable string) error {
	return fmt.Errorf("no %s server given; set %s or pass --server", title, variable)
}

// openOrCreate opens a namespace and creates it only if that is refused, because many
// callers may use a namespace but not create one.
func openOrCreate[T any](o Options, open func() (T, error), create func() error) (T, error) {
	store, err := open()
	if o.Existing || !errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrUnsafe) {
		return store, err
	}
	if createErr := create(); createErr != nil {
		return store, fmt.Errorf("%w; and it could not be created: %w", err, createErr)
	}
	return open()
}

type closableStore interface {
	lock.Store
	Close()
}

// withClient turns the result of opening a store into that of Backend.Open. The client is
// closed with the store, or immediately if err is not nil.
func withClient(closeClient func(), store closableStore, err error) (lock.Store, func(), error) {
	if err != nil {
		closeClient()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		closeClient()
	}, nil
}

var fileBackend = Backend{
	Name: "file", Server: "not used", Namespace: "an existing directory on a local disk; required",
	Open: func(_ context.Context, o Options) (lock.Store, func(), error) {
		if o.Server != "" {
			return nil, nil, fmt.Errorf("a directory has no server, but %q was given", o.Server)
		}
		if o.Namespace == "" {
			return nil, nil, errors.New("no directory given; pass --namespace")
		}
		store, err := file.Open(o.Namespace, file.Config{Existing: o.Existing, AllowUnsafe: o.AllowUnsafe, Logger: o.Logger})
		if err != nil {
			return nil, nil, err
		}
		return store, func() { _ = store.Close() }, nil
	},
}
