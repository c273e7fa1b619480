// Package etcd implements a [lock.Store] on etcd. Begin with [Open] and [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with every capability. A record is one key:
// the value is stored unchanged, and the revision is the key's ModRevision. etcd's
// revision counter spans all keys, so a revision never repeats, even after a
// delete. Reads are linearizable. A write is one transaction, which returns the
// current record on a conflict and is acknowledged once a majority of the members
// has persisted it.
//
// All waits for a key share one watch. Its events carry the new record, so a
// waiting client does not poll (see [Store.Wait]).
//
// # Caveats
//
// In production, start etcd with --auto-compaction-retention=1h. By default it keeps
// every revision, about 230 bytes for each heartbeat, and at its quota of 2 GiB it
// rejects the writes of all its clients. The Store never compacts, because that
// would discard the history of other keys too. Open warns about a cluster that is
// full, or has more than 10,000 revisions and was never compacted. Until they are
// compacted, deleted keys also slow down a Scan of their directory.
//
// A full cluster loses no write. Only --unsafe-no-fsync makes etcd do that, and a client
// cannot see it, so Open refuses no cluster.
//
// Restoring a cluster from a backup rolls back holders and fencing tokens. Bumping
// the revision, as etcd recommends (etcdutl snapshot restore --bump-revision),
// keeps revisions from repeating but does not recover the locks.
//
// With a password and an old server, such as 3.4.16, the client library cannot log in
// again once a restart has invalidated its token, and calls fail until the client is
// replaced (etcd-io/etcd#12385). Clients from package connect work around this.
//
// # Failure model
//
// The client library retries a write that was certainly not applied, but also one
// that timed out on the server and may have been. To prevent that, a write times
// out after 5 seconds whatever its context's deadline. The server's timeout is 7
// seconds by default, and longer with a longer election timeout.
//
// While the client is known to be disconnected, calls fail immediately with
// [lock.ErrUnavailable] and send nothing. The other definite errors are a short
// list of rejections by the server. Everything else is indefinite, including
// "database space exceeded", which a server may return for a write that it applied.
package etcd

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

const (
	// defaultPrefix is the default of Config.Prefix.
	defaultPrefix = "lockproof/"
	// maxKey limits a lock's name, in bytes. The name counts toward the request size.
	maxKey = 4 << 10
	// maxValue limits a record, in bytes. By default etcd accepts requests of up to
	// 1.5 MiB (embed.DefaultMaxRequestBytes).
	maxValue = 1 << 20
)

// Config configures a Store. The zero value is valid.
type Config struct {
	// Prefix is prepended to every key. Locks under different prefixes are
	// independent, unless one prefix begins with the other. The default is
	// "lockproof/".
	Prefix string
	// Logger receives Open's warnings about a cluster that is full or never compacted.
	// The default is [slog.Default].
	Logger *slog.Logger
}

// Store keeps lock records in etcd, one key each. It is safe for concurrent use. It
// does not close the client.
type Store struct {
	place  outcome.Place
	client *clientv3.Client
	prefix string
	watch  *watch.Hub[entry]
}

// Open returns a Store. It fails only if client is nil, with [lock.ErrRefused]. It
// spends up to 2 seconds, which ctx may shorten, looking for settings to warn about.
// Close the Store before closing the client.
func Open(ctx context.Context, client *clientv3.Client, config Config) (*Store, error) {
	if client == nil {
		return nil, fmt.Errorf("etcd: %w: the client is nil", lock.ErrRefused)
	}
	s := &Store{client: client, prefix: cmp.Or(config.Prefix, defaultPrefix)}
	s.place = outcome.Place(fmt.Sprintf("etcd: prefix %q", s.prefix))
	s.watch = watch.NewHub(watch.Config[entry]{Run: s.runWatch, MaxKeySessions: maxKeyWatches})
	s.warn(ctx, cmp.Or(config.Logger, slog.Default()))
	return s, nil
}

// Close ends all waits and blocks until their watches have stopped. Get,
// CompareAndSwap and Delete keep working, so a lock can still be released. Close is
// idempotent.
func (s *Store) Close() { s.watch.Close() }

// Capabilities declares Watch, ConflictReturnsCurrent and RevisionOrder.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, ConflictReturnsCurrent: true, RevisionOrder: true}
}

// Get returns the current version of key, or [lock.ErrNotFound]. The read is
// linearizable.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	e, err := s.read(ctx, key)
	return s.place.Read("get", key, e.record(), err)
}

