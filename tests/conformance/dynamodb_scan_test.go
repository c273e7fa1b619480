package conformance_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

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

// noDescribe denies DescribeTable, since DynamoDB Local has no permissions.
type noDescribe struct{ next sdk.HTTPClient }

func (d noDescribe) Do(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".DescribeTable") {
		return d.next.Do(r)
	}
	body := strings.NewReader(`{"__type":"com.amazon.coral.service#AccessDeniedException"}`)
	return &http.Response{StatusCode: http.StatusBadRequest, Request: r, Header: http.Header{}, Body: io.NopCloser(body)}, nil
}

func TestDynamoDBOpenFindsSortKeyWithoutDescribeTable(t *testing.T) {
	client := connectDynamoDB(t, "")
	denied := sdk.New(client.Options(), func(o *sdk.Options) { o.HTTPClient = noDescribe{o.HTTPClient} })
	for _, none := range []bool{false, true} {
		table := freshDynamoDBTable(t, client, dynamodb.TableConfig{NoSortKey: none})
		store := openDynamoDB(t, denied, dynamodb.Config{Table: table, Logger: slog.New(slog.DiscardHandler)})
		storetest.Create(t, store, "dir/k")
		if err := store.CanScan(); (err != nil) != none {
			t.Errorf("NoSortKey %t: CanScan returned %v", none, err)
		}
	}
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
