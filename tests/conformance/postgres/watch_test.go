package postgres_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// listeners counts the connections that wait for notifications of a table.
func listeners(t *testing.T, pool *pgxpool.Pool) (n int) {
	t.Helper()
	if err := pool.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'LISTEN%' OR query = '-- ping'").Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestWaitsShareOneConnection(t *testing.T) {
	store, pool, _ := fresh(t)
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.Waiting(t.Context(), store, "k"+strconv.Itoa(i%5), ""))
	}
	storetest.Eventually(t, "a listener", func() bool { return listeners(t, pool) > 0 })
	if n := listeners(t, pool); n != 1 {
		t.Errorf("%d connections listen for 20 waits", n)
	}
	for i := range 5 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if err := storetest.Ends(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	done := storetest.Waiting(t.Context(), store, "other", "")
	storetest.CloseEndsWaits(t, store, done)
	storetest.Eventually(t, "no listener", func() bool { return listeners(t, pool) == 0 })
}

// A notification has less room than a row.
func TestRecordsThatFitIntoNoNotificationWake(t *testing.T) {
	store, _, _ := fresh(t)
	revision := storetest.Create(t, store, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte(strings.Repeat("v", 100_000))); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Ends(t, done); err != nil {
		t.Error(err)
	}
}

// Anybody who may connect to the database may notify.
func TestStrayNotificationsDoNoHarm(t *testing.T) {
	store, pool, table := fresh(t)
	revision := storetest.Create(t, store, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a listener", func() bool { return listeners(t, pool) > 0 })
	if _, err := pool.Exec(t.Context(), "SELECT pg_notify('lockproof_' || $1::regclass::oid, 'hello, world')", quoted(table)); err != nil {
		t.Fatal(err)
	}
	next, err := store.CompareAndSwap(t.Context(), "k", revision, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := storetest.Ends(t, done); err != nil {
		t.Error(err)
	}
	if record, err := store.Wait(t.Context(), "k", revision); err != nil || record.Revision != next {
		t.Errorf("%v, %v", record, err)
	}
}

func TestForgedNotificationIsIgnored(t *testing.T) {
	store, pool, table := fresh(t)
	revision := storetest.Create(t, store, "k")
	for _, notice := range storetest.ForgedNotices("k", revision) {
		storetest.IgnoresForgery(t, store, "k", revision, func() {
			storetest.Eventually(t, "a listener", func() bool { return listeners(t, pool) > 0 })
			if _, err := pool.Exec(t.Context(), "SELECT pg_notify('lockproof_' || $1::regclass::oid, $2)", quoted(table), notice); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A connection on which nothing comes any more, and nothing breaks, is noticed.
func TestASilentConnectionEndsWaits(t *testing.T) {
	beside, pool, table := fresh(t)
	proxy := storetest.Proxy(t, shared.Address())
	store := open(t, connect(t, shared, proxy.Addr()), postgres.Config{Table: table})
	revision := storetest.Create(t, beside, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a listener", func() bool { return listeners(t, pool) > 0 })
	proxy.Partition(live.Requests, live.Replies)
	if _, err := beside.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Errorf("a wait on a silent connection: %v", err)
	}
	proxy.Heal(live.Requests, live.Replies)
	storetest.Eventually(t, "a wait that works again", func() bool {
		record, err := store.Wait(t.Context(), "k", revision)
		return err == nil && record.Revision != revision
	})
}
