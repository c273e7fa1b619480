package sim

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

// activeFault is one fault of the plan with its state.
type activeFault struct {
	fault.Fault
	start, end *event // while queued
	active     bool
	reached    int    // how often the moment of a targeted fault has occurred
	key        *entry // where a foreign record was written
	original   lock.Record
	injection  *injection // nil for a fault of Config.Plan
}

// lasting reports whether a kind has an end.
func lasting(k fault.Kind) bool { return fault.Describe(k).Duration != fault.Instant }

// validatePlan returns an error for a fault that cannot be injected as specified. Faults
// may be in any order and may overlap; those of one kind then add up.
func validatePlan(p fault.Plan, clients int) error {
	for i, f := range p {
		if err := f.Validate(); err != nil {
			return fmt.Errorf("sim: Plan[%d]: %w", i, err)
		}
		if f.Target >= clients {
			return fmt.Errorf("sim: Plan[%d] (%s): Target %d is out of range for Clients %d", i, f, f.Target, clients)
		}
	}
	return nil
}

func (w *World) armPlan(p fault.Plan) {
	w.plan = make([]activeFault, len(p))
	for i, f := range p {
		w.plan[i].Fault = f
		if w.plan[i].byRequest() {
			w.targetRequests()
		}
		w.plan[i].start = w.armFault(evFaultStart, i, f.Start)
		if lasting(f.Kind) && !targeted(f.Kind) {
			w.plan[i].end = w.armFault(evFaultEnd, i, f.Start+f.Duration)
		}
	}
}

func (w *World) armFault(kind eventKind, i int, at time.Duration) *event {
	ev := w.newEvent(kind, nil)
	ev.fault = i
	w.queue.push(at, ev)
	return ev
}

// Heal ends every active fault of the plan now, in the plan's order, and cancels those
// that have not begun: links work, clocks run at the correct rate, crashed processes
// restart. Clocks are not corrected for the time they have already gained or lost. Injected
// faults end too.
func (w *World) Heal() {
	for i := range w.plan {
		p := &w.plan[i]
		if p.injection != nil {
			w.endInjected(i)
			continue
		}
		for _, ev := range []**event{&p.start, &p.end} {
			if *ev != nil {
				w.queue.remove(*ev)
				w.freeEvent(*ev)
				*ev = nil
			}
		}
		if targeted(p.Kind) {
			w.nodes[p.Target].disarm(i)
		}
		if p.active {
			w.apply(p, -1)
			p.active = false
		}
	}
	for i := range w.firings {
		w.firings[i].Until = min(w.firings[i].Until, w.now)
	}
	w.mix(uint64(w.now))
}

func (w *World) startFault(i int) {
	p := &w.plan[i]
	w.freeEvent(p.start)
	p.start = nil
	if targeted(p.Kind) {
		w.nodes[p.Target].arm(i)
		return
	}
	p.active = lasting(p.Kind)
	w.apply(p, +1)
}

func (w *World) endFault(i int) {
	p := &w.plan[i]
	w.freeEvent(p.end)
	p.end = nil
	p.active = false
	w.apply(p, -1)
}

// apply starts (sign +1) or ends (-1) a fault. Concurrent faults of one kind add up, so each is
// tracked as a sum or a count.
func (w *World) apply(p *activeFault, sign int64) {
	f := p.Fault
	if f.Kind == fault.ForeignRecord {
		w.store.foreign(p, sign)
		return
	}
	if k := baseKind(f.Kind); k != "" {
		f.Kind = k
	}
	if f.Target == fault.Store {
		w.store.applyFault(f, sign)
	} else if n := w.nodes[f.Target]; !n.applyFault(f, sign) {
		n.link.applyFault(f, sign)
	}
}

// applyFault applies a clock or process fault. It returns false for other kinds.
func (n *Node) applyFault(f fault.Fault, sign int64) bool {
	begins := sign > 0
	switch f.Kind {
	case fault.ClockOffset, fault.ClockJump:
		n.clock.wall += time.Duration(sign * f.Amount)
	case fault.ClockRate:
		n.setRate(sign * f.Amount)
	case fault.ClockStop:
		n.clock.addStop(n.w.now, int(sign))
		n.setRate(0)
	case fault.ClockBack:
		n.clock.stepBack(n.w.now, time.Duration(f.Amount))
		n.setRate(0)
	case fault.Pause:
		if begins {
			n.w.counters.Pauses++
			n.stop()
		} else {
			n.run()
		}
	case fault.Suspend:
		if begins {
			n.w.counters.Suspends++
			n.suspend()
		} else {
			n.resume()
		}
	case fault.Crash:
		if begins {
			n.crash()
		} else {
			n.restart()
		}
	default:
		return false
	}
	return true
}

func (l *link) applyFault(f fault.Fault, sign int64) {
	switch f.Kind {
	case fault.Partition:
		l.cutRequests += int(sign)
		l.cutReplies += int(sign)
	case fault.PartitionRequests:
		l.cutRequests += int(sign)
	case fault.PartitionReplies:
		l.cutReplies += int(sign)
	case fault.Hold:
		if sign > 0 {
			l.holds++
		} else {
			l.unhold()
		}
	}
	for class := range classes {
		if f.Selector.Ops.Has(class.ops()) {
			l.byClass[class].apply(f.Kind, sign*f.Amount)
		}
	}
}

func (t *classFaults) apply(k fault.Kind, amount int64) {
	switch k {
	case fault.Latency:
		t.extra += amount
	case fault.Jitter:
		t.jitter += amount
	case fault.LoseRequest:
		t.loseRequest += amount
	case fault.LoseReply:
		t.loseReply += amount
	case fault.DuplicateRequest:
		t.duplicate += amount
	}
}

func (s *server) applyFault(f fault.Fault, sign int64) {
	begins := sign > 0
	switch f.Kind {
	case fault.StoreDown:
		s.down += int(sign)
	case fault.StoreRestart, fault.StoreFailover:
		if f.Kind == fault.StoreRestart {
			s.restarting += int(sign)
		} else {
			s.failing += int(sign)
		}
		if begins {
			s.brokenAt = s.w.now
			s.breakConnections()
		}
	case fault.Throttle, fault.Refuse:
		for class := range classes {
			switch {
			case !f.Selector.Ops.Has(class.ops()):
			case f.Kind == fault.Throttle:
				s.throttle[class] += sign * f.Amount
			default:
				s.refuse[class] += sign * f.Amount
			}
		}
	case fault.StaleRead:
		if begins {
			s.stale = append(s.stale, time.Duration(f.Amount))
		} else {
			s.stale = without(s.stale, time.Duration(f.Amount))
		}
	case fault.LostWrite:
		s.rollBack(time.Duration(f.Amount))
	case fault.RemoveRecord, fault.RestoreRecord:
		s.edit(f)
	}
	if !begins && s.down == 0 && s.restarting == 0 {
		s.notifyAll()
	}
}
