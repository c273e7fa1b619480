// Package sdk has the backends of package testbed with a lock.Store on each, for locks that are
// written against that interface. It also uses external servers and Docker. It links the SDK of every
// store, which takes minutes to compile.
//
//	locktest.Run(t, subject, locktest.On(sdk.Backend(t, "dynamodb")))
package sdk

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

// All is like testbed.All.
func All() []backend.Kind {
	complete := map[string]func(*backend.Kind){
		"dynamodb": completeDynamoDB, "kubernetes": completeLeases, "kubernetes-annotation": completeAnnotations,
		"redis": completeRedis, "redis-replica": completeRedisReplica, "postgres": completePostgres, "etcd": completeEtcd,
		"mongodb":            completeMongoDB,
		"docstore-firestore": completeDocstoreFirestore, "docstore-dynamodb": completeDocstoreDynamoDB, "docstore-mem": completeDocstoreMem,
	}
	kinds := testbed.All()
	for i := range kinds {
		k := &kinds[i]
		if !k.NeedsSDK {
			continue
		}
		complete[k.Name](k)
		open := k.Open
		k.NeedsSDK, k.NoStore = false, false
		k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
			if err := o.RejectExpiry(k.Name); err != nil {
				return nil, err
			}
			return open(ctx, o)
		}
	}
	return kinds
}

// Stores returns the backends in [All] that have a lock.Store.
func Stores() []backend.Kind {
	return slices.DeleteFunc(All(), func(k backend.Kind) bool { return k.NoStore })
}

// Backend is like testbed.Backend.
func Backend(t testing.TB, name string) backend.Kind {
	t.Helper()
	return setup.Backend(t, name, All(), servers.Kinds())
}

// namespace is a run's data on a server.
type namespace struct {
	create  func(ctx context.Context) error // may be nil
	connect func(ctx context.Context, via string) (*backend.Connection, error)
	drop    func(ctx context.Context) error // called only for an external server
}

// on creates the namespace on a server that has just started. If that fails, it stops the server.
func (n namespace) on(ctx context.Context, s *servers.Server, o backend.Options) (backend.Instance, error) {
	faults, err := setup.Faults(ctx, o, s.Local())
	if err == nil && n.create != nil {
		err = n.create(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	instance := &backend.Servers{Description: s.Describe(), Dial: n.connect, Inject: faults, Stop: s.Stop}
	if s.Address() != "" {
		instance.HostPorts = []string{s.Address()}
	}
	if s.External() {
		instance.Stop = func() error { return setup.WithAdminTimeout(n.drop) }
	}
	return instance, nil
}

// attachByName returns a backend.Kind.Attach that opens the store with package connect.
// The child process inherits the variable that names an external server; localURL
// returns the URL of a server that the parent started.
func attachByName(name string, localURL func(subjects.Server) string) setup.AttachFunc {
	return attachTo(name, func(variable string, s subjects.Server) string { return cmp.Or(os.Getenv(variable), localURL(s)) })
}

// attachTo is like attachByName, but url decides whether the variable counts.
func attachTo(name string, url func(variable string, s subjects.Server) string) setup.AttachFunc {
	return func(ctx context.Context, s subjects.Server, o backend.Options) (store lock.Store, closeStore func(), err error) {
		k, err := connect.Find(name)
		if err != nil {
			return nil, nil, err
		}
		options := connect.Options{
			Server: url(k.Variable, s), Via: s.Address, Namespace: s.Namespace, Existing: true, PingEvery: setup.PingEvery(o),
			Logger: setup.NoWarnings,
		}
		timeout := 2 * setup.PingEvery(o)
		if name == "mongodb" {
			timeout = slowOpenTimeout(o)
		}
		store, err = setup.Retry(ctx, timeout, func(ctx context.Context) (opened lock.Store, err error) {
			opened, closeStore, err = k.Open(ctx, options)
			return opened, err
		})
		return store, closeStore, err
	}
}

// slowOpenTimeout bounds an attempt to open a store that takes many requests to open.
func slowOpenTimeout(o backend.Options) time.Duration {
	return max(8*setup.PingEvery(o), 4*time.Second)
}

// openStore retries open and returns a connection that closes the store and then its
// client. It closes the client if it fails.
func openStore[S interface {
	lock.Store
	Close()
}](ctx context.Context, timeout time.Duration, closeClient func(), open func(context.Context) (S, error)) (*backend.Connection, error) {
	store, err := setup.Retry(ctx, timeout, open)
	if err != nil {
		closeClient()
		return nil, err
	}
	return &backend.Connection{Store: store, Close: func() {
		store.Close()
		closeClient()
	}}, nil
}
