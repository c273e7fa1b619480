//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// lastQuery is a [pgx.QueryTracer] that keeps the last statement.
type lastQuery struct{ sql atomic.Value }

func (q *lastQuery) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	q.sql.Store(data.SQL)
	return ctx
}

func (*lastQuery) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// After five runs of a prepared statement, the server may use a plan that ignores the arguments.
func TestPostgresScanUsesIndex(t *testing.T) {
	_, pool, table := freshPostgres(t)
	_, err := pool.Exec(t.Context(), "INSERT INTO "+quotedTable(table)+
		" SELECT convert_to(n || '/k', 'UTF8'), '', '' FROM generate_series(1, 20000) AS n; ANALYZE "+quotedTable(table))
	storetest.Must(t, err)
	last, config := new(lastQuery), pool.Config()
	config.ConnConfig.Tracer = last
	traced, err := pgxpool.NewWithConfig(t.Context(), config)
	storetest.Must(t, err)
	t.Cleanup(traced.Close)
	store := openPostgres(t, traced, postgres.Config{Table: table})
	if _, err := store.Scan(t.Context(), "5/"); !errors.Is(err, lock.ErrRefused) {
		t.Error("a scan that finds a foreign row:", err)
	}

	conn, err := pool.Acquire(t.Context())
	storetest.Must(t, err)
	defer conn.Release()
	storetest.Must(t, conn.Conn().PgConn().Exec(t.Context(), "PREPARE scan AS "+last.sql.Load().(string)).Close())
	for _, mode := range []string{"force_custom_plan", "force_generic_plan"} {
		_, err := conn.Exec(t.Context(), "SET plan_cache_mode = "+mode)
		storetest.Must(t, err)
		rows, _ := conn.Query(t.Context(), "EXPLAIN EXECUTE scan('5/', '50')", pgx.QueryExecModeSimpleProtocol)
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		storetest.Must(t, err)
		if plan := strings.Join(lines, "\n"); !strings.Contains(plan, "Index Cond: ((key >= ") || !strings.Contains(plan, "AND (key < ") {
			t.Errorf("%s does not read a range of the index:\n%s", mode, plan)
		}
	}
}
