//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// connectPostgres returns a new pool, which uses the address via if it is not empty.
func connectPostgres(t testing.TB, srv *container.Server, via string) *pgxpool.Pool {
	t.Helper()
	pool, closeAll, err := connect.Postgres(t.Context(), srv.Endpoint(via, 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeAll)
	return pool
}

// poolWith returns a pool whose connections have the given setting.
func poolWith(t testing.TB, setting, value string) *pgxpool.Pool {
	t.Helper()
	config := connectPostgres(t, shared(t, "postgres"), "").Config()
	config.ConnConfig.RuntimeParams[setting] = value
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// freshPostgresTable creates a table and drops it after the test.
func freshPostgresTable(t testing.TB, pool *pgxpool.Pool) string {
	t.Helper()
	table := "lockproof Test " + rand.Text()[:10]
	if err := postgres.CreateTable(t.Context(), pool, table); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := pool.Exec(context.WithoutCancel(t.Context()), "DROP TABLE "+quotedTable(table)); err != nil {
			t.Error(err)
		}
	})
	return table
}

func quotedTable(table string) string { return pgx.Identifier{table}.Sanitize() }

func openPostgres(t testing.TB, pool *pgxpool.Pool, config postgres.Config) *postgres.Store {
	t.Helper()
	store, err := postgres.Open(t.Context(), pool, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshPostgres creates a table for the test and opens it.
func freshPostgres(t testing.TB) (*postgres.Store, *pgxpool.Pool, string) {
	t.Helper()
	pool := connectPostgres(t, shared(t, "postgres"), "")
	table := freshPostgresTable(t, pool)
	return openPostgres(t, pool, postgres.Config{Table: table}), pool, table
}

func TestPostgresContractWithNoWatch(t *testing.T) {
	_, pool, table := freshPostgres(t)
	store := openPostgres(t, pool, postgres.Config{Table: table, NoWatch: true})
	if store.Capabilities().Watch {
		t.Error("the store declares Watch")
	}
	storetest.Contract(t, store, nil)
}

// A serialization failure must be retried, not reported as a conflict.
func TestPostgresContractWithSerializableIsolation(t *testing.T) {
	_, _, table := freshPostgres(t)
	storetest.Contract(t, openPostgres(t, poolWith(t, "default_transaction_isolation", "serializable"), postgres.Config{Table: table}), nil)
}

// A connection pooler may require the simple protocol.
func TestPostgresContractWithoutPreparedStatements(t *testing.T) {
	_, pool, table := freshPostgres(t)
	config := pool.Config()
	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	plain, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(plain.Close)
	storetest.Contract(t, openPostgres(t, plain, postgres.Config{Table: table}), nil)
}

func TestPostgresWorksWithPoolOfNew2(t *testing.T) {
	_, _, table := freshPostgres(t)
	pool, err := pgxpool.New2(t.Context(), shared(t, "postgres").URL(), pgxpool.Options{})
	storetest.Must(t, err)
	t.Cleanup(pool.Close)
	storetest.Must(t, postgres.CreateTable(t.Context(), pool, table))
	storetest.LargeRecordWakes(t, openPostgres(t, pool, postgres.Config{Table: table}))
}

func TestPostgresRecordsAreReadable(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision, err := store.CompareAndSwap(t.Context(), "my report", "", []byte(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	var key, value, r string
	row := pool.QueryRow(t.Context(), "SELECT encode(key, 'escape'), revision, encode(value, 'escape') FROM "+quotedTable(table))
	if err := row.Scan(&key, &r, &value); err != nil || key != "my report" || value != `{"a":1}` || r != string(revision) {
		t.Errorf("%s, %s, %s, %v", key, r, value, err)
	}
}

func TestPostgresForeignRowsAreRefused(t *testing.T) {
	store, pool, table := freshPostgres(t)
	if _, err := pool.Exec(t.Context(), "INSERT INTO "+quotedTable(table)+" VALUES ('k', '1', 'theirs')"); err != nil {
		t.Fatal(err)
	}
	_, getErr := store.Get(t.Context(), "k")
	_, writeErr := store.CompareAndSwap(t.Context(), "k", "", nil)
	for _, err := range []error{getErr, writeErr} {
		if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "not written by this package") {
			t.Error(err)
		}
	}
	var value string
	if err := pool.QueryRow(t.Context(), "SELECT encode(value, 'escape') FROM "+quotedTable(table)).Scan(&value); err != nil || value != "theirs" {
		t.Errorf("the value changed to %q, %v", value, err)
	}
}

func TestPostgresInvalidArgumentsAreRefused(t *testing.T) {
	store, _, _ := freshPostgres(t)
	if _, err := store.CompareAndSwap(t.Context(), strings.Repeat("k", 1025), "", nil); !errors.Is(err, lock.ErrRefused) {
		t.Error(err)
	}
	storetest.Create(t, store, rand.Text()+strings.Repeat("k", 1024-26))
	for _, r := range []lock.Revision{"1", "a-b-c"} {
		if _, err := store.CompareAndSwap(t.Context(), "k", r, nil); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("write at %q: %v", r, err)
		}
	}
}

func TestPostgresOpenRefusesUnsuitableTable(t *testing.T) {
	_, pool, _ := freshPostgres(t)
	for says, create := range map[string]string{
		"no such table":         "",
		"not a table":           "CREATE VIEW %s AS SELECT ''::bytea AS key, '' AS revision, ''::bytea AS value",
		`no column "key bytea"`: "CREATE TABLE %s (key text PRIMARY KEY, revision text, value bytea)",
		"not unique":            "CREATE TABLE %s (key bytea, revision text, value bytea)",
		"unlogged":              "CREATE UNLOGGED TABLE %s (key bytea PRIMARY KEY, revision text, value bytea)",
		"partition is unlogged": "CREATE TABLE %s (key bytea PRIMARY KEY, revision text, value bytea) PARTITION BY LIST (key);" +
			"CREATE UNLOGGED TABLE part%s PARTITION OF %s DEFAULT",
	} {
		table := "unfit" + rand.Text()[:10]
		if create != "" {
			if _, err := pool.Exec(t.Context(), strings.NewReplacer("part%s", "part"+table, "%s", quotedTable(table)).Replace(create)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := postgres.Open(t.Context(), pool, postgres.Config{Table: table}); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), says) {
			t.Errorf("want %q, got %v", says, err)
		}
		if err := postgres.CreateTable(t.Context(), pool, table); (err == nil) != (create == "" || strings.HasSuffix(says, "unlogged")) {
			t.Errorf("%s: create: %v", says, err)
		}
		kind := "TABLE "
		if says == "not a table" {
			kind = "VIEW "
		}
		if _, err := pool.Exec(t.Context(), "DROP "+kind+quotedTable(table)); err != nil {
			t.Error(err)
		}
	}
}

func TestPostgresOpenRefusesAsynchronousCommit(t *testing.T) {
	_, _, table := freshPostgres(t)
	async := poolWith(t, "synchronous_commit", "off")
	if _, err := postgres.Open(t.Context(), async, postgres.Config{Table: table}); !errors.Is(err, lock.ErrUnsafe) || !strings.Contains(err.Error(), "synchronous_commit") {
		t.Error(err)
	}
	storetest.Create(t, openPostgres(t, async, postgres.Config{Table: table, AllowUnsafe: true}), "k")
}

func TestPostgresCreateTableConcurrently(t *testing.T) {
	_, pool, _ := freshPostgres(t)
	for range 50 { // the catalog race occurs about once in 750 creates
		table := "jobs." + rand.Text()[:10]
		if _, err := pool.Exec(t.Context(), "CREATE SCHEMA IF NOT EXISTS jobs"); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if err := postgres.CreateTable(t.Context(), pool, table); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		storetest.Create(t, openPostgres(t, pool, postgres.Config{Table: table}), "k")
	}
	if _, err := pool.Exec(t.Context(), "DROP SCHEMA jobs CASCADE"); err != nil {
		t.Error(err)
	}
}
