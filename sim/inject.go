package sim

import (
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/wire"
)

// injection is the state of a fault that was added with Inject.
type injection struct {
	fired   func()
	request wire.ID // the Nth request, once it has been sent
	firing  int     // index in World.firings, or -1 until it has fired
	atEnd   func()  // releases the held message
	ended   bool
}

// Inject starts f now, or arms it if it is targeted. Start and Duration are ignored: the fault lasts
// until end is called, which disarms it if it has not fired and has no effect the second time. fired,
// if not nil, is called once as an observer when the fault begins. Inject and end may be called from
// a task, but a task cannot crash its own process. If the world cannot inject f, the error wraps
// errors.ErrUnsupported.
//
// A targeted fault fires when the target's Nth matching request since Inject reaches the moment
// Sent or Applied. Unlike a fault of the plan, it always acts on that message:
//
//	delay, pause          the message is held until end; a held request is delivered even if its
//	                      client has gone
//	lose-request, -reply  it is dropped
//	crash, partition      it does not arrive
//
// Once Inject or LogRequests has been called, any task or callback may cancel a context that a task
// of another node waits with.
func (w *World) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	f.Start, f.Duration = w.now, 0
	if fault.Describe(f.Kind).Duration == fault.Lasting {
		f.Duration = 1 // valid until the real one is known
	}
	if err := f.Validate(); err != nil {
		return nil, fmt.Errorf("sim: %w", err)
	}
	if f.Target >= w.config.Clients {
		return nil, fmt.Errorf("sim: %s: Target %d is out of range for Clients %d", f.Kind, f.Target, w.config.Clients)
	}
	if reason := w.whyNotInjectable(f); reason != "" {
		return nil, fmt.Errorf("sim: cannot inject %s: %s: %w", f.Kind, reason, errors.ErrUnsupported)
	}
	i := len(w.plan)
	w.plan = append(w.plan, activeFault{Fault: f, injection: &injection{fired: fired, firing: -1}})
	w.scripted = true
	if targeted(f.Kind) {
		w.targetRequests()
		w.nodes[f.Target].arm(i)
	} else {
		w.outsideTask(func() { w.fireInjected(i, nil) })
	}
	return func() error {
		w.outsideTask(func() { w.endInjected(i) })
		return nil
	}, nil
}

// whyNotInjectable returns why Inject does not support the valid fault f, or "" if it does.
func (w *World) whyNotInjectable(f fault.Fault) string {
	moment := f.Selector.Moment
	switch {
	case f.Kind == fault.StaleRead || f.Kind == fault.RestoreRecord || f.Kind == fault.LostWrite:
		return "the store keeps old versions only for the faults of the plan"
	case f.Kind == fault.Crash && w.current != nil && w.current.node.index == f.Target:
		return "a task cannot crash its own process"
	case targeted(f.Kind) && (f.Amount != 0 || moment != fault.Sent && moment != fault.Applied):
		return "it can fire only at the instant at which a request is sent or applied"
	}
	_, reason := fault.Injectable(f.Kind, fault.Sim)
	return reason
}

// outsideTask calls f as an observer, even from a task. A crash runs the tasks that it unwinds, after
// which the calling task must be the current one again.
func (w *World) outsideTask(f func()) {
	if w.closed {
		return
	}
	t := w.current
	w.current = nil
	w.observe(f)
	w.current = t
}

// fireInjected starts an injected fault. c is the call whose message it affects, if it is targeted.
func (w *World) fireInjected(i int, c *call) {
	p := &w.plan[i]
	in := p.injection
	w.mix(uint64(w.now) + uint64(i))
	in.firing = len(w.firings)
	w.firings = append(w.firings, Firing{p.Fault, w.now, never})
	if c != nil {
		c.hit, c.hitBy = p.Kind, in
	}
	if c == nil || baseKind(p.Kind) != "" {
		p.active = lasting(p.Kind)
		w.apply(p, +1)
	}
	if in.fired != nil {
		in.fired()
	}
}

func (w *World) endInjected(i int) {
	p := &w.plan[i]
	in := p.injection
	if in.ended {
		return
	}
	in.ended = true
	w.mix(uint64(w.now) + uint64(i))
	if in.firing < 0 {
		w.nodes[p.Target].disarm(i)
		return
	}
	w.firings[in.firing].endAt(w.now)
	if p.active {
		p.active = false
		w.apply(p, -1)
	}
	if in.atEnd != nil {
		in.atEnd()
	}
}

// onEnd calls f when the fault ends, or now if it has.
func (in *injection) onEnd(f func()) {
	if in.ended {
		f()
	} else {
		in.atEnd = f
	}
}

// takeHit returns and clears the fault that acts on the next message of c.
func (c *call) takeHit() (fault.Kind, *injection) {
	kind, in := c.hit, c.hitBy
	c.hit, c.hitBy = "", nil
	return kind, in
}

// interceptRequest applies a targeted fault to the request of a store call. It returns false if the
// link is to handle the request.
func (l *link) interceptRequest(ev *event) bool {
	c := ev.call
	switch kind, in := c.takeHit(); kind {
	case fault.TargetedDelay, fault.TargetedPause:
		in.onEnd(func() { l.request(ev) })
	case fault.TargetedReject:
		l.w.counters.Throttled++
		l.w.store.answer(ev, lock.Record{}, errThrottled)
	case fault.TargetedReset:
		c.reset()
		l.reply(ev)
	default:
		c.lost = true
		return false
	}
	return true
}

// interceptReply is like interceptRequest, for the reply.
func (l *link) interceptReply(ev *event) bool {
	c := ev.call
	switch kind, in := c.takeHit(); kind {
	case fault.TargetedDelay, fault.TargetedPause:
		in.onEnd(func() { l.reply(ev) })
		return true
	case fault.TargetedReset:
		c.reset()
	default:
		c.lost = true
	}
	return false
}

// reset makes the call fail with an indefinite error.
func (c *call) reset() {
	c.node.w.counters.BrokenConns++
	c.answered, c.wasReset, c.record, c.err = true, true, lock.Record{}, errReset
}
