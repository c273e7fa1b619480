//go:build !lite

package testbed

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

// LiteHint is appended to the error for an unknown backend in a lite build.
const LiteHint = ""

// sdkKinds returns the backends that the build tag lite omits.
func sdkKinds() []backend.Kind {
	return []backend.Kind{
		dynamodbKind, kubernetesKind, kubernetesAnnotationKind,
		docstoreMemKind, docstoreDynamoDBKind, docstoreFirestoreKind, etcdKind, mongodbKind, mongodbClusterKind, postgresKind,
		redisKind, redisQuorumKind, redisReplicaKind,
	}
}

// singleServer is the backend on one etcd, MongoDB, PostgreSQL or Redis server.
type singleServer struct {
	server interface {
		Describe() string
		Address() string
		Local() *servers.Process
		Stop() error
	}
	connect func(ctx context.Context, via string) (*backend.Connection, error)
	// drop deletes the run's data from a server that is not a child process.
	drop func(ctx context.Context) error
}

func (s singleServer) Describe() string   { return s.server.Describe() }
func (s singleServer) Address(int) string { return s.server.Address() }

func (s singleServer) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	return s.connect(ctx, via)
}

func (s singleServer) Faults() backend.Faults {
	process := s.server.Local()
	if process == nil {
		return backend.Faults{}
	}
	return backend.Faults{Stop: process.Shutdown, Start: func() error { return process.Start(context.Background()) }}
}

// clockedServer is a singleServer with Faults.Clock.
type clockedServer struct {
	singleServer
	clock func(offset time.Duration) error
}

func (s clockedServer) Faults() backend.Faults {
	faults := s.singleServer.Faults()
	faults.Clock = s.clock
	return faults
}

// withClock returns s, with Faults.Clock if o asks for it. If it fails, it closes s.
func (s singleServer) withClock(ctx context.Context, o backend.Options) (backend.Instance, error) {
	clock, err := serverClock(ctx, o, s.server.Local())
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return clockedServer{s, clock}, nil
}

// serverClock returns Faults.Clock for a server that has no clients yet. It is nil unless o asks for it
// and the server is a child process.
func serverClock(ctx context.Context, o backend.Options, p *servers.Process) (func(time.Duration) error, error) {
	if !o.ClockFaults || p == nil {
		return nil, nil
	}
	switch err := p.FakeClock(ctx); {
	case errors.Is(err, errors.ErrUnsupported):
		return func(time.Duration) error { return err }, nil
	case err != nil:
		return nil, err
	}
	return func(offset time.Duration) error { return p.SetClock(context.Background(), offset) }, nil
}

func (s singleServer) Close() error {
	var err error
	if s.server.Local() == nil {
		err = withAdminTimeout(s.drop)
	}
	return errors.Join(err, s.server.Stop())
}

// attachByName returns a backend.Kind.Attach that opens the store with package connect.
// The child process inherits the variable that names an external server; localURL
// returns the URL of a server that the parent started.
func attachByName(name string, localURL func(subjects.Server) string) attachFunc {
	return attachTo(name, func(variable string, s subjects.Server) string { return cmp.Or(os.Getenv(variable), localURL(s)) })
}

// attachTo is like attachByName, but url decides whether the variable counts.
func attachTo(name string, url func(variable string, s subjects.Server) string) attachFunc {
	return func(ctx context.Context, s subjects.Server, o backend.Options) (store lock.Store, closeStore func(), err error) {
		k, err := connect.Find(name)
		if err != nil {
			return nil, nil, err
		}
		options := connect.Options{
			Server: url(k.Variable, s), Via: s.Address, Namespace: s.Namespace, Existing: true, PingEvery: pingEvery(o),
			Logger: noWarnings,
		}
		timeout := 2 * pingEvery(o)
		if name == "mongodb" {
			timeout = slowOpenTimeout(o)
		}
		store, err = retry(ctx, timeout, func(ctx context.Context) (opened lock.Store, err error) {
			opened, closeStore, err = k.Open(ctx, options)
			return opened, err
		})
		return store, closeStore, err
	}
}

// slowOpenTimeout bounds an attempt to open a store that takes many requests to open.
func slowOpenTimeout(o backend.Options) time.Duration { return max(8*pingEvery(o), 4*time.Second) }

// openStore retries open and returns a connection that closes the store and then its
// client. It closes the client if it fails.
func openStore[S interface {
	lock.Store
	Close()
}](ctx context.Context, timeout time.Duration, closeClient func(), open func(context.Context) (S, error)) (*backend.Connection, error) {
	store, err := retry(ctx, timeout, open)
	if err != nil {
		closeClient()
		return nil, err
	}
	return &backend.Connection{Store: store, Close: func() {
		store.Close()
		closeClient()
	}}, nil
}
