//go:build sdk

package conformance_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// startPostgres starts a private server, ignoring any that the environment names.
func startPostgres(t *testing.T) *container.Server {
	t.Helper()
	slow.Test(t)
	t.Setenv("LOCKPROOF_POSTGRES_URL", "")
	srv, err := container.Start(t.Context(), "postgres")
	require.Server(t, "postgres", err)
	storetest.StopOnCleanup(t, srv.Stop)
	return srv.AsSuperuser()
}

func execSQL(t *testing.T, pool *pgxpool.Pool, sql string) {
	t.Helper()
	_, err := pool.Exec(t.Context(), sql)
	storetest.Must(t, err)
}

// The program's slow queries occupy every connection of the pool.
func TestPostgresRenewalDoesNotWaitForBusyPool(t *testing.T) {
	store, pool, _ := freshPostgres(t)
	lease, err := storetest.Client(t, store, "holder", lock.Config{TTL: storetest.Timeout}).Acquire(t.Context(), "job")
	storetest.Must(t, err)
	for range pool.Config().MaxConns {
		conn, err := pool.Acquire(t.Context())
		storetest.Must(t, err)
		defer conn.Release()
	}
	storetest.Must(t, lease.Renew(t.Context()))
}

func TestPostgresCloseClosesOwnConnections(t *testing.T) {
	_, admin, table := freshPostgres(t)
	pool := poolWith(t, "application_name", table)
	if _, err := postgres.Open(t.Context(), pool, postgres.Config{Table: "there is none"}); err == nil {
		t.Fatal("a missing table was opened")
	}
	store := openPostgres(t, pool, postgres.Config{Table: table})
	storetest.Create(t, store, "k")
	store.Close()
	storetest.Eventually(t, "no connection", func() bool {
		var n int
		err := admin.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE application_name = $1", table).Scan(&n)
		return err == nil && n == 0
	})
}

// In transaction mode PgBouncer shares sessions, and with them prepared statements,
// between clients, and delivers no notifications.
func TestPostgresPgBouncer(t *testing.T) {
	srv := startPostgres(t)
	bouncer, err := local.StartPgBouncer(t.Context(), srv.Local())
	require.Server(t, "pgbouncer", err)
	storetest.StopOnCleanup(t, bouncer.Stop)
	through := func(config postgres.Config) *postgres.Store {
		pool := connectPostgres(t, srv, bouncer.Address())
		storetest.Must(t, postgres.CreateTable(t.Context(), pool, config.Table))
		return openPostgres(t, pool, config)
	}
	a, b := through(postgres.Config{Table: "locks", NoWatch: true}), through(postgres.Config{Table: "locks"})
	if b.Capabilities().Watch {
		t.Error("the store declares Watch")
	}
	storetest.Contract(t, b, a)
	storetest.Contend(t, lock.Config{}, func(int) lock.Store { return through(postgres.Config{Table: "locks"}) })
}

func TestPostgresLockSurvivesTerminatedSessions(t *testing.T) {
	_, admin, table := freshPostgres(t)
	config := postgres.Config{Table: table}
	a, b := openPostgres(t, poolWith(t, "application_name", table), config), openPostgres(t, poolWith(t, "application_name", table), config)
	storetest.Survives(t, a, b, func() {
		storetest.Eventually(t, "a listener", func() bool { return postgresListeners(t, admin) > 0 })
		_, err := admin.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1", table)
		storetest.Must(t, err)
	})
}

// The timeout is shorter than the interval of pings, so it ends the listener too.
func TestPostgresLockSurvivesIdleSessionTimeout(t *testing.T) {
	_, admin, table := freshPostgres(t)
	config := postgres.Config{Table: table}
	idling := func() *postgres.Store { return openPostgres(t, poolWith(t, "idle_session_timeout", "700ms"), config) }
	storetest.Survives(t, idling(), idling(), func() { execSQL(t, admin, "SELECT pg_sleep(2)") })
}

func TestPostgresContractWithDocumentedPrivileges(t *testing.T) {
	storetest.Contract(t, openPostgres(t, startPrimary(t).appPool(t, func(*pgxpool.Config) {}), postgres.Config{Table: "locks"}), nil)
}
