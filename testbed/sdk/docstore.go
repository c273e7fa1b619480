package sdk

import (
	"cmp"
	"context"
	"fmt"

	vkit "cloud.google.com/go/firestore/apiv1"
	awssdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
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
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeDocstoreMem(k *backend.Kind) {
	k.Open = func(_ context.Context, o backend.Options) (backend.Instance, error) {
		collection, err := memdocstore.OpenCollection(docstore.DefaultKeyField, nil)
		if err != nil {
			return nil, err
		}
		d := docstoreInstance{o: o, open: func(string) (*gocloud.Collection, func(), error) { return collection, func() {}, nil }}
		return &backend.Servers{Description: "gocloud.dev memdocstore", Dial: d.connect, Stop: collection.Close}, nil
	}
}

func completeDocstoreDynamoDB(k *backend.Kind) {
	k.Open = openDocstoreDynamoDB
	k.Attach = setup.AttachWith(func(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
		return onDynamoDB(dynamodbInstance{access: s.Credentials, o: o}).connect(ctx, s.Address)
	})
}

func completeDocstoreFirestore(k *backend.Kind) {
	k.Attach = setup.AttachWith(func(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
		return onFirestore(s.Address, o).connect(ctx, "")
	})
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartFirestore(ctx)
		if err != nil {
			return nil, err
		}
		return &backend.Servers{
			Description: "gocloud.dev gcpfirestore on " + server.Describe(), HostPorts: []string{server.Address()},
			Dial: onFirestore(server.Address(), o).connect, Stop: server.Stop,
		}, nil
	}
}

// docstoreInstance is a collection that is opened separately for each client.
type docstoreInstance struct {
	o      backend.Options
	config docstore.Config
	access subjects.Credentials // for subjects that bring their own SDK
	open   func(via string) (collection *gocloud.Collection, closeClient func(), err error)
}

func openDocstoreDynamoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	server, err := servers.StartDynamoDB(ctx)
	if err != nil {
		return nil, err
	}
	table := dynamodbInstance{server.Endpoint(), server.Credentials(), o, docstore.DefaultKeyField}
	instance, err := namespace{table.create, onDynamoDB(table).connect, table.drop}.on(ctx, &server.Server, o)
	if s, ok := instance.(*backend.Servers); ok {
		s.Description, s.Inject = "gocloud.dev awsdynamodb on "+s.Description, backend.Faults{}
	}
	return instance, err
}

// onDynamoDB returns the collection in a table, with consistent reads.
func onDynamoDB(table dynamodbInstance) docstoreInstance {
	open := func(via string) (*gocloud.Collection, func(), error) {
		client, closeClient := table.dial(via)
		// The lock does its own retries, because it must know which writes are in doubt.
		client = awssdk.New(client.Options(), dynamodb.SendOnce)
		c, err := awsdynamodb.OpenCollection(client, table.o.Namespace, docstore.DefaultKeyField, "", nil)
		return withCollection(c, closeClient, err)
	}
	return docstoreInstance{table.o, docstore.Config{BeforeRead: consistent.DynamoDB}, table.access, open}
}

func onFirestore(address string, o backend.Options) docstoreInstance {
	return docstoreInstance{o: o, open: func(via string) (*gocloud.Collection, func(), error) {
		return firestoreCollection(cmp.Or(via, address), o.Namespace)
	}}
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

func (d docstoreInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	// Opening probes the collection with about 15 requests.
	return setup.Retry(ctx, slowOpenTimeout(d.o), func(ctx context.Context) (*backend.Connection, error) {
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
