//go:build !lite

package connect

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/lock"
)

// mongoDatabase is used unless the user names another.
const mongoDatabase = "lockproof"

var mongodbKind = Kind{
	Name: "mongodb", Server: "a connection string", Variable: "MONGODB_URI",
	Container: `a collection, or DATABASE.COLLECTION; default "` + mongoDatabase + "." + defaultContainer + `"`, Open: openMongoDB,
}

func openMongoDB(ctx context.Context, o Options) (lock.Store, func(), error) {
	o = o.complete("MONGODB_URI")
	if o.Server == "" {
		return nil, nil, errors.New("no MongoDB server is named; set MONGODB_URI, or give --server")
	}
	name, inside, named := strings.Cut(o.Container, ".")
	if !named {
		name, inside = mongoDatabase, o.Container
	}
	client, err := mongo.Connect(options.Client().ApplyURI(o.Server))
	if err != nil {
		return nil, nil, err
	}
	hangUp := func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = client.Disconnect(ctx) // closes what is in use after that time
	}
	database := client.Database(name)
	store, err := openOrCreate(o, func() (*mongodb.Store, error) {
		return mongodb.Open(ctx, database.Collection(inside), mongodb.Config{})
	}, func() error {
		return mongodb.CreateCollection(ctx, database, mongodb.CollectionConfig{Name: inside})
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
