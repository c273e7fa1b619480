package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

// link is the connection between one node and the store, with its active faults.
// Simultaneous faults of one effect add up.
//
// A message is lost if its direction is partitioned when it is sent or when it would arrive. A
// message that arrives during a hold is buffered and delivered at the instant the last hold ends,
// in order of arrival. Requests can overtake each other, as each has its own latency.
//
// Of these faults, round trips to the resource (Node.RoundTrip) are subject only to
// latency, jitter and hold: a lock must cope with a holder that can reach the resource
// but not the store.
type link struct {
	w           *World
	distance    time.Duration // added to each round trip to the store
	broken      bool          // the connection has to be opened again
	latency     byClass
	jitter      byClass
	disconnects int
	active      []*activeFault // with an effect.onRequest or onReply
	holds       int
	held        []*event
}

// byClass is a sum of the amounts of faults, for each class of requests.
type byClass [classes]int64

func (b *byClass) add(p *activeFault, sign int) {
	for class := range classes {
		if p.Class.Includes(class.ops()) {
			b[class] += int64(sign) * p.Amount
		}
	}
}

func (w *World) oneWay() time.Duration {
	c := &w.config.Latency
	return c.Min + time.Duration(w.choose(w.latency, uint64(c.Max-c.Min)+1))
}

// transit draws the transit time of c's request or reply, with the delays caused by distance and faults.
func (l *link) transit(c *call) time.Duration {
	d := l.w.oneWay()
	if c.kind != opTrip {
		d += l.distance / 2
	}
	class := c.kind.class()
	d += time.Duration(l.latency[class]) + time.Duration(l.w.choose(l.w.jitter, uint64(l.jitter[class])+1))
	d += c.extraDelay
	c.extraDelay = 0
	return d
}

// perMille returns true with a probability of p per mille.
func (w *World) perMille(s *stream, p int64) bool {
	return p > 0 && w.choose(s, 1000) < uint64(p)
}

// takesRequest applies the link's active faults to a request, and reports whether one has taken it.
func (l *link) takesRequest(ev *event) bool {
	return slices.ContainsFunc(l.active, func(p *activeFault) bool { return p.onRequest != nil && p.onRequest(l.w, p, ev) })
}

// takesReply is like takesRequest, for a reply.
func (l *link) takesReply(ev *event) bool {
	return slices.ContainsFunc(l.active, func(p *activeFault) bool { return p.onReply != nil && p.onReply(l.w, p, ev) })
}

// request sends the departing request of ev, which becomes its arrival.
func (l *link) request(ev *event) {
	w, c := l.w, ev.call
	switch {
	case c.kind == opTrip:
	case w.intercept(ev), l.takesRequest(ev):
		return
	case l.disconnects > 0:
		w.reset(ev)
		return
	case c.duplicated:
		w.counters.Duplicates++
		dup := w.newEvent(evArrive, ev.node)
		dup.call = c
		w.queue.push(w.now+l.transit(c), dup)
	}
	ev.kind = evArrive
	w.queue.push(w.now+l.transit(c), ev)
}

// arrive passes a request from its link to the store or the resource.
func (w *World) arrive(ev *event) {
	l, c := &ev.node.link, ev.call
	if l.holds > 0 {
		l.hold(ev)
		return
	}
	if c.kind == opTrip {
		w.observe(c.f)
		l.reply(ev)
		return
	}
	if l.takesRequest(ev) {
		return
	}
	if c.logged != 0 && !c.answered {
		w.log.Delivered(c.logged)
	}
	w.store.arrive(ev)
}

// reply sends the reply to ev's call.
func (l *link) reply(ev *event) {
	w, c := l.w, ev.call
	if w.intercept(ev) {
		return
	}
	if c.kind != opTrip && l.takesReply(ev) {
		return
	}
	ev.kind = evReply
	w.queue.push(w.now+l.transit(ev.call), ev)
}

// deliver passes an arriving reply to the task that waits for it. If the node is
// stopped, the task runs once the node does.
func (l *link) deliver(ev *event) {
	w, c := l.w, ev.call
	if l.holds > 0 {
		l.hold(ev)
		return
	}
	if c.kind != opTrip && l.takesReply(ev) {
		return
	}
	w.freeEvent(ev)
	if c.task != nil {
		w.reach(c.node.armed, c, fault.Answered) // may crash the node
	}
	if c.task == nil {
		w.counters.LateReplies++
	} else {
		if c.logged != 0 && !c.wasReset {
			w.log.Answered(c.logged)
		}
		w.wake(c.task)
	}
}

func (l *link) hold(ev *event) {
	l.w.counters.HeldMessages++
	l.held = append(l.held, ev)
}

