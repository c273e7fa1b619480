package nats

import (
	"context"
	"fmt"
	"sync"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// connection tracks whether messages would be sent immediately. While the client
// library reconnects, all of its methods, including Status, block on the DNS
// lookup, the dial and the server's greeting. Status is therefore called in a
// goroutine, and only after a change. Requests use outcome.UntilDone for the same reason.
type connection struct {
	conn    *natsgo.Conn
	changes chan natsgo.Status // closed by Store.Close; any receive invalidates connected

	mu         sync.Mutex
	generation int  // incremented for each status change
	connected  bool // conn reported CONNECTED in this generation
}

func newConnection(conn *natsgo.Conn) *connection {
	return &connection{conn: conn, changes: conn.StatusChanged(natsgo.DISCONNECTED, natsgo.CLOSED, natsgo.RECONNECTING,
		natsgo.CONNECTING, natsgo.DRAINING_SUBS, natsgo.DRAINING_PUBS)}
}

// cached reports whether the connection was up at the last check and has not
// changed since.
func (c *connection) cached() (connected bool, generation int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		select {
		case _, open := <-c.changes:
			c.generation++
			c.connected = false
			if open {
				continue
			}
		default:
		}
		return c.connected, c.generation
	}
}

// check returns nil if a message would be sent immediately. Otherwise the client
// library would buffer it and send it after the call has failed.
func (c *connection) check(ctx context.Context) error {
	connected, generation := c.cached()
	if connected {
		return nil
	}
	status, err := outcome.UntilDone(ctx, func() (natsgo.Status, error) { return c.conn.Status(), nil })
	if err != nil {
		return fmt.Errorf("%w: still connecting: %w", lock.ErrUnavailable, lock.CauseOf(ctx))
	}
	switch status {
	case natsgo.CONNECTED:
		c.mu.Lock()
		c.connected = c.generation == generation
		c.mu.Unlock()
		return nil
	case natsgo.DRAINING_SUBS:
		return nil
	case natsgo.CLOSED, natsgo.DRAINING_PUBS:
		return fmt.Errorf("%w: %w", lock.ErrRefused, natsgo.ErrConnectionClosed)
	default:
		return fmt.Errorf("%w: the connection is %s", lock.ErrUnavailable, status)
	}
}
