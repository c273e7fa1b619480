//go:build sdk

package conformance_test

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// iamPolicy stands in for permissions, which DynamoDB Local lacks. It allows the actions for requests
// that contain the text key.
type iamPolicy struct {
	next    sdk.HTTPClient
	actions []string
	key     string
}

func (p iamPolicy) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if _, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); slices.Contains(p.actions, action) && bytes.Contains(body, []byte(p.key)) {
		return p.next.Do(r)
	}
	denial := strings.NewReader(`{"__type":"com.amazon.coral.service#AccessDeniedException"}`)
	return &http.Response{StatusCode: http.StatusBadRequest, Request: r, Header: http.Header{}, Body: io.NopCloser(denial)}, nil
}

func allowed(client *sdk.Client, actions, key string) *sdk.Client {
	return sdk.New(client.Options(), func(o *sdk.Options) { o.HTTPClient = iamPolicy{o.HTTPClient, strings.Fields(actions), key} })
}

const itemActions = "GetItem PutItem DeleteItem"

// A client that guessed the schema would keep a name with a slash in another item than the others.
func TestDynamoDBClientsAgreeOnItem(t *testing.T) {
	client := connectDynamoDB(t, "")
	for _, noSortKey := range []bool{false, true} {
		table := freshDynamoDBTable(t, client, dynamodb.TableConfig{NoSortKey: noSortKey})
		holder := storetest.Client(t, openDynamoDB(t, client, dynamodb.Config{Table: table}), "holder", lock.Config{})
		_, err := holder.Acquire(t.Context(), "team/report")
		storetest.Must(t, err)
		partitionKey := map[bool]string{false: `"team/"`, true: `"team/report"`}[noSortKey]
		for rights, rival := range map[string]*sdk.Client{
			"all": client, "a prefix": allowed(client, itemActions, `"team/`), "one partition": allowed(client, itemActions, partitionKey),
		} {
			for _, unchecked := range []bool{false, true} {
				store := openDynamoDB(t, rival, dynamodb.Config{Table: table, Unchecked: unchecked, Logger: slog.New(slog.DiscardHandler)})
				if _, err := storetest.Client(t, store, "rival", lock.Config{}).TryAcquire(t.Context(), "team/report"); !errors.Is(err, lock.ErrHeld) {
					t.Errorf("NoSortKey %t, Unchecked %t, rights to %s: %v", noSortKey, unchecked, rights, err)
				}
				if err := store.CanScan(); (err != nil) != noSortKey {
					t.Errorf("NoSortKey %t, Unchecked %t, rights to %s: CanScan returned %v", noSortKey, unchecked, rights, err)
				}
			}
		}
	}
}

func TestDynamoDBWrongKeySchemaIsRefusedWithoutDescribeTable(t *testing.T) {
	client := connectDynamoDB(t, "")
	plain := freshDynamoDBTable(t, client, dynamodb.TableConfig{NoSortKey: true})
	for name, config := range map[string]dynamodb.Config{
		"missing sort key":      {Table: plain, SortKey: "sk"},
		"missing sort value":    {Table: plain, SortValue: "mine"},
		"another partition key": {Table: plain, PartitionKey: "id", SortKey: "key"},
		"another sort key":      {Table: freshDynamoDBTable(t, client, dynamodb.TableConfig{SortKey: "sk"})},
		"swapped keys":          {Table: freshDynamoDBTable(t, client, dynamodb.TableConfig{PartitionKey: "sort", NoSortKey: true})},
		"numeric key":           {Table: makeNumberTable(t, client)},
	} {
		storetest.WantWarnings(t, func(logger *slog.Logger) {
			config.Logger = logger
			_, err := openDynamoDB(t, allowed(client, itemActions, ""), config).CompareAndSwap(t.Context(), "team/report", "", nil)
			if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "check the table's keys") {
				t.Errorf("%s: %v", name, err)
			}
		}, "allow dynamodb:DescribeTable")
	}
}

func TestDynamoDBLockWithDocumentedPermissions(t *testing.T) {
	client := connectDynamoDB(t, "")
	config := dynamodb.Config{Table: freshDynamoDBTable(t, client, dynamodb.TableConfig{}), Logger: slog.New(slog.DiscardHandler)}
	storetest.WorksWithOneKey(t, openDynamoDB(t, allowed(client, itemActions, `"report"`), config), "report")
	fair := storetest.Client(t, openDynamoDB(t, allowed(client, itemActions+" Query", "report"), config), "fair", lock.Config{Fair: true})
	for _, mode := range []lock.Mode{lock.Shared, lock.Exclusive} {
		lease, err := fair.Acquire(t.Context(), "report", lock.WithMode(mode))
		storetest.Must(t, err)
		storetest.Must(t, lease.Release(t.Context()))
	}
}