// read returns the entry of key. A missing key is not an error.
func (s *Store) read(ctx context.Context, key string) (entry, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return entry{}, err
	}
	resp, err := s.get(ctx, key)
	if err != nil {
		return entry{}, err
	}
	return entryOf(resp.Kvs, resp.Header.Revision), nil
}

// get sends a linearizable read.
func (s *Store) get(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if err := s.checkConnected(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	resp, err := s.client.Get(clientv3.WithRequireLeader(ctx), s.prefix+key, options...)
	if err != nil {
		return nil, classify(ctx, err)
	}
	return resp, nil
}

// CompareAndSwap writes value if key's current revision is old; "" means that the key
// must not exist. A conflict is a *lock.ConflictError with the current record.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	written, err := s.swap(ctx, key, old, value)
	return s.place.Written("write", key, version.Number(written), err)
}

func (s *Store) swap(ctx context.Context, key string, old lock.Revision, value []byte) (int64, error) {
	if err := outcome.CheckSize("the value", len(value), maxValue); err != nil {
		return 0, err
	}
	var revision int64 // 0 matches a key that does not exist
	if old != "" {
		var err error
		if revision, err = version.ParseNumber[int64](old); err != nil {
			return 0, err
		}
	}
	return s.transact(ctx, key, revision, clientv3.OpPut(s.prefix+key, string(value)))
}

// Delete removes key if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	revision, err := version.ParseNumber[int64](old)
	if err == nil {
		_, err = s.transact(ctx, key, revision, clientv3.OpDelete(s.prefix+key))
	}
	return s.place.Deleted(key, err)
}

// transact applies op if key's ModRevision is old, and returns the new revision.
// Otherwise it returns a conflict with the current record.
func (s *Store) transact(ctx context.Context, key string, old int64, op clientv3.Op) (int64, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return 0, err
	}
	if err := s.checkConnected(ctx); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, outcome.Timeout, outcome.ErrTimeout)
	defer cancel()
	name := s.prefix + key
	resp, err := s.client.Txn(clientv3.WithRequireLeader(ctx)).
		If(clientv3.Compare(clientv3.ModRevision(name), "=", old)).
		Then(op).
		Else(clientv3.OpGet(name)).
		Commit()
	if err != nil {
		return 0, classify(ctx, err)
	}
	if resp.Succeeded {
		return resp.Header.Revision, nil
	}
	if len(resp.Responses) != 1 {
		return 0, &lock.ConflictError{}
	}
	current := entryOf(resp.Responses[0].GetResponseRange().GetKvs(), resp.Header.Revision)
	return 0, &lock.ConflictError{Current: current.record(), Known: true}
}

// List returns the keys that begin with prefix.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	if err := s.checkConnected(ctx); err != nil {
		return nil, fmt.Errorf("etcd: list: %w", err)
	}
	resp, err := s.client.Get(ctx, s.prefix+prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, fmt.Errorf("etcd: list: %w", classify(ctx, err))
	}
	keys := make([]string, len(resp.Kvs))
	for i, kv := range resp.Kvs {
		keys[i] = string(kv.Key[len(s.prefix):])
	}
	return keys, nil
}

// Scan returns a snapshot of the records in dir, which must end in a slash. It is one
// linearizable read of a range. The server sends the subdirectories too, and Scan omits them.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	resp, err := s.get(ctx, dir, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	records := make(map[string]lock.Record, len(resp.Kvs))
	for _, kv := range resp.Kvs {
		if key := string(kv.Key[len(s.prefix):]); outcome.DirOf(key) == dir {
			records[key] = lock.Record{Value: kv.Value, Revision: version.Number(kv.ModRevision)}
		}
	}
	return records, nil
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }

// entry is the state of a key at one revision of the store.
type entry struct {
	revision int64 // of the last put or delete, or of the read that found nothing
	exists   bool
	value    []byte
}

// entryOf returns the entry in a single-key response at the given store revision.
func entryOf(kvs []*mvccpb.KeyValue, at int64) entry {
	if len(kvs) == 0 {
		return entry{revision: at}
	}
	return entry{revision: kvs[0].ModRevision, exists: true, value: kvs[0].Value}
}

// name returns e's revision as a lock.Revision, or "" if the key does not exist.
func (e entry) name() lock.Revision {
	if !e.exists {
		return ""
	}
	return version.Number(e.revision)
}

func (e entry) record() lock.Record { return lock.Record{Value: e.value, Revision: e.name()} }
