package sim

import (
	"errors"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// send lets m leave the process a moment later. Messages keep their order: each departure is
// that of the first one, whichever it was scheduled for.
func (c *Conn) send(m *message) {
	m.call.node = c.node
	c.unsent = append(c.unsent, m)
	c.node.after(c.node.w.departureDelay(), c.depart)
}

// depart lets the first message leave, unless the process was stopped before, or has died.
func (c *Conn) depart() {
	n := c.node
	if len(c.unsent) == 0 {
		return
	}
	m := c.unsent[0]
	if c.request && len(n.aims) > 0 && n.stopped == 0 && !m.call.considered {
		m.call.considered = true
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
		if c.request {
			n.reach(&m.call, fault.Sent)
		} else if c.peer.node.reach(&m.call, fault.Applied); c.err != nil && !errors.Is(c.err, ErrConnClosed) {
			return
		}
		c.travel(m)
	}
}

// travel puts m on its way, or breaks the connection if it is lost.
func (c *Conn) travel(m *message) {
	if c.torn {
		return
	}
	w, l := c.node.w, c.link
	lose := l.by[m.call.kind.class()].loseReply
	count, transit := &w.counters.LostReplies, l.back
	if c.request {
		lose = l.by[m.call.kind.class()].loseRequest
		count, transit = &w.counters.LostRequests, l.there
	}
	if m.kind == messageData && (m.call.lost || w.perMille(w.loss, lose)) {
		*count++
		c.breakDown()
		return
	}
	c.arriving = max(c.arriving, w.now+transit(&m.call))
	m.at = c.arriving
	c.flight = append(c.flight, m)
	c.node.after(m.at-w.now, c.arrive)
}

// breakDown resets both ends, each after the time of a message.
func (c *Conn) breakDown() {
	w := c.node.w
	w.counters.BrokenConns++
	for _, end := range [...]*Conn{c, c.peer} {
		end.unsent, end.flight, end.torn = nil, nil, true
		end.node.after(w.oneWay(), func() { end.fail(ErrConnReset) })
	}
}

// cut reports whether a fault keeps messages of this end from arriving.
func (c *Conn) cut() bool {
	if c.node.serves() && c.peer.node.serves() {
		return c.node.isolated > 0 || c.peer.node.isolated > 0
	}
	l := c.link
	return l.holds > 0 || c.node.w.store.down > 0 || c.request && l.cutRequests > 0 || !c.request && l.cutReplies > 0
}

// arrive delivers the messages that are due.
func (c *Conn) arrive() {
	w := c.node.w
	for len(c.flight) > 0 && c.flight[0].at <= w.now {
		if c.cut() {
			if c.blocked < 0 {
				c.blocked = w.now
				w.counters.HeldMessages++
				w.blocked = append(w.blocked, c)
			}
			return
		}
		m := c.flight[0]
		c.flight = c.flight[1:]
		c.deliver(m)
	}
}

// unblock is called when a fault has ended. What it kept back arrives after a hold at once, and
// after a partition when it is sent again.
func (w *World) unblock() {
	kept := w.blocked[:0]
	for _, c := range w.blocked {
		if c.cut() {
			kept = append(kept, c)
			continue
		}
		again := time.Duration(w.choose(w.jitter, uint64(min(w.now-c.blocked, maxRetransmit))+1))
		c.blocked = -1
		c.arriving = max(c.arriving, w.now+again)
		for _, m := range c.flight {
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
		p.answer(int(m.call.incarnation))
		return
	case messageReset:
		p.fail(ErrConnReset)
		return
	case messageAccepted:
		if p.err == nil {
			p.state = connOpen
			p.tell()
		}
		return
	}
	if p.err != nil {
		if m.kind == messageData {
			// Nobody reads this any more.
			c.node.after(c.node.w.oneWay(), func() { c.fail(ErrConnReset) })
		}
		return
	}
	if m.kind == messageEnd {
		p.ended = true
		p.tell()
		return
	}
	if c.request {
		p.last = m.call.kind
	} else if p.node.reach(&m.call, fault.Answered); p.err != nil {
		return
	}
	p.in = append(p.in, m.data...)
	p.tell()
}

// answer is called at the server's end when the client's first message arrives.
func (c *Conn) answer(port int) {
	for _, l := range c.node.listeners {
		if l.port == port {
			c.state, c.ops, c.last = connOpen, l.ops, opTrip
			c.peer.ops = l.ops
			c.node.conns = append(c.node.conns, c)
			c.travel(&message{kind: messageAccepted, call: call{kind: opTrip}})
			l.backlog = append(l.backlog, c)
			l.changed()
			return
		}
	}
	c.state, c.err = connBroken, ErrConnRefused
	c.node.after(c.node.w.oneWay(), func() { c.peer.fail(ErrConnRefused) })
}

// hangUp ends the listeners and connections of a process that has died.
func (n *Node) hangUp() {
	for len(n.listeners) > 0 {
		n.listeners[0].Close()
	}
	conns := n.conns
	n.conns = nil
	for _, c := range conns {
		c.abort()
	}
}
