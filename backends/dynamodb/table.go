package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// activePollInterval is how often CreateTable checks whether the table is active.
// On AWS that takes several seconds.
const activePollInterval = 250 * time.Millisecond

// TableConfig configures [CreateTable]. By default the table uses on-demand capacity.
type TableConfig struct {
	// Table is the table's name. Required.
	Table string
	// PartitionKey and SortKey name the key attributes. The defaults are "key" and "sort".
	PartitionKey string
	SortKey      string
	// NoSortKey creates a table without a sort key, which does not support Scan.
	NoSortKey bool
	// ReadUnits and WriteUnits set provisioned capacity; set both or neither. An
	// acquire or renewal uses one write unit per KB of the record, and each poll of a
	// waiter one read unit per 4 KB.
	ReadUnits, WriteUnits int64
	// Tags are the table's resource tags.
	Tags map[string]string
	// DeletionProtection protects the table from accidental deletion.
	DeletionProtection bool
}

func (c TableConfig) validate() error {
	if c.ReadUnits < 0 || c.WriteUnits < 0 || (c.ReadUnits == 0) != (c.WriteUnits == 0) {
		return fmt.Errorf("TableConfig.ReadUnits %d and TableConfig.WriteUnits %d must both be positive, or both 0 for on-demand capacity", c.ReadUnits, c.WriteUnits)
	}
	if c.NoSortKey && c.SortKey != "" {
		return errors.New("TableConfig.NoSortKey excludes TableConfig.SortKey")
	}
	return checkNames("TableConfig", c.Table, c.PartitionKey, c.SortKey)
}

// CreateTable creates a lock table and waits until it is active or ctx is done. An
// existing table is left unchanged: CreateTable succeeds if it has the same key
// schema, whatever its capacity and tags, and fails with [lock.ErrRefused]
// otherwise. Like [Open], it accepts a table without a sort key unless SortKey is set.
func CreateTable(ctx context.Context, client *dynamodb.Client, config TableConfig) error {
	anySort := config.SortKey == ""
	config.PartitionKey = cmp.Or(config.PartitionKey, DefaultPartitionKey)
	if !config.NoSortKey {
		config.SortKey = cmp.Or(config.SortKey, DefaultSortKey)
	}
	if err := config.validate(); err != nil {
		return fmt.Errorf("dynamodb: %w: %w", lock.ErrRefused, err)
	}
	var exists *types.ResourceInUseException
	_, err := client.CreateTable(ctx, config.input())
	if err != nil && !errors.As(err, &exists) {
		return fmt.Errorf("dynamodb: create table %q: %w", config.Table, outcome.Classify(ctx, err, true, errorClass(err)))
	}
	table, err := waitActive(ctx, client, config.Table)
	if err != nil {
		return fmt.Errorf("dynamodb: create table %q: %w", config.Table, err)
	}
	if anySort && !hasSortKey(table) {
		config.SortKey = ""
	}
	if err := checkKeys(table, config.PartitionKey, config.SortKey); err != nil {
		return fmt.Errorf("dynamodb: %w: table %q exists but is unsuitable: %w", lock.ErrRefused, config.Table, err)
	}
	return nil
}

func (c TableConfig) input() *dynamodb.CreateTableInput {
	input := &dynamodb.CreateTableInput{TableName: &c.Table, BillingMode: types.BillingModePayPerRequest}
	key := func(name string, kind types.KeyType) {
		input.KeySchema = append(input.KeySchema, types.KeySchemaElement{AttributeName: &name, KeyType: kind})
		input.AttributeDefinitions = append(input.AttributeDefinitions,
			types.AttributeDefinition{AttributeName: &name, AttributeType: types.ScalarAttributeTypeS})
	}
	key(c.PartitionKey, types.KeyTypeHash)
	if c.SortKey != "" {
		key(c.SortKey, types.KeyTypeRange)
	}
	if c.ReadUnits > 0 {
		input.BillingMode = types.BillingModeProvisioned
		input.ProvisionedThroughput = &types.ProvisionedThroughput{ReadCapacityUnits: &c.ReadUnits, WriteCapacityUnits: &c.WriteUnits}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Tags)) {
		input.Tags = append(input.Tags, types.Tag{Key: &name, Value: aws.String(c.Tags[name])})
	}
	if c.DeletionProtection {
		input.DeletionProtectionEnabled = aws.Bool(true)
	}
	return input
}

