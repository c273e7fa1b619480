package adapter

import (
	"cmp"
	"context"
	"math"
	"net"
	"os"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// An advisory lock has no lease: it is free when the server sees its connection end. The holder pings the
// connection every renew_every, and closes it if a ping gets no reply for a ttl.
//
// A lock of this adapter is the function that releases it.
func pgAdvisoryAdapter(defaults bool) lockproof.Adapter[func() error] {
	var pool *pgxpool.Pool
	return lockproof.Adapter[func() error]{
		Name: "pg_advisory_lock with pgx", Lease: "connection", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			pool, err = connectPostgres(env, defaults)
			return err
		},
		Disconnect: func() { pool.Close() },
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (func() error, error) {
			return advisoryLock(ctx, pool, call, "SELECT pg_try_advisory_lock(hashtextextended($1, 0))")
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (func() error, error) {
			return advisoryLock(ctx, pool, call, "SELECT true FROM pg_advisory_lock(hashtextextended($1, 0))")
		},
		Release: func(_ context.Context, unlock func() error) error { return unlock() },
	}
}

// connectPostgres returns a pool of unlimited size that has a connection through the proxy.
func connectPostgres(env lockproof.Env, defaults bool) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(cmp.Or(os.Getenv(local.PostgresVariable), "postgres://"+env.Address+"/postgres?sslmode=disable"))
	if err != nil {
		return nil, err
	}
	config.MaxConns, config.ConnConfig.User, config.ConnConfig.Password = math.MaxInt32, env.User, env.Password
	config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", env.Address)
	}
	if !defaults {
		// The pool would ping a connection that was idle for a second, which adds a round trip to some acquires.
		config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	}
	ctx, cancel := context.WithTimeout(context.Background(), env.TTL)
	defer cancel()
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return nil, err
	}
	if err := pool.Ping(ctx); err != nil {
		pool.Close()
		return nil, err
	}
	return pool, nil
}

// advisoryLock runs a query that reports whether it acquired the lock. Each lock needs a connection of
// its own, because advisory locks are reentrant within one.
func advisoryLock(ctx context.Context, pool *pgxpool.Pool, call *lockproof.Call, query string) (unlock func() error, err error) {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	// done returns the connection to the pool. After an error it may hold the lock, so it is closed.
	done := func(err error) {
		if err != nil {
			_ = conn.Conn().Close(context.Background()) // err is the one to report
		}
		conn.Release()
	}
	var held bool
	if err := conn.QueryRow(ctx, query, call.Key).Scan(&held); err != nil || !held {
		done(err)
		return nil, cmp.Or(err, lockproof.ErrHeld)
	}
	stop := renewEvery(call, func(ctx context.Context) error {
		err := conn.Ping(ctx)
		if conn.Conn().IsClosed() {
			return lockproof.ErrLost
		}
		return err
	})
	return sync.OnceValue(func() error {
		stop()
		err := conn.QueryRow(context.Background(), "SELECT pg_advisory_unlock(hashtextextended($1, 0))", call.Key).Scan(&held)
		done(err)
		if err == nil && !held {
			return lockproof.ErrLost
		}
		return err
	}), nil
}
