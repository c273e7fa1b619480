package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Errors of a Conn.
var (
	// ErrNotReady: nothing can be read or written now. The function given to OnChange is
	// called when that changes.
	ErrNotReady = errors.New("sim: the connection is not ready")
	// ErrConnRefused: nobody listens there.
	ErrConnRefused = errors.New("sim: connection refused")
	// ErrConnReset: the connection broke, or the other process has died.
	ErrConnReset = errors.New("sim: connection reset")
	// ErrConnClosed: this end was closed.
	ErrConnClosed = errors.New("sim: the connection is closed")
)

// connWindow is how many bytes can be written before the other end has read some.
const connWindow = 256 << 10

// maxRetransmit is the longest time after a partition in which what was written meanwhile is
// sent again. A real TCP may take as long as the partition has lasted.
const maxRetransmit = time.Second

// Conn is one end of a connection between the processes of two nodes: a stream of bytes
// each way, which arrives whole and in order or not at all, like TCP. No method blocks.
//
// The faults of the client's link affect every message, which is what one Write has written:
//
//	latency, jitter          it arrives later, and all that follow it do
//	partition, hold          it arrives when the fault is over
//	lose-request, -reply     the connection breaks instead: nothing else loses part of a stream
//	crash of a process       the other end is reset, after what had been sent before
type Conn struct {
	node    *Node
	peer    *Conn // nil while dialing
	link    *link // the client's
	request bool  // this is the client's end
	state   connState
	err     error
	changed func()
	ops     func(request []byte) fault.Ops

	in       []byte
	ended    bool // nothing more will arrive
	closed   bool // by this end's process
	torn     bool // a message was lost: no later one may arrive
	unread   int  // bytes written that the other end has not read
	unsent   []*message
	flight   []*message
	arriving time.Duration // no message may arrive before this one
	blocked  time.Duration // since when the first of flight waits for the end of a fault; -1: it does not
	last     opKind        // of the last request that arrived here, to which the next message replies
}

type connState uint8

const (
	connDialing connState = iota
	connOpen
	connBroken
)

type messageKind uint8

const (
	messageDial messageKind = iota
	messageAccepted
	messageData
	messageEnd
	messageReset
)

// message is what travels on a connection. Its call tells the faults what it is.
type message struct {
	kind messageKind
	data []byte
	at   time.Duration
	call call
}

// Listener accepts the connections to one port of a node, until its process dies.
type Listener struct {
	node    *Node
	port    int
	ops     func(request []byte) fault.Ops
	backlog []*Conn
	changed func()
}

// Listen lets the node's process accept connections to port. ops, if not nil, tells what the
// first request in some bytes from a client is, for faults that affect only reads or only
// writes. changed is called when there is a connection to accept.
func (n *Node) Listen(port int, ops func(request []byte) fault.Ops, changed func()) (*Listener, error) {
	if n.Listening(port) {
		return nil, fmt.Errorf("sim: somebody listens on port %d of %s", port, n)
	}
	l := &Listener{node: n, port: port, ops: ops, changed: changed}
	n.listeners = append(n.listeners, l)
	return l, nil
}

// Listening reports whether the node's process accepts connections to port.
func (n *Node) Listening(port int) bool {
	return slices.ContainsFunc(n.listeners, func(l *Listener) bool { return l.port == port })
}

