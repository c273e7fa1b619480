// Package mongodb implements a [lock.Store] on a MongoDB collection. Begin with [Open] and
// [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest. A lock is one document: _id is the lock's
// name, "revision" is a string, and "value" is a string if it is valid UTF-8, so
// that the shell shows it, and binary otherwise. A write replaces the document and
// removes any other fields.
//
// Writes are acknowledged once a majority of the replica set has journaled them (w:
// "majority", j: true), so a failover loses none. On replica sets and sharded
// clusters, reads use the read concern "linearizable", the only one that keeps a
// deposed primary from serving stale data. It costs a round trip from the primary
// to its secondaries. A standalone server has the only copy and rejects that read
// concern, so there it is "local". Open detects the topology once. Every command but
// that of List sets these concerns, overriding those of the client and the collection.
//
// A revision has three parts: a random incarnation chosen when the document is
// created, the number of writes in that incarnation, and 128 random bits for the
// write. It never repeats, even after the document is deleted and recreated.
// Revisions are ordered only within an incarnation, which lets waits discard stale
// events, so RevisionOrder is not declared.
//
// If change streams are available, all waits of a Store share one (see
// [Store.Wait]). Otherwise locks poll.
//
// # Caveats
//
// Open refuses a collection with a collation, which treats different names as equal.
// Unless AllowUnsafe is set, it also refuses a capped collection or one with a TTL index,
// which lose holders and fencing tokens, and a replica set with
// writeConcernMajorityJournalDefault disabled. That keeps acknowledged writes, but a read may
// return an unacknowledged one that a crash then loses. MongoDB's defaults are safe, so Open
// goes on if it has no permission for one of these checks. The last needs the role clusterMonitor.
//
// Restoring a backup or forcing a member to become primary rolls locks back.
//
// In production, grant the role readWrite, and give the Store a client of its own if
// the program can use up the connection pool, because renewals wait for it.
//
// # Failure model
//
// Each write is sent once, whatever the client's RetryWrites setting, because the
// driver does not retry plain commands. Retries would be harmless for updates but
// not for inserts: a delayed first attempt could recreate a deleted document after
// the second attempt was reported as a conflict. The driver still resends a command
// that an overloaded server rejected and marked as retryable, or when the
// connection must reauthenticate.
//
// A session in a call's context is ignored, because a lock must not join the
// caller's transaction.
//
// The definite errors are a short list of codes with which a server rejects a
// command before running it, and driver errors that precede sending: no server
// selected, no connection, no time left. Everything else is indefinite, including
// "not primary" and every write concern error (the primary has the write, and a
// majority may still get it).
package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"regexp"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
)

// Config configures a Store. The zero value is valid.
type Config struct {
	// NoWatch disables change streams. By default Open checks whether the server
	// supports them.
	NoWatch bool
	// AllowUnsafe accepts a collection or replica set that can lose records. A lock can
	// then have two holders.
	AllowUnsafe bool
	// Unchecked makes Open skip its check of the collection and the replica set,
	// which calls listCollections, listIndexes and replSetGetConfig.
	Unchecked bool
	// Logger receives the risks that AllowUnsafe accepts, and what Open may not check
	// of the collection. The default is [slog.Default].
	Logger *slog.Logger
}

// Store keeps lock records in a collection, one document each. It is safe for
// concurrent use. It does not disconnect the client.
type Store struct {
	place      outcome.Place
	collection *mongo.Collection
	readLevel  string                      // read concern
	watch      *watch.Hub[version.Version] // nil without change streams
}

