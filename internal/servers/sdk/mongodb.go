package sdk

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

func dialMongoDB(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	c, closeClient, err := connect.MongoDB(s.Endpoint(via, 0))
	if err != nil {
		return nil, err
	}
	database, uri := c.Database(connect.MongoDatabase), options.Client().ApplyURI(s.URL())
	auth := cmp.Or(uri.Auth, &options.Credential{})
	return &client{
		access: subject.Credentials{User: auth.Username, Password: auth.Password, TLS: uri.TLSConfig},
		create: func(ctx context.Context) error {
			return mongodb.CreateCollection(ctx, database, mongodb.CollectionConfig{Name: o.Namespace})
		},
		drop: func(ctx context.Context) error { return dropMongoDB(ctx, c, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return mongodb.Open(ctx, database.Collection(o.Namespace), mongodb.Config{AllowUnsafe: true, Logger: setup.NoWarnings})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return mongodbBaseline(ctx, database.Collection(setup.BaselineNamespace(o)), key)
		},
		close: closeClient,
	}, nil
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

func dropMongoDB(ctx context.Context, client *mongo.Client, o backend.Options) error {
	for _, name := range []string{o.Namespace, setup.BaselineNamespace(o)} { // dropping a missing collection succeeds
		if err := client.Database(connect.MongoDatabase).Collection(name).Drop(ctx); err != nil {
			return fmt.Errorf("drop collection %s.%s: %w", connect.MongoDatabase, name, err)
		}
	}
	return nil
}
