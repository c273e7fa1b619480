package timeline

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// A Fault is a fault of one client or of the server. A crash lasts until the new process has started.
type Fault struct {
	index.Span
	Op     history.Op
	Client int
}

// OfServer reports whether f is a fault of the server, which hits every client.
func (f Fault) OfServer() bool { return f.Op == history.OpOutage || f.Op == history.OpBreach }

// Hits reports whether f disturbs a client.
func (f Fault) Hits(client int) bool { return f.Client == client || f.OfServer() }

// OfNetwork reports whether f loses or delays messages.
func (f Fault) OfNetwork() bool { return f.Op == history.OpCut || f.Op == history.OpDelay }

// IsBrief reports whether f is a network fault that left time to renew.
func (t *Timeline) IsBrief(f Fault) bool { return f.OfNetwork() && f.To-f.From < t.Brief }

func (t *Timeline) readFault(e *history.Event) {
	at, op := e.Time(), e.Op
	if op == history.OpStart {
		op = history.OpCrash
	}
	switch {
	case op == history.OpStall && e.Phase == history.Invoke:
		t.serverStalls = append(t.serverStalls, index.Span{From: at, To: index.Never})
	case op == history.OpStall && len(t.serverStalls) > 0:
		t.serverStalls[len(t.serverStalls)-1].To = at
	case e.Op == history.OpCrash, op.OfProbe() && e.Grant == 0 && e.Phase == history.Invoke:
		t.Faults = append(t.Faults, Fault{index.Span{From: at, To: index.Never}, op, e.Client})
	default:
		for i, f := range t.Faults {
			if f.To == index.Never && f.Op == op && f.Client == e.Client {
				t.Faults[i].To = at
			}
		}
	}
}

// FaultScope returns what the faults up to a time have done to a client, and since when none has kept it
// from working. That is later than at if one is still active.
func (t *Timeline) FaultScope(client int, at time.Duration) (e history.FaultScope, healed time.Duration) {
	for _, f := range t.Faults {
		switch {
		case f.From > at:
		case f.Hits(client):
			e, healed = history.ThisClient, max(healed, f.To)
		case f.Op == history.OpCrash:
			e, healed = max(e, history.OtherClient), max(healed, f.From)
		default:
			e, healed = max(e, history.OtherClient), max(healed, f.To)
		}
	}
	return e, healed
}

// Checkpoints returns the times at which to check a bound on s: just before each fault that begins in it, and at its
// end. A fault thus excuses nothing that was overdue before it.
func (t *Timeline) Checkpoints(s index.Span) (all []time.Duration) {
	for _, f := range t.Faults {
		if s.From < f.From && f.From <= s.To {
			all = append(all, f.From-1)
		}
	}
	return append(all, s.To)
}

// Overdue returns the first part of s in which a client had to wait for longer than its limit, after the faults until
// then had healed. ok is false if there is none.
func (p *Pass) Overdue(client int, s index.Span, limit func(history.FaultScope) time.Duration) (late index.Span, ok bool) {
	for _, at := range p.Checkpoints(s) {
		scope, healed := p.FaultScope(client, at)
		late = index.Span{From: max(s.From, healed), To: at}
		if !p.Exempts(healed > at, index.ExemptDisturbed) && p.Exceeds(late.From, at, limit(scope)) {
			return late, true
		}
	}
	return index.Span{}, false
}

// Reach returns the time in which f can end the new leases of a client that it hits. A session that
// missed heartbeats may yet expire, and after a fault of the server a pool may have broken connections.
func (t *Timeline) Reach(f Fault) index.Span {
	switch {
	case f.OfServer():
		f.To += history.StartupTime
	case t.Profile.Session && (f.OfNetwork() || f.Op == history.OpPause):
		f.To += t.Expiry
	}
	return f.Span
}

// Pauses returns the times in which a client was paused.
func (t *Timeline) Pauses(client int) (pauses []index.Span) {
	for _, f := range t.Faults {
		if f.Op == history.OpPause && f.Client == client {
			pauses = append(pauses, f.Span)
		}
	}
	return pauses
}

// Blocked reports whether the acquire of h waited for the end of f, as it does behind another client's open
// transaction: it sent nothing for a timeout before that, and was granted soon after.
func (t *Timeline) Blocked(h *index.Hold, f Fault) bool {
	end := f.To - t.RequestTimeout/2 // the end of a fault is recorded late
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
		if f.OfNetwork() && f.Client == client {
			gaps = append(gaps, f.Span)
		} else if f.Op == history.OpOutage {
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
	for _, i := range addingUp(p.Stalls, p.TTL/3, p.TTL) {
		all = append(all, i.Span)
	}
	return all
}
