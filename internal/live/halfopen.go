package live

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// keepalivePoll is the time between two looks at the sockets of half-open connections. One look is not
// enough, because a socket does not show its keepalive timer while it waits for an acknowledgment.
const keepalivePoll = time.Second

// HalfOpen closes the server's end of every connection and does not tell the client, as when the server's
// host is replaced or a firewall forgets the connection. Bytes in flight are lost. The client gets a reset
// as soon as it sends anything, so a client that only waits for a reply gets none. New connections work.
//
// A TCP keepalive probe would be answered by a reset too, but the proxy never sees one, because its kernel
// answers it. So the proxy looks up which of the client's sockets have keepalive, and resets those. It does
// not wait until their next probe is due, which can take hours.
func (p *Proxy) HalfOpen() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var conns []*conn
	for c := range p.conns {
		if c.server == nil { // not dialled yet, so the server will see a new connection
			continue
		}
		c.halfOpen = true
		c.broken = [directions]bool{true, true}
		abort(c.server)
		conns = append(conns, c)
	}
	if len(conns) > 0 {
		p.wg.Go(func() { resetOnKeepalive(conns) })
	}
}

// resetIfHalfOpen is called when the client has sent something.
func (c *conn) resetIfHalfOpen() {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	if c.halfOpen {
		c.reset()
	}
}

// resetOnKeepalive resets each of the half-open connections whose client has TCP keepalive. It returns when
// all of the connections have ended.
func resetOnKeepalive(conns []*conn) {
	for len(conns) > 0 {
		sockets := keepaliveSockets()
		for _, c := range conns {
			if sockets[peerOf(c.client)] {
				c.resetIfHalfOpen()
			}
		}
		sleepUntil(conns[0].ctx, time.Now().Add(keepalivePoll))
		conns = slices.DeleteFunc(conns, func(c *conn) bool { return c.ctx.Err() != nil })
	}
}

// socketPorts identifies one end of a connection on the loopback interface. The addresses are left out,
// because an IPv6 socket has another form of them than its IPv4 peer.
type socketPorts struct{ local, remote int }

// peerOf returns the other end of c.
func peerOf(c net.Conn) socketPorts {
	return socketPorts{local: c.RemoteAddr().(*net.TCPAddr).Port, remote: c.LocalAddr().(*net.TCPAddr).Port}
}

// keepaliveSockets returns the connected sockets of this host whose keepalive timer is running. It finds
// none on a host that lacks Linux's tables of sockets.
func keepaliveSockets() map[socketPorts]bool {
	const (
		established    = 1 // in the column "st"
		keepaliveTimer = 2 // in the column "tr"
	)
	sockets := map[socketPorts]bool{}
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(path)
		for line := range strings.Lines(string(table)) {
			// A line begins like "7: 0100007F:930F 0100007F:18EB 01 00000000:00000000 02:000005DC".
			var s socketPorts
			var state, timer int
			var unused string
			_, err := fmt.Sscanf(strings.ReplaceAll(line, ":", " "), "%s %s %x %s %x %x %s %s %x",
				&unused, &unused, &s.local, &unused, &s.remote, &state, &unused, &unused, &timer)
			if err == nil && state == established && timer == keepaliveTimer {
				sockets[s] = true
			}
		}
	}
	return sockets
}

// showsKeepalive reports whether keepaliveSockets works on this host. It tries a connection of its own,
// because some sandboxes have the tables but show no timers in them.
var showsKeepalive = sync.OnceValue(func() bool {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return false
	}
	defer func() { _ = listener.Close() }()
	client, err := net.Dial("tcp", listener.Addr().String()) // which turns keepalive on
	if err != nil {
		return false
	}
	defer func() { _ = client.Close() }()
	peer := peerOf(client)
	own := socketPorts{local: peer.remote, remote: peer.local}
	// Look more than once, because a table may omit a socket if others are closed while it is read.
	const looks = 3
	for range looks {
		if keepaliveSockets()[own] {
			return true
		}
	}
	return false
})
