package sim

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Firing is a targeted fault that has fired, with the true times of its start and end.
type Firing struct {
	Fault     fault.Fault
	At, Until time.Duration
}

// Firings returns the targeted faults that have fired so far, in order.
func (w *World) Firings() []Firing { return slices.Clone(w.firings) }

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
	ops := c.kind.class().ops()
	// Firing removes a fault from the list, so iterate over a copy.
	var few [8]int
	for _, i := range append(few[:0], n.armed...) {
		p := &n.w.plan[i]
		if p.Selector.Moment != at || !p.Selector.Ops.Has(ops) {
			continue
		}
		if p.reached++; p.reached < p.Selector.Nth {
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

// arm makes a targeted fault wait for its moment.
func (n *Node) arm(i int) { n.armed = append(n.armed, i) }

func (n *Node) disarm(i int) {
	n.armed = slices.DeleteFunc(n.armed, func(x int) bool { return x == i })
}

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
	if w.trace != nil {
		w.tracef("fire %s", p.Fault)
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
	}
	p.active = true
	p.end = w.armFault(evFaultEnd, i, until)
	w.apply(p, +1)
}
