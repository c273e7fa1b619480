// Package postgres implements a [lock.Store] on a PostgreSQL table. Begin with [Open] and
// [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with Watch and ConflictReturnsCurrent. A
// lock is one row: key and value are bytea, revision is text. Each write is a
// single statement in its own transaction, conditional on the old revision, and a
// conflict returns the current row. Reads go to the primary; a standby returns an
// error rather than stale data.
//
// The client generates a random revision for each write, so revisions never repeat,
// even after a delete, a failover or a restore from backup. A sequence would be
// rolled back with the rest of the data.
//
// Every write sends a NOTIFY, and all waits of a Store share one connection that
// LISTENs. Any role may send and receive notifications. So one carries neither key
// nor value, but only the random first part of the old revision, and the wait reads the row.
//
// The NOTIFY is part of the write's statement, although the server commits such
// transactions one at a time. Sent separately, it would be lost if the client died.
//
// # Durability
//
// A lock is only as safe as acknowledged writes are durable. Losing one loses the
// current holder and the last fencing token, which leads to two holders and
// repeated tokens. A single server with default settings loses none. Open refuses:
//
//   - synchronous_commit = off, with which the server flushes up to three times
//     wal_writer_delay after acknowledging (PostgreSQL manual, "Asynchronous Commit");
//   - fsync = off, with which it may lose everything;
//   - an unlogged table or partition, which is truncated after a crash;
//   - a standby that synchronous_standby_names does not include, and, if that setting is
//     empty, a physical replication slot that is not in use. Logical subscribers,
//     pg_basebackup, pg_receivewal and Barman do not count, because they cannot be promoted.
//
// If synchronous_standby_names is set, writes, conflicts, Get, Scan and Wait return only
// what the standby has flushed, even if synchronous_commit is local or remote_write. For
// that, each read adds an empty message with the prefix "lockproof" to the log
// (pg_logical_emit_message). While the standby is down, reads hang as writes do.
//
// The rest is up to the failover mechanism. It must promote only a standby that has all
// acknowledged writes, and first fence the former primary, which otherwise accepts writes
// from the clients that can still reach it.
//
// In production, grant SELECT, INSERT, UPDATE and DELETE on the table, and allow for
// the Store's own connections (see [Open]) in max_connections.
//
// # Failure model
//
// A write is retried only if the server rolled it back with a serialization failure
// (40001) or a deadlock (40P01). The definite errors are failures to get a
// connection and a short list of codes that imply a rollback. Everything else is
// indefinite, including a broken connection, a canceled statement or wait for a
// standby, and any FATAL error, all of which may follow the commit.
package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"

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

// maxKey is in bytes. An index entry may have up to 2704.
const maxKey = 1024

// Config configures a Store.
type Config struct {
	// Table is the name of an existing table, optionally qualified with a schema:
	// "locks", "jobs.locks". It is case-sensitive. Required.
	Table string
	// NoWatch disables LISTEN, so locks poll. It is implied behind a pooler such as
	// PgBouncer. The Store's writes still notify other clients.
	NoWatch bool
	// AllowUnsafe accepts a table or server that can lose acknowledged writes. A crash or
	// the promotion of a standby can then give a lock to two holders.
	AllowUnsafe bool
	// Logger receives the risks that AllowUnsafe accepts, and what Open may not check.
	// The default is [slog.Default].
	Logger *slog.Logger
}

// Store keeps lock records in a table, one row each. It is safe for concurrent use.
// It does not close the pool.
type Store struct {
	place   outcome.Place
	pool    *pgxpool.Pool                // the caller's
	own     atomic.Pointer[pgxpool.Pool] // the caller's too in CreateTable; nil after Close
	direct  bool                         // Open has found no pooler
	name    string                       // of the table, quoted
	sql     statements
	channel string                      // for change notifications
	watch   *watch.Hub[version.Version] // nil if locks poll
}

// Open returns a Store on an existing table. It fails with [lock.ErrRefused] if the
// table is missing or unsuitable, with an error that says how to fix it, with
// [lock.ErrUnsafe] if writes can be lost (see the package documentation), and with
// [lock.ErrUnavailable] on a standby. Other errors come from the requests, which ctx
// limits. Close the Store when done.
//
// The Store opens its own connections with the pool's settings, so that a renewal
// never queues behind the program's queries: as needed up to the pool's MaxConns, and
// one more that all waits share.
//
// Behind a pooler such as PgBouncer, which Open detects, the Store prepares no
// statements and does not LISTEN, so locks poll.
func Open(ctx context.Context, pool *pgxpool.Pool, config Config) (*Store, error) {
	s, err := newStore(pool, config.Table)
	if err != nil {
		return nil, err
	}
	own, err := clonePool(ctx, pool, noteCanceledWaits)
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}
	s.own.Store(own)
	if err := s.open(ctx, config); err != nil {
		s.Close()
		return nil, fmt.Errorf("%s: %w", s.place, err)
	}
	return s, nil
}

