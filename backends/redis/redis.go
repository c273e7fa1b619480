// Package redis is a lock store on Redis, Valkey and what speaks their protocol.
//
// # What it promises
//
// All that package backendtest asks for, with Watch and ConflictReturnsCurrent, on a
// server that forgets nothing. A lock is one hash with the fields revision and value.
// Each write is one script, whose condition is the revision that it replaces; a
// conflict returns the record that stood in the way. Reads are of the master: a replica
// answers them with an error and not from the past.
//
// A revision has random bits that the client draws for each write, so it never comes
// again, not even after a deletion or a failover. A counter in Redis could not promise
// that: it goes back with the rest.
//
// Every write PUBLISHes its key, and all waits of a Store share one subscription.
// Publishing needs no access to the key, so the wait then reads the record.
//
// # What it does not promise
//
// Redis acknowledges writes that it can forget. With them goes who holds the lock, and
// the last token: two holders and repeated tokens can follow, for this lock as for any
// other on Redis. Where that must not happen, use another store, or let the resource
// refuse what does not rise (a token that comes again it cannot tell).
//
//   - Replicas receive writes after they were acknowledged ("Redis replication": "Redis
//     uses asynchronous replication by default"), so each failover, by Sentinel, a
//     cluster or hand, can lose the last ones. WAIT does not change that: it tells how
//     many replicas have a write, and another may be promoted ("WAIT does not make Redis
//     a strongly consistent store"). This package does not use it.
//   - A master that was cut off takes writes until it learns of the other, and all of
//     them are lost. min-replicas-to-write and min-replicas-max-lag bound for how long.
//   - A restart loses what was not on disk: everything without persistence, minutes with
//     snapshots, up to two seconds with appendonly yes and appendfsync everysec, nothing
//     with appendfsync always. A master that restarts empty also empties its replicas.
//   - With a maxmemory-policy that is allkeys-..., a server that is full removes locks:
//     Open refuses it.
//
// # Failure model
//
// No write is sent twice, whatever the client's MaxRetries says. Definite errors are
// those of a connection that could not be had, and a short list of answers with which a
// server turns down a script before it writes. All others leave a write indefinite.
//
// The client library looks at contexts only between steps. A call returns when its
// context ends all the same; its connection stays busy until the client's ReadTimeout,
// or until the deadline if ContextTimeoutEnabled is set, which is recommended.
package redis

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
)

const (
	// DefaultPrefix begins the names of keys in Redis if Config.Prefix is empty.
	DefaultPrefix = "lockproof:"
	// maxKey and maxValue are in bytes, far below the limits of Redis, 512 MB: while a
	// server copies a large value it serves nobody.
	maxKey   = 4 << 10
	maxValue = 16 << 20
)

// Config of a Store. The zero value works.
type Config struct {
	// Prefix begins the names of the keys in Redis; the rest is the lock's name. Stores
	// with other prefixes have other locks. DefaultPrefix if it is empty.
	Prefix string
	// Unchecked spares Open the look at the server's settings, for clients that may not
	// call INFO.
	Unchecked bool
}

// Store keeps lock records in Redis, one key each. Its methods may be called from any
// goroutine. The client stays the caller's; Close ends what the Store itself started.
type Store struct {
	client  redis.UniversalClient
	prefix  string
	channel string // of the messages
	watch   *watch.Hub[version.Version]
}

