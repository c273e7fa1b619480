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
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func dialDynamoDB(_ context.Context, s *servers.Server, via string, o backend.Options) (*client, error) {
	c, closeIdle := s.DynamoDB(via)
	return &client{
		access: s.AWSCredentials(),
		create: func(ctx context.Context) error {
			return dynamodb.CreateTable(ctx, c, dynamodb.TableConfig{Table: o.Namespace})
		},
		drop: func(ctx context.Context) error { return dropTable(ctx, c, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return dynamodb.Open(ctx, c, dynamodb.Config{Table: o.Namespace, Logger: setup.NoWarnings})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return dynamodbBaseline(ctx, c, o.Namespace, key)
		},
		close: closeIdle,
	}, nil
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

func dropTable(ctx context.Context, client *awssdk.Client, o backend.Options) error {
	if _, err := client.DeleteTable(ctx, &awssdk.DeleteTableInput{TableName: &o.Namespace}); err != nil {
		return fmt.Errorf("delete table %s: %w", o.Namespace, err)
	}
	return nil
}
