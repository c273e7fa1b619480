package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// Errors of a Conn.
var (
	// ErrNotReady means that the call would block. The OnChange callback runs when that changes.
	ErrNotReady = errors.New("sim: the connection is not ready")
	// ErrConnRefused means that nothing is listening on the port.
	ErrConnRefused = errors.New("sim: connection refused")
	// ErrConnReset means that the connection broke or the peer crashed.
	ErrConnReset = errors.New("sim: connection reset")
	// ErrConnClosed means that this end was closed.
	ErrConnClosed = errors.New("sim: the connection is closed")
)

// connWindow is the maximum number of bytes written but not yet read.
const connWindow = 256 << 10

// maxRetransmit bounds the retransmission delay after a partition. Real TCP may take as long as the
// partition lasted.
const maxRetransmit = time.Second

// Conn is one end of a TCP-like connection between two nodes: a reliable, ordered byte stream in
// each direction. No method blocks.
//
// Each Write is one message, and is subject to the faults of the client's link:
//
//	latency, jitter          it and all later messages are delayed
//	partition, hold          it arrives after the fault ends
//	lose-request, -reply     the connection is reset, since a stream cannot have gaps
//	crash of a process       the peer is reset after receiving what was already sent
type Conn struct {
	node     *Node
	peer     *Conn // nil while dialing
	link     *link // the client's
	isClient bool  // this is the client's end
	state    connState
	err      error
	changed  func()
	classify func(request []byte) fault.Ops

	in          []byte
	ended       bool // nothing more will arrive
	closed      bool // by this end's process
	lostMessage bool // a message was lost, so no later one may arrive
	unread      int  // bytes written that the other end has not read
	unsent      []*message
	inFlight    []*message
	arriving    time.Duration // earliest arrival time of the next message
	blocked     time.Duration // when a fault began to block inFlight, or -1
	last        opKind        // kind of the last request received, which the next message replies to
	framer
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

// message is one unit of data or control on a connection. Its call classifies it for faults.
type message struct {
	kind messageKind
	data []byte
	at   time.Duration
	call call
	// requests are the logged requests that data completes, or whose replies it completes.
	requests []wire.ID
}

// Listener accepts the connections to one port of a node, until its process crashes.
type Listener struct {
	node     *Node
	port     int
	classify func(request []byte) fault.Ops
	backlog  []*Conn
	changed  func()
}

// Listen listens on port. classify, if not nil, returns the class of the first request in some
// bytes from a client, for faults that select reads or writes. changed is called when there is a
// connection to accept.
func (n *Node) Listen(port int, ops func(request []byte) fault.Ops, changed func()) (*Listener, error) {
	if n.Listening(port) {
		return nil, fmt.Errorf("sim: port %d of %s is already in use", port, n)
	}
	l := &Listener{node: n, port: port, classify: ops, changed: changed}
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
	l.node.listeners = without(l.node.listeners, l)
	for _, c := range l.backlog {
		c.abort()
	}
	l.backlog = nil
}

// Dial connects the node's process to a port of a server. The connection can be used at
// once, but until it is established every Read and Write returns ErrNotReady.
func (n *Node) Dial(server *Node, port int) *Conn {
	c := &Conn{node: n, link: &n.link, isClient: true, blocked: -1}
	c.peer = &Conn{node: server, link: &n.link, peer: c, blocked: -1}
	if log := n.w.log; log != nil && !n.isServer() {
		c.decoder = log.NewConn(n.index, server.index-n.w.config.Clients)
		c.peer.decoder = c.decoder
	}
	n.conns = append(n.conns, c)
	n.w.counters.Dials++
	c.send(&message{kind: messageDial, call: call{kind: opTrip, incarnation: uint64(port)}})
	return c
}

// OnChange sets a function that is called whenever the results of Readable, Writable or Err
// may have changed.
func (c *Conn) OnChange(f func()) { c.changed = f }

func (c *Conn) notify() {
	if c.changed != nil {
		c.changed()
	}
}

// Err returns the error that broke the connection, or nil.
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
	c.in = c.in[n:]
	if len(c.in) == 0 {
		c.in = nil
	}
	c.peer.unread -= n
	c.peer.notify()
	return n, nil
}

