//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock/fence"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// dynamoCounter is an item that holds a value and the greatest token seen. A read
// is an update too: it raises the token and returns the item.
type dynamoCounter struct {
	client *dynamodb.Client
	table  string
}

func (c dynamoCounter) read(ctx context.Context, token uint64) (int64, error) {
	return c.update(ctx, token, "SET fence = :token", nil)
}

func (c dynamoCounter) write(ctx context.Context, token uint64, value int64) error {
	_, err := c.update(ctx, token, "SET fence = :token, amount = :amount", &value)
	return err
}

func (c dynamoCounter) update(ctx context.Context, token uint64, expression string, value *int64) (int64, error) {
	values := map[string]types.AttributeValue{":token": &types.AttributeValueMemberN{Value: strconv.FormatUint(token, 10)}}
	if value != nil {
		values[":amount"] = &types.AttributeValueMemberN{Value: strconv.FormatInt(*value, 10)}
	}
	out, err := c.client.UpdateItem(ctx, &dynamodb.UpdateItemInput{
		TableName:                           &c.table,
		Key:                                 map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: "a"}},
		UpdateExpression:                    &expression,
		ConditionExpression:                 aws.String("attribute_not_exists(fence) OR fence <= :token"),
		ExpressionAttributeValues:           values,
		ReturnValues:                        types.ReturnValueAllNew,
		ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
	})
	if failed, ok := errors.AsType[*types.ConditionalCheckFailedException](err); ok {
		return 0, &fence.StaleError{Token: token, Newest: uint64(dynamoNumber(failed.Item["fence"]))}
	}
	if err != nil {
		return 0, err
	}
	return dynamoNumber(out.Attributes["amount"]), nil
}

func dynamoNumber(v types.AttributeValue) int64 {
	n, ok := v.(*types.AttributeValueMemberN)
	if !ok {
		return 0 // not set yet
	}
	value, _ := strconv.ParseInt(n.Value, 10, 64)
	return value
}

func TestFenceDynamoDB(t *testing.T) {
	slow.Test(t)
	server, err := container.Start(t.Context(), "dynamodb")
	require.Server(t, "dynamodb", err)
	t.Cleanup(func() { _ = server.Stop() })
	client, closeIdle := server.DynamoDB("")
	t.Cleanup(closeIdle)
	table := "lockproof-fence-" + rand.Text()[:10]
	if _, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName:            &table,
		BillingMode:          types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := client.DeleteTable(context.Background(), &dynamodb.DeleteTableInput{TableName: &table}); err != nil {
			t.Error(err)
		}
	})
	if err := dynamodb.NewTableExistsWaiter(client).Wait(t.Context(), &dynamodb.DescribeTableInput{TableName: &table}, storetest.Timeout); err != nil {
		t.Fatal(err)
	}
	testCounter(t, dynamoCounter{client, table})
}
