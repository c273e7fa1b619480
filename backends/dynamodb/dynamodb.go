// Package dynamodb implements a [lock.Store] on an Amazon DynamoDB table. Begin with [Open] and
// [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with ConflictReturnsCurrent: a conflict
// returns the current item in the same round trip. Reads are strongly consistent. A
// record is one item, with the attributes "revision" and "value". The value is a
// string if it is valid UTF-8, so that the console shows it, and binary otherwise. A
// write removes any other attributes.
//
// The keys of a directory share a partition, so that Scan is one Query:
//
//	key           partition key   sort key
//	report        report          lock
//	team/report   team/           lock/report
//
// On a table without a sort key, the partition key is the whole key. Everything but
// Scan works there.
//
// A revision is 128 random bits generated for each write, so it never repeats, even
// after the item is deleted and recreated. Revisions are not ordered, because a
// counter would restart with a new item.
//
// # Caveats
//
// Open refuses an eventually consistent global table, which checks conditions in one region and
// lets the last writer win. It cannot see that without the permission DescribeTable.
//
// In production, allow GetItem, PutItem, DeleteItem, Query and DescribeTable, and
// prefer on-demand capacity: a lease whose renewals are throttled expires.
//
// Restoring the table from a backup loses holders and fencing tokens. DynamoDB's time to live
// does not apply to these items, because they have no numeric attribute.
//
// There is no Watch. A waiter polls, at the cost of one consistent read each time.
//
// # Failure model
//
// Apart from the check of the table, each request is sent once, whatever the client's
// settings. A retry of a PutItem whose response was lost would conflict with the
// first attempt, and retries after throttling would use up the lease. The lock does
// its own retries, because it knows what it wrote. Go's HTTP transport resends a
// request only if none of it was sent.
//
// The definite errors are rejections by DynamoDB (HTTP status 400), errors before
// the request reached the HTTP client, and dial errors. Everything else is
// indefinite: status 5xx, timeouts, broken connections and malformed responses.
package dynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

// Defaults of Config and TableConfig.
const (
	DefaultPartitionKey = "key"
	DefaultSortKey      = "sort"
	DefaultSortValue    = "lock"
)

// Config configures a Store.
type Config struct {
	// Table is the name or the ARN of an existing table. Required.
	Table string
	// PartitionKey is the name of the table's partition key, a string attribute. The
	// default is "key".
	PartitionKey string
	// SortKey is the name of the table's sort key, a string attribute. The default is
	// "sort", or none if the table has none.
	SortKey string
	// NoSortKey requires that the table has no sort key.
	NoSortKey bool
	// SortValue begins the sort key value of all lock items, which distinguishes them
	// from the table's other items. It may have up to 79 bytes. The default is "lock".
	SortValue string
	// Unchecked makes Open send no request. The first call then checks the table.
	Unchecked bool
	// AllowUnsafe accepts a table that would be refused with [lock.ErrUnsafe].
	AllowUnsafe bool
	// Logger receives the risks that AllowUnsafe accepts, and a warning if Open may not check
	// the table. The default is [slog.Default].
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.PartitionKey = cmp.Or(c.PartitionKey, DefaultPartitionKey)
	if !c.NoSortKey {
		c.SortKey = cmp.Or(c.SortKey, DefaultSortKey)
		c.SortValue = cmp.Or(c.SortValue, DefaultSortValue)
	}
	return c
}

func (c Config) validate() error {
	if c.NoSortKey && (c.SortKey != "" || c.SortValue != "") {
		return errors.New("Config.NoSortKey excludes Config.SortKey and Config.SortValue")
	}
	if len(c.SortValue) > maxSortValue {
		return fmt.Errorf("Config.SortValue has %d bytes, more than %d", len(c.SortValue), maxSortValue)
	}
	return checkNames("Config", c.Table, c.PartitionKey, c.SortKey)
}

// checkNames validates the names in a Config or TableConfig.
func checkNames(what, table, partitionKey, sortKey string) error {
	if table == "" {
		return fmt.Errorf("%s.Table is empty", what)
	}
	for _, name := range []string{partitionKey, sortKey} {
		if name == attributeRevision || name == attributeValue {
			return fmt.Errorf("%s: a key must not be called %q, which is an attribute of every item", what, name)
		}
	}
	if partitionKey == sortKey {
		return fmt.Errorf("%s.PartitionKey and %s.SortKey are both %q", what, what, sortKey)
	}
	return nil
}

// Store keeps lock records in a table, one item each. It is safe for concurrent
// use.
type Store struct {
	place  outcome.Place
	client *dynamodb.Client
	config Config
	// candidates are the layouts that config allows. One with a sort key comes first.
	candidates []layout
	// layout is nil until the table has confirmed a candidate. Nothing is written before that.
	layout atomic.Pointer[layout]
	// undescribed is set if the user may not call DescribeTable.
	undescribed atomic.Bool
}

