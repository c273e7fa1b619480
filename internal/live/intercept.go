package live

import (
	"bytes"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// Protocol is the wire protocol of a server, as far as faults depend on it. The empty Protocol stands for any other.
type Protocol string

// The protocols.
const (
	HTTP1 Protocol = "http/1.1"
	NATS  Protocol = "nats"
	TLS   Protocol = "tls" // any encrypted protocol
	// MySQL is only for a temporary server, because the proxy does not verify its certificate.
	MySQL Protocol = "mysql"
)

// Repeats reports whether a proxy can deliver a request of the protocol twice.
func (p Protocol) Repeats() bool { return p == HTTP1 || p == NATS }

// lingerTime is how long after a delayed request the server learns that its client has gone. A server
// may abandon the requests of a closed connection.
const lingerTime = 100 * time.Millisecond

// httpLingerTime replaces lingerTime for HTTP/1 in a race, whose outcome must not depend on how busy the server is.
// No lock ends with such a connection, so the server can learn of its end late.
const httpLingerTime = 10 * time.Second

// stopTime is how long a process may need to stop. After that, the reply to a paused client waits in its
// socket, and not in the proxy, where it would race with the client's timeout once the pause ends.
const stopTime = 100 * time.Millisecond

// frames logs the requests or replies in the next bytes of one direction, and returns those that are
// complete. If the stream is over it also returns the rest. Without a log, b is one frame.
func (c *conn) frames(dir Direction, b []byte, over bool) (frames []wire.Frame) {
	if c.decoder == nil {
		if len(b) == 0 {
			return nil
		}
		return []wire.Frame{{Bytes: b}}
	}
	decode := c.decoder.FromClient
	if dir == Replies {
		decode = c.decoder.FromServer
	}
	if len(b) > 0 {
		frames = decode(b)
		c.checkProtocol(dir)
	}
	if over {
		frames = append(frames, decode(nil)...)
	}
	return frames
}

func (c *conn) speaks(p Protocol) bool { return c.decoder.Protocol() == string(p) }

// checkProtocol records an error if the connection has stopped following a protocol that faults rely on. A race
// needs none, since it notices by itself that a fault has not fired.
func (c *conn) checkProtocol(dir Direction) {
	if want := c.proxy.config.Protocol; c.proxy.tap.race == nil && want.Repeats() && !c.speaks("") && !c.speaks(want) {
		c.proxy.recordProtocolError(fmt.Errorf("live: %s do not follow the protocol %s, which faults rely on: they are %s", dir, want, c.decoder.Protocol()))
	}
}

// fire fires the faults that wait for a chunk: those that do so when it is sent, or else those that wait for its turn.
func (c *conn) fire(dir Direction, next *chunk, whenSent bool) {
	can := func(in *injection) (ok bool) {
		if in.fate == answered {
			next.reply, ok = in.reply(c.decoder, next.id)
			return ok
		}
		return in.fate != repeated || Protocol(c.decoder.Protocol()).Repeats() && c.decoder.Separable(next.id)
	}
	// A client may die as soon as a fault has fired. So mark a request as held before that.
	prepare := func(in *injection) bool {
		fires := can(in)
		if fires && in.holds && dir == Requests {
			c.proxy.mu.Lock()
			c.lingers = true
			c.proxy.mu.Unlock()
		}
		return fires
	}
	next.faults = append(next.faults, c.proxy.tap.reach(next.id, dir, whenSent, prepare)...)
}

// intercept applies to a chunk, whose turn has come, the faults that fire at it. It returns false
// if the chunk is lost, and with it the rest of the stream.
func (c *conn) intercept(dir Direction, next *chunk) bool {
	c.fire(dir, next, false)
	for _, in := range next.faults {
		if in.holds && !c.hold(dir, in) {
			return false
		}
		switch in.fate {
		case repeated:
			c.decoder.Repeat(next.id)
			next.bytes = bytes.Repeat(next.bytes, 2)
		case answered:
			c.respond(next.id, next.reply)
			next.bytes, next.id = c.decoder.Withdraw(next.bytes), 0
		case reset:
			next.bytes, next.end = nil, aborted
		case lost:
			return c.lose(next, in)
		case cutOff:
			c.cut(dir)
			return false
		case muted:
			c.muted[dir] = true
		}
	}
	if c.muted[dir] {
		next.bytes = nil
	}
	if dir == Requests && next.end != notEnded {
		sleepUntil(c.ctx, c.lingerUntil)
	}
	return true
}

// lose drops a message, and reports whether its stream goes on. Only NATS, which delivers at most once, can lose
// messages from a connection that works, which it does at random and in a race.
func (c *conn) lose(next *chunk, in *injection) bool {
	if (in.Chance > 0 || c.proxy.tap.race != nil) && c.speaks(NATS) {
		c.decoder.Drop(next.id)
		next.bytes = nil
		return true
	}
	in.onEnd(func() {
		c.proxy.mu.Lock()
		defer c.proxy.mu.Unlock()
		c.reset()
	})
	return false
}

// hold waits until the fault t ends, or has paused the receiver. It returns false if the chunk that it held is lost after all.
func (c *conn) hold(dir Direction, t *injection) bool {
	if dir == Requests {
		linger := lingerTime
		if c.proxy.tap.race != nil && c.speaks(HTTP1) {
			linger = httpLingerTime
		}
		defer func() { c.lingerUntil = time.Now().Add(linger) }()
	}
	var stopped <-chan time.Time
	if dir == Replies && t.Effect == fault.Pause {
		stopped = time.After(stopTime)
	}
	select {
	case <-t.ended:
	case <-stopped:
	case <-c.ctx.Done():
	}
	return c.arrive(dir, time.Time{})
}

// cut breaks one direction at a partition that has just begun, even if it has already been healed.
func (c *conn) cut(dir Direction) {
	p := c.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	c.broken[dir] = true
	p.resetBroken()
}

// logDelivery records that a chunk is about to be passed to its receiver.
func (c *conn) logDelivery(dir Direction, id wire.ID) {
	switch log := c.proxy.config.Log; {
	case id == 0:
	case dir == Requests:
		log.Delivered(id)
	case !c.clientGone.Load():
		log.Answered(id)
	}
}
