package adapter

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// errCut is returned by a Dialer after Cut.
var errCut = errors.New("the client's connections were cut")

// Dialer tracks the network connections of one client, so that they can be cut. The zero
// value is ready to use.
type Dialer struct {
	mu    sync.Mutex
	isCut bool
	conns map[net.Conn]struct{}
}

// DialContext opens a connection. It fails after Cut.
func (l *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if l.cutOff() {
		return nil, errCut
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isCut {
		_ = conn.Close()
		return nil, errCut
	}
	if l.conns == nil {
		l.conns = make(map[net.Conn]struct{})
	}
	wired := &trackedConn{Conn: conn, dialer: l}
	l.conns[wired] = struct{}{}
	return wired, nil
}

// Dial is DialContext with a timeout of five seconds.
func (l *Dialer) Dial(network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return l.DialContext(ctx, network, address)
}

// Cut closes all connections and refuses new ones. To the server it looks like a killed
// process.
func (l *Dialer) Cut() {
	l.mu.Lock()
	l.isCut = true
	conns := l.conns
	l.conns = nil
	l.mu.Unlock()
	for conn := range conns {
		_ = conn.(*trackedConn).Conn.Close()
	}
}

func (l *Dialer) cutOff() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isCut
}

// trackedConn is a connection that unregisters from its Dialer when closed.
type trackedConn struct {
	net.Conn
	dialer *Dialer
}

func (w *trackedConn) Close() error {
	w.dialer.mu.Lock()
	delete(w.dialer.conns, w)
	w.dialer.mu.Unlock()
	return w.Conn.Close()
}
