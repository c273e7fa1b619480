package connect

import (
	"context"
	"net"
)

// A trackingDialer makes connections, and can close them all at once. That interrupts an SDK
// that waits for a server without a context.
type trackingDialer struct {
	dialer  *net.Dialer
	closing context.Context // done after closeAll
	// closeAll closes the connections in the background, and makes all further dials fail.
	closeAll context.CancelFunc
}

func newTrackingDialer(dialer *net.Dialer) *trackingDialer {
	closing, cancel := context.WithCancel(context.Background())
	return &trackingDialer{dialer: dialer, closing: closing, closeAll: cancel}
}

// Dial is like [net.Dialer.Dial].
func (d *trackingDialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(d.closing, network, address)
}

// DialContext is like [net.Dialer.DialContext].
func (d *trackingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(d.closing, cancel)
	defer stop()
	conn, err := d.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &trackedConn{Conn: conn, forget: context.AfterFunc(d.closing, func() { _ = conn.Close() })}, nil
}

// trackedConn is a connection of a trackingDialer.
type trackedConn struct {
	net.Conn
	forget func() bool // removes the connection from those that closeAll closes
}

// Close implements [net.Conn].
func (c *trackedConn) Close() error {
	c.forget()
	return c.Conn.Close()
}