// Open returns a Store on an existing collection. It fails with [lock.ErrRefused]
// if the collection is missing or unsuitable, and with [lock.ErrUnsafe] if it can lose
// records; the error says how to fix it. Other errors come from the requests, which ctx
// limits. Close the Store when done.
//
// The Store uses the client's settings except for read and write concerns, read
// preference and retries (see the failure model in the package documentation).
func Open(ctx context.Context, collection *mongo.Collection, config Config) (*Store, error) {
	if collection == nil {
		return nil, fmt.Errorf("mongodb: %w: the collection is nil", lock.ErrRefused)
	}
	s := &Store{collection: collection}
	s.place = outcome.Place(fmt.Sprintf("mongodb: collection %q", s.name()))
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	if err := s.open(ctx, config); err != nil {
		return nil, fmt.Errorf("%s: %w", s.place, err)
	}
	return s, nil
}

func (s *Store) open(ctx context.Context, config Config) error {
	server, err := s.hello(ctx)
	if err != nil {
		return err
	}
	s.readLevel = server.readLevel()
	if !config.Unchecked {
		risks, err := s.check(ctx, server, cmp.Or(config.Logger, slog.Default()))
		if err != nil {
			return err
		}
		if err := policy.Check(ctx, "mongodb", config.AllowUnsafe, config.Logger, risks); err != nil {
			return err
		}
	}
	if config.NoWatch {
		return nil
	}
	has, err := s.hasChangeStreams(ctx, server)
	if has {
		s.watch = watch.NewHub(watch.Config[version.Version]{Run: s.runWatch})
	}
	return err
}

// name returns the collection's name, qualified with its database.
func (s *Store) name() string { return s.collection.Database().Name() + "." + s.collection.Name() }

// Close ends all waits and blocks until the change stream, if any, is closed. Reads
// and writes keep working. Close is idempotent.
func (s *Store) Close() {
	if s.watch != nil {
		s.watch.Close()
	}
}

// Capabilities declares Watch if the Store uses change streams. A conflict does not
// carry the current record, because an update that matches nothing returns nothing.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: s.watch != nil}
}

// Get returns the current version of key, or [lock.ErrNotFound]. The read is
// linearizable.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	v, err := s.read(ctx, key)
	return s.place.Read("get", key, v.Record(), err)
}

// read reads one document. It returns the zero Version if there is none.
func (s *Store) read(ctx context.Context, key string) (version.Version, error) {
	if err := checkKey(key); err != nil {
		return version.Version{}, err
	}
	found, err := documents[bson.Raw](ctx, s.collection.Database(), bson.D{
		{Key: "find", Value: s.collection.Name()},
		{Key: "filter", Value: bson.D{{Key: fieldID, Value: key}}},
		{Key: "limit", Value: 1},
		{Key: "singleBatch", Value: true},
		{Key: "readConcern", Value: bson.D{{Key: "level", Value: s.readLevel}}},
	})
	if err != nil || len(found) == 0 {
		return version.Version{}, err
	}
	return decode(found[0])
}

// CompareAndSwap writes value if key's current revision is old; "" means that
// there must be no document. A conflict is a *lock.ConflictError without the
// current record.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	next, err := version.After(old)
	document := encode(key, next, value)
	err = cmp.Or(err, checkKey(key), checkSize(document))
	switch {
	case err != nil:
	case old == "":
		err = s.create(ctx, document)
	default:
		err = s.replace(ctx, key, old, document)
	}
	return s.place.Written("write", key, lock.Revision(next.String()), err)
}

func (s *Store) create(ctx context.Context, document bson.D) error {
	n, err := s.write(ctx, bson.D{
		{Key: "insert", Value: s.collection.Name()},
		{Key: "documents", Value: bson.A{document}},
	})
	if err == nil && n != 1 {
		return fmt.Errorf("the server reports inserting %d documents", n)
	}
	return err
}

func (s *Store) replace(ctx context.Context, key string, old lock.Revision, document bson.D) error {
	n, err := s.write(ctx, bson.D{
		{Key: "update", Value: s.collection.Name()},
		{Key: "updates", Value: bson.A{bson.D{{Key: "q", Value: revisionFilter(key, old)}, {Key: "u", Value: document}}}},
	})
	if err == nil && n == 0 {
		return &lock.ConflictError{}
	}
	return err
}

