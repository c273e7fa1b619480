//go:build sdk

package conformance_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// The default configurations accept such a table.
func TestDynamoDBContractWithoutSortKey(t *testing.T) {
	client := connectDynamoDB(t, "")
	table := freshDynamoDBTable(t, client, dynamodb.TableConfig{NoSortKey: true})
	storetest.Must(t, dynamodb.CreateTable(t.Context(), client, dynamodb.TableConfig{Table: table}))
	store := openDynamoDB(t, client, dynamodb.Config{Table: table})
	if err := store.CanScan(); err == nil || !strings.Contains(err.Error(), `the sort key "sort"`) || !strings.Contains(err.Error(), table) {
		t.Error("CanScan:", err)
	}
	storetest.ContractWithoutScan(t, store, openDynamoDB(t, client, dynamodb.Config{Table: table, NoSortKey: true, Unchecked: true}))
}

// One SortValue may begin with another.
func TestDynamoDBSortValueSeparatesDirectories(t *testing.T) {
	client := connectDynamoDB(t, "")
	table := freshDynamoDBTable(t, client, dynamodb.TableConfig{})
	store := openDynamoDB(t, client, dynamodb.Config{Table: table})
	storetest.Create(t, store, "dir/mine")
	for _, value := range []string{"locks", "lock/s"} {
		other := openDynamoDB(t, client, dynamodb.Config{Table: table, SortValue: value})
		storetest.Create(t, other, "dir/other")
		storetest.Create(t, other, "other")
	}
	if records, err := store.Scan(t.Context(), "dir/"); err != nil || len(records) != 1 || records["dir/mine"].Revision == "" {
		t.Errorf("Scan returned %v, %v", records, err)
	}
	if keys, err := store.List(t.Context(), ""); err != nil || !slices.Equal(keys, []string{"dir/mine"}) {
		t.Errorf("List returned %q, %v", keys, err)
	}
}

func TestDynamoDBCancelWhileServerHangs(t *testing.T) {
	needLocalDynamoDB(t)
	_, _, table := freshDynamoDB(t)
	store, proxy := dynamodbBehindProxy(t, table)
	revision := storetest.Create(t, store, "k")
	client := connectDynamoDB(t, proxy.Addr())
	proxy.Hold()
	storetest.CancelEndsCalls(t, store, revision)
	storetest.CancelEnds(t, map[string]func(context.Context) error{"Open": func(ctx context.Context) error {
		_, err := dynamodb.Open(ctx, client, dynamodb.Config{Table: table})
		return err
	}})
}