// Open returns a Store on an existing table. It fails with [lock.ErrRefused] if the
// table is missing or has a different key schema; the error says how to fix it.
// It fails with [lock.ErrUnsafe] if the table has [Risks]. Other errors come from the
// request, which ctx limits.
//
// If the user may not call DescribeTable, the first call learns the key schema by reading its
// own key, so a policy may allow only the keys of its locks.
//
// The Store uses the client's settings except for retries (see the failure model in
// the package documentation).
func Open(ctx context.Context, client *dynamodb.Client, config Config) (*Store, error) {
	anySort := config.SortKey == "" && config.SortValue == ""
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("dynamodb: %w: %w", lock.ErrRefused, err)
	}
	s := &Store{
		place:      outcome.Place(fmt.Sprintf("dynamodb: table %q", config.Table)),
		client:     dynamodb.New(client.Options(), SendOnce),
		config:     config,
		candidates: []layout{{config.PartitionKey, config.SortKey, config.SortValue}},
	}
	if anySort && !config.NoSortKey {
		s.candidates = append(s.candidates, layout{partitionKey: config.PartitionKey})
	}
	if config.Unchecked {
		return s, nil
	}
	if err := s.checkTable(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w", s.place, err)
	}
	return s, nil
}

// Capabilities declares ConflictReturnsCurrent.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{ConflictReturnsCurrent: true}
}

// Get returns the current version of key, or [lock.ErrNotFound]. The read is
// strongly consistent.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	record, err := s.get(ctx, key)
	return s.place.Read("get", key, record, err)
}

func (s *Store) get(ctx context.Context, key string) (lock.Record, error) {
	l, err := s.layoutFor(ctx, key)
	if err != nil {
		return lock.Record{}, err
	}
	output, err := s.getItem(ctx, l.key(key))
	if err != nil || len(output.Item) == 0 {
		return lock.Record{}, err
	}
	return decode(output.Item)
}

func (s *Store) getItem(ctx context.Context, key item, options ...func(*dynamodb.Options)) (*dynamodb.GetItemOutput, error) {
	return call(ctx, s.client.GetItem, &dynamodb.GetItemInput{TableName: &s.config.Table, Key: key, ConsistentRead: aws.Bool(true)}, options...)
}

// CompareAndSwap writes value if key's current revision is old; "" means that the
// item must not exist. A conflict is a *lock.ConflictError with the current record,
// whose revision is empty if there is none.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, err := s.put(ctx, key, value, func(l *layout, input *dynamodb.PutItemInput) {
		input.ReturnValuesOnConditionCheckFailure = types.ReturnValuesOnConditionCheckFailureAllOld
		input.ConditionExpression, input.ExpressionAttributeNames, input.ExpressionAttributeValues = l.condition(old)
	})
	return s.place.Written("write", key, revision, asConflict(err, old))
}

// Delete removes key's item if its current revision is old. A conflict is a
// *lock.ConflictError that carries the current record.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.place.Deleted(key, s.delete(ctx, key, old))
}

func (s *Store) delete(ctx context.Context, key string, old lock.Revision) error {
	if old == "" {
		return fmt.Errorf("%w: the revision is empty", lock.ErrRefused)
	}
	l, err := s.layoutFor(ctx, key)
	if err != nil {
		return err
	}
	input := &dynamodb.DeleteItemInput{TableName: &s.config.Table, Key: l.key(key)}
	input.ReturnValuesOnConditionCheckFailure = types.ReturnValuesOnConditionCheckFailureAllOld
	input.ConditionExpression, input.ExpressionAttributeNames, input.ExpressionAttributeValues = l.condition(old)
	_, err = call(ctx, s.client.DeleteItem, input)
	return asConflict(err, old)
}

// Put writes value unconditionally. Models of published locks use it; the reference
// lock does not.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	revision, err := s.put(ctx, key, value, func(*layout, *dynamodb.PutItemInput) {})
	return s.place.Written("put", key, revision, err)
}

// Remove deletes key's item unconditionally. A missing item is not an error. Models
// of published locks use it; the reference lock does not.
func (s *Store) Remove(ctx context.Context, key string) error {
	l, err := s.layoutFor(ctx, key)
	if err == nil {
		_, err = call(ctx, s.client.DeleteItem, &dynamodb.DeleteItemInput{TableName: &s.config.Table, Key: l.key(key)})
	}
	return s.place.Wrap("remove", key, err)
}

// put writes an item with a new revision. condition may add a condition to the
// request.
func (s *Store) put(ctx context.Context, key string, value []byte, condition func(*layout, *dynamodb.PutItemInput)) (lock.Revision, error) {
	l, err := s.layoutFor(ctx, key)
	if err != nil {
		return "", err
	}
	attributes, revision := l.encode(key, value)
	if err := l.checkSize(key, revision, value); err != nil {
		return "", err
	}
	input := &dynamodb.PutItemInput{TableName: &s.config.Table, Item: attributes}
	condition(l, input)
	_, err = call(ctx, s.client.PutItem, input)
	return revision, err
}
