//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // driver "pgx"
	_ "modernc.org/sqlite"             // driver "sqlite"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock/fence"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func openPostgresSQL(t *testing.T) *sql.DB {
	t.Helper()
	slow.Test(t)
	srv, err := container.Start(t.Context(), "postgres")
	require.Server(t, "postgres", err)
	storetest.StopOnCleanup(t, srv.Stop)
	return openSQL(t, "pgx", srv.URL())
}

// openSQLite opens a database file, as several processes would. A transaction waits
// if the database is locked.
func openSQLite(t *testing.T) *sql.DB {
	t.Helper()
	return openSQL(t, "sqlite", "file:"+filepath.Join(t.TempDir(), "data.db")+"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)")
}

func openSQL(t *testing.T, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

var databases = map[string]func(*testing.T) *sql.DB{"sqlite": openSQLite, "postgres": openPostgresSQL}

// sqlCounter is a row and the greatest token seen for it.
type sqlCounter struct {
	db     *sql.DB
	table  string
	tokens fence.Table
}

func newSQLCounter(t *testing.T, db *sql.DB) *sqlCounter {
	t.Helper()
	ctx, id := t.Context(), strings.ToLower(rand.Text()[:10])
	c := &sqlCounter{db, "lockproof_counters_" + id, fence.Table("lockproof_tokens_" + id)}
	t.Cleanup(func() {
		for _, table := range []string{c.table, string(c.tokens)} {
			if _, err := db.ExecContext(context.Background(), "DROP TABLE "+table); err != nil {
				t.Error(err)
			}
		}
	})
	for range 2 {
		if err := c.tokens.Create(ctx, db); err != nil {
			t.Fatal(err)
		}
	}
	for _, statement := range []string{"CREATE TABLE " + c.table + " (id TEXT PRIMARY KEY, value BIGINT)", "INSERT INTO " + c.table + " VALUES ('a', 0)"} {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func (c *sqlCounter) get(ctx context.Context, tx *sql.Tx) (value int64, err error) {
	err = tx.QueryRowContext(ctx, "SELECT value FROM "+c.table+" WHERE id = 'a'").Scan(&value)
	return value, err
}

func (c *sqlCounter) set(ctx context.Context, tx *sql.Tx, value int64) error {
	_, err := tx.ExecContext(ctx, "UPDATE "+c.table+" SET value = $1 WHERE id = 'a'", value)
	return err
}

func (c *sqlCounter) read(ctx context.Context, token uint64) (value int64, err error) {
	err = c.tokens.Do(ctx, c.db, "a", token, func(tx *sql.Tx) error {
		value, err = c.get(ctx, tx)
		return err
	})
	return value, err
}

func (c *sqlCounter) write(ctx context.Context, token uint64, value int64) error {
	return c.tokens.Do(ctx, c.db, "a", token, func(tx *sql.Tx) error { return c.set(ctx, tx, value) })
}

func TestFenceSQL(t *testing.T) {
	for name, open := range databases {
		t.Run(name, func(t *testing.T) { testCounter(t, newSQLCounter(t, open(t))) })
	}
}

// An admitted transaction finishes before one with a greater token reads.
func TestFenceTransactionsAreSerialized(t *testing.T) {
	for name, open := range databases {
		t.Run(name, func(t *testing.T) {
			c := newSQLCounter(t, open(t))
			ctx := t.Context()
			var wg sync.WaitGroup
			// All have the same token, so only the lock on the token's row serializes
			// them.
			for range 8 {
				wg.Go(func() {
					for range 10 {
						if err := c.tokens.Do(ctx, c.db, "a", 5, func(tx *sql.Tx) error {
							value, err := c.get(ctx, tx)
							if err != nil {
								return err
							}
							return c.set(ctx, tx, value+1)
						}); err != nil {
							t.Error(err)
						}
					}
				})
			}
			wg.Wait()
			if value, err := c.read(ctx, 5); err != nil || value != 80 {
				t.Errorf("%d, %v after 80 transactions", value, err)
			}
		})
	}
}

// Under stricter isolation, PostgreSQL fails a transaction whose snapshot is too old.
func TestFenceStricterIsolationLosesNoUpdate(t *testing.T) {
	db := openPostgresSQL(t)
	for _, level := range []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable} {
		t.Run(level.String(), func(t *testing.T) {
			c := newSQLCounter(t, db)
			ctx := t.Context()
			old, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = old.Rollback() }()
			// The snapshot is taken before the check, which the documentation forbids.
			if _, err := c.get(ctx, old); err != nil {
				t.Fatal(err)
			}
			if err := c.write(ctx, 4, 1); err != nil {
				t.Fatal(err)
			}
			if err := c.tokens.Check(ctx, old, "a", 4); err == nil || errors.Is(err, fence.ErrStale) {
				t.Errorf("a transaction with an old snapshot: %v", err)
			}
		})
	}
}

func TestFenceFailedTransactionRollsBack(t *testing.T) {
	for name, open := range databases {
		t.Run(name, func(t *testing.T) {
			c := newSQLCounter(t, open(t))
			ctx, failed := t.Context(), errors.New("failed")
			if err := c.tokens.Do(ctx, c.db, "a", 9, func(tx *sql.Tx) error {
				return errors.Join(c.set(ctx, tx, 7), failed)
			}); !errors.Is(err, failed) {
				t.Error(err)
			}
			if value, err := c.read(ctx, 8); err != nil || value != 0 { // token 9 was rolled back, too
				t.Error(value, err)
			}
			if err := c.write(ctx, 1<<63, 1); err == nil || errors.Is(err, fence.ErrStale) {
				t.Errorf("a token that overflows BIGINT: %v", err)
			}
		})
	}
}

func ExampleTable() {
	ctx := context.Background()
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection would have its own in-memory database
	tokens := fence.Table("fencing_tokens")
	if err := tokens.Create(ctx, db); err != nil {
		fmt.Println(err)
		return
	}
	for _, token := range []uint64{1, 2, 1} {
		fmt.Println(tokens.Do(ctx, db, "account 7", token, func(tx *sql.Tx) error {
			return nil // read and write the account
		}))
	}
	// Output:
	// <nil>
	// <nil>
	// "account 7": stale fencing token 1: token 2 has been seen
}
