//go:build !lite

package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	vkit "cloud.google.com/go/firestore/apiv1"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/gcpfirestore"
	"gocloud.dev/docstore/memdocstore"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/backends/docstore/consistent"
	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var docstoreMemKind = backend.Kind{
	Name: "docstore-mem", Faults: backend.InProcessFaults, Summary: "a gocloud.dev document collection in memory",
	Open: func(_ context.Context, o backend.Options) (backend.Instance, error) {
		if err := o.RejectExpiry("docstore-mem"); err != nil {
			return nil, err
		}
		collection, err := memdocstore.OpenCollection(docstore.DefaultKeyField, nil)
		if err != nil {
			return nil, err
		}
		return &docstoreInstance{
			o: o, describe: "gocloud.dev memdocstore",
			open: func(string) (*gocloud.Collection, func(), error) { return collection, func() {}, nil },
			stop: collection.Close,
		}, nil
	},
}

var docstoreDynamoDBKind = backend.Kind{
	Name: "docstore-dynamodb", Server: "dynamodb", Faults: serverFaults, Protocol: backend.HTTP,
	Summary: "a gocloud.dev document collection on DynamoDB: the same server as for dynamodb",
	Open:    openDocstoreDynamoDB,
	Attach: func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		provider := credentials.NewStaticCredentialsProvider(s.User, s.Password, s.Token)
		return attachDocstore(ctx, o, docstoreOnDynamoDB, func() (*gocloud.Collection, func(), error) {
			client, closeClient := connect.DynamoDB("http://"+s.Address, servers.DynamoDBRegion(), provider)
			return tableCollection(client, closeClient, s.Namespace)
		})
	},
}

var docstoreFirestoreKind = backend.Kind{
	Name: "docstore-firestore", Server: "firestore", Faults: serverFaults,
	Summary: "a gocloud.dev document collection on Firestore: FIRESTORE_EMULATOR_HOST, in Docker, or the Cloud SDK's emulator",
	Open:    openDocstoreFirestore,
	Attach: func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		return attachDocstore(ctx, o, docstore.Config{}, func() (*gocloud.Collection, func(), error) {
			return firestoreCollection(s.Address, s.Namespace)
		})
	},
}

// docstoreOnDynamoDB makes reads consistent.
var docstoreOnDynamoDB = docstore.Config{BeforeRead: consistent.DynamoDB}

// attachDocstore connects a client in a child process.
func attachDocstore(ctx context.Context, o backend.Options, config docstore.Config, open func() (*gocloud.Collection, func(), error)) (lock.Store, func(), error) {
	d := docstoreInstance{o: o, config: config, open: func(string) (*gocloud.Collection, func(), error) { return open() }}
	c, err := d.Connect(ctx, 0, "")
	if err != nil {
		return nil, nil, err
	}
	return c.Store, c.Close, nil
}

// docstoreInstance is a collection that is opened separately for each client.
type docstoreInstance struct {
	o        backend.Options
	config   docstore.Config
	describe string
	address  string
	access   subjects.Credentials // for subjects that bring their own SDK
	open     func(via string) (collection *gocloud.Collection, closeClient func(), err error)
	stop     func() error
}

func openDocstoreDynamoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("docstore-dynamodb"); err != nil {
		return nil, err
	}
	restartable, err := servers.StartRestartableDynamoDB(ctx)
	if err != nil {
		return nil, err
	}
	inner, server := &dynamodbInstance{restartable, o}, restartable.Server()
	client, closeClient := server.Connect("")
	defer closeClient()
	access, err := dynamodbAccess(ctx, client)
	if err == nil {
		err = dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: o.Namespace, PartitionKey: docstore.DefaultKeyField})
	}
	if err != nil {
		return nil, errors.Join(err, restartable.Stop())
	}
	return &docstoreInstance{
		o: o, config: docstoreOnDynamoDB,
		describe: "gocloud.dev awsdynamodb on " + server.Describe(), address: inner.Address(0), access: access, stop: inner.Close,
		open: func(via string) (*gocloud.Collection, func(), error) {
			if via != "" {
				via = "http://" + via
			}
			client, closeClient := server.Connect(via)
			return tableCollection(client, closeClient, o.Namespace)
		},
	}, nil
}

func tableCollection(client *sdk.Client, closeClient func(), table string) (*gocloud.Collection, func(), error) {
	// The lock does its own retries, because it must know which writes are in doubt.
	client = sdk.New(client.Options(), func(o *sdk.Options) { o.Retryer = aws.NopRetryer{} })
	c, err := awsdynamodb.OpenCollection(client, table, docstore.DefaultKeyField, "", nil)
	return withCollection(c, closeClient, err)
}

func openDocstoreFirestore(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("docstore-firestore"); err != nil {
		return nil, err
	}
	server, err := servers.StartFirestore(ctx, servers.FirestoreConfig{})
	if err != nil {
		return nil, err
	}
	return &docstoreInstance{
		o: o, describe: "gocloud.dev gcpfirestore on " + server.Describe(), address: server.Host(), stop: server.Stop,
		open: func(via string) (*gocloud.Collection, func(), error) {
			return firestoreCollection(cmp.Or(via, server.Host()), o.Namespace)
		},
	}, nil
}

func firestoreCollection(address, name string) (*gocloud.Collection, func(), error) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, nil, err
	}
	closeClient := func() { _ = conn.Close() }
	client, err := vkit.NewClient(context.Background(), option.WithGRPCConn(conn))
	if err != nil {
		closeClient()
		return nil, nil, err
	}
	c, err := gcpfirestore.OpenCollection(client, gcpfirestore.CollectionResourceID("lockproof", name), docstore.DefaultKeyField, nil)
	return withCollection(c, closeClient, err)
}

// withCollection extends closeClient to close the collection too. If err is not nil, it closes
// the client.
func withCollection(c *gocloud.Collection, closeClient func(), err error) (*gocloud.Collection, func(), error) {
	if err != nil {
		closeClient()
		return nil, nil, err
	}
	return c, func() {
		_ = c.Close() // makes its requests fail
		closeClient()
	}, nil
}

func (d *docstoreInstance) Describe() string       { return d.describe }
func (d *docstoreInstance) Address(int) string     { return d.address }
func (d *docstoreInstance) Faults() backend.Faults { return backend.Faults{} }
func (d *docstoreInstance) Close() error           { return d.stop() }

func (d *docstoreInstance) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	// Opening probes the collection with about 15 requests.
	return retry(ctx, slowOpenTimeout(d.o), func(ctx context.Context) (*backend.Connection, error) {
		collection, closeClient, err := d.open(via)
		if err != nil {
			return nil, err
		}
		store, err := docstore.Open(ctx, collection, d.config)
		if err != nil {
			closeClient()
			return nil, err
		}
		baseline := func(ctx context.Context, key string) (backend.Swap, error) {
			return docstoreBaseline(ctx, collection, key)
		}
		return &backend.Connection{Store: store, Access: d.access, Baseline: baseline, Close: closeClient}, nil
	})
}

// docstoreBaseline returns a Replace that is conditional on the document's last revision.
func docstoreBaseline(ctx context.Context, collection *gocloud.Collection, key string) (backend.Swap, error) {
	document := map[string]any{docstore.DefaultKeyField: "baseline:" + key, "Value": "{}", gocloud.DefaultRevisionField: nil}
	err := collection.Create(ctx, document)
	return func(ctx context.Context, value []byte) error {
		if document[gocloud.DefaultRevisionField] == nil {
			return fmt.Errorf("%s has no revision", key)
		}
		document["Value"] = string(value)
		return collection.Replace(ctx, document)
	}, err
}
