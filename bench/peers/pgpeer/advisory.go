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

// advisoryClient uses pg_advisory_lock. An advisory lock is reentrant within a connection,
// so each lock gets a connection of its own.
type advisoryClient struct {
	pool     *pgxpool.Pool
	dialer   *adapter.Dialer
	settings subjects.Settings

	mu   sync.Mutex
	held map[*pgxpool.Conn]*adapter.Renewer // the value is nil until the lock is granted
}

func (c *advisoryClient) Crash() { c.dialer.Cut() }

// Close returns the connections still in use, or closing the pool would block.
func (c *advisoryClient) Close() {
	c.dialer.Cut()
	c.mu.Lock()
	for conn, renewer := range c.held {
		if renewer != nil {
			renewer.Stop() // it uses the connection
		}
		conn.Release()
	}
	c.held = nil
	c.mu.Unlock()
	c.pool.Close()
}

// releaseConn returns a connection to the pool, unless Close already has.
func (c *advisoryClient) releaseConn(conn *pgxpool.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, held := c.held[conn]; held {
		delete(c.held, conn)
		conn.Release()
	}
}

// Acquire blocks in the server. If ctx is canceled, pgx closes the connection, which ends
// the wait.
func (c *advisoryClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	conn, err := c.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.held == nil {
		c.held = map[*pgxpool.Conn]*adapter.Renewer{}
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
		c.releaseConn(conn)
		if err == nil {
			err = &lock.HeldError{Name: name}
		}
		return nil, err
	}
	renewer := adapter.StartRenewer(c.settings.TTL, c.settings.RenewEvery, func(ctx context.Context) (bool, error) {
		_, err := conn.Exec(ctx, "SELECT 1")
		return conn.Conn().IsClosed(), err
	})
	c.mu.Lock()
	_, open := c.held[conn]
	if open {
		c.held[conn] = renewer
	}
	c.mu.Unlock()
	if !open { // closed concurrently
		renewer.Stop()
		return nil, lock.ErrClosed
	}
	return &advisoryLease{c: c, conn: conn, name: name, renewer: renewer}, nil
}

type advisoryLease struct {
	c       *advisoryClient
	conn    *pgxpool.Conn
	name    string
	renewer *adapter.Renewer
}

// Token returns 0: an advisory lock has no fencing token.
func (l *advisoryLease) Token() uint64 { return 0 }

// ValidUntil reports no deadline: an advisory lock does not expire.
func (l *advisoryLease) ValidUntil() (time.Duration, bool) { return 0, false }

// Lost returns a context that is canceled when the connection is found closed.
func (l *advisoryLease) Lost() context.Context { return l.renewer.Lost() }

func (l *advisoryLease) Release(ctx context.Context) error {
	l.renewer.Stop()
	defer l.c.releaseConn(l.conn)
	held := false
	if err := l.conn.QueryRow(ctx, "SELECT pg_advisory_unlock(hashtextextended($1, 0))", l.name).Scan(&held); err != nil {
		return err
	}
	if !held {
		return lock.ErrLost
	}
	return nil
}
