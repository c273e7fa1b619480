package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/internal/outcome"
)

// handlers points to the callbacks in the settings of a connection, of which pgx has two kinds.
type handlers struct {
	notice       *pgconn.NoticeHandler
	notification *pgconn.NotificationHandler
	context      *func(*pgconn.PgConn) ctxwatch.Handler
}

// clonePool returns an empty pool with the settings and the limit of pool. Its connections have the
// handlers of pool, as changed by edit.
func clonePool(ctx context.Context, pool *pgxpool.Pool, edit func(handlers)) (*pgxpool.Pool, error) {
	config := pool.Config()
	if options := config.New2Options; options != nil {
		options.MaxConns, options.MinConns, options.MinIdleConns = config.MaxConns, new(int32), new(int32)
		c := &options.Connection
		edit(handlers{&c.OnNotice, &c.OnNotification, &c.BuildContextWatcherHandler})
		return pgxpool.New2(ctx, config.ConnString(), *options)
	}
	config.MinConns, config.MinIdleConns = 0, 0
	theirs := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		if theirs != nil { // it may set handlers too
			err = theirs(ctx, c)
		}
		edit(handlers{&c.OnNotice, &c.OnNotification, &c.BuildContextWatcherHandler})
		return err
	}
	return pgxpool.NewWithConfig(ctx, config)
}

// connect opens a connection that belongs to no pool, as those of [clonePool] are opened.
func (s *Store) connect(ctx context.Context, edit func(handlers)) (*pgx.Conn, error) {
	pool, err := clonePool(ctx, s.pool, edit)
	if err != nil {
		return nil, err
	}
	defer closePool(pool)
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return conn.Hijack(), nil
}

// acquire returns a connection of the Store's pool, or a new one if that is closed. The caller's
// pool would not do, because its connections do not report canceled waits.
func (s *Store) acquire(ctx context.Context) (_ *pgx.Conn, release func(), _ error) {
	if own := s.own.Load(); own != nil {
		conn, err := own.Acquire(ctx)
		if err == nil {
			return conn.Conn(), conn.Release, nil
		}
		if s.own.Load() != nil {
			return nil, nil, err
		}
	}
	conn, err := s.connect(ctx, noteCanceledWaits)
	return conn, func() { closeConn(conn) }, err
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

// closePool waits only briefly, because a pool waits for calls in progress, and up to 15
// seconds for a server that does not respond.
func closePool(pool *pgxpool.Pool) {
	closed := make(chan struct{})
	go func() { // exits with the last connection
		pool.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(outcome.CloseTimeout):
	}
}

func closeConn(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), outcome.CloseTimeout)
	defer cancel()
	_ = conn.Close(ctx)
}

// withMode returns the arguments for a statement on conn. Unless the Store is known to talk to the
// server itself, they replace a mode that prepares a statement in one transaction and runs it in
// another. A pooler may give those to different sessions.
func (s *Store) withMode(conn *pgx.Conn, args []any) []any {
	if s.direct {
		return args
	}
	mode := conn.Config().DefaultQueryExecMode
	if mode == pgx.QueryExecModeCacheStatement || mode == pgx.QueryExecModeDescribeExec {
		mode = pgx.QueryExecModeExec
	}
	return append([]any{mode}, args...)
}