// Open returns a Store by way of a *redis.Client, one made for Sentinel included, or a
// *redis.ClusterClient. It fails with lock.ErrRefused if the client is another, or if the
// server removes keys when it is full, and names the remedy; other errors are those of
// the request, which ctx bounds. The caller closes the Store when it is done.
func Open(ctx context.Context, client redis.UniversalClient, config Config) (*Store, error) {
	s := &Store{client: client, prefix: config.Prefix}
	if s.prefix == "" {
		s.prefix = DefaultPrefix
	}
	database, err := databaseOf(client)
	if err == nil && !config.Unchecked {
		err = s.check(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	// Messages reach all databases of a server, so the channel has the number.
	s.channel = s.prefix + "changes:" + strconv.Itoa(database)
	s.watch = watch.NewHub(watch.Config[version.Version]{Follow: s.follow})
	return s, nil
}

// databaseOf refuses a client that is not known to ask one master for one key.
func databaseOf(client redis.UniversalClient) (int, error) {
	switch client := client.(type) {
	case *redis.Client:
		if client != nil {
			return client.Options().DB, nil
		}
	case *redis.ClusterClient:
		if client != nil {
			return 0, nil
		}
	case *redis.Ring:
		return 0, fmt.Errorf("%w: a Ring gives the locks of a server that does not answer to another, while they are held; use a *redis.Client or *redis.ClusterClient", lock.ErrRefused)
	}
	return 0, fmt.Errorf("%w: the client is %T (%v), not a *redis.Client or *redis.ClusterClient", lock.ErrRefused, client, client)
}

// Close ends the subscription, if there is one, and all waits with it, and returns when
// nothing of it is left. It may be called more than once. Reads and writes go on
// working.
func (s *Store) Close() { s.watch.Close() }

// Capabilities declares Watch and ConflictReturnsCurrent.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, ConflictReturnsCurrent: true}
}

// Get returns the current version of key as the master has it, or an error that is
// lock.ErrNotFound.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	v, err := s.current(ctx, key)
	if err == nil && !v.Exists() {
		err = lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, fail("get", key, err)
	}
	return v.Record(), nil
}

// CompareAndSwap writes value if key's current revision is old; "" means that there must
// be no record. A conflict is a *lock.ConflictError with the current record. It takes one
// round trip.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	next, err := version.After(old)
	if err == nil && len(value) > maxValue {
		err = fmt.Errorf("%w: the value has %d bytes, more than %d", lock.ErrRefused, len(value), maxValue)
	}
	if err == nil {
		// A call that is given up may still be about to send the value: it gets a copy.
		err = s.write(ctx, swap, key, string(old), s.channel, version.Notice(key), next.String(), string(value))
	}
	if err != nil {
		return "", fail("write", key, err)
	}
	return lock.Revision(next.String()), nil
}

// Delete removes key if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := version.Parse(string(old))
	if err == nil {
		err = s.write(ctx, remove, key, string(old), s.channel, version.Notice(key))
	}
	if conflict := (*lock.ConflictError)(nil); errors.As(err, &conflict) && conflict.Current.Revision == "" {
		err = lock.ErrNotFound
	}
	if err != nil {
		return fail("delete", key, err)
	}
	return nil
}

// Wait returns as soon as key's revision differs from after, with a record that was
// current then, or with lock.ErrNotFound if after is not empty and the key does not
// exist. If ctx ends first the error is its cause.
//
// All waits of a Store share one subscription, which is told of every write under its
// prefix. When its connection breaks, or answers nothing for 3.5 seconds, all waits end
// with lock.ErrUnavailable: the caller should look at the record itself and wait again. A
// change that was made by something else than a Store is noticed within 7 seconds. After
// Close, waits fail with lock.ErrRefused.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	err := checkKey(key)
	var v version.Version
	if err == nil {
		v, err = version.Wait(ctx, s.watch, key, after, func(ctx context.Context) (version.Version, error) { return s.current(ctx, key) })
	}
	if err == nil && !v.Exists() {
		err = lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, fail("wait", key, err)
	}
	return v.Record(), nil
}

// fail says where an error came from, once, at the package's edge.
func fail(what, key string, err error) error {
	return fmt.Errorf("redis: %s of key %.100q: %w", what, key, err)
}

func checkKey(key string) error {
	switch {
	case key == "":
		return fmt.Errorf("%w: the key is empty", lock.ErrRefused)
	case len(key) > maxKey:
		return fmt.Errorf("%w: the key has %d bytes, more than %d", lock.ErrRefused, len(key), maxKey)
	}
	return nil
}
