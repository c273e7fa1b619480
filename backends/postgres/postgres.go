// Package postgres is a lock store on a table in PostgreSQL.
//
// # What it promises
//
// All that package backendtest asks for, with Watch and ConflictReturnsCurrent. A
// lock is one row: key and value are bytea, revision is text. Each write is one
// statement and a transaction of its own, whose condition is the revision that it
// replaces; a conflict returns the row that stood in the way. Reads are of the
// primary: a standby answers them with an error and not from the past.
//
// A revision has random bits that the client draws for each write, so it never comes
// again, not even after a deletion, a failover or a restored backup. A sequence could
// not promise that: it goes back with the rest.
//
// Every write tells of itself with NOTIFY, and all waits of a Store share one
// connection that LISTENs. Any role may send a notification, so it only names the
// key, and the wait reads the row.
//
// # What it does not promise
//
// A lock is as safe as acknowledged writes are. One that is lost takes with it who
// holds the lock, and the last token: two holders and repeated tokens can follow.
//
//   - A single server with its default settings loses none. With synchronous_commit =
//     off it acknowledges first and writes up to three times wal_writer_delay later
//     (PostgreSQL's manual, "Asynchronous Commit"), with fsync = off it may lose
//     everything, and an unlogged table is emptied after a crash: Open refuses them.
//   - Standbys receive writes after they were acknowledged, unless
//     synchronous_standby_names names some and synchronous_commit is on or
//     remote_apply. Without that, each failover can lose the last writes. A table for
//     locks needs it as soon as something promotes a standby.
//   - With it, an acknowledgement can still come too early: who cancels or terminates
//     a session that waits for the standby has the server report success, with a
//     warning (syncrep.c, SyncRepWaitForLSN).
//   - A primary that was replaced and goes on running takes writes from those who
//     still reach it. To end it first is the business of what promotes the other.
//
// # Failure model
//
// No write is sent twice, but for one that the server rolled back to serialize it
// (40001) or to end a deadlock (40P01). Definite errors are those of a connection that
// could not be had, and a short list of codes with which a statement fails and is
// rolled back. All others leave a write indefinite, among them a connection that
// breaks, a canceled statement, and all that ends the session ("FATAL"), which may
// follow upon the commit.
package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
)

// maxKey is in bytes. An index takes up to 2704 for an entry.
const maxKey = 1024

// Config of a Store.
type Config struct {
	// Table is the name of an existing table, after that of its schema and a dot if it
	// is not in the search path: "locks", "jobs.locks". Upper case letters count.
	// Required.
	Table string
	// NoWatch keeps the Store from listening, for a pooler that gives each transaction
	// another session, as PgBouncer may: notifications do not come through it. Locks
	// then poll. The Store's writes notify others all the same.
	NoWatch bool
	// AllowUnsafe opens a table although the server may forget acknowledged writes. It
	// is for tests on a server without durability, not for locks.
	AllowUnsafe bool
}

// Store keeps lock records in a table, one row each. Its methods may be called from
// any goroutine. The pool stays the caller's; Close ends what the Store itself
// started.
type Store struct {
	pool    *pgxpool.Pool
	table   string // as it was given
	name    string // the same, quoted
	sql     statements
	channel string                      // of the notifications
	watch   *watch.Hub[version.Version] // nil without
}

// Open returns a Store on an existing table. It fails with lock.ErrRefused if the
// table is missing or is not fit for locks, and names the remedy, and with
// lock.ErrUnavailable on a standby; other errors are those of the request, which ctx
// bounds. The caller closes the Store when it is done.
//
// Each call takes a connection of the pool for a round trip, and waits together have
// one more, made with the pool's settings, that does not count as the pool's.
func Open(ctx context.Context, pool *pgxpool.Pool, config Config) (*Store, error) {
	s, err := newStore(pool, config.Table)
	if err != nil {
		return nil, err
	}
	if err := s.check(ctx, config.AllowUnsafe); err != nil {
		return nil, fmt.Errorf("postgres: table %q: %w", s.table, err)
	}
	if !config.NoWatch {
		s.watch = watch.NewHub(watch.Config[version.Version]{Follow: s.follow})
	}
	return s, nil
}

