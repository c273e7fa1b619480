package servers

import (
	"cmp"
	"context"
	"crypto/tls"
	"os"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/testbed/local"
)

// MongoDB is a MongoDB server or replica set.
type MongoDB struct {
	Server
	uri string
}

// StartMongoDB returns the server at MONGODB_URI, or starts a replica set of one member.
func StartMongoDB(ctx context.Context) (m *MongoDB, err error) {
	m = &MongoDB{uri: os.Getenv(local.MongoDBVariable)}
	if m.uri != "" {
		return m, m.identify(ctx, local.MongoDBVariable, m.ask)
	}
	m.Server, err = orDocker(ctx, asChild(local.StartMongoDB), mongoDBImage.start)
	m.uri = localMongoDB(m.address)
	return m, err
}

// StartStandaloneMongoDB calls local.StartMongod.
func StartStandaloneMongoDB(ctx context.Context, options ...string) (*MongoDB, error) {
	s, err := asChild(func(ctx context.Context) (*local.Process, error) { return local.StartMongod(ctx, options...) })(ctx)
	return &MongoDB{s, localMongoDB(s.address)}, err
}

// ask queries the server's version, topology and primary.
func (m *MongoDB) ask(ctx context.Context) (address, description string, err error) {
	client, closeAll, err := m.Connect("")
	if err != nil {
		return "", "", err
	}
	defer closeAll()
	var reply struct {
		Version, Primary string
		SetName          string `bson:"setName"`
		Msg              string // "isdbgrid" from the router of a sharded cluster
	}
	for _, command := range []string{"hello", "buildInfo"} {
		if err := adminCommand(ctx, client, bson.D{{Key: command, Value: 1}}, &reply); err != nil {
			return "", "", err
		}
	}
	topology := "standalone"
	switch {
	case reply.Msg == "isdbgrid":
		topology = "sharded"
	case reply.SetName != "":
		topology = "replica set " + reply.SetName
	}
	return cmp.Or(reply.Primary, options.Client().ApplyURI(m.uri).Hosts[0]), "MongoDB " + reply.Version + ", " + topology, nil
}

// URI returns the connection string.
func (m *MongoDB) URI() string { return m.uri }

// adminCommand runs a command on the admin database.
func adminCommand(ctx context.Context, client *mongo.Client, command bson.D, response any) error {
	return client.Database("admin").RunCommand(ctx, command).Decode(response)
}

func localMongoDB(address string) string { return "mongodb://" + address + "/?directConnection=true" }

// Connect returns a new client and a function that closes it. If via is not empty, it is the
// host:port of a proxy to dial instead of the server; see [connect.MongoDB].
func (m *MongoDB) Connect(via string) (client *mongo.Client, closeAll func(), err error) {
	return connect.MongoDB(connect.Endpoint{Server: m.URI(), Via: via})
}

// Credentials returns the user, password and TLS configuration in the URI. A server started by
// this process needs none.
func (m *MongoDB) Credentials() (user, password string, tlsConfig *tls.Config) {
	o := options.Client().ApplyURI(m.URI())
	if o.Auth != nil {
		user, password = o.Auth.Username, o.Auth.Password
	}
	return user, password, o.TLSConfig
}
