//go:build !lite

package testbed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var redisQuorumKind = backend.Kind{
	Name: "redis-quorum", Server: "redis", Faults: backend.LibraryFaults, NoStore: true,
	Summary:  "three independent Redis servers as child processes, for a quorum lock such as Redlock",
	Open:     openRedisQuorum,
	Restarts: func() bool { return true },
}

// redisQuorum is a set of Redis servers that know nothing of each other.
type redisQuorum []*servers.Redis

func openRedisQuorum(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis-quorum"); err != nil {
		return nil, err
	}
	var q redisQuorum
	for range clusterSize {
		server, err := servers.StartLocalRedis(ctx)
		if err != nil {
			return nil, errors.Join(err, q.Close())
		}
		q = append(q, server)
	}
	clock, err := serverClock(ctx, o, q[0].Local())
	if err != nil {
		return nil, errors.Join(err, q.Close())
	}
	return clockedQuorum{q, clock}, nil
}

// clockedQuorum is a redisQuorum with Faults.Clock for its first server.
type clockedQuorum struct {
	redisQuorum
	clock func(offset time.Duration) error
}

func (q clockedQuorum) Faults() backend.Faults {
	return clockedServer{singleServer{server: q.redisQuorum[0]}, q.clock}.Faults()
}

func (q redisQuorum) Describe() string {
	return fmt.Sprintf("%d independent servers of %s", len(q), q[0].Describe())
}

func (q redisQuorum) Address(int) string { return q[0].Address() }

func (q redisQuorum) Addresses() []string {
	var addresses []string
	for _, server := range q {
		addresses = append(addresses, server.Address())
	}
	return addresses
}

func (q redisQuorum) Connect(context.Context, int, string) (*backend.Connection, error) {
	return &backend.Connection{Close: func() {}}, nil
}

// Faults returns those of the first server.
func (q redisQuorum) Faults() backend.Faults { return singleServer{server: q[0]}.Faults() }

func (q redisQuorum) Close() error {
	var err error
	for _, server := range q {
		err = errors.Join(err, server.Stop())
	}
	return err
}

var redisReplicaKind = backend.Kind{
	Name: "redis-replica", Server: "redis", Faults: clusterFaults,
	Summary: "a Redis primary and a replica that a failover promotes, as child processes behind one address",
	Open:    openRedisReplica,
	Attach:  attachTo("redis", func(_ string, s subjects.Server) string { return "redis://" + s.Address }),
}

type redisReplica struct {
	pair *servers.RedisPair
	o    backend.Options
}

func openRedisReplica(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis-replica"); err != nil {
		return nil, err
	}
	pair, err := servers.StartRedisPair(ctx)
	if err != nil {
		return nil, err
	}
	return redisReplica{pair, o}, nil
}

func (r redisReplica) Describe() string   { return r.pair.Describe() }
func (r redisReplica) Address(int) string { return r.pair.Address() }
func (r redisReplica) Close() error       { return r.pair.Stop() }

func (r redisReplica) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	return redisInstance{r.pair, r.o}.connect(ctx, via)
}

func (r redisReplica) Faults() backend.Faults {
	ctx := context.Background()
	restore := func() error { return r.pair.Restore(ctx) }
	failover := func() error {
		if err := r.pair.Promote(ctx); err != nil {
			return err
		}
		return restore()
	}
	return backend.Faults{
		Failover:   func() (func() error, error) { return restore, r.pair.Promote(ctx) },
		LoseWrites: func() (func() error, error) { return failover, r.pair.Detach(ctx) },
	}
}