// unhold releases what was held, in order.
func (l *link) unhold() {
	l.holds--
	if l.holds > 0 {
		return
	}
	for _, ev := range l.held {
		l.w.queue.push(l.w.now, ev)
	}
	l.held = l.held[:0]
}

func (w *World) lose(ev *event, count *uint64) {
	*count++
	w.tracef("%s lost %s", ev.node, ev.call)
	c := ev.call
	c.node.link.broken = true
	w.freeEvent(ev)
	w.retry(c)
}

// reset makes the call of ev fail with an indefinite error.
func (w *World) reset(ev *event) {
	c := ev.call
	w.counters.BrokenConns++
	c.answered, c.wasReset, c.record, c.err = true, true, lock.Record{}, errReset
	ev.node.link.reply(ev)
}

// maxTries is the number of attempts that an SDK makes for a request.
const maxTries = 3

// retry makes the client's SDK resend the request of a call that lost a message, if the
// SDK does so (StoreConfig.Retry) and the caller still waits. The SDK ignores the first
// attempt: if that one was applied, a write conflicts with itself.
func (w *World) retry(c *call) {
	every, t := w.config.Store.Retry, c.task
	if every == 0 || c.kind == opTrip || c.tries+1 >= maxTries {
		return
	}
	if t == nil || t.call != c || t.state != taskBlocked {
		return // the caller gave up, or a duplicate was answered
	}
	w.counters.Retries++
	c.task = nil
	w.attempt(t, c.arguments, c.tries+1, max(w.now, c.departedAt+every))
}

// attempt gives t a new call to wait for, whose request departs shortly after the true time at.
func (w *World) attempt(t *task, a arguments, tries int, at time.Duration) {
	w.lastCall++
	t.call = &call{arguments: a, id: w.lastCall, node: t.node, incarnation: t.node.incarnation, task: t, tries: tries}
	ev := w.newEvent(evDepart, t.node)
	ev.call = t.call
	w.queue.push(at+w.departureDelay(), ev)
}

func (w *World) departureDelay() time.Duration {
	return 1 + time.Duration(w.choose(w.departure, uint64(w.config.Latency.Departure)))
}

// connect opens the node's connection to the store if it is broken.
func (n *Node) connect(ctx context.Context) error {
	trips := n.w.config.Latency.Handshake
	if !n.link.broken || trips <= 0 {
		return nil
	}
	err := n.runtime.Sleep(ctx, time.Duration(trips)*(n.link.distance+2*n.w.oneWay()))
	if err == nil {
		n.link.broken = false
	}
	return err
}

// send sends a request and blocks t until the reply arrives or ctx ends. It returns the call
// that was answered, which may be a later attempt of the SDK, or nil if ctx ended.
func (n *Node) send(ctx context.Context, t *task, a arguments) *call {
	n.w.attempt(t, a, 0, n.w.now)
	n.w.park(t, ctx)
	c := t.call
	t.call = nil
	return c
}

// depart sends a request, unless its process is stopped or has crashed.
func (n *Node) depart(ev *event) {
	w, c := n.w, ev.call
	if len(n.armed) > 0 && n.stopped == 0 && !c.sawBefore {
		c.sawBefore = true
		w.reach(n.armed, c, fault.Before)
	}
	switch {
	case c.incarnation != n.incarnation:
		w.lose(ev, &w.counters.Unsent)
	case n.stopped > 0:
		w.counters.HeldRequests++
		n.undeparted = append(n.undeparted, ev)
	default:
		c.departedAt = w.now
		if w.log != nil && c.kind != opTrip {
			c.logged = w.log.Sent(c.node.index, c.method(), c.key, c.old, c.value)
		}
		w.reach(n.armed, c, fault.Sent)
		n.link.request(ev)
	}
}

// RoundTrip sends a request to the resource that the lock protects, runs f as an
// observer when it arrives, and returns when the reply is back. Like a store call, it is
// held up by a pause that begins before its departure, and once it has departed it
// arrives even if its sender crashes. Unlike a store call, it is never lost. If the
// error wraps lock.ErrUnavailable, ctx had ended before the call and f never runs. Any
// other error means that ctx ended during the call: f may have run or may still run.
func (n *Node) RoundTrip(ctx context.Context, f func()) error {
	t := n.running(ctx, "RoundTrip")
	w := n.w
	if ctx.Err() != nil {
		return fmt.Errorf("sim: round trip not begun: %w: %w", lock.ErrUnavailable, lock.CauseOf(ctx))
	}
	w.counters.RoundTrips++
	if n.send(ctx, t, arguments{kind: opTrip, f: f}) == nil {
		return &noAnswerError{kind: opTrip, cause: lock.CauseOf(ctx)}
	}
	return nil
}
