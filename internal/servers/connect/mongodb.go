package connect

import (
	"context"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/lock"
)

// disconnectTimeout limits the wait for MongoDB to end the sessions of a client. That is a courtesy,
// and a server that hangs must not keep a program from exiting.
const disconnectTimeout = 250 * time.Millisecond

const (
	// MongoDBVariable is the environment variable that holds a MongoDB connection string.
	MongoDBVariable = "MONGODB_URI"
	// MongoDatabase is the database of a namespace that names only a collection.
	MongoDatabase = "lockproof"
)

var mongodbBackend = Backend{
	Name: "mongodb", Server: "a connection string", Variable: MongoDBVariable,
	Namespace: `a collection, or DATABASE.COLLECTION; default "` + MongoDatabase + "." + defaultNamespace + `"`, Open: openMongoDB,
}

func openMongoDB(ctx context.Context, o Options) (lock.Store, func(), error) {
	e := o.endpoint(MongoDBVariable)
	if e.Server == "" {
		return nil, nil, errNoServer("MongoDB", MongoDBVariable)
	}
	name, collection, qualified := strings.Cut(o.namespace(), ".")
	if !qualified {
		name, collection = MongoDatabase, o.namespace()
	}
	client, closeClient, err := MongoDB(e)
	if err != nil {
		return nil, nil, err
	}
	database := client.Database(name)
	store, err := openOrCreate(o, func() (*mongodb.Store, error) {
		return mongodb.Open(ctx, database.Collection(collection), mongodb.Config{AllowUnsafe: o.AllowUnsafe, Logger: o.Logger})
	}, func() error {
		return mongodb.CreateCollection(ctx, database, mongodb.CollectionConfig{Name: collection})
	})
	return withClient(closeClient, store, err)
}

// MongoDB returns a client and a function that closes it. Its settings, timeouts
// included, come from the connection string and then from opts. With e.Via it connects
// directly instead of discovering the replica set, and the server's certificate, if any,
// must be valid for the proxy's name.
func MongoDB(e Endpoint, opts ...*options.ClientOptions) (client *mongo.Client, closeClient func(), err error) {
	o := options.Client().ApplyURI(e.Server)
	if e.TTL > 0 {
		o.SetDialer(e.dialer())
	}
	if e.Via != "" {
		o.SetHosts([]string{e.Via}).SetDirect(true)
	}
	if client, err = mongo.Connect(append([]*options.ClientOptions{o}, opts...)...); err != nil {
		return nil, nil, err
	}
	return client, func() {
		ctx, cancel := context.WithTimeout(context.Background(), disconnectTimeout)
		defer cancel()
		_ = client.Disconnect(ctx)
	}, nil
}
