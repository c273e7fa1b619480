package sim

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Firing is a targeted fault that has struck, with the true times of its start and end.
type Firing struct {
	Fault     fault.Fault
	At, Until time.Duration
}

// Firings returns the targeted faults that have struck so far, in order.
func (w *World) Firings() []Firing { return slices.Clone(w.strikes) }

// aimedAt returns the kind of fault that a targeted fault becomes once it has struck, or ""
// if it affects only a single message.
func aimedAt(k fault.Kind) fault.Kind {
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

func aimed(k fault.Kind) bool { return len(fault.Describe(k).Moments) > 0 }

// reach tells the faults aimed at n that the request of c has reached the given moment.
func (n *Node) reach(c *call, at fault.Moment) {
	if len(n.aims) == 0 || c.kind == opTrip {
		return
	}
	ops := c.kind.class().ops()
	// A strike removes its fault from the list, so iterate over a copy.
	var few [8]int
	for _, i := range append(few[:0], n.aims...) {
		p := &n.w.plan[i]
		if p.Selector.Moment != at || !p.Selector.Ops.Has(ops) {
			continue
		}
		if p.reached++; p.reached < p.Selector.Nth {
			continue
		}
		switch {
		case p.Amount == 0:
			n.w.strike(i, c)
		case p.start == nil:
			p.start = n.w.armFault(evStrike, i, n.w.now+time.Duration(p.Amount))
		default:
			n.w.queue.move(p.start, n.w.now+time.Duration(p.Amount))
		}
	}
}

// arm lets a targeted fault wait for its moment.
func (n *Node) arm(i int) { n.aims = append(n.aims, i) }

func (n *Node) disarm(i int) {
	n.aims = slices.DeleteFunc(n.aims, func(x int) bool { return x == i })
}

// strikeLate lets a fault strike that had to wait for its Amount.
func (w *World) strikeLate(i int) {
	p := &w.plan[i]
	w.freeEvent(p.start)
	p.start = nil
	w.strike(i, nil)
}

// strike lets a targeted fault begin. c is the call whose message it affects, if any.
func (w *World) strike(i int, c *call) {
	p := &w.plan[i]
	n := w.nodes[p.Target]
	n.disarm(i)
	w.counters.Strikes++
	w.mix(uint64(w.now) + uint64(i))
	if w.trace != nil {
		w.tracef("strike %s", p.Fault)
	}
	until := w.now + p.Duration
	w.strikes = append(w.strikes, Firing{p.Fault, w.now, until})
	switch p.Kind {
	case fault.TargetedDelay:
		c.kept += p.Duration
		return
	case fault.TargetedLoseRequest, fault.TargetedLoseReply:
		c.lost = true
		return
	}
	p.active = true
	p.end = w.armFault(evFaultEnd, i, until)
	w.apply(p, +1)
}
