// Package docstore implements a [lock.Store] on any gocloud.dev/docstore collection: DynamoDB,
// Firestore, in-memory or another driver. Prefer a native backend where there is one (packages
// dynamodb and mongodb); it classifies errors more precisely and makes fewer requests. Begin with
// [Open] and [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest. It has no Watch, so waiters poll. A lock is
// one document with the lock's name in the key field, the collection's revision
// field, and the fields Value and Version. A record's revision is the document's,
// as formatted by RevisionToString. Every write either names a revision or is a
// create, because docstore treats a missing revision as unconditional.
//
// Version is random for each write. It makes every write a change (Firestore keeps
// the revision after a no-op write), and it lets a client recognize its own write
// after a conflict.
//
// The store cannot scan, so it does not support lock.Config.Fair. A docstore query for a
// range of keys reads the whole collection on most drivers.
//
// # Assumptions
//
// Open writes, reads and deletes a probe document to check that the collection
// assigns revisions, compares them and does not repeat them. Beyond that, the store
// relies on the drivers: awsdynamodb generates a random identifier for each write,
// gcpfirestore uses the increasing commit time, and memdocstore has one counter for
// all documents. That counter restarts when memdocstore loads a file, so Open
// rejects a collection with revisions from an earlier run. memdocstore also
// overwrites a document without a revision regardless of the condition; only a
// program that bypasses this package can create one.
//
// Reads must be strongly consistent. On DynamoDB the store makes them so, and Open refuses an
// eventually consistent global table. For a driver that this package does not know, see
// Config.ConsistentReads. Its collection must also have no time to live and accept writes in
// only one region at a time, which Open cannot check.
//
// # Deletion
//
// docstore does not report whether a conditional Delete found a document: two of
// the four drivers succeed if there is none. The store therefore first replaces the
// document with a tombstone, conditional on its revision, and then deletes the
// tombstone. If the second step fails, the tombstone counts as a missing document
// and the next write replaces it.
//
// # Failure model
//
// On DynamoDB the store repeats only writes that were rejected. Other drivers may repeat any,
// as gcpfirestore does until the context is done. A write whose response was lost may
// then conflict with itself, so the store reads the document after each conflict.
// If its Version is that of the write, the write succeeded. If it has been
// overwritten, the store reports a conflict, and the lock finds any remaining
// effect of its write in the record. A delayed first attempt fails, because
// revisions never repeat, with one exception: a create can still succeed if the
// document was deleted in between. The lock allows for that, because it repeats slow requests
// itself. Throttling is indefinite, because it may hit the retry of an applied write.
//
// The definite errors are failed conditions, invalid requests and permission
// errors. Everything else is indefinite.
package docstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"gocloud.dev/docstore"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

// maxCreateAttempts limits the attempts at a create that races with other clients:
// a tombstone may disappear before it is replaced, or a document before it is read.
const maxCreateAttempts = 4

// DefaultKeyField is the default of Config.KeyField.
const DefaultKeyField = "ID"

// Config configures a Store.
type Config struct {
	// KeyField is the name of the key field, as given to the driver: keyField for
	// memdocstore, nameField for gcpfirestore, partitionKey for awsdynamodb. The
	// default is "ID".
	KeyField string
	// RevisionField is the name of the revision field, as in the driver's options.
	// The default is docstore.DefaultRevisionField.
	RevisionField string
	// Fields are added to every document and request, for example the sort key of a
	// DynamoDB table or the inputs of a key function. The values may have any type
	// that docstore can encode.
	Fields map[string]any
	// BeforeRead, if set, is passed to docstore's ActionList.BeforeDo for each read.
	BeforeRead func(as func(any) bool) error
	// ConsistentReads declares that reads are strongly consistent without BeforeRead,
	// as for a MongoDB collection with majority reads. If neither is set, Open refuses a
	// collection with string revisions, unless it is on DynamoDB.
	ConsistentReads bool
	// AllowUnsafe accepts a collection that Open would refuse with [lock.ErrUnsafe].
	AllowUnsafe bool
	// Logger receives the risks that AllowUnsafe accepts. The default is [slog.Default].
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.KeyField = cmp.Or(c.KeyField, DefaultKeyField)
	c.RevisionField = cmp.Or(c.RevisionField, docstore.DefaultRevisionField)
	c.Fields = maps.Clone(c.Fields)
	return c
}

