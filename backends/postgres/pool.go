package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/internal/outcome"
)

// clonePool returns an empty pool with the settings and the limit of pool.
func clonePool(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Pool, error) {
	config := pool.Config()
	config.MinConns, config.MinIdleConns = 0, 0
	return pgxpool.NewWithConfig(ctx, config)
}

// acquire returns one of the Store's own connections, or one of the caller's if the
// Store has none or is closed.
func (s *Store) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	if own := s.own.Load(); own != nil {
		conn, err := own.Acquire(ctx)
		if err == nil || s.own.Load() != nil {
			return conn, err
		}
	}
	return s.pool.Acquire(ctx)
}

// grace returns how long a statement may go on after its caller has given up.
// Aborting it costs the server two new processes: one for the cancel request, and one
// for the next connection. If all clients did that whenever the server is slow, it
// would stay slow. But the next requests need connections too, if this one is dead.
func (s *Store) grace() time.Duration {
	if own := s.own.Load(); own != nil && own.Stat().AcquiredConns() <= own.Stat().MaxConns()/2 {
		return time.Second
	}
	return 0
}

// closePool closes the Store's own connections. It waits only briefly,
// because the pool waits for calls in progress, and up to 15 seconds for a server
// that does not respond.
func (s *Store) closePool() {
	own := s.own.Swap(nil)
	if own == nil {
		return
	}
	closed := make(chan struct{})
	go func() { // exits with the last connection
		own.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(outcome.CloseTimeout):
	}
}

// poolerSafe returns mode, or a replacement if mode prepares a statement in one
// transaction and runs it in another. A pooler may give those to different sessions.
func poolerSafe(mode pgx.QueryExecMode) pgx.QueryExecMode {
	if mode == pgx.QueryExecModeCacheStatement || mode == pgx.QueryExecModeDescribeExec {
		return pgx.QueryExecModeExec
	}
	return mode
}
