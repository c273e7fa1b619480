package timeline

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// A Fault is a fault of one client or of the server. A crash lasts until the new process has started.
type Fault struct {
	index.Span
	fault.Fault
	// Began and Ended are its events. Ended is -1 if it outlasted the history.
	Began, Ended int
}

// OfServer reports whether f is a fault of the server, which hits every client.
func (f Fault) OfServer() bool { return f.Target == fault.Store }

// Hits reports whether f disturbs a client.
func (f Fault) Hits(client int) bool { return f.Target == client || f.OfServer() }

// OfNetwork reports whether f loses or delays messages.
func (f Fault) OfNetwork() bool { return f.Impact() == fault.Cuts || f.Impact() == fault.Delays }

// IsBrief reports whether f is a network fault that left time to renew.
func (t *Timeline) IsBrief(f Fault) bool { return f.OfNetwork() && f.To-f.From < t.Brief }

func (t *Timeline) readFault(event int, e *history.Event) {
	open := index.Span{From: e.Time(), To: index.Never}
	injected, begins := e.Fault, e.Phase == history.Invoke
	switch {
	case e.Op == history.OpStall && begins:
		t.serverStalls = append(t.serverStalls, open)
	case e.Op == history.OpStall && len(t.serverStalls) > 0:
		t.serverStalls[len(t.serverStalls)-1].To = e.Time()
	case e.Op == history.OpCrash, e.Op == history.OpStart:
		injected, begins = &fault.Fault{Effect: fault.Crash, Target: e.Client}, e.Op == history.OpCrash
	case injected != nil && injected.Effect == fault.Crash:
		return // the client's own events say when it was down
	}
	switch {
	case injected == nil:
	case begins:
		t.Faults = append(t.Faults, Fault{open, *injected, event, -1})
	default:
		for i, f := range t.Faults {
			if f.Ended < 0 && f.Fault == *injected {
				t.Faults[i].To, t.Faults[i].Ended = e.Time(), event
			}
		}
	}
}

// FaultScope returns what the faults up to a time have done to a client, and since when none has kept it
// from working. That is later than at if one is still active.
func (t *Timeline) FaultScope(client int, at time.Duration) (e limits.FaultScope, healed time.Duration) {
	for _, f := range t.Faults {
		switch {
		case f.From > at:
		case f.Hits(client):
			e, healed = limits.ThisClient, max(healed, f.To)
		case f.Effect == fault.Crash:
			e, healed = max(e, limits.OtherClient), max(healed, f.From)
		default:
			e, healed = max(e, limits.OtherClient), max(healed, f.To)
		}
	}
	return e, healed
}

// TimesToCheck returns the times at which to check a bound on s: just before each fault that begins in it, and at its
// end. A fault thus excuses nothing that was overdue before it.
func (t *Timeline) TimesToCheck(s index.Span) (all []time.Duration) {
	for _, f := range t.Faults {
		if s.From < f.From && f.From <= s.To {
			all = append(all, f.From-1)
		}
	}
	return append(all, s.To)
}

// Overdue returns the first part of s in which a client had to wait for longer than its limit, after the faults until
// then had healed. ok is false if there is none.
func (p *Pass) Overdue(client int, s index.Span, limit func(limits.FaultScope) time.Duration) (late index.Span, ok bool) {
	for _, at := range p.TimesToCheck(s) {
		scope, healed := p.FaultScope(client, at)
		late = index.Span{From: max(s.From, healed), To: at}
		if !p.Exempts(healed > at, index.ExemptDisturbed) && p.Exceeds(late.From, at, limit(scope)) {
			return late, true
		}
	}
	return index.Span{}, false
}

// WithRecovery returns the time in which f can end the new leases of a client that it hits. A session that
// missed heartbeats may yet expire, and after a fault of the server a pool may have broken connections.
func (t *Timeline) WithRecovery(f Fault) index.Span {
	switch {
	case f.OfServer():
		f.To += limits.StartupTime
	case t.Profile.Session && (f.OfNetwork() || f.Impact() == fault.Pauses):
		f.To += t.Expiry
	}
	return f.Span
}

// Pauses returns the times in which a client was paused.
func (t *Timeline) Pauses(client int) (pauses []index.Span) {
	for _, f := range t.Faults {
		if f.Impact() == fault.Pauses && f.Target == client {
			pauses = append(pauses, f.Span)
		}
	}
	return pauses
}

// Blocked reports whether the acquire of h waited for the end of f, as it does behind another client's open
// transaction: it sent nothing for a timeout before that, and was granted soon after.
func (t *Timeline) Blocked(h *index.Hold, f Fault) bool {
	end := f.To - limits.FaultEndSlack(t.RequestTimeout) // the end of a fault is recorded late
	waited := h.Acquire.From < end && end <= h.Acquire.To && h.Acquire.To < f.To+t.Expiry
	return waited && t.LastRequest(h.Client, end).Time() < end-t.RequestTimeout
}

// An interruption is a time in which a client could not renew. By tooLong it had lasted long enough to cost a lease.
type interruption struct {
	index.Span
	tooLong time.Duration
}

// interruptionsOf returns those of a client: faults that add up to Brief within one lease, outages of the
// server, and stalls.
func (p *Pass) interruptionsOf(client int) []interruption {
	if all, known := p.interruptions[client]; known {
		return all
	}
	gaps, outages := p.Pauses(client), slices.Concat(p.LongStalls(), p.ServerStalls)
	for _, f := range p.Faults {
		if f.OfNetwork() && f.Hits(client) {
			gaps = append(gaps, f.Span)
		} else if f.Impact() == fault.Outage {
			outages = append(outages, f.Span)
		}
	}
	all := slices.Concat(addingUp(Union(gaps), p.Brief, p.TTL), addingUp(outages, 0, p.TTL))
	p.interruptions[client] = all
	return all
}

// addingUp returns the runs of gaps that add up to a length within a window.
func addingUp(gaps []index.Span, length, window time.Duration) (all []interruption) {
	for i, first := range gaps {
		left := length
		for _, g := range gaps[i:] {
			if g.From+left > first.From+window {
				break
			}
			if g.To-g.From >= left {
				all = append(all, interruption{index.Span{From: first.From, To: g.To}, g.From + left})
				break
			}
			left -= g.To - g.From
		}
	}
	return all
}

// LongStalls returns the times in which the host stalled for a third of a lease, which is like a pause of every client.
func (p *Pass) LongStalls() (all []index.Span) {
	for _, i := range addingUp(p.Stalls, limits.LongStall(p.TTL), p.TTL) {
		all = append(all, i.Span)
	}
	return all
}
