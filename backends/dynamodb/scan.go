package dynamodb

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// CanScan returns nil if the table has a sort key, or may have one as far as the Store knows.
func (s *Store) CanScan() error {
	if l := cmp.Or(s.layout.Load(), &s.candidates[0]); l.sortKey == "" {
		return fmt.Errorf("%s: %w", s.place, l.errNoScan())
	}
	return nil
}

func (l layout) errNoScan() error {
	return fmt.Errorf("%w: it has no sort key, and DynamoDB cannot add one; "+
		"use a new table with the partition key %q and the sort key %q, both strings, as CreateTable makes by default",
		lock.ErrRefused, l.partitionKey, DefaultSortKey)
}

// Scan returns the records in dir. It takes one strongly consistent Query for each MB, and
// needs the permission dynamodb:Query.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	l, err := s.layoutFor(ctx, dir)
	if err != nil {
		return nil, err
	}
	if l.sortKey == "" {
		return nil, l.errNoScan()
	}
	partition, sort := l.locate(dir)
	input := &dynamodb.QueryInput{
		TableName:                &s.config.Table,
		ConsistentRead:           aws.Bool(true),
		KeyConditionExpression:   aws.String("#k = :dir AND begins_with(#s, :sort)"),
		ExpressionAttributeNames: map[string]string{"#k": l.partitionKey, "#s": l.sortKey},
		ExpressionAttributeValues: item{
			":dir":  &types.AttributeValueMemberS{Value: partition},
			":sort": &types.AttributeValueMemberS{Value: sort},
		},
	}
	records := make(map[string]lock.Record)
	for {
		page, err := call(ctx, s.client.Query, input)
		if err != nil {
			return nil, err
		}
		for _, found := range page.Items {
			key, ok := l.keyOf(found)
			if !ok {
				continue
			}
			if records[key], err = decode(found); err != nil {
				return nil, fmt.Errorf("key %q: %w", key, err)
			}
		}
		if len(page.LastEvaluatedKey) == 0 {
			return records, nil
		}
		input.ExclusiveStartKey = page.LastEvaluatedKey
	}
}

// List returns the keys that begin with prefix. It reads the whole table, 1 MB at a
// time, which consumes read capacity and needs the permission dynamodb:Scan.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	l, err := s.layoutFor(ctx, "lockproof-check") // a user who may read the whole table may read any key
	if err != nil {
		return nil, fmt.Errorf("%s: list: %w", s.place, err)
	}
	input := &dynamodb.ScanInput{
		TableName:                &s.config.Table,
		ConsistentRead:           aws.Bool(true),
		ProjectionExpression:     aws.String("#k"),
		FilterExpression:         aws.String("attribute_exists(#r)"),
		ExpressionAttributeNames: map[string]string{"#k": l.partitionKey, "#r": attributeRevision},
	}
	if l.sortKey != "" {
		input.ProjectionExpression = aws.String("#k, #s")
		input.ExpressionAttributeNames["#s"] = l.sortKey
	}
	var keys []string
	for {
		page, err := call(ctx, s.client.Scan, input)
		if err != nil {
			return nil, fmt.Errorf("%s: list: %w", s.place, err)
		}
		for _, found := range page.Items {
			if key, ok := l.keyOf(found); ok && strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
		if len(page.LastEvaluatedKey) == 0 {
			return keys, nil
		}
		input.ExclusiveStartKey = page.LastEvaluatedKey
	}
}
