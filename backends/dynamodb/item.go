package dynamodb

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// Non-key attributes of an item.
const (
	attributeRevision = "revision"
	attributeValue    = "value"
)

// DynamoDB's limits, in bytes. An item's size includes its attribute names.
const (
	maxKey     = 2048
	maxSortKey = 1024
	maxItem    = 400 << 10
)

// maxSortValue leaves room in a sort key for a slash and the 944 bytes that lock.Store requires after it.
const maxSortValue = maxSortKey - 1 - 944

type item = map[string]types.AttributeValue

// layout says where a table keeps the item of a key. See the package documentation.
type layout struct {
	partitionKey string
	// sortKey and sortValue are empty if the table has no sort key.
	sortKey, sortValue string
}

func (l layout) String() string {
	if l.sortKey == "" {
		return fmt.Sprintf("the partition key %q alone", l.partitionKey)
	}
	return fmt.Sprintf("the keys %q and %q", l.partitionKey, l.sortKey)
}

// checkKey rejects an invalid key. Invalid UTF-8 would be sent with replacement
// characters, so two such keys could collide.
func (l layout) checkKey(key string) error {
	if !utf8.ValidString(key) {
		return fmt.Errorf("%w: the key is not valid UTF-8", lock.ErrRefused)
	}
	_, sort := l.locate(key)
	return outcome.CheckSize("its sort key", len(sort), maxSortKey)
}

// checkSize rejects an item that exceeds DynamoDB's size limit.
func (l layout) checkSize(key string, revision lock.Revision, value []byte) error {
	partition, sort := l.locate(key)
	size := len(l.partitionKey) + len(partition) + len(l.sortKey) + len(sort) +
		len(attributeRevision) + len(revision) + len(attributeValue) + len(value)
	return outcome.CheckSize("the item", size, maxItem)
}

// locate returns the values of the partition key and the sort key of key's item.
func (l layout) locate(key string) (partition, sort string) {
	dir := outcome.DirOf(key)
	if dir == "" || l.sortKey == "" {
		return key, l.sortValue
	}
	return dir, l.sortValue + "/" + key[len(dir):]
}

// keyOf is the inverse of locate. It reports false for an item of another application or
// another SortValue.
func (l layout) keyOf(r item) (key string, ok bool) {
	partition := text(r[l.partitionKey])
	sort := text(r[l.sortKey])
	key = partition
	if name, inDir := strings.CutPrefix(sort, l.sortValue+"/"); inDir {
		key += name
	}
	wantPartition, wantSort := l.locate(key)
	return key, partition == wantPartition && sort == wantSort
}

// text returns the value of a string attribute, or else "".
func text(attribute types.AttributeValue) string {
	if s, ok := attribute.(*types.AttributeValueMemberS); ok {
		return s.Value
	}
	return ""
}

// key returns the primary key of key's item.
func (l layout) key(key string) item {
	partition, sort := l.locate(key)
	r := item{l.partitionKey: &types.AttributeValueMemberS{Value: partition}}
	if l.sortKey != "" {
		r[l.sortKey] = &types.AttributeValueMemberS{Value: sort}
	}
	return r
}

// encode returns the item for a new version, and its revision.
func (l layout) encode(key string, value []byte) (item, lock.Revision) {
	r, revision := l.key(key), rand.Text() // 26 characters, over 128 bits
	r[attributeRevision] = &types.AttributeValueMemberS{Value: revision}
	if utf8.Valid(value) {
		r[attributeValue] = &types.AttributeValueMemberS{Value: string(value)}
	} else {
		r[attributeValue] = &types.AttributeValueMemberB{Value: value}
	}
	return r, lock.Revision(revision)
}

// decode parses an item. It rejects one that was not written by a Store, because
// the item may protect something else.
func decode(r item) (lock.Record, error) {
	revision, ok := r[attributeRevision].(*types.AttributeValueMemberS)
	if !ok || revision.Value == "" {
		return lock.Record{}, errForeign
	}
	record := lock.Record{Revision: lock.Revision(revision.Value)}
	switch value := r[attributeValue].(type) {
	case *types.AttributeValueMemberS:
		record.Value = []byte(value.Value)
	case *types.AttributeValueMemberB:
		record.Value = value.Value
	default:
		return lock.Record{}, errForeign
	}
	return record, nil
}

var errForeign = fmt.Errorf("%w: the item was not written by this package: it needs a non-empty string %q and a string or binary %q; delete it, or use another key or table",
	lock.ErrRefused, attributeRevision, attributeValue)

// condition returns the condition that an item has the revision old, or does not exist if that is empty.
func (l layout) condition(old lock.Revision) (expression *string, names map[string]string, values item) {
	if old == "" {
		return new("attribute_not_exists(#k)"), map[string]string{"#k": l.partitionKey}, nil
	}
	return new("#r = :old"), map[string]string{"#r": attributeRevision}, item{":old": &types.AttributeValueMemberS{Value: string(old)}}
}

// asConflict converts a failed condition to a conflict with the returned item. It
// returns other errors, and nil, unchanged.
//
// A failure without an item means that the item does not exist. For a create that
// is impossible, so the server must not support returning items.
func asConflict(err error, old lock.Revision) error {
	var failed *types.ConditionalCheckFailedException
	if !errors.As(err, &failed) {
		return err
	}
	if len(failed.Item) == 0 {
		return &lock.ConflictError{Known: old != ""}
	}
	record, err := decode(failed.Item)
	if err != nil {
		return err
	}
	return &lock.ConflictError{Current: record, Known: true}
}
