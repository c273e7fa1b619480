package linearizability

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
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
	var v Coverage
	for i := range h {
		v.count(&h[i])
	}
	// The intervals are of event indexes, which order simultaneous events too.
	held, waiting := make([]index.IntervalSet, len(x.Locks)), make([]index.IntervalSet, len(x.Locks))
	add := func(to *index.IntervalSet, first, last int) {
		if last < 0 {
			last = len(h)
		}
		to.Add(int64(first)+1, int64(last))
	}
	for hold := range timeline.New(x, history.Params{}).AllHolds {
		add(&held[x.ByName[hold.Lock]], hold.Began, hold.Ended)
	}
	acquires := slices.DeleteFunc(slices.Collect(x.AllCalls), func(k *index.Call) bool { return h[k.At].Op != history.OpAcquire })
	for _, k := range acquires {
		add(&waiting[x.ByName[h[k.At].Lock]], int(k.At), int(k.Ret))
	}
	contended := map[int32]bool{} // by invoke
	for _, k := range acquires {
		lock, at := x.ByName[h[k.At].Lock], int64(k.At)
		holders := held[lock].Overlapping(at, at)
		if holders >= max(1, p.Promises.Holders) {
			v.Contended++
		}
		contended[k.At] = holders+waiting[lock].Overlapping(at, at) > 0
	}
	v.addLatencies(x, contended, &p)
	return v
}

// count counts a single event.
func (v *Coverage) count(e *history.Event) {
	if e.Phase == history.Info && (e.Op == history.OpAcquire || e.Op == history.OpRenew || e.Op == history.OpRelease) {
		v.Indefinite++
	}
	switch e.Op {
	case history.OpAcquire:
		switch e.Phase {
		case history.Invoke:
			v.Acquires++
		case history.OK:
			v.Grants++
		case history.Fail:
			v.Failed++
		}
	case history.OpRenew:
		if e.Phase == history.Invoke {
			v.Renews++
		}
	case history.OpRelease:
		if e.Phase == history.Invoke {
			v.Releases++
		}
	case history.OpExpire:
		v.Expired++
	case history.OpLost:
		v.Lost++
	case history.OpCrash:
		v.Crashes++
	case history.OpRead, history.OpWrite:
		v.Accesses++
		if e.Phase == history.Fail {
			v.Rejected++
		}
	}
}

// addLatencies measures the grants of each lock in order.
func (v *Coverage) addLatencies(x *index.Index, contended map[int32]bool, p *history.Params) {
	for i := range x.Locks {
		if p.Promises.Holders > 1 {
			v.Takeovers += permitTakeovers(x, &x.Locks[i], p.Promises.Holders)
		}
		var last, lastExclusive *index.Grant
		for _, at := range x.Locks[i].Grants {
			g := &x.Grants[at]
			wait := time.Duration(g.OK - g.Invoke)
			if contended[g.InvokeEvent] {
				v.ContendedWait = append(v.ContendedWait, wait)
			} else {
				v.Uncontended = append(v.Uncontended, wait)
				if g.Invoke >= int64(p.HealAt) {
					v.Calm = append(v.Calm, wait)
				}
			}
			before := last
			if g.Mode == history.Shared {
				before = lastExclusive
			}
			if before != nil && p.Promises.Holders <= 1 { // else it may have held another permit
				v.addTransition(before, g, &p.Promises)
			}
			last = g
			if g.Mode == history.Exclusive {
				lastExclusive = g
			}
			if g.Mode == history.Shared && before == lastExclusive {
				// Only the first reader after a writer is measured from the writer.
				lastExclusive = nil
			}
		}
	}
}

// permitTakeovers counts the grants of a semaphore made while none of its permits had been
// released. Each replaces the holder whose hold ended first.
func permitTakeovers(x *index.Index, l *index.Lock, permits int) int {
	var held []*index.Grant
	n := 0
	for _, at := range l.Grants {
		g := &x.Grants[at]
		if g.Mode == history.Shared {
			continue
		}
		held = slices.DeleteFunc(held, func(h *index.Grant) bool { return index.OrNever(h.Release) <= g.OK })
		if len(held) == permits {
			slices.SortFunc(held, func(a, b *index.Grant) int { return cmp.Compare(a.HoldEnd, b.HoldEnd) })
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
	lost := before.Lost != index.Unset && before.Lost <= before.Release && p.Release == history.ReleaseProvesNothing
	if before.ReleasePhase == history.OK && before.Release <= next.OK && !lost {
		if next.Invoke <= before.Release {
			v.Handoffs++
			v.Handoff = append(v.Handoff, time.Duration(next.OK-before.Release))
		}
		return
	}
	v.Takeovers++
	served := max(before.OK, before.RenewSent) // not its invoke, which may be much earlier
	if before.Crash != index.Unset {
		served = before.Crash
	}
	if next.Client != before.Client && before.ReleasePhase == history.PhaseInvalid && next.OK >= served {
		v.Failover = append(v.Failover, time.Duration(next.OK-served))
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
}
