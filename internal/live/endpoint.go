package live

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// Endpoint is one listening address of a Proxy. Each incarnation of a client has its own, so that a
// crash can disconnect it. The goroutines of a crashed client keep running in this process, and
// could otherwise reconnect and keep their session, and so the lock, alive.
type Endpoint struct {
	proxy *Proxy
	port  *port
	tls   *Termination // nil if bytes pass as they are

	// Guarded by proxy.mu.
	listener net.Listener // nil while dials are refused, and after the proxy's Close
	closed   bool
}

// NewEndpoint adds an endpoint, which lasts as long as the proxy.
func (p *Proxy) NewEndpoint() (*Endpoint, error) { return p.NewTLSEndpoint(nil) }

// NewTLSEndpoint is like NewEndpoint, but the endpoint terminates TLS if t is not nil.
func (p *Proxy) NewTLSEndpoint(t *Termination) (*Endpoint, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("live: proxy %q: %w", p.config.Name, net.ErrClosed)
	}
	port, listener, err := openPort()
	if err != nil {
		return nil, fmt.Errorf("live: proxy %q: %w", p.config.Name, err)
	}
	d := &Endpoint{proxy: p, port: port, tls: t}
	p.endpoints = append(p.endpoints, d)
	if p.refusals > 0 {
		port.refuse(listener)
	} else {
		d.serve(listener)
	}
	return d, nil
}

// Addr returns the endpoint's address, host:port, which never changes.
func (d *Endpoint) Addr() string { return d.port.address }

// Dial connects to the endpoint, ignoring the given network and address.
func (d *Endpoint) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	d.proxy.mu.Lock()
	closed := d.closed
	d.proxy.mu.Unlock()
	if closed {
		return nil, ErrKilled
	}
	return new(net.Dialer).DialContext(ctx, "tcp", d.port.address)
}

// Close closes the endpoint's connections as a process crash would: the client's side is gone at
// once, and the server sees EOF after everything that was sent before. New connections are reset.
func (d *Endpoint) Close() {
	p := d.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	d.closed = true
	for c := range p.conns {
		if c.endpoint == d {
			c.crashed = true
			abort(c.client)
		}
	}
}

// serve starts the accept loop of a listener, which ends when the listener is closed. proxy.mu must
// be held.
func (d *Endpoint) serve(listener net.Listener) {
	d.listener = listener
	d.proxy.wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err == nil {
				d.accept(client.(*net.TCPConn))
				continue
			}
			if errors.Is(err, net.ErrClosed) {
				return
			}
			time.Sleep(time.Millisecond) // out of file descriptors; wait until some are free
		}
	})
}

// accept starts the goroutine of a connection, which ends after conn.reset or when both
// streams have ended.
func (d *Endpoint) accept(client *net.TCPConn) {
	p := d.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	c := &conn{proxy: p, endpoint: d, client: client}
	if log := p.config.Log; log != nil {
		c.decoder = log.NewConn(p.config.Client, p.config.Server)
	}
	for dir := range directions {
		c.queues[dir] = newLine()
	}
	c.ctx, c.end = context.WithCancel(context.Background())
	if d.listener == nil || d.closed {
		c.reset()
		return
	}
	p.counts.Accepted++
	p.conns[c] = struct{}{}
	p.wg.Go(c.run)
}