// Accept returns the next connection, or nil if there is none.
func (l *Listener) Accept() *Conn {
	if len(l.backlog) == 0 {
		return nil
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c
}

// Pending reports whether Accept would return a connection.
func (l *Listener) Pending() bool { return len(l.backlog) > 0 }

// Close frees the port. Connections that were not accepted are reset.
func (l *Listener) Close() {
	l.node.listeners = slices.DeleteFunc(l.node.listeners, func(other *Listener) bool { return other == l })
	for _, c := range l.backlog {
		c.abort()
	}
	l.backlog = nil
}

// Dial connects the node's process to a port of a server. The connection can be used at
// once, but until it is established every Read and Write returns ErrNotReady.
func (n *Node) Dial(server *Node, port int) *Conn {
	c := &Conn{node: n, link: &n.link, request: true, blocked: -1}
	c.peer = &Conn{node: server, link: &n.link, peer: c, blocked: -1}
	n.conns = append(n.conns, c)
	n.w.counters.Dials++
	c.send(&message{kind: messageDial, call: call{kind: opTrip, incarnation: uint64(port)}})
	return c
}

// OnChange sets a function that is called whenever the results of Readable, Writable or Err
// may have changed.
func (c *Conn) OnChange(f func()) { c.changed = f }

func (c *Conn) tell() {
	if c.changed != nil {
		c.changed()
	}
}

// Err returns what broke the connection, or nil.
func (c *Conn) Err() error { return c.err }

// Readable reports whether Read would return anything but ErrNotReady.
func (c *Conn) Readable() bool { return len(c.in) > 0 || c.ended || c.err != nil }

// Writable reports whether Write would return anything but ErrNotReady.
func (c *Conn) Writable() bool {
	return c.err != nil || c.state == connOpen && c.unread < connWindow
}

// Read reads up to len(b) bytes. At the end of the stream it returns 0 and no error.
func (c *Conn) Read(b []byte) (int, error) {
	switch {
	case len(c.in) > 0:
	case c.err != nil:
		return 0, c.err
	case c.ended || len(b) == 0 && c.state == connOpen:
		return 0, nil
	default:
		return 0, ErrNotReady
	}
	n := copy(b, c.in)
	if c.in = c.in[n:]; len(c.in) == 0 {
		c.in = nil
	}
	c.peer.unread -= n
	c.peer.tell()
	return n, nil
}

// Write writes as much of b as there is room for. It makes a copy.
func (c *Conn) Write(b []byte) (int, error) {
	switch {
	case c.err != nil:
		return 0, c.err
	case !c.Writable():
		return 0, ErrNotReady
	case len(b) == 0:
		return 0, nil
	}
	n := min(len(b), connWindow-c.unread)
	c.unread += n
	m := &message{kind: messageData, data: slices.Clone(b[:n]), call: call{kind: c.kindOf(b[:n])}}
	c.node.w.counters.Messages++
	if c.request && !c.node.serves() && c.ops != nil && m.call.kind != opWait {
		c.node.w.counters.StoreOps++
	}
	c.node.w.AddToHash(m.data)
	c.send(m)
	return n, nil
}

// kindOf returns the kind of request that b is for the faults, or that it replies to.
func (c *Conn) kindOf(b []byte) opKind {
	if !c.request {
		return c.last
	}
	if c.ops != nil {
		switch c.ops(b) {
		case fault.Reads:
			return opGet
		case fault.Waits:
			return opWait
		}
	}
	return opPut
}

// Close closes this end. What was written before still arrives.
func (c *Conn) Close() {
	if c.closed {
		return
	}
	c.CloseWrite()
	c.closed = true
	c.in = nil
	if c.err == nil {
		c.err = ErrConnClosed
	}
	c.forget()
}

// CloseWrite ends the stream to the other end.
func (c *Conn) CloseWrite() {
	if c.err == nil {
		c.send(&message{kind: messageEnd, call: call{kind: opTrip}})
	}
}

// forget removes an end that its process has closed from its node's list.
func (c *Conn) forget() {
	c.node.conns = slices.DeleteFunc(c.node.conns, func(other *Conn) bool { return other == c })
}

// fail breaks this end.
func (c *Conn) fail(err error) {
	if c.err != nil {
		return
	}
	c.state, c.err, c.unsent, c.in = connBroken, err, nil, nil
	c.tell()
}

// abort resets the connection because this end's process has died or gives it up.
func (c *Conn) abort() {
	c.unsent = nil
	if c.err == nil {
		c.state, c.err = connBroken, ErrConnReset
		// A message that is leaving at this very moment goes first.
		c.node.after(0, func() { c.travel(&message{kind: messageReset, call: call{kind: opTrip}}) })
	}
	c.closed = true
}

// after calls f after d, at the earliest in the next nanosecond.
func (n *Node) after(d time.Duration, f func()) {
	ev := n.w.newEvent(evConn, n)
	ev.f = f
	n.w.queue.push(n.w.now+max(1, d), ev)
}
