package servers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/setup"
)

// onServer returns the backend on the server of package local that has the same name.
func onServer(name string, protocol live.Protocol, summary string) backend.Kind {
	server, _ := local.FindKind(local.Kinds(), name)
	if server.Variable != "" {
		summary += ", or " + server.Variable
	}
	return backend.Kind{
		Name: name, Server: name, Variable: server.Variable, Summary: summary, Faults: serverFaults, Protocol: protocol,
		NoStore: true, NeedsSDK: true, Restarts: server.IsChild,
		Open: func(ctx context.Context, o backend.Options) (backend.Instance, error) {
			return openServer(ctx, server, o)
		},
	}
}

// forLibraries returns a backend on a server for which the reference lock has no store.
func forLibraries(name string, protocol live.Protocol, summary string) backend.Kind {
	k := onServer(name, protocol, summary)
	k.NeedsSDK, k.Faults = false, backend.LibraryFaults
	return k
}

func openServer(ctx context.Context, server local.Kind, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry(server.Name); err != nil {
		return nil, err
	}
	if variable := server.Elsewhere(); variable != "" {
		return nil, fmt.Errorf("%s is set, which needs package testbed/sdk", variable)
	}
	p, err := server.Start(ctx)
	if err != nil {
		return nil, err
	}
	instance, err := openOn(ctx, server, p, o)
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return instance, nil
}

// openOn creates the namespace on p, which is a running server of the given kind.
func openOn(ctx context.Context, server local.Kind, p *local.Process, o backend.Options) (s *backend.Servers, err error) {
	s = &backend.Servers{Description: p.Describe(), HostPorts: []string{p.Address()}, Access: p.Access, Stop: p.Stop}
	s.Clear = func(ctx context.Context) error { return p.Clear(ctx, o.Namespace) }
	s.Reopen = func(ctx context.Context, o backend.Options) (*backend.Servers, error) {
		return openOn(ctx, server, p, o)
	}
	if !server.Volatile {
		if s.Inject, err = setup.Faults(ctx, o, p); err != nil {
			return nil, err
		}
	}
	return s, p.CreateNamespace(ctx, o.Namespace)
}

// storeOnly returns a backend that is of no use without its store. Only package sdk can open it.
func storeOnly(name, server, faults string, protocol live.Protocol, summary string) backend.Kind {
	known, _ := local.FindKind(local.Kinds(), server)
	return backend.Kind{
		Name: name, Server: server, Variable: known.Variable, Summary: summary, Faults: faults, Protocol: protocol, NoStore: true, NeedsSDK: true,
	}
}

// kindClusterKind returns the backend on a cluster in Docker. Only package sdk can open it.
func kindClusterKind() backend.Kind {
	k := storeOnly(backend.KindCluster, backend.KindCluster, serverFaults, backend.TLS, "a Kubernetes cluster in Docker, created by kind")
	k.Restarts = func() bool { return false }
	return k
}

// firestoreKind returns the backend on the Firestore emulator, which would lose its data in a restart.
func firestoreKind() backend.Kind {
	k := onServer("firestore", "", "the Firestore emulator")
	k.Name, k.Restarts = "docstore-firestore", nil
	return k
}

var redisQuorumKind = backend.Kind{
	Name: "redis-quorum", Server: "redis", Faults: backend.LibraryFaults, NoStore: true,
	Summary:  "three independent Redis servers, as for Redlock",
	Open:     openRedisQuorum,
	Restarts: func() bool { return true },
}

// openRedisQuorum starts servers that know nothing of each other. The faults are those of the first.
func openRedisQuorum(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis-quorum"); err != nil {
		return nil, err
	}
	var servers []*local.Process
	q := &backend.Servers{Stop: func() (err error) {
		for _, server := range servers {
			err = errors.Join(err, server.Stop())
		}
		return err
	}}
	for range setup.ClusterSize {
		server, err := local.Redis.Start(ctx)
		if err != nil {
			return nil, errors.Join(err, q.Stop())
		}
		servers, q.HostPorts = append(servers, server), append(q.HostPorts, server.Address())
	}
	q.Description = fmt.Sprintf("%d independent servers of %s", len(servers), servers[0].Describe())
	var err error
	if q.Inject, err = setup.Faults(ctx, o, servers[0]); err != nil {
		return nil, errors.Join(err, q.Stop())
	}
	return q, nil
}

var redisReplicaKind = backend.Kind{
	Name: "redis-replica", Server: "redis", Faults: clusterFaults, NoStore: true, NeedsSDK: true,
	Summary: "a Redis primary, and a replica that a failover promotes",
	Open:    openRedisReplica,
}

func openRedisReplica(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis-replica"); err != nil {
		return nil, err
	}
	pair, err := local.StartRedisPair(ctx)
	if err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	restore := func() error { return pair.Restore(ctx) }
	failover := func() error {
		if err := pair.Promote(ctx); err != nil {
			return err
		}
		return restore()
	}
	faults := backend.Faults{
		Failover:   func() (func() error, error) { return restore, pair.Promote(ctx) },
		LoseWrites: func() (func() error, error) { return failover, pair.Detach(ctx) },
		Lag:        func(d time.Duration) error { return pair.Lag(ctx, d) },
	}
	addresses := []string{pair.Address(), pair.ReplicaAddress()}
	return &backend.Servers{Description: pair.Describe(), HostPorts: addresses, Inject: faults, Stop: pair.Stop}, nil
}
