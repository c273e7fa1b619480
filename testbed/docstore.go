//go:build !lite

package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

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
		return &docstoreTarget{
			o: o, describe: "gocloud.dev memdocstore",
			open: func(string) (*gocloud.Collection, func(), error) { return collection, func() {}, nil },
			stop: collection.Close,
		}, nil
	},
}

var docstoreDynamoDBKind = backend.Kind{
	Name: "docstore-dynamodb", Server: "dynamodb", Faults: wired, Protocol: backend.HTTP,
	Summary: "a gocloud.dev document collection on DynamoDB: the same server as for dynamodb",
	Open:    openDocstoreDynamoDB,
	Attach: func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		login := credentials.NewStaticCredentialsProvider(s.User, s.Password, s.Token)
		return attachDocstore(ctx, o, docstoreOnDynamoDB, func() (*gocloud.Collection, func(), error) {
			api, hangUp := servers.ConnectDynamoDB("http://"+s.Address, servers.DynamoDBRegion(), login)
			return tableCollection(api, hangUp, s.Namespace)
		})
	},
}

var docstoreFirestoreKind = backend.Kind{
	Name: "docstore-firestore", Server: "firestore", Faults: wired,
	Summary: "a gocloud.dev document collection on Firestore: FIRESTORE_EMULATOR_HOST, in Docker, or the Cloud SDK's emulator",
	Open:    openDocstoreFirestore,
	Attach: func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		return attachDocstore(ctx, o, docstore.Config{}, func() (*gocloud.Collection, func(), error) {
			return firestoreCollection(s.Address, s.Namespace)
		})
	},
}

// docstoreOnDynamoDB has reads be consistent.
var docstoreOnDynamoDB = docstore.Config{BeforeRead: consistent.DynamoDB}

// attachDocstore is Connect in another process.
func attachDocstore(ctx context.Context, o backend.Options, config docstore.Config, open func() (*gocloud.Collection, func(), error)) (lock.Store, func(), error) {
	d := docstoreTarget{o: o, config: config, open: func(string) (*gocloud.Collection, func(), error) { return open() }}
	c, err := d.Connect(ctx, 0, "")
	if err != nil {
		return nil, nil, err
	}
	return c.Store, c.Close, nil
}

// docstoreTarget is a collection that open opens anew for each client.
type docstoreTarget struct {
	o        backend.Options
	config   docstore.Config
	describe string
	address  string
	access   subjects.Credentials // of a client library that connects by itself
	open     func(via string) (collection *gocloud.Collection, hangUp func(), err error)
	stop     func() error
}

func openDocstoreDynamoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("docstore-dynamodb"); err != nil {
		return nil, err
	}
	kept, err := servers.StartKeptDynamoDB(ctx)
	if err != nil {
		return nil, err
	}
	inner, server := &dynamodbTarget{kept, o}, kept.Server()
	api, hangUp := server.Connect("")
	defer hangUp()
	access, err := dynamodbAccess(ctx, api)
	if err == nil {
		err = dynamodb.CreateTable(ctx, api, dynamodb.TableConfig{Table: o.Namespace, PartitionKey: docstore.DefaultKeyField})
	}
	if err != nil {
		return nil, errors.Join(err, kept.Stop())
	}
	return &docstoreTarget{
		o: o, config: docstoreOnDynamoDB,
		describe: "gocloud.dev awsdynamodb on " + server.Describe(), address: inner.Address(0), access: access, stop: inner.Close,
		open: func(via string) (*gocloud.Collection, func(), error) {
			if via != "" {
				via = "http://" + via
			}
			api, hangUp := server.Connect(via)
			return tableCollection(api, hangUp, o.Namespace)
		},
	}, nil
}

func tableCollection(api *sdk.Client, hangUp func(), table string) (*gocloud.Collection, func(), error) {
	// The lock tries again by itself, and knows what it tried.
	api = sdk.New(api.Options(), func(o *sdk.Options) { o.Retryer = aws.NopRetryer{} })
	c, err := awsdynamodb.OpenCollection(api, table, docstore.DefaultKeyField, "", nil)
	return closing(c, hangUp, err)
}

func openDocstoreFirestore(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("docstore-firestore"); err != nil {
		return nil, err
	}
	server, err := servers.StartFirestore(ctx, servers.FirestoreConfig{})
	if err != nil {
		return nil, err
	}
	return &docstoreTarget{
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
	hangUp := func() { _ = conn.Close() }
	client, err := vkit.NewClient(context.Background(), option.WithGRPCConn(conn))
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	c, err := gcpfirestore.OpenCollection(client, gcpfirestore.CollectionResourceID("lockproof", name), docstore.DefaultKeyField, nil)
	return closing(c, hangUp, err)
}

// closing adds the collection to what hanging up closes.
func closing(c *gocloud.Collection, hangUp func(), err error) (*gocloud.Collection, func(), error) {
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	return c, func() {
		_ = c.Close() // after which its requests fail
		hangUp()
	}, nil
}

func (d *docstoreTarget) Describe() string       { return d.describe }
func (d *docstoreTarget) Address(int) string     { return d.address }
func (d *docstoreTarget) Faults() backend.Faults { return backend.Faults{} }
func (d *docstoreTarget) Close() error           { return d.stop() }

func (d *docstoreTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	// To open is to try out, with some 15 requests.
	return keepTrying(ctx, max(8*pingEvery(d.o), 4*time.Second), func(ctx context.Context) (*backend.Connection, error) {
		collection, hangUp, err := d.open(via)
		if err != nil {
			return nil, err
		}
		store, err := docstore.Open(ctx, collection, d.config)
		if err != nil {
			hangUp()
			return nil, err
		}
		floor := func(ctx context.Context, key string) (backend.Swap, error) {
			return docstoreFloor(ctx, collection, key)
		}
		return &backend.Connection{Store: store, Access: d.access, Baseline: floor, Close: hangUp}, nil
	})
}

// docstoreFloor is Replace with the revision that the last write left in the
// document.
func docstoreFloor(ctx context.Context, collection *gocloud.Collection, key string) (backend.Swap, error) {
	document := map[string]any{docstore.DefaultKeyField: "floor:" + key, "Value": "{}", gocloud.DefaultRevisionField: nil}
	err := collection.Create(ctx, document)
	return func(ctx context.Context, value []byte) error {
		if document[gocloud.DefaultRevisionField] == nil {
			return fmt.Errorf("%s has no revision to go by", key)
		}
		document["Value"] = string(value)
		return collection.Replace(ctx, document)
	}, err
}