func newStore(pool *pgxpool.Pool, table string) (*Store, error) {
	name, err := quote(table)
	if err == nil && pool == nil {
		err = fmt.Errorf("%w: the pool is nil", lock.ErrRefused)
	}
	if err != nil {
		return nil, fmt.Errorf("postgres: %w", err)
	}
	return &Store{pool: pool, table: table, name: name, sql: statementsFor(name)}, nil
}

// Close ends the listening connection, if there is one, and all waits with it, and
// returns when nothing of it is left. It may be called more than once. Reads and
// writes go on working.
func (s *Store) Close() {
	if s.watch != nil {
		s.watch.Close()
	}
}

// Capabilities declares ConflictReturnsCurrent, and Watch unless the Store was opened
// without.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: s.watch != nil, ConflictReturnsCurrent: true}
}

// Get returns the current version of key as the primary has it, or an error that is
// lock.ErrNotFound.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	v, err := s.current(ctx, key)
	if err == nil && !v.Exists() {
		err = lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, s.fail("get", key, err)
	}
	return v.Record(), nil
}

// CompareAndSwap writes value if key's current revision is old; "" means that there
// must be no row. A conflict is a *lock.ConflictError with the current record. It
// takes one round trip, and a second if somebody else wrote at the same moment.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	next, err := version.After(old)
	if err != nil {
		return "", s.fail("write", key, err)
	}
	value = append([]byte{}, value...) // nil would be NULL
	if old == "" {
		err = s.write(ctx, key, old, s.sql.create, next.String(), value)
	} else {
		err = s.write(ctx, key, old, s.sql.replace, next.String(), value, string(old))
	}
	if err != nil {
		return "", s.fail("write", key, err)
	}
	return lock.Revision(next.String()), nil
}

// Delete removes key's row if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := version.Parse(string(old))
	if err == nil {
		err = s.write(ctx, key, old, s.sql.remove, string(old))
	}
	if conflict := (*lock.ConflictError)(nil); errors.As(err, &conflict) && conflict.Known && conflict.Current.Revision == "" {
		err = lock.ErrNotFound
	}
	if err != nil {
		return s.fail("delete", key, err)
	}
	return nil
}

// write runs one of the statements that write. Where it wrote nothing, what it read is
// of the moment at which it began:
//
//	this statement   begins, reads 7 .............. finds no 7 to replace
//	another                          7 becomes 8
//
// If that explains no conflict, the row is read again.
func (s *Store) write(ctx context.Context, key string, old lock.Revision, sql string, args ...any) error {
	if err := checkKey(key); err != nil {
		return err
	}
	var written int
	var r row
	err := s.query(ctx, sql, append([]any{[]byte(key), s.channel, version.Notice(key)}, args...), &written, &r.revision, &r.value)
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
		return fmt.Errorf("%w: turned down, and reading why failed: %w", lock.ErrUnavailable, err)
	case current.Name() == old: // made and deleted meanwhile
		return &lock.ConflictError{}
	}
	return &lock.ConflictError{Current: current.Record(), Known: true}
}

// current reads a row; the zero Version says that there is none.
func (s *Store) current(ctx context.Context, key string) (version.Version, error) {
	if err := checkKey(key); err != nil {
		return version.Version{}, err
	}
	var standby bool
	var r row
	if err := s.query(ctx, s.sql.get, []any{[]byte(key)}, &standby, &r.revision, &r.value); err != nil {
		return version.Version{}, err
	}
	if standby {
		return version.Version{}, errStandby
	}
	return r.version()
}

// fail says where an error came from, once, at the package's edge.
func (s *Store) fail(what, key string, err error) error {
	return fmt.Errorf("postgres: table %q: %s of key %.100q: %w", s.table, what, key, err)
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
