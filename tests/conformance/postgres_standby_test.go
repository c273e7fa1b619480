//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"log/slog"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// A primary is a private server with the table "locks".
type primary struct {
	srv   *container.Server
	admin *pgxpool.Pool
}

func startPrimary(t *testing.T) primary {
	t.Helper()
	srv := startPostgres(t)
	p := primary{srv, connectPostgres(t, srv, "")}
	storetest.Must(t, postgres.CreateTable(t.Context(), p.admin, "locks"))
	execSQL(t, p.admin, "CREATE ROLE app LOGIN PASSWORD 'secret'; GRANT SELECT, INSERT, UPDATE, DELETE ON locks TO app")
	return p
}

// appPool returns a pool for a role that has only the documented privileges.
func (p primary) appPool(t *testing.T, edit func(*pgxpool.Config)) *pgxpool.Pool {
	t.Helper()
	config := p.admin.Config()
	config.ConnConfig.User, config.ConnConfig.Password = "app", "secret"
	edit(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	storetest.Must(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// awaitStandbys sets synchronous_standby_names. It restarts the server, because that does not tell
// when a reload has reached all its processes.
func (p primary) awaitStandbys(t *testing.T, names string) {
	t.Helper()
	execSQL(t, p.admin, "ALTER SYSTEM SET synchronous_standby_names = '"+names+"'")
	p.admin.Reset()
	storetest.Must(t, errors.Join(p.srv.Local().Shutdown(), p.srv.Local().Start(t.Context())))
}

// replicate connects as a standby does, or as a logical subscriber if mode is "database".
func (p primary) replicate(t *testing.T, name, mode string) *pgconn.PgConn {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), p.srv.URL()+"&replication="+mode+"&application_name="+name)
	storetest.Must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// startStandby starts a program that flushes and acknowledges the log, as a standby with the name does.
func (p primary) startStandby(t *testing.T, name string) {
	t.Helper()
	var programs string
	storetest.Must(t, p.admin.QueryRow(t.Context(), "SELECT setting FROM pg_config WHERE name = 'BINDIR'").Scan(&programs))
	cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "pg_receivewal"),
		"--synchronous", "--directory", t.TempDir(), "--dbname", p.srv.URL()+"&application_name="+name)
	storetest.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	storetest.Eventually(t, "a synchronous standby", func() bool {
		return p.admin.QueryRow(t.Context(), "SELECT FROM pg_stat_replication WHERE sync_state = 'sync'").Scan() == nil
	})
}

// interrupt keeps calling the SQL function on the sessions that wait for a standby, as a watchdog
// would, until stop is called.
func (p primary) interrupt(t *testing.T, function string) (stop func()) {
	var watchdog sync.WaitGroup
	var stopped atomic.Bool
	watchdog.Go(func() {
		for !stopped.Load() {
			if _, err := p.admin.Exec(t.Context(), "SELECT "+function+"(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'; SELECT pg_sleep(0.02)"); err != nil {
				t.Error(err)
				return
			}
		}
	})
	return func() {
		stopped.Store(true)
		watchdog.Wait()
	}
}

func TestPostgresOpenRefusesAsynchronousStandby(t *testing.T) {
	p := startPrimary(t)
	opening := func(allow bool, l *slog.Logger) error {
		store, err := postgres.Open(t.Context(), p.appPool(t, func(*pgxpool.Config) {}), postgres.Config{Table: "locks", AllowUnsafe: allow, Logger: l})
		if err == nil {
			store.Close()
		}
		return err
	}
	p.replicate(t, "pg_basebackup", "true")
	p.replicate(t, "pg_receivewal", "true")
	p.replicate(t, "subscriber", "database")
	wantRisks(t, opening)

	standby := p.replicate(t, "one", "true")
	wantRisks(t, opening, `"one" is asynchronous`)
	storetest.Must(t, standby.Close(t.Context()))
	storetest.Eventually(t, "no standby", func() bool { return opening(false, nil) == nil })
	execSQL(t, p.admin, "SELECT pg_create_physical_replication_slot('away', true)")
	wantRisks(t, opening, `slot "away"`)

	execSQL(t, p.admin, "REVOKE SELECT ON pg_stat_replication FROM PUBLIC")
	storetest.WantWarnings(t, func(l *slog.Logger) { storetest.Must(t, opening(false, l)) }, "pg_stat_replication")
	execSQL(t, p.admin, "GRANT SELECT ON pg_stat_replication TO PUBLIC")

	p.awaitStandbys(t, "FIRST 1 (one, two)")
	p.replicate(t, "one", "true")
	p.replicate(t, "two", "true")
	wantRisks(t, opening)
	p.replicate(t, "three", "true")
	wantRisks(t, opening, `"three" is asynchronous`)
}

