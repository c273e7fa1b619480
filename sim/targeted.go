package sim

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// Firing is a targeted or injected fault that has fired, with the true times of its start and end.
type Firing struct {
	Fault     fault.Fault
	At, Until time.Duration
}

// Firings returns the targeted and injected faults that have fired so far, in order. An injected
// fault that has not ended is shown as ending now.
func (w *World) Firings() []Firing {
	firings := slices.Clone(w.firings)
	for i := range firings {
		if firings[i].Until == never {
			firings[i].endAt(w.now)
		}
	}
	return firings
}

// endAt sets the end of an injected fault, and keeps the fault valid.
func (f *Firing) endAt(now time.Duration) {
	f.Until = now
	if lasting(f.Fault.Kind) {
		f.Fault.Duration = max(1, now-f.At)
	}
}

// baseKind returns the kind that a targeted fault acts as once it has fired, or "" if it affects
// only one message.
func baseKind(k fault.Kind) fault.Kind {
	switch k {
	case fault.TargetedPause:
		return fault.Pause
	case fault.TargetedCrash:
		return fault.Crash
	case fault.TargetedPartition:
		return fault.Partition
	}
	return ""
}

func targeted(k fault.Kind) bool { return len(fault.Describe(k).Moments) > 0 }

// reach notifies n's armed faults that the request of c has reached the given moment.
func (n *Node) reach(c *call, at fault.Moment) {
	if len(n.armed) == 0 || c.kind == opTrip {
		return
	}
	// Firing removes a fault from the list, so iterate over a copy.
	var few [8]int
	for _, i := range append(few[:0], n.armed...) {
		p := &n.w.plan[i]
		if !p.selects(c, n.w.log) || !p.count(c, at) {
			continue
		}
		if p.Kind.NeedsProtocol() {
			continue
		}
		switch {
		case p.Amount == 0:
			n.w.fire(i, c)
		case p.start == nil:
			p.start = n.w.armFault(evFire, i, n.w.now+time.Duration(p.Amount))
		default:
			n.w.queue.move(p.start, n.w.now+time.Duration(p.Amount))
		}
	}
}

// byRequest reports whether the fault needs the log of requests.
func (p *activeFault) byRequest() bool {
	return p.injection != nil || p.Selector.Op != ""
}

// selects reports whether the fault counts the request of c.
func (p *activeFault) selects(c *call, log *wire.Log) bool {
	switch {
	case !p.Selector.Ops.Has(c.kind.class().ops()):
		return false
	case !p.byRequest():
		return true
	case c.logged == 0: // it was sent before the log began, or has not been sent yet
		return false
	}
	return p.Selector.Op == "" || log.Get(c.logged).Op == p.Selector.Op
}

// count records that a selected request has reached a moment, and reports whether the fault is due.
func (p *activeFault) count(c *call, at fault.Moment) bool {
	if in := p.injection; in != nil {
		// Requests count in the order of sending, so a reply to an earlier one does not.
		if at == fault.Sent {
			p.reached++
			if p.reached == p.Selector.Nth {
				in.request = c.logged
			}
		}
		return at == p.Selector.Moment && c.logged == in.request
	}
	if at != p.Selector.Moment {
		return false
	}
	p.reached++
	return p.reached >= p.Selector.Nth
}

// arm makes a targeted fault wait for its moment.
func (n *Node) arm(i int) { n.armed = append(n.armed, i) }

func (n *Node) disarm(i int) { n.armed = without(n.armed, i) }

// fireDelayed fires a fault that had to wait for its Amount.
func (w *World) fireDelayed(i int) {
	p := &w.plan[i]
	w.freeEvent(p.start)
	p.start = nil
	w.fire(i, nil)
}

// fire starts a targeted fault. c is the call whose message it affects, if any.
func (w *World) fire(i int, c *call) {
	p := &w.plan[i]
	n := w.nodes[p.Target]
	n.disarm(i)
	w.counters.Firings++
	w.mix(uint64(w.now) + uint64(i))
	w.tracef("fire %s", p.Fault)
	if c != nil && c.logged != 0 {
		w.log.Hit(c.logged, p.Kind)
	}
	if p.injection != nil {
		w.fireInjected(i, c)
		return
	}
	until := w.now + p.Duration
	w.firings = append(w.firings, Firing{p.Fault, w.now, until})
	switch p.Kind {
	case fault.TargetedDelay:
		c.extraDelay += p.Duration
		return
	case fault.TargetedLoseRequest, fault.TargetedLoseReply:
		c.lost = true
		return
	case fault.TargetedReset, fault.TargetedReject:
		c.hit = p.Kind
		return
	}
	p.active = true
	p.end = w.armFault(evFaultEnd, i, until)
	w.apply(p, +1)
}