// Delete removes key's document if its current revision is old. A failed delete
// takes a second round trip to distinguish a missing document from a conflict.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.place.Deleted(key, s.delete(ctx, key, old))
}

func (s *Store) delete(ctx context.Context, key string, old lock.Revision) error {
	if err := checkKey(key); err != nil {
		return err
	}
	if _, err := version.Parse(string(old)); err != nil {
		return err
	}
	n, err := s.write(ctx, bson.D{
		{Key: "delete", Value: s.collection.Name()},
		{Key: "deletes", Value: bson.A{bson.D{{Key: "q", Value: revisionFilter(key, old)}, {Key: "limit", Value: 1}}}},
	})
	if err != nil || n > 0 {
		return err
	}
	switch v, err := s.read(ctx, key); {
	case errors.Is(err, errForeign):
		return err
	case err == nil && !v.Exists():
		return lock.ErrNotFound
	}
	return &lock.ConflictError{}
}

// List returns the keys that begin with prefix. It reads from the primary.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	keys, err := s.list(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("%s: list: %w", s.place, err)
	}
	return keys, nil
}

func (s *Store) list(ctx context.Context, prefix string) ([]string, error) {
	filter := bson.D{
		{Key: fieldID, Value: bson.Regex{Pattern: "^" + regexp.QuoteMeta(prefix)}},
		{Key: fieldRevision, Value: bson.D{{Key: "$exists", Value: true}}},
	}
	var keys []string
	onlyKeys := bson.E{Key: "projection", Value: bson.D{{Key: fieldID, Value: 1}}}
	err := s.find(ctx, filter, onlyKeys, func(key string, _ bson.Raw) error {
		keys = append(keys, key)
		return nil
	})
	return keys, err
}

// Scan returns the records in dir, which must end in a slash. It reads a range of the index
// of _id, which includes the subdirectories that Scan then omits. With the read concern of
// Get, each record is current when it is read, but together they are not a snapshot.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := cmp.Or(outcome.CheckDir(dir, maxKey), checkKey(dir)); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	filter := bson.D{{Key: fieldID, Value: bson.D{{Key: "$gte", Value: dir}, {Key: "$lt", Value: outcome.DirEnd(dir)}}}}
	concern := bson.E{Key: "readConcern", Value: bson.D{{Key: "level", Value: s.readLevel}}}
	records := make(map[string]lock.Record)
	err := s.find(ctx, filter, concern, func(key string, document bson.Raw) error {
		if outcome.DirOf(key) != dir {
			return nil
		}
		v, err := decode(document)
		if err != nil {
			return fmt.Errorf("key %.200q: %w", key, err)
		}
		records[key] = v.Record()
		return nil
	})
	return records, err
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }

// find calls visit for each document on the primary that matches filter. It adds option to
// the find command. A document is valid only until visit returns.
func (s *Store) find(ctx context.Context, filter bson.D, option bson.E, visit func(key string, document bson.Raw) error) error {
	if err := outcome.CheckContext(ctx); err != nil {
		return err
	}
	ctx = mongo.NewSessionContext(ctx, nil) // do not join the caller's transaction
	cursor, err := s.collection.Database().RunCommandCursor(ctx, bson.D{
		{Key: "find", Value: s.collection.Name()},
		{Key: "filter", Value: filter},
		{Key: "batchSize", Value: math.MaxInt32}, // as many as fit in a reply; the default is 101
		option,
	})
	if err != nil {
		return classify(ctx, err)
	}
	// Cursor.All would close the cursor without a context, and so wait for a server that hangs.
	defer cursor.Close(ctx)
	for cursor.Next(ctx) {
		key, ok := cursor.Current.Lookup(fieldID).StringValueOK()
		if !ok {
			continue
		}
		if err := visit(key, cursor.Current); err != nil {
			return err
		}
	}
	if err := cursor.Err(); err != nil {
		return classify(ctx, err)
	}
	return nil
}