func (c Config) validate() error {
	taken := map[string]string{fieldValue: "the record", fieldVersion: "the record's version", fieldDeleted: "the tombstone flag"}
	take := func(what, name string) error {
		if by := taken[name]; by != "" {
			return fmt.Errorf("%s: the field %q is taken by %s", what, name, by)
		}
		taken[name] = what
		return nil
	}
	err := cmp.Or(take("Config.KeyField", c.KeyField), take("Config.RevisionField", c.RevisionField))
	for name := range c.Fields {
		err = cmp.Or(err, take("Config.Fields", name))
	}
	return err
}

// Store keeps lock records in a collection, one document each. It is safe for
// concurrent use. It does not close the collection.
type Store struct {
	coll   *docstore.Collection
	config Config
	// writer takes the writes in place of coll. It is nil except on DynamoDB.
	writer *docstore.Collection
}

// Open probes a collection and returns a Store on it. The probe writes and removes
// a document whose key begins with "lockproof-open-", in about 15 requests. Open
// fails with [lock.ErrRefused] if the collection is unsuitable, and with
// [lock.ErrUnsafe] if it could lose a write or read an old one; the error says how
// to fix it. Other errors come from the requests, which ctx limits (to 5 seconds if
// it has no deadline).
func Open(ctx context.Context, coll *docstore.Collection, config Config) (*Store, error) {
	config = config.withDefaults()
	if coll == nil {
		return nil, fmt.Errorf("docstore: %w: the collection is nil", lock.ErrRefused)
	}
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("docstore: %w: %w", lock.ErrRefused, err)
	}
	s := &Store{coll: coll, config: config}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	if err := s.prepare(ctx); err != nil {
		return nil, fmt.Errorf("docstore: open: %w", err)
	}
	return s, nil
}

// prepare probes the collection, and sets what its driver needs.
func (s *Store) prepare(ctx context.Context) error {
	var client *sdk.Client
	if s.coll.As(&client) {
		return s.prepareDynamoDB(ctx, client)
	}
	return s.probeCollection(ctx)
}

// checkRisks refuses a collection that has risks, unless the configuration accepts them.
func (s *Store) checkRisks(ctx context.Context, risks ...string) error {
	return policy.Check(ctx, string(place), s.config.AllowUnsafe, s.config.Logger, risks)
}

// Capabilities declares none. A conflict does carry the current record, but that
// takes a second request, so it is cheaper for a lock to read first.
func (s *Store) Capabilities() lock.Capabilities { return lock.Capabilities{} }

// Get returns the current version of key, or [lock.ErrNotFound].
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	record, err := s.get(ctx, key)
	return place.Read("get", key, record, err)
}

func (s *Store) get(ctx context.Context, key string) (lock.Record, error) {
	name, err := documentName(key)
	if err != nil {
		return lock.Record{}, err
	}
	found, err := s.read(ctx, name)
	if err == nil && found.deleted {
		err = lock.ErrNotFound
	}
	return found.record, err
}

// CompareAndSwap writes value if key's current revision is old; "" means that
// there must be no document. A conflict is a *lock.ConflictError with the record
// that was read after it.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	name, err := documentName(key)
	if err != nil {
		return "", place.Wrap("write", key, err)
	}
	var revision lock.Revision
	if old == "" {
		revision, err = s.create(ctx, name, value)
	} else {
		revision, err = s.replace(ctx, name, old, s.document(name, value))
	}
	return place.Written("write", key, revision, err)
}

// create writes a document that is missing or is a tombstone.
func (s *Store) create(ctx context.Context, name string, value []byte) (lock.Revision, error) {
	doc := s.document(name, value)
	var over any // the revision of the tombstone to replace
	for range maxCreateAttempts {
		revision, err := s.write(ctx, doc, over)
		if err == nil {
			return revision, nil
		}
		current, err := s.readAfterConflict(ctx, name, err)
		switch {
		case err != nil:
			return "", err
		case current.version == doc[fieldVersion]:
			return current.record.Revision, nil
		case current.version == "" || current.deleted:
			over = current.revision
		default:
			return "", &lock.ConflictError{Current: current.record, Known: true}
		}
	}
	return "", &lock.ConflictError{}
}