// Write copies as much of b as fits in the window.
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
	if c.isClient && !c.node.isServer() && c.classify != nil && m.call.kind != opWait {
		c.node.w.counters.StoreOps++
	}
	c.node.w.AddToHash(m.data)
	c.send(m)
	return n, nil
}

// kindOf classifies b for faults: as a request, or by the request that it replies to.
func (c *Conn) kindOf(b []byte) opKind {
	if !c.isClient {
		return c.last
	}
	if c.classify != nil {
		switch c.classify(b) {
		case fault.Reads:
			return opGet
		case fault.Waits:
			return opWait
		}
	}
	return opPut
}

// Close closes this end. Data already written is still delivered.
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
	c.node.conns = without(c.node.conns, c)
}

// CloseWrite ends the stream to the other end.
func (c *Conn) CloseWrite() {
	if c.err == nil {
		c.send(&message{kind: messageEnd, call: call{kind: opTrip}})
	}
}

// fail breaks this end.
func (c *Conn) fail(err error) {
	if c.err != nil {
		return
	}
	c.state, c.err, c.unsent, c.in = connBroken, err, nil, nil
	c.notify()
}

// abort resets the connection because this end's process has crashed or dropped it.
func (c *Conn) abort() {
	c.unsent = nil
	if c.err == nil {
		c.state, c.err = connBroken, ErrConnReset
		// A message that departs at this instant goes first.
		c.node.after(0, func() { c.transmit(&message{kind: messageReset, call: call{kind: opTrip}}) })
	}
	c.closed = true
}

// after calls f after d, but at least one nanosecond from now.
func (n *Node) after(d time.Duration, f func()) {
	ev := n.w.newEvent(evConn, n)
	ev.f = f
	n.w.queue.push(n.w.now+max(1, d), ev)
}

// send schedules m's departure. Messages stay in order, because each departure event sends the
// oldest unsent message.
func (c *Conn) send(m *message) {
	m.call.node = c.node
	c.unsent = append(c.unsent, m)
	c.node.after(c.node.w.departureDelay(), c.depart)
}

// depart sends the oldest unsent message, unless the process is stopped or has crashed.
func (c *Conn) depart() {
	n := c.node
	if len(c.unsent) == 0 {
		return
	}
	m := c.unsent[0]
	if c.isClient && len(n.armed) > 0 && n.stopped == 0 && !m.call.sawBefore {
		m.call.sawBefore = true
		n.reach(&m.call, fault.Before)
	}
	switch {
	case len(c.unsent) == 0: // it has just crashed
	case n.stopped > 0:
		n.w.counters.HeldRequests++
		ev := n.w.newEvent(evConn, n)
		ev.f = c.depart
		n.undeparted = append(n.undeparted, ev)
	default:
		c.unsent = c.unsent[1:]
		if c.decoder != nil {
			c.decode(m)
		} else {
			c.pass(m)
		}
	}
}

// pass lets the targeted faults see a departing message, and transmits it.
func (c *Conn) pass(m *message) {
	if c.isClient {
		c.node.reach(&m.call, fault.Sent)
	} else {
		c.peer.node.reach(&m.call, fault.Applied)
		if c.err != nil && !errors.Is(c.err, ErrConnClosed) {
			return
		}
	}
	if m.call.hit == "" || !c.intercept(m) {
		c.transmit(m)
	}
}

// transmit puts m in flight, or breaks the connection if m is lost.
func (c *Conn) transmit(m *message) {
	if c.lostMessage {
		return
	}
	if c.held != nil {
		c.held = append(c.held, m)
		return
	}
	w, l := c.node.w, c.link
	lose := l.byClass[m.call.kind.class()].loseReply
	count := &w.counters.LostReplies
	if c.isClient {
		lose = l.byClass[m.call.kind.class()].loseRequest
		count = &w.counters.LostRequests
	}
	if m.kind == messageData && (m.call.lost || w.perMille(w.loss, lose)) {
		*count++
		c.resetBoth()
		return
	}
	c.arriving = max(c.arriving, w.now+l.transit(&m.call))
	m.at = c.arriving
	c.inFlight = append(c.inFlight, m)
	c.node.after(m.at-w.now, c.arrive)
}

