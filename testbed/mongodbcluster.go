//go:build !lite

package testbed

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var mongodbClusterKind = backend.Kind{
	Name: "mongodb-cluster", Server: "mongodb", Faults: replicated,
	Summary: "MongoDB, a replica set of three: the one that is installed, as child processes",
	Open:    openMongoDBCluster, Attach: attachMongoDBCluster, Restarts: func() bool { return true },
}

// attachMongoDBCluster is Connect in another process.
func attachMongoDBCluster(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	client, hangUp, err := servers.ConnectMongoDBCluster(s.Address)
	if err != nil {
		return nil, nil, err
	}
	o.Namespace = s.Namespace
	return openMongoStore(ctx, client, hangUp, o)
}

// mongodbClusterTarget has clients that find the primary by themselves.
type mongodbClusterTarget struct {
	cluster   *servers.MongoDBCluster
	o         backend.Options
	failovers atomic.Int64
	stopped   atomic.Bool
}

func openMongoDBCluster(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("mongodb-cluster"); err != nil {
		return nil, err
	}
	cluster, err := servers.StartMongoDBCluster(ctx, clusterSize)
	if err != nil {
		return nil, err
	}
	client, hangUp, err := cluster.Connect("")
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	defer hangUp()
	err = mongodb.CreateCollection(ctx, client.Database(mongoDatabase), mongodb.CollectionConfig{Name: o.Namespace})
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	return &mongodbClusterTarget{cluster: cluster, o: o}, nil
}

func (m *mongodbClusterTarget) Describe() string { return m.cluster.Describe() }

func (m *mongodbClusterTarget) Address(int) string { return m.cluster.Address() }

func (m *mongodbClusterTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	client, hangUp, err := m.cluster.Connect(via)
	if err != nil {
		return nil, err
	}
	return connectMongo(ctx, client, hangUp, m.o)
}

func (m *mongodbClusterTarget) Faults() backend.Faults {
	return backend.Faults{
		Stop: func() error {
			m.stopped.Store(true)
			m.cluster.Kill()
			return nil
		},
		Start: func() error {
			m.stopped.Store(false)
			return m.cluster.Start(context.Background())
		},
		Failover: m.failover,
	}
}

// failover kills the primary, or cuts it off from the other members, in turns. While all
// are stopped there is none.
func (m *mongodbClusterTarget) failover() (restore func() error, err error) {
	if m.stopped.Load() {
		return func() error { return nil }, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if m.failovers.Add(1)%2 == 0 {
		return m.cluster.IsolatePrimary(ctx)
	}
	return m.cluster.KillPrimary(ctx)
}

func (m *mongodbClusterTarget) Close() error { return m.cluster.Stop() }
