// Package redis implements a [lock.Store] on Redis, Valkey and compatible servers. Begin with
// [Open] and [Store.CompareAndSwap].
//
// # Guarantees
//
// On a server that loses no writes, the store passes package backendtest with Watch
// and ConflictReturnsCurrent. Each write is one script, conditional on the old
// revision, and a conflict returns the current record. Reads go to the master; a
// replica returns an error rather than stale data.
//
// A record is two fields of a hash. The keys of a directory share a hash, so that Scan
// reads one Redis key, which disappears with its last record:
//
//	key           hash          fields
//	report        PREFIXreport  revision, value
//	team/report   PREFIXteam/   revision:report, value:report
//
// In a cluster, all keys of a directory are therefore on one node, and an ACL cannot
// tell them apart.
//
// The client generates a random revision for each write, so revisions never repeat,
// even after a delete or a failover. A counter in Redis would be rolled back with
// the rest of the data.
//
// Every write PUBLISHes its key, and all waits of a Store share one subscription.
// Publishing needs no access to the key, so the wait then reads the record.
//
// # Durability
//
// Redis can lose acknowledged writes, and with them the current holder and the last
// fencing token. That leads to two holders and repeated tokens. So Open accepts only
// servers that show it all of these settings:
//
//   - appendonly yes, appendfsync always and no-appendfsync-on-rewrite no. Otherwise a
//     crash loses what was not on disk: minutes with the default snapshots, and up to
//     two seconds with appendfsync everysec.
//   - No replicas, and no Sentinel. Replication is asynchronous, so any failover can
//     lose the latest writes, and all that a partitioned master has accepted. WAIT does
//     not help, because a replica without the write may be promoted ("WAIT does not make
//     Redis a strongly consistent store").
//   - A maxmemory-policy other than allkeys-*, with which a full server evicts locks.
//
// Open cannot see later changes, or a replica that is down, except in a cluster.
//
// Where a lock only saves work, set Config.AllowUnsafe. min-replicas-to-write and
// min-replicas-max-lag then limit what a partitioned master loses. A resource can reject
// a token that goes backward, but cannot detect one that is repeated.
//
// Give the Store a client of its own if the program's blocking commands can use up the
// connection pool, because renewals wait for it.
//
// # Failure model
//
// A write is never retried, whatever the client's MaxRetries. The definite errors
// are failures to get a connection and a short list of replies with which the
// server rejects a script before it writes. Everything else is indefinite.
//
// The client library checks contexts only between steps. A call still returns as
// soon as its context is done, but its connection stays busy until the client's
// ReadTimeout, or until the deadline if ContextTimeoutEnabled is set, which is
// recommended.
package redis

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"

	"github.com/redis/go-redis/v9"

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

const (
	// DefaultPrefix is the default of Config.Prefix.
	DefaultPrefix = "lockproof:"
	// maxKey and maxValue are in bytes. They are far below Redis's limit of 512 MB,
	// because copying a large value blocks the server.
	maxKey   = 4 << 10
	maxValue = 16 << 20
)

// Config configures a Store. The zero value is valid.
type Config struct {
	// Prefix begins the name of every hash. Stores with different prefixes have
	// different locks. The default is DefaultPrefix.
	Prefix string
	// AllowUnsafe accepts servers that can lose acknowledged writes, or that do not show
	// their settings. A crash or a failover can then give a lock to two holders.
	AllowUnsafe bool
	// Unchecked makes Open send no request. It then cannot see the server's settings, so
	// AllowUnsafe must be set too.
	Unchecked bool
	// Logger receives the risks that AllowUnsafe accepts. The default is [slog.Default].
	Logger *slog.Logger
}

// Store keeps lock records in Redis hashes. It is safe for concurrent use. It
// does not close the client.
type Store struct {
	client  redis.UniversalClient
	prefix  string
	channel string // for change notifications
	watch   *watch.Hub[version.Version]
}