// resetBoth resets both ends, each after one network delay.
func (c *Conn) resetBoth() {
	w := c.node.w
	w.counters.BrokenConns++
	for _, end := range [...]*Conn{c, c.peer} {
		end.unsent, end.inFlight, end.lostMessage = nil, nil, true
		end.node.after(w.oneWay(), func() { end.fail(ErrConnReset) })
	}
}

// partitioned reports whether a fault blocks messages from this end.
func (c *Conn) partitioned() bool {
	if c.node.isServer() && c.peer.node.isServer() {
		return c.node.isolated > 0 || c.peer.node.isolated > 0
	}
	l := c.link
	return l.holds > 0 || c.node.w.store.down > 0 || c.isClient && l.cutRequests > 0 || !c.isClient && l.cutReplies > 0
}

// arrive delivers the messages that are due.
func (c *Conn) arrive() {
	w := c.node.w
	for len(c.inFlight) > 0 && c.inFlight[0].at <= w.now {
		if c.partitioned() {
			if c.blocked < 0 {
				c.blocked = w.now
				w.counters.HeldMessages++
				w.blocked = append(w.blocked, c)
			}
			return
		}
		m := c.inFlight[0]
		c.inFlight = c.inFlight[1:]
		c.deliver(m)
	}
}

// unblock is called when a fault ends. Blocked messages arrive after a retransmission delay.
func (w *World) unblock() {
	kept := w.blocked[:0]
	for _, c := range w.blocked {
		if c.partitioned() {
			kept = append(kept, c)
			continue
		}
		again := time.Duration(w.choose(w.jitter, uint64(min(w.now-c.blocked, maxRetransmit))+1))
		c.blocked = -1
		c.arriving = max(c.arriving, w.now+again)
		for _, m := range c.inFlight {
			m.at = max(m.at, c.arriving)
		}
		c.node.after(again, c.arrive)
	}
	clear(w.blocked[len(kept):])
	w.blocked = kept
}

// deliver hands m to the other end.
func (c *Conn) deliver(m *message) {
	p := c.peer
	switch m.kind {
	case messageDial:
		p.handleDial(int(m.call.incarnation))
		return
	case messageReset:
		p.fail(ErrConnReset)
		return
	case messageAccepted:
		if p.err == nil {
			p.state = connOpen
			p.notify()
		}
		return
	}
	if p.err != nil {
		if m.kind == messageData && !p.lingers {
			// The peer has closed its end.
			c.node.after(c.node.w.oneWay(), func() { c.fail(ErrConnReset) })
		}
		return
	}
	if m.kind == messageEnd {
		p.ended = true
		p.notify()
		return
	}
	if c.isClient {
		p.last = m.call.kind
	} else {
		p.node.reach(&m.call, fault.Answered)
		if p.err != nil {
			return
		}
	}
	for _, id := range m.requests {
		if c.isClient {
			c.node.w.log.Delivered(id)
		} else {
			c.node.w.log.Answered(id)
		}
	}
	p.in = append(p.in, m.data...)
	p.notify()
}

// handleDial accepts or refuses a connection at the server's end.
func (c *Conn) handleDial(port int) {
	for _, l := range c.node.listeners {
		if l.port == port {
			c.state, c.classify, c.last = connOpen, l.classify, opTrip
			c.peer.classify = l.classify
			c.node.conns = append(c.node.conns, c)
			c.transmit(&message{kind: messageAccepted, call: call{kind: opTrip}})
			l.backlog = append(l.backlog, c)
			l.changed()
			return
		}
	}
	c.state, c.err = connBroken, ErrConnRefused
	c.node.after(c.node.w.oneWay(), func() { c.peer.fail(ErrConnRefused) })
}

// closeConns closes the listeners and resets the connections of a crashed process.
func (n *Node) closeConns() {
	for len(n.listeners) > 0 {
		n.listeners[0].Close()
	}
	conns := n.conns
	n.conns = nil
	for _, c := range conns {
		c.abort()
	}
}
