package backendtest

import (
	"context"
	"net"
	"sync"
)

// A direction is one of the two ways in which bytes travel. The proxy knows no protocol, so it takes what one read
// returns for one request or one reply.
type direction int

const (
	request direction = iota
	reply
)

// A trap stops a proxy in the middle of its traffic.
type trap struct {
	direction direction
	skip      int                // how many requests or replies pass before the one that is hit
	passes    func(size int) int // how many bytes of that one pass
}

// A proxy forwards connections to a server until it is frozen. From then on the connections that it has carry nothing,
// but new ones work. The proxy of the probes cannot serve here, because its faults hit whole requests and replies.
type proxy struct {
	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup
	// sprung is closed once the trap has frozen the proxy.
	sprung chan struct{}

	mu    sync.Mutex
	links []*link
	trap  *trap
	// passed counts the requests and replies since the proxy was last armed or frozen.
	passed [2]int
	// relapsing makes the proxy close a connection in place of each reply.
	relapsing bool
}

// A link is one connection through a proxy. The mutex of the proxy guards frozen and held.
type link struct {
	client, server net.Conn
	frozen         bool
	held           []byte // what the client has sent, and the server has not received
}

func newProxy(ctx context.Context, server string) (*proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &proxy{listener: listener, cancel: cancel, sprung: make(chan struct{})}
	p.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.serve(ctx, client, server) })
		}
	})
	return p, nil
}

// close closes all connections, and waits for the goroutines. It may be called again.
func (p *proxy) close() {
	_ = p.listener.Close()
	p.cancel()
	p.running.Wait()
}

// serve forwards one connection. It is closed when ctx ends, at the latest.
func (p *proxy) serve(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	l := &link{client: client, server: server}
	p.mu.Lock()
	p.links = append(p.links, l)
	p.mu.Unlock()
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	p.running.Go(func() { p.forward(l, request, client, server, hangUp) })
	p.running.Go(func() { p.forward(l, reply, server, client, hangUp) })
	<-ctx.Done()
}

// forward copies one direction of l. When that ends, it calls hangUp, unless l is frozen.
func (p *proxy) forward(l *link, d direction, from, to net.Conn, hangUp func()) {
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		if err != nil {
			break
		}
		n, hit := p.admit(l, d, buffer[:n])
		if n > 0 {
			_, _ = to.Write(buffer[:n]) // the other direction notices a broken connection
		}
		if hit {
			close(p.sprung)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !l.frozen {
		hangUp()
	}
}

// admit returns how many bytes of data may pass, and whether they have sprung the trap.
func (p *proxy) admit(l *link, d direction, data []byte) (n int, hit bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case l.frozen:
	case p.relapsing && d == reply:
		_ = l.client.Close()
	case p.trap != nil && p.trap.direction == d && p.trap.skip == p.passed[d]:
		n, hit = p.trap.passes(len(data)), true
		p.freezeLocked()
	default:
		p.passed[d]++
		return len(data), false
	}
	if d == request {
		l.held = append(l.held, data[n:]...)
	}
	return n, hit
}

// arm sets a trap, which may be nil, and starts to count anew.
func (p *proxy) arm(t *trap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trap, p.passed = t, [2]int{}
}

// count returns how many requests or replies have passed since the proxy was last armed or frozen.
func (p *proxy) count(d direction) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.passed[d]
}

// freeze freezes the proxy now, without a trap.
func (p *proxy) freeze() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.freezeLocked()
}

func (p *proxy) freezeLocked() {
	p.trap, p.passed = nil, [2]int{}
	for _, l := range p.links {
		l.frozen = true
	}
}

// eachFrozen calls f with each frozen link.
func (p *proxy) eachFrozen(f func(*link)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		if l.frozen {
			f(l)
		}
	}
}

// An ending is what a client sees of its frozen connections. Its text completes "the connection ...".
type ending string

const (
	closed   ending = "was closed"
	reset    ending = "was reset"
	hung     ending = "hung"
	relapses ending = "was closed, as was each new one,"
	down     ending = "was closed, with no way to reconnect,"
)

// end shows the client how its frozen connections end. The server notices nothing yet.
func (p *proxy) end(how ending) {
	p.mu.Lock()
	p.relapsing = how == relapses
	p.mu.Unlock()
	if how == down {
		_ = p.listener.Close()
	}
	p.eachFrozen(func(l *link) {
		if how == reset {
			_ = l.client.(*net.TCPConn).SetLinger(0)
		}
		if how != hung {
			_ = l.client.Close()
		}
	})
}

// deliver gives the server the requests that were held, as a slow network would.
func (p *proxy) deliver() {
	p.eachFrozen(func(l *link) { _, _ = l.server.Write(l.held) })
}
