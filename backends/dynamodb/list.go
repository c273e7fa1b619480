package dynamodb

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// List returns the keys that begin with prefix. It scans the whole table, 1 MB at a
// time, which consumes read capacity and needs the dynamodb:Scan permission.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	input := &dynamodb.ScanInput{
		TableName:                 &s.config.Table,
		ConsistentRead:            aws.Bool(true),
		ProjectionExpression:      aws.String("#k"),
		FilterExpression:          aws.String("attribute_exists(#r)"),
		ExpressionAttributeNames:  map[string]string{"#k": s.config.PartitionKey, "#r": attributeRevision},
		ExpressionAttributeValues: row{},
	}
	filter := func(condition, name, attribute, placeholder, value string) {
		*input.FilterExpression += " AND " + condition
		input.ExpressionAttributeNames[name] = attribute
		input.ExpressionAttributeValues[placeholder] = &types.AttributeValueMemberS{Value: value}
	}
	if prefix != "" {
		filter("begins_with(#k, :prefix)", "#k", s.config.PartitionKey, ":prefix", prefix)
	}
	if s.config.SortKey != "" {
		filter("#s = :sort", "#s", s.config.SortKey, ":sort", s.config.SortValue)
	}
	if len(input.ExpressionAttributeValues) == 0 {
		input.ExpressionAttributeValues = nil // DynamoDB rejects an empty map
	}
	var keys []string
	for {
		page, err := call(ctx, s.client.Scan, input)
		if err != nil {
			return nil, fmt.Errorf("dynamodb: table %q: list: %w", s.config.Table, err)
		}
		for _, item := range page.Items {
			if key, ok := item[s.config.PartitionKey].(*types.AttributeValueMemberS); ok {
				keys = append(keys, key.Value)
			}
		}
		if len(page.LastEvaluatedKey) == 0 {
			return keys, nil
		}
		input.ExclusiveStartKey = page.LastEvaluatedKey
	}
}
