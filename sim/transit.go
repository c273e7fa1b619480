package sim

import (
	"errors"
	"time"

	"github.com/lockproof/lockproof/fault"
)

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
		if c.isClient {
			n.reach(&m.call, fault.Sent)
		} else if c.peer.node.reach(&m.call, fault.Applied); c.err != nil && !errors.Is(c.err, ErrConnClosed) {
			return
		}
		c.transmit(m)
	}
}

// transmit puts m in flight, or breaks the connection if m is lost.
func (c *Conn) transmit(m *message) {
	if c.lostMessage {
		return
	}
	w, l := c.node.w, c.link
	lose := l.byClass[m.call.kind.class()].loseReply
	count, transit := &w.counters.LostReplies, l.replyLatency
	if c.isClient {
		lose = l.byClass[m.call.kind.class()].loseRequest
		count, transit = &w.counters.LostRequests, l.requestLatency
	}
	if m.kind == messageData && (m.call.lost || w.perMille(w.loss, lose)) {
		*count++
		c.resetBoth()
		return
	}
	c.arriving = max(c.arriving, w.now+transit(&m.call))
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
		if m.kind == messageData {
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
	} else if p.node.reach(&m.call, fault.Answered); p.err != nil {
		return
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
