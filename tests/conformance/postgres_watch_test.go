//go:build sdk

package conformance_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// postgresListeners returns the number of listening connections.
func postgresListeners(t *testing.T, pool *pgxpool.Pool) (n int) {
	t.Helper()
	if err := pool.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'LISTEN%' OR query = '-- ping'").Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestPostgresWaitsShareOneConnection(t *testing.T) {
	store, pool, _ := freshPostgres(t)
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i%5), ""))
	}
	storetest.Eventually(t, "a listener", func() bool { return postgresListeners(t, pool) > 0 })
	if n := postgresListeners(t, pool); n != 1 {
		t.Errorf("%d connections listen for 20 waits", n)
	}
	for i := range 5 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	done := storetest.StartWait(t.Context(), store, "other", "")
	storetest.CloseEndsWaits(t, store, done)
	storetest.Eventually(t, "no listener", func() bool { return postgresListeners(t, pool) == 0 })
}

// A notification payload is smaller than a row can be.
func TestPostgresWaitSeesLargeRecord(t *testing.T) {
	store, _, _ := freshPostgres(t)
	storetest.LargeRecordWakes(t, store)
}

// Anyone who can connect to the database can send a notification.
func TestPostgresMalformedNotificationIsIgnored(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a listener", func() bool { return postgresListeners(t, pool) > 0 })
	if _, err := pool.Exec(t.Context(), "SELECT pg_notify('lockproof_' || $1::regclass::oid, 'hello, world')", quotedTable(table)); err != nil {
		t.Fatal(err)
	}
	next, err := store.CompareAndSwap(t.Context(), "k", revision, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); err != nil {
		t.Error(err)
	}
	if record, err := store.Wait(t.Context(), "k", revision); err != nil || record.Revision != next {
		t.Errorf("%v, %v", record, err)
	}
}

// Anyone who can connect to the database can listen too. Random bits tell neither a name nor whether
// a guess of it is right.
func TestPostgresNotificationsDoNotDependOnTheKey(t *testing.T) {
	store, pool, table := freshPostgres(t)
	conn, err := pool.Acquire(t.Context())
	storetest.Must(t, err)
	defer conn.Release()
	var channel string
	storetest.Must(t, conn.QueryRow(t.Context(), "SELECT 'lockproof_' || $1::regclass::oid", quotedTable(table)).Scan(&channel))
	_, err = conn.Exec(t.Context(), "LISTEN "+channel)
	storetest.Must(t, err)
	next := func() string {
		notification, err := conn.Conn().WaitForNotification(t.Context())
		storetest.Must(t, err)
		return notification.Payload
	}
	var created, deleted []string
	for _, key := range []string{"a", "a", "b"} {
		storetest.Must(t, store.Delete(t.Context(), key, storetest.Create(t, store, key)))
		created, deleted = append(created, next()), append(deleted, next())
	}
	if created[0] != created[2] || deleted[0] == deleted[1] {
		t.Errorf("a, a and b were created with %q, and deleted with %q", created, deleted)
	}
}

func TestPostgresForgedNotificationIsIgnored(t *testing.T) {
	store, pool, table := freshPostgres(t)
	revision := storetest.Create(t, store, "k")
	for _, notice := range storetest.ForgedNotices("k", revision) {
		storetest.IgnoresForgery(t, store, "k", revision, func() {
			storetest.Eventually(t, "a listener", func() bool { return postgresListeners(t, pool) > 0 })
			if _, err := pool.Exec(t.Context(), "SELECT pg_notify('lockproof_' || $1::regclass::oid, $2)", quotedTable(table), notice); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A connection that is blackholed rather than closed must be detected.
func TestPostgresWaitFailsOnPartition(t *testing.T) {
	direct, pool, table := freshPostgres(t)
	proxy := storetest.Proxy(t, shared(t, "postgres").Address())
	store := openPostgres(t, connectPostgres(t, shared(t, "postgres"), proxy.Addr()), postgres.Config{Table: table})
	revision := storetest.Create(t, direct, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a listener", func() bool { return postgresListeners(t, pool) > 0 })
	proxy.Partition(live.Requests, live.Replies)
	if _, err := direct.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Errorf("a wait on a silent connection: %v", err)
	}
	proxy.Heal(live.Requests, live.Replies)
	storetest.Eventually(t, "a wait that works again", func() bool {
		record, err := store.Wait(t.Context(), "k", revision)
		return err == nil && record.Revision != revision
	})
}
