package live

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// lingerTime is how long after a delayed request the server learns that its client has gone. A server
// may abandon the requests of a closed connection.
const lingerTime = 100 * time.Millisecond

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
		c.proxy.recordProtocolError(c.exchange.check(dir))
	}
	if over {
		frames = append(frames, decode(nil)...)
	}
	return frames
}

// intercept fires the targeted faults that wait for a chunk, and applies them to it. It returns false
// if the chunk is lost, and with it the rest of the stream.
func (c *conn) intercept(dir Direction, next *chunk) bool {
	p, at := c.proxy, fault.Sent
	if dir == Replies {
		at = fault.Applied
	}
	var rejection []byte
	reject := func(k fault.Kind) (ok bool) {
		switch {
		case len(next.bytes) == 0: // a random fault has taken the request
		case k == fault.TargetedConflict:
			rejection, ok = c.decoder.Conflict(next.id)
		case k == fault.TargetedRetry:
			rejection, ok = c.decoder.Retry(next.id)
		default:
			rejection, ok = c.decoder.Reject(next.id)
		}
		return ok
	}
	for _, t := range p.triggers.reach(next.id, at, reject) {
		switch t.fault.Kind {
		case fault.TargetedDelay, fault.TargetedPause:
			if !c.hold(dir, t) {
				return false
			}
		case fault.TargetedLoseRequest, fault.TargetedLoseReply:
			t.onEnd(func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				c.reset()
			})
			return false
		case fault.TargetedReset:
			next.bytes, next.end = nil, aborted
		case fault.TargetedReject, fault.TargetedConflict, fault.TargetedRetry:
			if t.fault.Kind == fault.TargetedRetry && !c.hold(dir, t) {
				return false
			}
			c.respond(next.id, rejection)
			next.bytes, next.id = c.decoder.Withdraw(next.bytes), 0
		case fault.TargetedCrash:
			c.muted[dir] = true
		}
		if t.cutsOff() {
			c.cut(dir)
			return false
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

// hold waits until the fault t ends, or has paused the receiver. It returns false if the chunk that it held is lost after all.
func (c *conn) hold(dir Direction, t *trigger) bool {
	if dir == Requests {
		c.proxy.mu.Lock()
		c.lingers = true
		c.proxy.mu.Unlock()
		defer func() { c.lingerUntil = time.Now().Add(lingerTime) }()
	}
	var stopped <-chan time.Time
	if dir == Replies && t.fault.Kind == fault.TargetedPause {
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
