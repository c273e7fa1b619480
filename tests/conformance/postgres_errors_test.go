//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestPostgresLostReplyIsIndefinite(t *testing.T) {
	direct, _, table := freshPostgres(t)
	proxy := storetest.Proxy(t, shared(t, "postgres").Address())
	proxied := openPostgres(t, connectPostgres(t, shared(t, "postgres"), proxy.Addr()), postgres.Config{Table: table, NoWatch: true})
	revision := storetest.Create(t, proxied, "k")
	if _, err := proxied.CompareAndSwap(t.Context(), "k", revision, nil); err != nil { // prepare the statement
		t.Fatal(err)
	}
	record, err := direct.Get(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	done := proxy.TruncateReplyAfter(0)
	_, err = proxied.CompareAndSwap(t.Context(), "k", record.Revision, []byte("sent"))
	<-done
	if err == nil || lock.Definite(err) {
		t.Errorf("a write whose reply was lost: %v", err)
	}
	if record, err := direct.Get(t.Context(), "k"); err != nil || string(record.Value) != "sent" {
		t.Errorf("it was not applied: %q, %v", record.Value, err)
	}
}

// startBlockedWrite starts a write of a row that another transaction has locked,
// and returns once it blocks.
func startBlockedWrite(t *testing.T, store *postgres.Store, pool *pgxpool.Pool, holder *pgx.Conn, table string, old lock.Revision) (backend int, done <-chan error) {
	t.Helper()
	if _, err := holder.Exec(t.Context(), "BEGIN"); err != nil {
		t.Fatal(err)
	}
	if _, err := holder.Exec(t.Context(), "SELECT FROM "+quotedTable(table)+" FOR UPDATE"); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := store.CompareAndSwap(t.Context(), "k", old, []byte("late"))
		ended <- err
	}()
	storetest.Eventually(t, "a write that waits", func() bool {
		// Use the pool: within holder's transaction, pg_stat_activity is a snapshot.
		return pool.QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))", holder.PgConn().PID()).Scan(&backend) == nil
	})
	return backend, ended
}

// A cancel or terminate may also arrive just after the commit.
func TestPostgresCanceledStatementIsIndefinite(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	holder, err := pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Release()
	for _, end := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
		backend, done := startBlockedWrite(t, store, pool, holder.Conn(), table, revision)
		if _, err := holder.Exec(t.Context(), "SELECT "+end+"($1)", backend); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Await(t, done); err == nil || lock.Definite(err) {
			t.Errorf("%s: %v", end, err)
		}
		if _, err := holder.Exec(t.Context(), "ROLLBACK"); err != nil {
			t.Fatal(err)
		}
	}
}

// The write's snapshot has revision 1, but the row has revision 2 when the write
// resumes.
func TestPostgresConflictCarriesConcurrentWrite(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	holder, err := pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Release()
	_, done := startBlockedWrite(t, store, pool, holder.Conn(), table, revision)
	next := "ABCDEFGHIJKLM-2-ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	if _, err := holder.Exec(t.Context(), "UPDATE "+quotedTable(table)+" SET revision = $1, value = 'theirs'", next); err != nil {
		t.Fatal(err)
	}
	if _, err := holder.Exec(t.Context(), "COMMIT"); err != nil {
		t.Fatal(err)
	}
	var conflict *lock.ConflictError
	if err := storetest.Await(t, done); !errors.As(err, &conflict) || string(conflict.Current.Revision) != next || string(conflict.Current.Value) != "theirs" {
		t.Errorf("%v carries %+v", err, conflict)
	}
}

func TestPostgresServerErrorsAreClassified(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	readOnly := openPostgres(t, poolWith(t, "default_transaction_read_only", "on"), postgres.Config{Table: table, NoWatch: true})
	if _, err := readOnly.CompareAndSwap(t.Context(), "k", revision, nil); !errors.Is(err, lock.ErrUnavailable) {
		t.Errorf("a read-only transaction: %v", err)
	}
	nobody := "nobody" + table
	if _, err := pool.Exec(t.Context(), "CREATE ROLE "+quotedTable(nobody)+"; GRANT SELECT ON "+quotedTable(table)+" TO "+quotedTable(nobody)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := pool.Exec(context.WithoutCancel(t.Context()), "DROP OWNED BY "+quotedTable(nobody)+"; DROP ROLE "+quotedTable(nobody)); err != nil {
			t.Error(err)
		}
	})
	reader := openPostgres(t, poolWith(t, "role", nobody), postgres.Config{Table: table, NoWatch: true})
	if _, err := reader.CompareAndSwap(t.Context(), "k", revision, nil); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("no permission: %v", err)
	}
	for _, name := range []string{"", "a.b.c", "jobs."} {
		if err := postgres.CreateTable(t.Context(), pool, name); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("invalid name %q: %v", name, err)
		}
	}
}

// A standby's reads may be stale.
func TestPostgresStandbyIsUnavailable(t *testing.T) {
	srv := startPostgres(t)
	pool := connectPostgres(t, srv, "")
	if err := postgres.CreateTable(t.Context(), pool, "locks"); err != nil {
		t.Fatal(err)
	}
	store := openPostgres(t, pool, postgres.Config{Table: "locks"})
	revision := storetest.Create(t, store, "k")
	if err := local.DemotePostgres(t.Context(), srv.Local()); err != nil {
		t.Fatal(err)
	}
	storetest.Eventually(t, "a new connection", func() bool { _, err := store.List(t.Context(), ""); return err == nil })
	_, getErr := store.Get(t.Context(), "k")
	_, writeErr := store.CompareAndSwap(t.Context(), "k", revision, nil)
	_, scanErr := store.Scan(t.Context(), "dir/")
	_, openErr := postgres.Open(t.Context(), pool, postgres.Config{Table: "locks"})
	for what, err := range map[string]error{"get": getErr, "write": writeErr, "scan": scanErr, "open": openErr} {
		if !errors.Is(err, lock.ErrUnavailable) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestPostgresDialErrorIsDefinite(t *testing.T) {
	_, _, table := freshPostgres(t)
	proxy := storetest.Proxy(t, shared(t, "postgres").Address())
	store := openPostgres(t, connectPostgres(t, shared(t, "postgres"), proxy.Addr()), postgres.Config{Table: table, NoWatch: true})
	storetest.DialErrorIsDefinite(t, store, proxy)
}

// A new connection is a new process, which a server that is slow can least afford.
func TestPostgresSlowStatementKeepsItsConnection(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	holder, err := pool.Begin(t.Context())
	if err == nil {
		_, err = holder.Exec(t.Context(), "SELECT FROM "+quotedTable(table)+" FOR UPDATE")
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	began := time.Now()
	_, writeErr := store.CompareAndSwap(ctx, "k", revision, []byte("late"))
	time.Sleep(200 * time.Millisecond) // a cancel request would arrive
	var blocked int
	err = holder.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))").Scan(&blocked)
	if err := errors.Join(err, holder.Rollback(t.Context())); err != nil || !errors.Is(writeErr, context.DeadlineExceeded) {
		t.Fatal(err, writeErr)
	}
	if time.Since(began) > time.Second || lock.Definite(writeErr) {
		t.Skip("the host stalled")
	}
	if blocked != 1 {
		t.Error("the statement was aborted at once")
	}
}