func TestPostgresOpenFailsIfItsCheckTimesOut(t *testing.T) {
	p := startPrimary(t)
	blocker, err := p.admin.Begin(t.Context())
	storetest.Must(t, err)
	defer func() { _ = blocker.Rollback(t.Context()) }()
	_, err = blocker.Exec(t.Context(), "ALTER VIEW pg_stat_replication SET (security_barrier)")
	storetest.Must(t, err)
	pool := p.appPool(t, func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["lock_timeout"] = "50ms" })
	if _, err := postgres.Open(t.Context(), pool, postgres.Config{Table: "locks"}); !errors.Is(err, lock.ErrUnavailable) {
		t.Error(err)
	}
}

// The standby is down, so the store has nothing that it could report.
func TestPostgresCanceledWaitIsIndefinite(t *testing.T) {
	p := startPrimary(t)
	p.awaitStandbys(t, "standby")
	var notices atomic.Int64
	theirs := func(*pgconn.PgConn, *pgconn.Notice) { notices.Add(1) }
	with := func(setting, value string) *pgxpool.Pool {
		return p.appPool(t, func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams[setting] = value })
	}
	var options pgxpool.Options
	options.Connection.OnNotice = theirs
	new2, err := pgxpool.New2(t.Context(), p.srv.URL(), options)
	storetest.Must(t, err)
	t.Cleanup(new2.Close)
	for name, c := range map[string]struct {
		pool                       *pgxpool.Pool
		closed, terminated, counts bool
	}{
		"default":      {pool: p.admin},
		"terminated":   {pool: p.admin, terminated: true},
		"after Close":  {pool: p.admin, closed: true},
		"no warnings":  {pool: with("client_min_messages", "error")},
		"local commit": {pool: with("synchronous_commit", "local")},
		"New2":         {pool: new2, counts: true},
		"OnNotice":     {pool: p.appPool(t, func(c *pgxpool.Config) { c.ConnConfig.OnNotice = theirs }), counts: true},
		"BeforeConnect": {counts: true, pool: p.appPool(t, func(c *pgxpool.Config) {
			c.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error { c.OnNotice = theirs; return nil }
		})},
		"simple protocol": {pool: p.appPool(t, func(c *pgxpool.Config) { c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol })},
	} {
		t.Run(name, func(t *testing.T) {
			store, key, before := openPostgres(t, c.pool, postgres.Config{Table: "locks"}), name+"/k", notices.Load()
			if c.closed {
				store.Close()
			}
			function := "pg_cancel_backend"
			if c.terminated {
				function = "pg_terminate_backend"
			}
			defer p.interrupt(t, function)()
			_, writeErr := store.CompareAndSwap(t.Context(), key, "", nil)
			storetest.Must(t, p.admin.QueryRow(t.Context(), "SELECT FROM locks WHERE key = $1", []byte(key)).Scan())
			_, conflictErr := store.CompareAndSwap(t.Context(), key, "", nil)
			_, getErr := store.Get(t.Context(), key)
			_, scanErr := store.Scan(t.Context(), name+"/")
			for call, err := range map[string]error{"write": writeErr, "conflict": conflictErr, "get": getErr, "scan": scanErr} {
				if err == nil || lock.Definite(err) {
					t.Errorf("%s: %v", call, err)
				}
			}
			if c.counts && notices.Load() == before {
				t.Error("the pool's own OnNotice was not called")
			}
		})
	}
}

// A writer needs a write that is acknowledged, but a reader accepts its grant from a read.
func TestPostgresGrantsNothingThatTheStandbyLacks(t *testing.T) {
	p := startPrimary(t)
	p.awaitStandbys(t, "standby")
	store := openPostgres(t, p.appPool(t, func(*pgxpool.Config) {}), postgres.Config{Table: "locks"})
	stop := p.interrupt(t, "pg_cancel_backend")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if lease, err := storetest.Client(t, store, "writer", lock.Config{TTL: time.Second}).Acquire(ctx, "job"); err == nil {
		t.Error("granted the token", lease.Token())
	}
	ctx, cancel = context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if record, err := store.Wait(ctx, "job", ""); err == nil {
		t.Errorf("a wait returned %s", record.Value)
	}
	stop()

	p.startStandby(t, "standby")
	_, err := store.Get(t.Context(), "job")
	storetest.Must(t, err)
	storetest.Contend(t, lock.Config{}, func(int) lock.Store { return store })
}
