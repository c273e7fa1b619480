package sdk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	awssdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
)

// dialDynamoDB uses two tables. Adapters, applications and baselines are promised that the
// namespace has only a partition key, but the store needs a sort key for Scan.
func dialDynamoDB(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	c, closeIdle := s.DynamoDB(via)
	storeTable := o.Namespace + "-store"
	return &client{
		access: s.AWSCredentials(),
		create: func(ctx context.Context) error {
			if err := dynamodb.CreateTable(ctx, c, dynamodb.TableConfig{Table: o.Namespace, NoSortKey: true}); err != nil {
				return err
			}
			return dynamodb.CreateTable(ctx, c, dynamodb.TableConfig{Table: storeTable})
		},
		drop: func(ctx context.Context) error {
			return errors.Join(dropTable(ctx, c, o.Namespace), dropTable(ctx, c, storeTable))
		},
		open: func(ctx context.Context) (lock.Store, error) {
			return dynamodb.Open(ctx, c, dynamodb.Config{Table: storeTable, Logger: setup.NoWarnings})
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

func dropTable(ctx context.Context, client *awssdk.Client, table string) error {
	if _, err := client.DeleteTable(ctx, &awssdk.DeleteTableInput{TableName: &table}); err != nil {
		return fmt.Errorf("delete table %s: %w", table, err)
	}
	return nil
}
