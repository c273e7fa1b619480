//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	vkit "cloud.google.com/go/firestore/apiv1"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/gcpfirestore"
	"gocloud.dev/docstore/memdocstore"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// docstoreDriver describes how to open collections of one docstore driver.
type docstoreDriver struct {
	name   string
	config docstore.Config
	// fresh creates a collection for the test and returns a function that opens it,
	// through the address via if that is not empty.
	fresh func(t testing.TB) func(t testing.TB, via string) *gocloud.Collection
	// address returns the server's plain TCP address, or "" if it has none.
	address func(t testing.TB) string
}

func onMemory() docstoreDriver {
	return docstoreDriver{
		name: "memdocstore",
		fresh: func(t testing.TB) func(testing.TB, string) *gocloud.Collection {
			coll := inMemory(t, "ID", nil)
			return func(testing.TB, string) *gocloud.Collection { return coll }
		},
		address: func(testing.TB) string { return "" },
	}
}

func onDynamoDB() docstoreDriver {
	return docstoreDriver{
		name:    "awsdynamodb",
		fresh:   freshDocstoreTable,
		address: func(t testing.TB) string { return shared(t, "dynamodb").URL()[len("http://"):] },
	}
}

func onFirestore() docstoreDriver {
	return docstoreDriver{
		name: "gcpfirestore",
		fresh: func(t testing.TB) func(testing.TB, string) *gocloud.Collection {
			shared(t, "firestore")
			path := gcpfirestore.CollectionResourceID("lockproof", "locks-"+rand.Text()[:10])
			return func(t testing.TB, via string) *gocloud.Collection { return firestoreCollection(t, via, path) }
		},
		address: func(t testing.TB) string { return shared(t, "firestore").Address() },
	}
}

// forEachDriver runs test on every driver whose server is available.
func forEachDriver(t *testing.T, test func(t *testing.T, d docstoreDriver)) {
	for _, d := range []docstoreDriver{onMemory(), onDynamoDB(), onFirestore()} {
		t.Run(d.name, func(t *testing.T) { test(t, d) })
	}
}

func inMemory(t testing.TB, keyField string, options *memdocstore.Options) *gocloud.Collection {
	t.Helper()
	coll, err := memdocstore.OpenCollection(keyField, options)
	return closeCollectionAfter(t, coll, err)
}

func closeCollectionAfter(t testing.TB, coll *gocloud.Collection, err error) *gocloud.Collection {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = coll.Close() })
	return coll
}

func freshDocstoreTable(t testing.TB) func(testing.TB, string) *gocloud.Collection {
	table := makeDocstoreTable(t, "")
	return func(t testing.TB, via string) *gocloud.Collection { return dynamoCollection(t, via, table, "") }
}

// makeDocstoreTable creates a table with the partition key "ID" and drops it after the
// test.
func makeDocstoreTable(t testing.TB, sortKey string) string {
	t.Helper()
	client, closeIdle := shared(t, "dynamodb").DynamoDB("")
	table := "lockproof-" + rand.Text()[:10]
	input := &sdk.CreateTableInput{TableName: &table, BillingMode: types.BillingModePayPerRequest}
	for i, name := range []string{"ID", sortKey} {
		if name == "" {
			continue
		}
		input.AttributeDefinitions = append(input.AttributeDefinitions,
			types.AttributeDefinition{AttributeName: &name, AttributeType: types.ScalarAttributeTypeS})
		input.KeySchema = append(input.KeySchema,
			types.KeySchemaElement{AttributeName: &name, KeyType: []types.KeyType{types.KeyTypeHash, types.KeyTypeRange}[i]})
	}
	if _, err := client.CreateTable(t.Context(), input); err != nil {
		t.Fatal(err)
	}
	active := sdk.NewTableExistsWaiter(client, func(o *sdk.TableExistsWaiterOptions) { o.MinDelay = 10 * time.Millisecond })
	if err := active.Wait(t.Context(), &sdk.DescribeTableInput{TableName: &table}, storetest.Timeout); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Timeout)
		defer cancel()
		var gone *types.ResourceNotFoundException
		if _, err := client.DeleteTable(ctx, &sdk.DeleteTableInput{TableName: &table}); err != nil && !errors.As(err, &gone) {
			t.Error(err)
		}
		closeIdle()
	})
	return table
}

func dynamoCollection(t testing.TB, via, table, sortKey string) *gocloud.Collection {
	t.Helper()
	client, closeIdle := shared(t, "dynamodb").DynamoDB(via)
	t.Cleanup(closeIdle)
	coll, err := awsdynamodb.OpenCollection(client, table, "ID", sortKey, nil)
	return closeCollectionAfter(t, coll, err)
}

func firestoreClient(t testing.TB, via string) *vkit.Client {
	t.Helper()
	if via == "" {
		via = shared(t, "firestore").Address()
	}
	// To size a dynamic window, gRPC sends a ping after a reply. A proxy that is to cut the next reply may cut the answer
	// to that ping instead, and the next request then succeeds on a new connection.
	noPings := grpc.WithStaticStreamWindowSize(1 << 20)
	conn, err := grpc.NewClient("passthrough:///"+via, grpc.WithTransportCredentials(insecure.NewCredentials()), noPings)
	if err != nil {
		t.Fatal(err)
	}
	client, err := vkit.NewClient(t.Context(), option.WithGRPCConn(conn))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func firestoreCollection(t testing.TB, via, path string) *gocloud.Collection {
	t.Helper()
	coll, err := gcpfirestore.OpenCollection(firestoreClient(t, via), path, "ID", nil)
	return closeCollectionAfter(t, coll, err)
}

func openDocstore(t testing.TB, coll *gocloud.Collection, config docstore.Config) *docstore.Store {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout)
	defer cancel()
	store, err := docstore.Open(ctx, coll, config)
	if err != nil {
		t.Fatal(err)
	}
	return store
}
