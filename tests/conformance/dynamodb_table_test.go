//go:build sdk

package conformance_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestDynamoDBOpenRefusesMissingTable(t *testing.T) {
	_, err := dynamodb.Open(t.Context(), connectDynamoDB(t, ""), dynamodb.Config{Table: "there-is-none"})
	if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), `"there-is-none"`) || !strings.Contains(err.Error(), "CreateTable") {
		t.Fatalf("want an error that names the table and the fix, got %v", err)
	}
}

func TestDynamoDBWrongEndpointIsUnavailable(t *testing.T) {
	connectDynamoDB(t, "") // or skip
	address := storetest.ClosedAddress(t)
	client := connectDynamoDB(t, address)
	_, err := dynamodb.Open(t.Context(), client, dynamodb.Config{Table: "locks"})
	if err == nil || !strings.Contains(err.Error(), address) || !strings.Contains(err.Error(), `"locks"`) {
		t.Errorf("want an error that names address and table, got %v", err)
	}
	store := openDynamoDB(t, client, dynamodb.Config{Table: "locks", Unchecked: true})
	if _, err := store.CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrUnavailable) {
		t.Error("write:", err)
	}
}

func TestDynamoDBWrongKeySchemaIsRefused(t *testing.T) {
	client := connectDynamoDB(t, "")
	plain := freshDynamoDBTable(t, client, dynamodb.TableConfig{NoSortKey: true})
	sorted := freshDynamoDBTable(t, client, dynamodb.TableConfig{SortKey: "sk"})
	number := makeNumberTable(t, client)
	for _, c := range []struct {
		name  string
		table string
		pk    string
		sk    string
		says  string
	}{
		{"another partition key", plain, "id", "", `partition key is "key", not "id"`},
		{"unexpected sort key", sorted, "", "", `sort key is "sk", not "sort"`},
		{"missing sort key", plain, "", "sk", `no sort key, want "sk"`},
		{"another sort key", sorted, "", "other", `sort key is "sk", not "other"`},
		{"numeric key", number, "", "", "type N"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := dynamodb.Open(t.Context(), client, dynamodb.Config{Table: c.table, PartitionKey: c.pk, SortKey: c.sk})
			again := dynamodb.CreateTable(t.Context(), client, dynamodb.TableConfig{Table: c.table, PartitionKey: c.pk, SortKey: c.sk})
			for _, err := range []error{err, again} {
				if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), c.table) {
					t.Errorf("want %q of table %s, got %v", c.says, c.table, err)
				}
			}
		})
	}
}

func makeNumberTable(t *testing.T, client *sdk.Client) string {
	t.Helper()
	name := "lockproof-" + rand.Text()[:10]
	_, err := client.CreateTable(t.Context(), &sdk.CreateTableInput{
		TableName: &name, BillingMode: types.BillingModePayPerRequest,
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("key"), KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("key"), AttributeType: types.ScalarAttributeTypeN}},
	})
	if err != nil {
		t.Fatal(err)
	}
	dropTableAfter(t, client, name)
	return name
}

func TestDynamoDBCreateTableAcceptsExisting(t *testing.T) {
	client := connectDynamoDB(t, "")
	config := dynamodb.TableConfig{SortKey: "sk", Tags: map[string]string{"team": "a", "cost": "b"}}
	config.Table = freshDynamoDBTable(t, client, config)
	config.ReadUnits, config.WriteUnits, config.Tags = 5, 5, nil
	if err := dynamodb.CreateTable(t.Context(), client, config); err != nil {
		t.Fatal(err)
	}
	table := describeTable(t, client, config.Table)
	if table.BillingModeSummary == nil || table.BillingModeSummary.BillingMode != types.BillingModePayPerRequest {
		t.Errorf("the table was changed, or is not on-demand: %+v", table.BillingModeSummary)
	}
}

func TestDynamoDBCreateTableProvisions(t *testing.T) {
	client := connectDynamoDB(t, "")
	table := describeTable(t, client, freshDynamoDBTable(t, client, dynamodb.TableConfig{ReadUnits: 3, WriteUnits: 7}))
	if p := table.ProvisionedThroughput; p == nil || aws.ToInt64(p.ReadCapacityUnits) != 3 || aws.ToInt64(p.WriteCapacityUnits) != 7 {
		t.Errorf("provisioned: %+v", p)
	}
}

func describeTable(t *testing.T, client *sdk.Client, name string) *types.TableDescription {
	t.Helper()
	output, err := client.DescribeTable(t.Context(), &sdk.DescribeTableInput{TableName: &name})
	if err != nil {
		t.Fatal(err)
	}
	return output.Table
}

func TestDynamoDBConfigsAreValidated(t *testing.T) {
	for says, config := range map[string]dynamodb.Config{
		"Config.Table is empty":                {},
		`must not be called "revision"`:        {Table: "t", PartitionKey: "revision"},
		`must not be called "value"`:           {Table: "t", SortKey: "value"},
		`are both "k"`:                         {Table: "t", PartitionKey: "k", SortKey: "k"},
		"Config.NoSortKey excludes":            {Table: "t", NoSortKey: true, SortValue: "v"},
		"SortValue has 80 bytes, more than 79": {Table: "t", SortKey: "sk", SortValue: strings.Repeat("v", 80)},
	} {
		if _, err := dynamodb.Open(t.Context(), nil, config); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), says) {
			t.Errorf("want %q, got %v", says, err)
		}
	}
	for says, config := range map[string]dynamodb.TableConfig{
		"TableConfig.Table is empty":                    {},
		"ReadUnits 1 and TableConfig.WriteUnits 0 must": {Table: "t", ReadUnits: 1},
		"TableConfig.NoSortKey excludes":                {Table: "t", NoSortKey: true, SortKey: "sk"},
		"ReadUnits -1":                                  {Table: "t", ReadUnits: -1, WriteUnits: -1},
	} {
		if err := dynamodb.CreateTable(t.Context(), nil, config); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), says) {
			t.Errorf("want %q, got %v", says, err)
		}
	}
}
