package linearizability

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// Coverage counts what a history exercised, so that an uneventful run is not mistaken for a
// passing one.
type Coverage struct {
	// Acquires counts acquire calls, Grants those that succeeded, and Failed those that
	// definitely failed.
	Acquires int `json:"acquires"`
	Grants   int `json:"grants"`
	Failed   int `json:"failed"`
	// Contended counts acquires invoked while another client held the lock.
	Contended int `json:"contended"`
	Renews    int `json:"renews"`
	Releases  int `json:"releases"`
	// Expired counts leases that ended by their holder's clock, Lost those reported lost.
	Expired int `json:"expired"`
	Lost    int `json:"lost"`
	// Takeovers counts grants whose previous grant was not definitely released, Handoffs
	// those whose previous grant was released while the new holder was waiting.
	Takeovers int `json:"takeovers"`
	Handoffs  int `json:"handoffs"`
	// Indefinite counts acquires, renewals and releases with an unknown outcome.
	Indefinite int `json:"indefinite"`
	Crashes    int `json:"crashes"`
	// Accesses counts accesses to the resource, Rejected those rejected for a stale token.
	Accesses int `json:"accesses"`
	Rejected int `json:"rejected"`
	// Faults counts the faults that began, by effect. It is nil if there was none.
	Faults map[fault.Effect]int `json:"faults,omitempty"`

	// Uncontended and ContendedWait are the latencies of successful acquires. An uncontended one
	// found no holder and no waiter, but may have been delayed by faults or by a dead holder's
	// record.
	Uncontended []time.Duration `json:"-"`
	// Calm is the subset of Uncontended invoked after all faults had healed.
	Calm          []time.Duration `json:"-"`
	ContendedWait []time.Duration `json:"-"`
	// Failover lists the times from the last sign of life of an unreleased grant (its holder's
	// crash, else its last renewal, else the grant itself) to the next conflicting grant to
	// another client.
	Failover []time.Duration `json:"-"`
	// Handoff lists the times from a release to the next grant, if that client was already
	// waiting.
	Handoff []time.Duration `json:"-"`
}

// CoverageOf returns the coverage of h. Of a malformed history it has only the counts that need no order.
func CoverageOf(p history.Params, h history.Events) Coverage {
	x, _ := index.New(&p, h) // Check reports the error. The events before it still count.
	var n [history.OpSkip + 1][history.Info + 1]int
	for i := range h {
		if e := &h[i]; int(e.Op) < len(n) && e.Phase <= history.Info {
			n[e.Op][e.Phase]++
		}
	}
	acquire, renew, release := n[history.OpAcquire], n[history.OpRenew], n[history.OpRelease]
	v := Coverage{
		Acquires: acquire[history.Invoke], Grants: acquire[history.OK], Failed: acquire[history.Fail],
		Renews: renew[history.Invoke], Releases: release[history.Invoke],
		Expired: n[history.OpExpire][history.Info], Lost: n[history.OpLost][history.Info], Crashes: n[history.OpCrash][history.Info],
		Indefinite: acquire[history.Info] + renew[history.Info] + release[history.Info],
		Rejected:   n[history.OpRead][history.Fail] + n[history.OpWrite][history.Fail],
	}
	v.Accesses = v.Rejected + n[history.OpRead][history.OK] + n[history.OpWrite][history.OK]
	for i := range h {
		if e := &h[i]; e.Fault != nil && e.Phase == history.Invoke {
			v.addFaults(e.Fault.Effect, 1)
		}
	}
	for _, l := range x.Locks {
		v.addWaits(l, &p)
		if p.Promises.Holders > 1 {
			v.Takeovers += permitTakeovers(l, p.Promises.Holders)
		} else {
			v.addTransitions(l, &p.Promises)
		}
	}
	return v
}

func (v *Coverage) addFaults(e fault.Effect, n int) {
	if v.Faults == nil {
		v.Faults = map[fault.Effect]int{}
	}
	v.Faults[e] += n
}

