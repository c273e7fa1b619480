package dynamodb

import (
	"cmp"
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

// checkKey rejects an invalid key. Invalid UTF-8 would be sent with replacement
// characters, so two such keys could collide.
func (s *Store) checkKey(key string) error {
	if !utf8.ValidString(key) {
		return fmt.Errorf("%w: the key is not valid UTF-8", lock.ErrRefused)
	}
	_, sort := s.locate(key)
	return cmp.Or(outcome.CheckKey(key, maxKey), outcome.CheckSize("its sort key", len(sort), maxSortKey))
}

// checkSize rejects an item that exceeds DynamoDB's size limit.
func (s *Store) checkSize(key string, revision lock.Revision, value []byte) error {
	partition, sort := s.locate(key)
	size := len(s.config.PartitionKey) + len(partition) + len(s.config.SortKey) + len(sort) +
		len(attributeRevision) + len(revision) + len(attributeValue) + len(value)
	return outcome.CheckSize("the item", size, maxItem)
}

// locate returns the values of the partition key and the sort key of key's item. See the
// package documentation.
func (s *Store) locate(key string) (partition, sort string) {
	dir := outcome.DirOf(key)
	if dir == "" || s.config.SortKey == "" {
		return key, s.config.SortValue
	}
	return dir, s.config.SortValue + "/" + key[len(dir):]
}

// keyOf is the inverse of locate. It reports false for an item of another application or
// another SortValue.
func (s *Store) keyOf(r item) (key string, ok bool) {
	partition := text(r[s.config.PartitionKey])
	sort := text(r[s.config.SortKey])
	key = partition
	if name, inDir := strings.CutPrefix(sort, s.config.SortValue+"/"); inDir {
		key += name
	}
	wantPartition, wantSort := s.locate(key)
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
func (s *Store) key(key string) item {
	partition, sort := s.locate(key)
	r := item{s.config.PartitionKey: &types.AttributeValueMemberS{Value: partition}}
	if s.config.SortKey != "" {
		r[s.config.SortKey] = &types.AttributeValueMemberS{Value: sort}
	}
	return r
}

// encode returns the item for a new version, and its revision.
func (s *Store) encode(key string, value []byte) (item, lock.Revision) {
	r, revision := s.key(key), rand.Text() // 26 characters, over 128 bits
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
func (s *Store) condition(old lock.Revision) (expression *string, names map[string]string, values item) {
	if old == "" {
		return new("attribute_not_exists(#k)"), map[string]string{"#k": s.config.PartitionKey}, nil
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
