//go:build !lite

package testbed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var mongodbKind = backend.Kind{
	Name: "mongodb", Server: "mongodb", Faults: wired,
	Summary: "MongoDB: MONGODB_URI, in Docker, or the one that is installed, as a child process",
	Open:    openMongoDB, Attach: attachMongoDB,
	Restarts: func() bool { return servers.MongoDBWillRestart(context.Background()) },
}

// attachMongoDB is Connect in another process.
func attachMongoDB(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	client, hangUp, err := servers.AttachMongoDB(s.Address)
	if err != nil {
		return nil, nil, err
	}
	o.Namespace = s.Namespace
	return openMongoStore(ctx, client, hangUp, o)
}

// openMongoStore opens the collection of a run. What it returns closes the connections, too.
func openMongoStore(ctx context.Context, client *mongo.Client, hangUp func(), o backend.Options) (lock.Store, func(), error) {
	collection := client.Database(mongoDatabase).Collection(o.Namespace)
	// To open takes several requests, and may meet an election.
	store, err := keepTrying(ctx, max(8*pingEvery(o), 4*time.Second), func(ctx context.Context) (*mongodb.Store, error) {
		return mongodb.Open(ctx, collection, mongodb.Config{})
	})
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		hangUp()
	}, nil
}

// mongoDatabase holds the collections of runs.
const mongoDatabase = "lockproof"

type mongodbTarget struct {
	server *servers.MongoDB
	o      backend.Options
}

func openMongoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("mongodb"); err != nil {
		return nil, err
	}
	server, err := servers.StartMongoDB(ctx)
	if err != nil {
		return nil, err
	}
	client, hangUp, err := server.Connect("")
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	defer hangUp()
	err = mongodb.CreateCollection(ctx, client.Database(mongoDatabase), mongodb.CollectionConfig{Name: o.Namespace})
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return &mongodbTarget{server, o}, nil
}

func (m *mongodbTarget) Describe() string { return m.server.Describe() }

func (m *mongodbTarget) Address(int) string { return m.server.Address() }

func (m *mongodbTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	client, hangUp, err := m.server.Connect(via)
	if err != nil {
		return nil, err
	}
	c, err := connectMongo(ctx, client, hangUp, m.o)
	if err == nil {
		c.Access.User, c.Access.Password, c.Access.TLS = m.server.Login()
	}
	return c, err
}

// connectMongo opens the collection of a run, and a floor beside it.
func connectMongo(ctx context.Context, client *mongo.Client, hangUp func(), o backend.Options) (*backend.Connection, error) {
	store, closeAll, err := openMongoStore(ctx, client, hangUp, o)
	if err != nil {
		return nil, err
	}
	beside := client.Database(mongoDatabase).Collection(floorContainer(o))
	floor := func(ctx context.Context, key string) (backend.Swap, error) { return mongodbFloor(ctx, beside, key) }
	return &backend.Connection{Store: store, Baseline: floor, Close: closeAll}, nil
}

// mongodbFloor is UpdateOne with the last revision in its filter.
func mongodbFloor(ctx context.Context, collection *mongo.Collection, key string) (backend.Swap, error) {
	last := rand.Text()
	_, err := collection.InsertOne(ctx, bson.D{{Key: "_id", Value: "floor:" + key}, {Key: "revision", Value: last}})
	return func(ctx context.Context, value []byte) error {
		next := rand.Text()
		filter := bson.D{{Key: "_id", Value: "floor:" + key}, {Key: "revision", Value: last}}
		set := bson.D{{Key: "revision", Value: next}, {Key: "value", Value: string(value)}}
		result, err := collection.UpdateOne(ctx, filter, bson.D{{Key: "$set", Value: set}})
		if err != nil {
			return err
		}
		if result.MatchedCount != 1 {
			return fmt.Errorf("somebody else wrote %s", key)
		}
		last = next
		return nil
	}, err
}

// Faults: only a child process may be stopped.
func (m *mongodbTarget) Faults() backend.Faults { return installedFaults(m.server.Local()) }

func (m *mongodbTarget) Close() error {
	var err error
	if m.server.Local() == nil {
		err = cleanup(m.drop)
	}
	return errors.Join(err, m.server.Stop())
}

// drop leaves a user's server as it was found.
func (m *mongodbTarget) drop(ctx context.Context) error {
	client, hangUp, err := m.server.Connect("")
	if err != nil {
		return err
	}
	defer hangUp()
	for _, name := range []string{m.o.Namespace, floorContainer(m.o)} { // to drop what is not there is no error
		if err := client.Database(mongoDatabase).Collection(name).Drop(ctx); err != nil {
			return fmt.Errorf("drop collection %s.%s: %w", mongoDatabase, name, err)
		}
	}
	return nil
}
