// Package consistent makes the reads of a docstore collection strongly consistent
// where its driver does not by default. Package docstore applies it by itself.
package consistent

import (
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
)

// DynamoDB is a value for ActionList.BeforeDo, for collections of
// gocloud.dev/docstore/awsdynamodb/v2. It requests a strongly consistent read
// whatever the collection's options. It fails for any other driver, so that it is
// never silently ignored.
func DynamoDB(as func(any) bool) error {
	var input *dynamodb.BatchGetItemInput
	if !as(&input) || input == nil {
		return errors.New("consistent.DynamoDB: this is not a read of awsdynamodb/v2; with another driver, leave Config.BeforeRead unset")
	}
	for table, keys := range input.RequestItems {
		keys.ConsistentRead = aws.Bool(true)
		input.RequestItems[table] = keys
	}
	return nil
}