func (s *Store) open(ctx context.Context, config Config) error {
	info, err := s.check(ctx)
	if err != nil {
		return err
	}
	risks, err := s.standbyRisks(ctx)
	if hasCode(err, codeNoPermission) { // a server has no standby unless somebody adds one
		cmp.Or(config.Logger, slog.Default()).WarnContext(ctx, "postgres: cannot look for asynchronous standbys: "+err.Error())
	} else if err != nil {
		return err
	}
	if err := policy.Check(ctx, "postgres", config.AllowUnsafe, config.Logger, append(info.risks(), risks...)); err != nil {
		return err
	}
	s.direct = !info.pooler
	if s.direct && !config.NoWatch {
		s.watch = watch.NewHub(watch.Config[version.Version]{Run: s.runWatch})
	}
	return nil
}

func newStore(pool *pgxpool.Pool, table string) (*Store, error) {
	name, err := quote(table)
	if err == nil && pool == nil {
		err = fmt.Errorf("%w: the pool is nil", lock.ErrRefused)
	}
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}
	place := outcome.Place(fmt.Sprintf("postgres: table %q", table))
	return &Store{place: place, pool: pool, name: name, sql: statementsFor(name)}, nil
}

// Close ends all waits and closes the Store's connections. Reads and writes keep
// working, each on a connection of its own. Close is idempotent.
func (s *Store) Close() {
	if s.watch != nil {
		s.watch.Close()
	}
	if own := s.own.Swap(nil); own != nil {
		closePool(own)
	}
}

// Capabilities declares ConflictReturnsCurrent, and Watch unless Config.NoWatch is
// set or the server is behind a pooler.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: s.watch != nil, ConflictReturnsCurrent: true}
}

// Get returns the primary's current version of key, or [lock.ErrNotFound].
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	v, err := s.current(ctx, key)
	return s.place.Read("get", key, v.Record(), err)
}

// CompareAndSwap writes value if key's current revision is old; "" means that the
// row must not exist. A conflict is a *lock.ConflictError with the current record.
// It takes one round trip, or two if it races with another write.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	next, err := version.After(old)
	if err != nil {
		return "", s.place.Wrap("write", key, err)
	}
	value = append([]byte{}, value...) // nil would be NULL
	if old == "" {
		err = s.write(ctx, key, old, s.sql.create, next.String(), value)
	} else {
		err = s.write(ctx, key, old, s.sql.replace, next.String(), value, string(old))
	}
	return s.place.Written("write", key, lock.Revision(next.String()), err)
}

// Delete removes key's row if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := version.Parse(string(old))
	if err == nil {
		err = s.write(ctx, key, old, s.sql.remove, string(old))
	}
	return s.place.Deleted(key, err)
}

// write runs a write statement. If the statement writes nothing, the row that it
// returns is from its initial snapshot:
//
//	this statement   begins, reads 7 .............. finds no 7 to replace
//	another                          7 becomes 8
//
// If that row does not explain the conflict, write reads it again.
func (s *Store) write(ctx context.Context, key string, old lock.Revision, sql string, args ...any) error {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return err
	}
	var written int
	var r row
	err := s.query(ctx, sql, append([]any{[]byte(key), s.channel, notice(old)}, args...), &written, &r.revision, &r.value, nil)
	if err != nil || written > 0 {
		return err
	}
	current, err := r.version()
	if err == nil && current.Name() == old {
		current, err = s.current(ctx, key)
	}
	switch {
	case errors.Is(err, errForeign):
		return err
	case err != nil:
		return fmt.Errorf("%w: the write was rejected, and the follow-up read failed: %w", lock.ErrUnavailable, err)
	case current.Name() == old: // created and deleted concurrently
		return &lock.ConflictError{}
	}
	return &lock.ConflictError{Current: current.Record(), Known: true}
}

// current reads a row. It returns the zero Version if there is none.
func (s *Store) current(ctx context.Context, key string) (version.Version, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return version.Version{}, err
	}
	var standby bool
	var r row
	if err := s.query(ctx, s.sql.get, []any{[]byte(key)}, &standby, &r.revision, &r.value, nil); err != nil {
		return version.Version{}, err
	}
	if standby {
		return version.Version{}, errStandby
	}
	return r.version()
}

// List returns the keys that begin with prefix. The server reads the whole table.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	var found [][]byte
	if err := s.query(ctx, s.sql.list, []any{[]byte(prefix)}, &found); err != nil {
		return nil, fmt.Errorf("%s: list: %w", s.place, err)
	}
	keys := make([]string, len(found))
	for i, key := range found {
		keys[i] = string(key)
	}
	return keys, nil
}

// Scan returns a snapshot of the primary's records in dir, which must end in a slash. The
// server reads a range of the primary key, and filters out the rows of subdirectories.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	var standby bool
	var keys, values [][]byte
	var revisions []string
	bounds := []any{[]byte(dir), []byte(outcome.DirEnd(dir))}
	if err := s.query(ctx, s.sql.scan, bounds, &standby, &keys, &revisions, &values, nil); err != nil {
		return nil, err
	}
	if standby {
		return nil, errStandby
	}
	records := make(map[string]lock.Record, len(keys))
	for i, key := range keys {
		v, err := row{&revisions[i], values[i]}.version()
		if err != nil {
			return nil, fmt.Errorf("key %.200q: %w", key, err)
		}
		records[string(key)] = v.Record()
	}
	return records, nil
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }
