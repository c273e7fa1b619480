//go:build sdk

package conformance_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// connectDynamoDB returns a new client, which uses the address via if it is not empty.
func connectDynamoDB(t testing.TB, via string) *sdk.Client {
	t.Helper()
	client, closeIdle := shared(t, "dynamodb").DynamoDB(via)
	t.Cleanup(closeIdle)
	return client
}

// freshDynamoDBTable creates a table and drops it after the test.
func freshDynamoDBTable(t testing.TB, client *sdk.Client, config dynamodb.TableConfig) string {
	t.Helper()
	config.Table = "lockproof-" + rand.Text()[:10]
	if err := dynamodb.CreateTable(t.Context(), client, config); err != nil {
		t.Fatal(err)
	}
	dropTableAfter(t, client, config.Table)
	return config.Table
}

func dropTableAfter(t testing.TB, client *sdk.Client, table string) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Timeout)
		defer cancel()
		if _, err := client.DeleteTable(ctx, &sdk.DeleteTableInput{TableName: &table}); err != nil {
			t.Error(err)
		}
	})
}

func openDynamoDB(t testing.TB, client *sdk.Client, config dynamodb.Config) *dynamodb.Store {
	t.Helper()
	store, err := dynamodb.Open(t.Context(), client, config)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// freshDynamoDB creates a table for the test and opens it.
func freshDynamoDB(t testing.TB) (*dynamodb.Store, *sdk.Client, string) {
	t.Helper()
	client := connectDynamoDB(t, "")
	table := freshDynamoDBTable(t, client, dynamodb.TableConfig{})
	return openDynamoDB(t, client, dynamodb.Config{Table: table}), client, table
}

func TestDynamoDBContractWithSortKey(t *testing.T) {
	client := connectDynamoDB(t, "")
	table := freshDynamoDBTable(t, client, dynamodb.TableConfig{PartitionKey: "pk", SortKey: "sk", ReadUnits: 40000, WriteUnits: 40000})
	config := dynamodb.Config{Table: table, PartitionKey: "pk", SortKey: "sk", SortValue: "#lock#"}
	storetest.Contract(t, openDynamoDB(t, client, config), openDynamoDB(t, connectDynamoDB(t, ""), config))
}

func dynamoItem(t *testing.T, client *sdk.Client, table, key string) map[string]types.AttributeValue {
	t.Helper()
	output, err := client.GetItem(t.Context(), &sdk.GetItemInput{
		TableName: &table, ConsistentRead: aws.Bool(true),
		Key: map[string]types.AttributeValue{"key": &types.AttributeValueMemberS{Value: key}, "sort": &types.AttributeValueMemberS{Value: "lock"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return output.Item
}

func TestDynamoDBRecordsAreReadable(t *testing.T) {
	store, client, table := freshDynamoDB(t)
	revision, err := store.CompareAndSwap(t.Context(), "my report", "", []byte(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	row := dynamoItem(t, client, table, "my report")
	value, ok := row["value"].(*types.AttributeValueMemberS)
	if !ok || value.Value != `{"a":1}` {
		t.Errorf("JSON is stored as %#v", row["value"])
	}
	if r, ok := row["revision"].(*types.AttributeValueMemberS); !ok || r.Value != string(revision) {
		t.Errorf("revision %q is stored as %#v", revision, row["revision"])
	}
	if _, err := store.Put(t.Context(), "my report", []byte("\xff")); err != nil {
		t.Fatal(err)
	}
	if _, ok := dynamoItem(t, client, table, "my report")["value"].(*types.AttributeValueMemberB); !ok {
		t.Error("invalid UTF-8 is not stored as binary")
	}
}

func TestDynamoDBConflictWithDeletedItem(t *testing.T) {
	store, _, _ := freshDynamoDB(t)
	ctx := t.Context()
	first, err := store.CompareAndSwap(ctx, "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(ctx, "k", first); err != nil {
		t.Fatal(err)
	}
	_, err = store.CompareAndSwap(ctx, "k", first, nil)
	var conflict *lock.ConflictError
	if !errors.As(err, &conflict) || !conflict.Known || conflict.Current.Revision != "" {
		t.Errorf("update of a deleted row: %v", err)
	}
	if err := store.Delete(ctx, "k", first); !errors.Is(err, lock.ErrNotFound) || errors.Is(err, lock.ErrConflict) {
		t.Errorf("delete of a deleted row: %v", err)
	}
}

func TestDynamoDBPutAndRemove(t *testing.T) {
	store, _, _ := freshDynamoDB(t)
	storetest.PutAndRemove(t, store)
}

func TestDynamoDBSortValueSeparatesItems(t *testing.T) {
	client := connectDynamoDB(t, "")
	table := freshDynamoDBTable(t, client, dynamodb.TableConfig{SortKey: "sk"})
	locks := openDynamoDB(t, client, dynamodb.Config{Table: table, SortKey: "sk"})
	others := openDynamoDB(t, client, dynamodb.Config{Table: table, SortKey: "sk", SortValue: "other"})
	if _, err := locks.CompareAndSwap(t.Context(), "k", "", []byte("lock")); err != nil {
		t.Fatal(err)
	}
	if _, err := others.CompareAndSwap(t.Context(), "k", "", []byte("other")); err != nil {
		t.Fatal(err)
	}
	if record, err := locks.Get(t.Context(), "k"); err != nil || string(record.Value) != "lock" {
		t.Fatalf("got %q, %v", record.Value, err)
	}
}

func TestDynamoDBForeignItemsAreRefused(t *testing.T) {
	store, client, table := freshDynamoDB(t)
	s := func(v string) types.AttributeValue { return &types.AttributeValueMemberS{Value: v} }
	for i, foreign := range []map[string]types.AttributeValue{
		{"owner": s("me")},
		{"revision": s("1")},
		{"revision": &types.AttributeValueMemberN{Value: "1"}, "value": s("v")},
		{"revision": s(""), "value": s("v")},
		{"revision": s("1"), "value": &types.AttributeValueMemberN{Value: "1"}},
	} {
		key := fmt.Sprint("foreign", i)
		foreign["key"] = s(key)
		foreign["sort"] = s("lock")
		if _, err := client.PutItem(t.Context(), &sdk.PutItemInput{TableName: &table, Item: foreign}); err != nil {
			t.Fatal(err)
		}
		_, getErr := store.Get(t.Context(), key)
		_, createErr := store.CompareAndSwap(t.Context(), key, "", []byte("v"))
		for _, err := range []error{getErr, createErr} {
			if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), key) || !strings.Contains(err.Error(), table) {
				t.Errorf("row %d: %v", i, err)
			}
		}
	}
}

func TestDynamoDBInvalidKeysAreRefused(t *testing.T) {
	store, _, _ := freshDynamoDB(t)
	for name, key := range map[string]string{"empty": "", "too long": strings.Repeat("k", 2049), "too long after the slash": "d/" + strings.Repeat("k", 1020), "not UTF-8": "a\xffb"} {
		if _, err := store.CompareAndSwap(t.Context(), key, "", nil); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := store.CompareAndSwap(t.Context(), strings.Repeat("é", 1024), "", nil); err != nil {
		t.Error("a key of 2048 bytes:", err)
	}
}

// The store's size limit must equal the server's.
func TestDynamoDBItemSizeLimit(t *testing.T) {
	store, client, table := freshDynamoDB(t)
	largest := 400<<10 - len("key"+"k"+"sort"+"lock"+"revision"+"value") - 26
	for _, fill := range []string{"v", "\xff"} {
		if _, err := store.Put(t.Context(), "k", bytes.Repeat([]byte(fill), largest)); err != nil {
			t.Errorf("%d bytes of %q: %v", largest, fill, err)
		}
		if _, err := store.Put(t.Context(), "k", bytes.Repeat([]byte(fill), largest+1)); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%d bytes of %q: %v", largest+1, fill, err)
		}
	}
	row := dynamoItem(t, client, table, "k")
	row["more"] = &types.AttributeValueMemberS{Value: "x"}
	if _, err := client.PutItem(t.Context(), &sdk.PutItemInput{TableName: &table, Item: row}); err == nil {
		t.Error("the server accepts larger items")
	}
}

// A table can be deleted after it was opened.
func TestDynamoDBMissingTableIsRefused(t *testing.T) {
	client := connectDynamoDB(t, "")
	store := openDynamoDB(t, client, dynamodb.Config{Table: "there-is-none", Unchecked: true})
	_, getErr := store.Get(t.Context(), "k")
	_, putErr := store.CompareAndSwap(t.Context(), "k", "", nil)
	for _, err := range []error{getErr, putErr, store.Delete(t.Context(), "k", "1"), store.Remove(t.Context(), "k")} {
		if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "there-is-none") {
			t.Error(err)
		}
	}
}

func TestDynamoDBConcurrentUse(t *testing.T) {
	store, _, _ := freshDynamoDB(t)
	storetest.ConcurrentCreates(t, store)
}