// Open returns a Store. The client must be a *redis.Client, including a Sentinel
// failover client, or a *redis.ClusterClient. Open fails with [lock.ErrRefused] for
// any other client, and with [lock.ErrUnsafe] if a server can lose writes (see the
// package documentation); the error says how to fix it. To find out, it sends INFO and
// CONFIG GET to every master, and CLUSTER NODES in a cluster. Other errors come from
// those requests, which ctx limits. Close the Store when done.
func Open(ctx context.Context, client redis.UniversalClient, config Config) (*Store, error) {
	s := &Store{client: client, prefix: cmp.Or(config.Prefix, DefaultPrefix)}
	database, err := databaseOf(client)
	var risks []string
	if err == nil {
		risks, err = s.risks(ctx, config.Unchecked)
	}
	if err == nil {
		err = policy.Check(ctx, "redis", config.AllowUnsafe, config.Logger, risks)
	}
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	// Pub/sub channels span all databases of a server, so the name includes the
	// database number.
	s.channel = s.prefix + "changes:" + strconv.Itoa(database)
	s.watch = watch.NewHub(watch.Config[version.Version]{Run: s.runWatch})
	return s, nil
}

// databaseOf returns the client's database number. It rejects clients that are not
// known to route each key to a single master.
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
		return 0, fmt.Errorf("%w: a Ring moves held locks to another server when one stops responding; use a *redis.Client or *redis.ClusterClient", lock.ErrRefused)
	}
	return 0, fmt.Errorf("%w: the client is %T (%v), not a *redis.Client or *redis.ClusterClient", lock.ErrRefused, client, client)
}

// forEachMaster calls f concurrently for every master, and returns one of the errors.
func (s *Store) forEachMaster(ctx context.Context, f func(context.Context, *redis.Client) error) (err error) {
	switch client := s.client.(type) {
	case *redis.ClusterClient:
		err = client.ForEachMaster(ctx, f)
	case *redis.Client:
		err = f(ctx, client)
	}
	return err
}

// Close ends all waits and stops the subscription, if any. It does not wait for a server
// that hangs. Reads and writes keep working. Close is idempotent.
func (s *Store) Close() { s.watch.Close() }

// Capabilities declares Watch and ConflictReturnsCurrent.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, ConflictReturnsCurrent: true}
}

// Get returns the master's current version of key, or [lock.ErrNotFound].
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	v, err := s.current(ctx, key)
	return place.Read("get", key, v.Record(), err)
}

// CompareAndSwap writes value if key's current revision is old; "" means that there must
// be no record. A conflict is a *lock.ConflictError with the current record. It takes one
// round trip.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	next, err := version.After(old)
	err = cmp.Or(err, outcome.CheckSize("the value", len(value), maxValue))
	if err == nil {
		// Copy the value, because a canceled call may still send it.
		err = s.write(ctx, swap, key, string(old), s.channel, version.Notice(key), next.String(), string(value))
	}
	return place.Written("write", key, lock.Revision(next.String()), err)
}

// Delete removes key if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := version.Parse(string(old))
	if err == nil {
		err = s.write(ctx, remove, key, string(old), s.channel, version.Notice(key))
	}
	return place.Deleted(key, err)
}

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits of a Store share one subscription, which is notified of every write
// under the prefix. If its connection breaks or is unresponsive for 3.5 seconds,
// all waits fail with [lock.ErrUnavailable]; the caller should then read the record
// and wait again. A change not made through a Store is noticed within 7 seconds.
// After Close, waits fail with [lock.ErrRefused].
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	err := outcome.CheckKey(key, maxKey)
	var v version.Version
	if err == nil {
		v, err = version.Wait(ctx, s.watch, key, after, func(ctx context.Context) (version.Version, error) { return s.current(ctx, key) })
	}
	return place.Read("wait", key, v.Record(), err)
}

// place begins the errors of a Store.
const place outcome.Place = "redis"
