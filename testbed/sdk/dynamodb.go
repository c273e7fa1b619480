package sdk

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	awssdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeDynamoDB(k *backend.Kind) {
	k.Attach = setup.AttachWith(func(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
		return dynamodbInstance{access: s.Credentials, o: o}.connect(ctx, s.Address)
	})
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartDynamoDB(ctx)
		if err != nil {
			return nil, err
		}
		d := dynamodbInstance{endpoint: server.Endpoint(), access: server.Credentials(), o: o}
		return namespace{d.create, d.connect, d.drop}.on(ctx, &server.Server, o)
	}
}

type dynamodbInstance struct {
	endpoint string // empty in a child process, which knows only its proxy
	access   subjects.Credentials
	o        backend.Options
	key      string // the table's partition key, or "" for the default
}

// dial returns a client that connects through via, if that is not empty.
func (d dynamodbInstance) dial(via string) (client *awssdk.Client, closeIdle func()) {
	if via != "" {
		return servers.ConnectDynamoDB("http://"+via, d.access)
	}
	return servers.ConnectDynamoDB(d.endpoint, d.access)
}

func (d dynamodbInstance) create(ctx context.Context) error {
	client, closeClient := d.dial("")
	defer closeClient()
	return dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: d.o.Namespace, PartitionKey: d.key})
}

func (d dynamodbInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, closeClient := d.dial(via)
	store, err := setup.Retry(ctx, 2*setup.PingEvery(d.o), func(ctx context.Context) (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, client, dynamodb.Config{Table: d.o.Namespace, Logger: setup.NoWarnings})
	})
	if err != nil {
		closeClient()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) {
		return dynamodbBaseline(ctx, client, d.o.Namespace, key)
	}
	return &backend.Connection{Store: store, Access: d.access, Baseline: baseline, Close: closeClient}, nil
}

// dynamodbBaseline returns a PutItem that is conditional on a random revision attribute.
func dynamodbBaseline(ctx context.Context, client *awssdk.Client, table, key string) (backend.Swap, error) {
	s := func(v string) types.AttributeValue { return &types.AttributeValueMemberS{Value: v} }
	last := ""
	swap := func(ctx context.Context, value []byte) error {
		next := rand.Text()
		input := &awssdk.PutItemInput{
			TableName: &table,
			Item:      map[string]types.AttributeValue{"key": s(key), "revision": s(next), "value": s(string(value))},

			ConditionExpression:      aws.String("attribute_not_exists(#r)"),
			ExpressionAttributeNames: map[string]string{"#r": "revision"},
		}
		if last != "" {
			input.ConditionExpression = aws.String("#r = :old")
			input.ExpressionAttributeValues = map[string]types.AttributeValue{":old": s(last)}
		}
		_, err := client.PutItem(ctx, input)
		if err == nil {
			last = next
		}
		return err
	}
	return swap, swap(ctx, []byte("{}"))
}

func (d dynamodbInstance) drop(ctx context.Context) error {
	client, closeClient := d.dial("")
	defer closeClient()
	if _, err := client.DeleteTable(ctx, &awssdk.DeleteTableInput{TableName: &d.o.Namespace}); err != nil {
		return fmt.Errorf("delete table %s: %w", d.o.Namespace, err)
	}
	return nil
}
