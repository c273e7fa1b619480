package docstore

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"runtime"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"

	"github.com/lockproof/lockproof/backends/docstore/consistent"
	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/backends/internal/outcome"
)

// dynamoTable is the table of a collection of awsdynamodb.
type dynamoTable struct {
	client      *sdk.Client
	name        string
	description *types.TableDescription
}

// prepareDynamoDB is prepare for a collection of awsdynamodb, which uses client. The probe writes through the
// caller's collection, in order to compare its fields with the configuration.
func (s *Store) prepareDynamoDB(ctx context.Context, client *sdk.Client) error {
	s.config.BeforeRead = consistently(s.config.BeforeRead)
	if err := s.probeCollection(ctx); err != nil {
		return err
	}
	table, err := s.describeTable(ctx, client)
	if err != nil {
		return err
	}
	risks, err := table.risks(ctx, s.config.Fields)
	if err != nil {
		return err
	}
	if err := s.checkRisks(ctx, risks...); err != nil {
		return err
	}
	if s.writer, err = table.openWriter(ctx, s.config.RevisionField); err != nil {
		return err
	}
	// The writer holds no resource, but docstore logs a collection that is dropped without Close.
	runtime.AddCleanup(s, func(writer *docstore.Collection) { _ = writer.Close() }, s.writer)
	return nil
}

// consistently returns a BeforeRead that calls before, if that is set, and then makes the read strongly consistent.
func consistently(before func(as func(any) bool) error) func(as func(any) bool) error {
	if before == nil {
		return consistent.DynamoDB
	}
	return func(as func(any) bool) error { return errors.Join(before(as), consistent.DynamoDB(as)) }
}

// describeTable describes the collection's table. The driver reveals its name only in a request, so it begins
// a read and abandons it.
func (s *Store) describeTable(ctx context.Context, client *sdk.Client) (*dynamoTable, error) {
	var input *sdk.BatchGetItemInput
	err := s.coll.Actions().Get(s.request(probePrefix + newVersion())).BeforeDo(func(as func(any) bool) error {
		as(&input)
		return errors.New("this read is not to be sent")
	}).Do(ctx)
	if input == nil {
		return nil, classifyRead(ctx, err)
	}
	t := &dynamoTable{client: client, name: slices.Collect(maps.Keys(input.RequestItems))[0]}
	output, err := client.DescribeTable(ctx, &sdk.DescribeTableInput{TableName: &t.name})
	if err != nil {
		return nil, classifyWrite(ctx, err)
	}
	t.description = output.Table
	return t, nil
}

// risks returns the reasons why the table could lose a document that has the given fields. Time to live needs a
// number, which a document can have only among them.
func (t *dynamoTable) risks(ctx context.Context, fields map[string]any) ([]string, error) {
	risks := dynamodb.Risks(t.description)
	if len(fields) == 0 {
		return risks, nil
	}
	output, err := t.client.DescribeTimeToLive(ctx, &sdk.DescribeTimeToLiveInput{TableName: &t.name})
	switch {
	case isPermissionError(err):
		return risks, nil
	case err != nil:
		return nil, classifyWrite(ctx, err)
	}
	if ttl := output.TimeToLiveDescription; ttl != nil && ttl.TimeToLiveStatus != types.TimeToLiveStatusDisabled && fields[aws.ToString(ttl.AttributeName)] != nil {
		risks = append(risks, "the table's time to live would delete locks; remove "+*ttl.AttributeName+" from Config.Fields")
	}
	return risks, nil
}

// openWriter opens the table once more, with a copy of its client that never repeats a write whose outcome is
// unknown. The driver has no such option for a request, and the client is the caller's.
func (t *dynamoTable) openWriter(ctx context.Context, revisionField string) (*docstore.Collection, error) {
	keys := make(map[types.KeyType]string)
	for _, key := range t.description.KeySchema {
		keys[key.KeyType] = aws.ToString(key.AttributeName)
	}
	options := t.client.Options()
	client := sdk.New(options, dynamodb.SendOnce, func(o *sdk.Options) { o.Retryer = rejectionsOnly{options.Retryer} })
	writer, err := outcome.UntilDone(ctx, func() (*docstore.Collection, error) {
		return awsdynamodb.OpenCollection(client, t.name, keys[types.KeyTypeHash], keys[types.KeyTypeRange], &awsdynamodb.Options{RevisionField: revisionField})
	})
	if err != nil {
		return nil, classifyWrite(ctx, err)
	}
	return writer, nil
}

// rejectionsOnly limits a retryer to requests that DynamoDB has rejected, as for throttling or clock skew.
type rejectionsOnly struct{ aws.Retryer }

// IsErrorRetryable implements aws.Retryer.
func (r rejectionsOnly) IsErrorRetryable(err error) bool {
	response, ok := errors.AsType[*awshttp.ResponseError](err)
	return ok && response.HTTPStatusCode() == http.StatusBadRequest && r.Retryer.IsErrorRetryable(err)
}