// replace writes doc if the document's revision is old.
func (s *Store) replace(ctx context.Context, name string, old lock.Revision, doc map[string]any) (lock.Revision, error) {
	var revision lock.Revision
	condition, err := s.parse(old)
	if err == nil {
		revision, err = s.write(ctx, doc, condition)
	}
	if err == nil {
		return revision, nil
	}
	current, err := s.readAfterConflict(ctx, name, err)
	switch {
	case err != nil:
		return "", err
	case current.version == "" || current.deleted && current.version != doc[fieldVersion]:
		return "", &lock.ConflictError{Known: true}
	case current.version == doc[fieldVersion]:
		return current.record.Revision, nil
	case current.record.Revision == old: // a stale read, from before the winning write
		return "", &lock.ConflictError{}
	}
	return "", &lock.ConflictError{Current: current.record, Known: true}
}

// Delete removes key's document if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	return place.Deleted(key, s.delete(ctx, key, old))
}

func (s *Store) delete(ctx context.Context, key string, old lock.Revision) error {
	name, err := documentName(key)
	if err != nil {
		return err
	}
	if old == "" {
		return fmt.Errorf("%w: the revision is empty", lock.ErrRefused)
	}
	tombstone := s.tombstone(name)
	revision, err := s.replace(ctx, name, old, tombstone)
	if err != nil {
		return err
	}
	// The key is already deleted, so this step may fail. A delayed delete is harmless
	// too, because it names the tombstone's revision.
	if tombstone[s.config.RevisionField], err = s.parse(revision); err == nil {
		_ = cmp.Or(s.writer, s.coll).Delete(ctx, tombstone)
	}
	return nil
}

// errNoScan is the error of CanScan.
var errNoScan = errors.New("a docstore collection cannot read a directory without reading all its documents; " +
	"use a native backend, such as backends/dynamodb or backends/mongodb")

// CanScan always returns an error, which names the backends that can scan.
func (s *Store) CanScan() error { return errNoScan }

// Scan always fails with [lock.ErrRefused].
func (s *Store) Scan(_ context.Context, dir string) (map[string]lock.Record, error) {
	return place.Scanned(dir, nil, fmt.Errorf("%w: %w", lock.ErrRefused, errNoScan))
}

// write sends one conditional write and sets the revision in doc. It is a create if
// condition is nil, and otherwise replaces the document with that revision.
func (s *Store) write(ctx context.Context, doc map[string]any, condition any) (lock.Revision, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return "", err
	}
	doc[s.config.RevisionField] = condition
	coll, err := s.forWrites(ctx)
	if err != nil {
		return "", err
	}
	if condition == nil {
		err = coll.Create(ctx, doc)
	} else {
		err = coll.Replace(ctx, doc)
	}
	if err != nil {
		return "", err
	}
	return s.format(doc[s.config.RevisionField])
}

// forWrites returns the collection that takes writes. It fails if the caller has closed its own.
func (s *Store) forWrites(ctx context.Context) (*docstore.Collection, error) {
	if s.writer == nil {
		return s.coll, nil
	}
	return s.writer, s.coll.Actions().Do(ctx) // an empty list sends nothing
}

// read fetches a document or tombstone. It fails with lock.ErrNotFound if there is
// neither.
func (s *Store) read(ctx context.Context, name string) (storedDoc, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return storedDoc{}, err
	}
	doc := s.request(name)
	list := s.coll.Actions().Get(doc)
	if s.config.BeforeRead != nil {
		list = list.BeforeDo(s.config.BeforeRead)
	}
	if err := list.Do(ctx); err != nil {
		return storedDoc{}, classifyRead(ctx, err)
	}
	return s.decode(doc)
}

// place begins the errors of a Store.
const place outcome.Place = "docstore"

func newVersion() string { return rand.Text() } // 26 characters, over 128 bits