// addWaits measures the acquires of a lock.
func (v *Coverage) addWaits(l *index.Lock, p *history.Params) {
	contended := map[*index.Call]bool{}
	var holds, acquires []int // the events that end those in progress
	later := l.Holds
	for _, k := range l.Acquires {
		for ; len(later) > 0 && later[0].Began < k.Began; later = later[1:] {
			holds = append(holds, later[0].Ended)
		}
		over := func(ended int) bool { return ended >= 0 && ended < k.Began }
		holds, acquires = slices.DeleteFunc(holds, over), slices.DeleteFunc(acquires, over)
		if len(holds) >= max(1, p.Promises.Holders) {
			v.Contended++
		}
		contended[k], acquires = len(holds)+len(acquires) > 0, append(acquires, k.Ended)
	}
	for _, g := range l.Grants {
		wait := g.Acquire.To - g.Acquire.From
		if contended[g.Acquire] {
			v.ContendedWait = append(v.ContendedWait, wait)
			continue
		}
		v.Uncontended = append(v.Uncontended, wait)
		if g.Acquire.From >= p.HealAt {
			v.Calm = append(v.Calm, wait)
		}
	}
}

// addTransitions measures how a lock passed from each grant to the next, unless both are readers.
func (v *Coverage) addTransitions(l *index.Lock, p *history.Promises) {
	for i, g := range l.Grants {
		if i > 0 && l.Grants[i-1].Mode.Excludes(g.Mode) {
			v.addTransition(l.Grants[i-1], g, p)
		}
	}
}

// permitTakeovers counts the grants of a semaphore made while none of its permits had been
// released. Each replaces the holder whose hold ended first.
func permitTakeovers(l *index.Lock, permits int) int {
	var held []*index.Grant
	n := 0
	for _, g := range l.Grants {
		if g.Mode == history.Shared {
			continue
		}
		held = slices.DeleteFunc(held, func(h *index.Grant) bool { return h.Release.From <= g.Acquire.To })
		if len(held) == permits {
			slices.SortFunc(held, func(a, b *index.Grant) int { return cmp.Compare(a.LastHold().To, b.LastHold().To) })
			held = held[1:]
			n++
		}
		held = append(held, g)
	}
	return n
}

// addTransition measures the transition from one grant to the next.
func (v *Coverage) addTransition(before, next *index.Grant, p *history.Promises) {
	// Some locks report every release as a success, even that of a lease that was lost.
	lost := before.Lost <= before.Release.From && p.Release == history.ReleaseProvesNothing
	if before.Release.Succeeded() && before.Release.From <= next.Acquire.To && !lost {
		if next.Acquire.From <= before.Release.From {
			v.Handoffs++
			v.Handoff = append(v.Handoff, next.Acquire.To-before.Release.From)
		}
		return
	}
	v.Takeovers++
	served := before.Acquire.To // not its invoke, which may be much earlier
	for _, k := range before.CallsOf(history.OpRenew) {
		served = k.From
	}
	if before.Crash != index.Never {
		served = before.Crash
	}
	if next.Client != before.Client && before.Release.Phase() == history.PhaseInvalid && next.Acquire.To >= served {
		v.Failover = append(v.Failover, next.Acquire.To-served)
	}
}

// Add adds the coverage of another history.
func (v *Coverage) Add(o Coverage) {
	v.Acquires += o.Acquires
	v.Grants += o.Grants
	v.Failed += o.Failed
	v.Contended += o.Contended
	v.Renews += o.Renews
	v.Releases += o.Releases
	v.Expired += o.Expired
	v.Lost += o.Lost
	v.Takeovers += o.Takeovers
	v.Handoffs += o.Handoffs
	v.Indefinite += o.Indefinite
	v.Crashes += o.Crashes
	v.Accesses += o.Accesses
	v.Rejected += o.Rejected
	v.Uncontended = append(v.Uncontended, o.Uncontended...)
	v.Calm = append(v.Calm, o.Calm...)
	v.ContendedWait = append(v.ContendedWait, o.ContendedWait...)
	v.Failover = append(v.Failover, o.Failover...)
	v.Handoff = append(v.Handoff, o.Handoff...)
	for e, n := range o.Faults {
		v.addFaults(e, n)
	}
}