// waitActive returns the table's description once it is usable. DescribeTable may
// not find a table that is being created. A table that is being deleted is an
// error.
func waitActive(ctx context.Context, client *dynamodb.Client, name string) (*types.TableDescription, error) {
	tick := time.NewTicker(activePollInterval)
	defer tick.Stop()
	for {
		table, err := describe(ctx, client, name)
		var missing *types.ResourceNotFoundException
		switch {
		case errors.As(err, &missing):
		case err != nil:
			return nil, err
		case table.TableStatus == types.TableStatusDeleting:
			return nil, fmt.Errorf("%w: it is being deleted; try again when it is gone", lock.ErrUnavailable)
		case table.TableStatus != types.TableStatusCreating:
			return table, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("it is not active yet: %w", context.Cause(ctx))
		}
	}
}

// describe calls DescribeTable. Its errors name the fix.
func describe(ctx context.Context, client *dynamodb.Client, name string, options ...func(*dynamodb.Options)) (*types.TableDescription, error) {
	output, err := client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &name}, options...)
	var missing *types.ResourceNotFoundException
	switch region := client.Options().Region; {
	case err == nil && output.Table == nil:
		return nil, errors.New("the response to DescribeTable has no table")
	case err == nil:
		return output.Table, nil
	case errors.As(err, &missing):
		err = fmt.Errorf("there is no such table in region %q; create it with CreateTable, or check the region and the endpoint: %w", region, err)
	case hasCode(err, codeAccessDenied):
		err = fmt.Errorf("no permission to describe it in region %q; allow dynamodb:DescribeTable: %w", region, err)
	}
	return nil, outcome.Classify(ctx, err, true, errorClass(err))
}

// codeAccessDenied is an error code for which the SDK has no type.
const codeAccessDenied = "AccessDeniedException"

func hasCode(err error, code string) bool {
	var api smithy.APIError
	return errors.As(err, &api) && api.ErrorCode() == code
}

func hasSortKey(table *types.TableDescription) bool { return len(table.KeySchema) > 1 }

// checkKeys returns an error if the table's key schema differs from the given one.
func checkKeys(table *types.TableDescription, partitionKey, sortKey string) error {
	kinds := make(map[string]types.ScalarAttributeType)
	for _, a := range table.AttributeDefinitions {
		kinds[aws.ToString(a.AttributeName)] = a.AttributeType
	}
	var partition, sort string
	for _, k := range table.KeySchema {
		if k.KeyType == types.KeyTypeHash {
			partition = aws.ToString(k.AttributeName)
		} else {
			sort = aws.ToString(k.AttributeName)
		}
	}
	const remedy = "set it in the configuration, or create a table for locks with CreateTable"
	switch {
	case partition != partitionKey:
		return fmt.Errorf("its partition key is %q, not %q; %s", partition, partitionKey, remedy)
	case sort != sortKey && sort == "":
		return fmt.Errorf("it has no sort key, want %q; %s", sortKey, remedy)
	case sort != sortKey:
		return fmt.Errorf("its sort key is %q, not %q; %s", sort, sortKey, remedy)
	case kinds[partition] != types.ScalarAttributeTypeS:
		return fmt.Errorf("its partition key %q is of type %s, not S (string); create a table for locks with CreateTable",
			partition, kinds[partition])
	case sort != "" && kinds[sort] != types.ScalarAttributeTypeS:
		return fmt.Errorf("its sort key %q is of type %s, not S (string); create a table for locks with CreateTable", sort, kinds[sort])
	}
	return nil
}
