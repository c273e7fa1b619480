package sdk

import (
	"context"
	"crypto/rand"
	"fmt"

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

// mongoInstance is a run's collection.
type mongoInstance struct {
	server *servers.MongoDB
	o      backend.Options
}

func openMongoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	server, err := servers.StartMongoDB(ctx)
	if err != nil {
		return nil, err
	}
	m := mongoInstance{server, o}
	return namespace{create: m.create, drop: m.drop, connect: m.connect}.on(ctx, &server.Server, o)
}

func (m mongoInstance) create(ctx context.Context) error {
	client, closeClient, err := m.server.Connect("")
	if err != nil {
		return err
	}
	defer closeClient()
	return mongodb.CreateCollection(ctx, client.Database(connect.MongoDatabase), mongodb.CollectionConfig{Name: m.o.Namespace})
}

func (m mongoInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, closeClient, err := m.server.Connect(via)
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
	c.Access.User, c.Access.Password, c.Access.TLS = m.server.Credentials()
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
	client, closeClient, err := m.server.Connect("")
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
