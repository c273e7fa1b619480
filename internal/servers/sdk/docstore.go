package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	vkit "cloud.google.com/go/firestore/apiv1"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/gcpfirestore"
	"gocloud.dev/docstore/memdocstore"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
)

func openDocstoreMem(_ context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("docstore-mem"); err != nil {
		return nil, err
	}
	collection, err := memdocstore.OpenCollection(docstore.DefaultKeyField, nil)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, _ string) (*backend.Connection, error) {
		c := docstoreClient(nil, func() (*gocloud.Collection, error) { return collection, nil })
		c.close = func() {} // all clients share the collection
		return c.connection(ctx)
	}
	return &backend.Servers{Description: "gocloud.dev memdocstore", Dial: dial, Stop: collection.Close}, nil
}

func dialDocstoreDynamoDB(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	db, closeIdle := s.DynamoDB(via)
	c := docstoreClient(closeIdle, func() (*gocloud.Collection, error) {
		return awsdynamodb.OpenCollection(db, o.Namespace, docstore.DefaultKeyField, "", nil)
	})
	c.access = s.AWSCredentials()
	c.create = func(ctx context.Context) error {
		return dynamodb.CreateTable(ctx, db, dynamodb.TableConfig{Table: o.Namespace, PartitionKey: docstore.DefaultKeyField, NoSortKey: true})
	}
	c.drop = func(ctx context.Context) error { return dropTable(ctx, db, o.Namespace) }
	return c, nil
}

func dialFirestore(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	conn, err := grpc.NewClient("passthrough:///"+cmp.Or(via, s.Address()), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	db, err := vkit.NewClient(context.Background(), option.WithGRPCConn(conn))
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return docstoreClient(func() { _ = conn.Close() }, func() (*gocloud.Collection, error) {
		return gcpfirestore.OpenCollection(db, gcpfirestore.CollectionResourceID("lockproof", o.Namespace), docstore.DefaultKeyField, nil)
	}), nil
}

// docstoreClient returns the client of a collection. closeSDK closes the client that the collection uses.
// The collection is opened with the store, because its table may not exist before.
func docstoreClient(closeSDK func(), open func() (*gocloud.Collection, error)) *client {
	var collection *gocloud.Collection
	return &client{
		open: func(ctx context.Context) (_ lock.Store, err error) {
			if collection, err = open(); err != nil {
				return nil, err
			}
			return docstore.Open(ctx, collection, docstore.Config{})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return docstoreBaseline(ctx, collection, key)
		},
		close: func() {
			if collection != nil {
				_ = collection.Close() // makes its requests fail
			}
			closeSDK()
		},
	}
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
