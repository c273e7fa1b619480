package sdk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeMongoDB(k *backend.Kind) {
	k.Open = openMongoDB
	k.Attach = attachByName("mongodb", func(s subjects.Server) string { return "mongodb://" + s.Address })
}

func completeMongoDBCluster(k *backend.Kind) {
	k.Open, k.Restarts = openMongoDBCluster, func() bool { return true }
	k.Attach = setup.AttachWith(func(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
		return mongoInstance{servers.ConnectMongoDBCluster, o}.connect(ctx, s.Address)
	})
}

// mongoInstance is a run's collection on a single server or a replica set.
type mongoInstance struct {
	dial func(via string) (client *mongo.Client, closeClient func(), err error)
	o    backend.Options
}

func openMongoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	server, err := servers.StartMongoDB(ctx)
	if err != nil {
		return nil, err
	}
	m := mongoInstance{server.Connect, o}
	return namespace{create: m.create, drop: m.drop, connect: func(ctx context.Context, via string) (*backend.Connection, error) {
		c, err := m.connect(ctx, via)
		if err == nil {
			c.Access.User, c.Access.Password, c.Access.TLS = server.Credentials()
		}
		return c, err
	}}.on(ctx, &server.Server, o)
}

func (m mongoInstance) create(ctx context.Context) error {
	client, closeClient, err := m.dial("")
	if err != nil {
		return err
	}
	defer closeClient()
	return mongodb.CreateCollection(ctx, client.Database(connect.MongoDatabase), mongodb.CollectionConfig{Name: m.o.Namespace})
}

func (m mongoInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, closeClient, err := m.dial(via)
	if err != nil {
		return nil, err
	}
	database := client.Database(connect.MongoDatabase)
	// Opening takes several requests and may run into an election.
	c, err := openStore(ctx, slowOpenTimeout(m.o), closeClient, func(ctx context.Context) (*mongodb.Store, error) {
		return mongodb.Open(ctx, database.Collection(m.o.Namespace), mongodb.Config{Logger: setup.NoWarnings})
	})
	if err != nil {
		return nil, err
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return mongodbBaseline(ctx, database.Collection(setup.BaselineNamespace(m.o)), key)
	}
	return c, nil
}

// mongodbBaseline returns an UpdateOne that filters on the last revision.
func mongodbBaseline(ctx context.Context, collection *mongo.Collection, key string) (backend.Swap, error) {
	id, last := "baseline:"+key, rand.Text()
	_, err := collection.InsertOne(ctx, bson.D{{Key: "_id", Value: id}, {Key: "revision", Value: last}})
	return func(ctx context.Context, value []byte) error {
		next := rand.Text()
		filter := bson.D{{Key: "_id", Value: id}, {Key: "revision", Value: last}}
		set := bson.D{{Key: "revision", Value: next}, {Key: "value", Value: string(value)}}
		result, err := collection.UpdateOne(ctx, filter, bson.D{{Key: "$set", Value: set}})
		if err != nil {
			return err
		}
		if result.MatchedCount != 1 {
			return fmt.Errorf("conflicting write to %s", key)
		}
		last = next
		return nil
	}, err
}

func (m mongoInstance) drop(ctx context.Context) error {
	client, closeClient, err := m.dial("")
	if err != nil {
		return err
	}
	defer closeClient()
	for _, name := range []string{m.o.Namespace, setup.BaselineNamespace(m.o)} { // dropping a missing collection succeeds
		if err := client.Database(connect.MongoDatabase).Collection(name).Drop(ctx); err != nil {
			return fmt.Errorf("drop collection %s.%s: %w", connect.MongoDatabase, name, err)
		}
	}
	return nil
}

// openMongoDBCluster starts a replica set whose clients discover the primary.
func openMongoDBCluster(ctx context.Context, o backend.Options) (backend.Instance, error) {
	cluster, err := servers.StartMongoDBCluster(ctx, setup.ClusterSize)
	if err != nil {
		return nil, err
	}
	m := mongoInstance{cluster.Connect, o}
	if err := m.create(ctx); err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	f := &mongoFaults{cluster: cluster}
	return &backend.Servers{
		Description: cluster.Describe(), HostPorts: []string{cluster.Address()}, Dial: m.connect, Stop: cluster.Stop,
		Inject: backend.Faults{Stop: f.stop, Start: f.start, Failover: f.failover},
	}, nil
}

// mongoFaults are the faults of a replica set.
type mongoFaults struct {
	cluster   *servers.MongoDBCluster
	failovers atomic.Int64
	stopped   atomic.Bool
}

func (m *mongoFaults) stop() error {
	m.stopped.Store(true)
	m.cluster.Kill()
	return nil
}

func (m *mongoFaults) start() error {
	m.stopped.Store(false)
	return m.cluster.Start(context.Background())
}

// failover alternates between killing the primary and partitioning it from the other
// members. It does nothing while the cluster is stopped.
func (m *mongoFaults) failover() (restore func() error, err error) {
	if m.stopped.Load() {
		return func() error { return nil }, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), setup.AdminTimeout)
	defer cancel()
	if m.failovers.Add(1)%2 == 0 {
		return m.cluster.IsolatePrimary(ctx)
	}
	return m.cluster.KillPrimary(ctx)
}
