package pgpeer

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// advisoryClient locks with pg_advisory_lock (PostgreSQL, "Advisory Locks"). A lock belongs
// to a connection, and may be taken again on the same one, so that each has its own.
type advisoryClient struct {
	pool     *pgxpool.Pool
	line     *adapter.Line
	settings subjects.Settings

	mu   sync.Mutex
	held map[*pgxpool.Conn]*adapter.Keeper // nil while its lock is not granted
}

func (c *advisoryClient) Crash() { c.line.Cut() }

// Close gives back what a crashed client still holds, for which the pool would wait.
func (c *advisoryClient) Close() {
	c.line.Cut()
	c.mu.Lock()
	for conn, keeper := range c.held {
		if keeper != nil {
			keeper.Stop() // it uses the connection
		}
		conn.Release()
	}
	c.held = nil
	c.mu.Unlock()
	c.pool.Close()
}

// giveBack releases a connection, unless Close has done it.
func (c *advisoryClient) giveBack(conn *pgxpool.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, held := c.held[conn]; held {
		delete(c.held, conn)
		conn.Release()
	}
}

// Acquire waits in the server. If ctx ends first, pgx closes the connection, and with it
// the wait.
func (c *advisoryClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	conn, err := c.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.held == nil {
		c.held = map[*pgxpool.Conn]*adapter.Keeper{}
	}
	c.held[conn] = nil
	c.mu.Unlock()
	held := true
	if o.Try {
		err = conn.QueryRow(ctx, "SELECT pg_try_advisory_lock(hashtextextended($1, 0))", name).Scan(&held)
	} else {
		_, err = conn.Exec(ctx, "SELECT pg_advisory_lock(hashtextextended($1, 0))", name)
	}
	if err != nil || !held {
		c.giveBack(conn)
		if err == nil {
			err = &lock.HeldError{Name: name}
		}
		return nil, err
	}
	keeper := adapter.Keep(c.settings.TTL, c.settings.RenewEvery, func(ctx context.Context) (bool, error) {
		_, err := conn.Exec(ctx, "SELECT 1")
		return conn.Conn().IsClosed(), err
	})
	c.mu.Lock()
	_, open := c.held[conn]
	if open {
		c.held[conn] = keeper
	}
	c.mu.Unlock()
	if !open { // by Close, meanwhile
		keeper.Stop()
		return nil, lock.ErrClosed
	}
	return &advisoryLease{c: c, conn: conn, name: name, keeper: keeper}, nil
}

type advisoryLease struct {
	c      *advisoryClient
	conn   *pgxpool.Conn
	name   string
	keeper *adapter.Keeper
}

// Token: an advisory lock has none.
func (l *advisoryLease) Token() uint64 { return 0 }

// ValidUntil: it has no end.
func (l *advisoryLease) ValidUntil() (time.Duration, bool) { return 0, false }

// Lost ends when the connection is found to be closed.
func (l *advisoryLease) Lost() context.Context { return l.keeper.Lost() }

func (l *advisoryLease) Release(ctx context.Context) error {
	l.keeper.Stop()
	defer l.c.giveBack(l.conn)
	held := false
	if err := l.conn.QueryRow(ctx, "SELECT pg_advisory_unlock(hashtextextended($1, 0))", l.name).Scan(&held); err != nil {
		return err
	}
	if !held {
		return lock.ErrLost
	}
	return nil
}
