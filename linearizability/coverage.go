package linearizability

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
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

// CoverageOf returns the coverage of h. A malformed history is counted up to the first
// malformed event.
func CoverageOf(p history.Params, h history.Events) Coverage {
	var c Checker
	return c.Coverage(p, h)
}

// Coverage is like [CoverageOf], but reuses c's buffers.
func (c *Checker) Coverage(p history.Params, h history.Events) Coverage {
	// Check reports the error. The events before it still count.
	_ = c.index.build(&p, h)
	x := &c.index
	h = x.h
	var v Coverage
	believers := make([]int, len(x.locks))
	crashes := x.crashes
	contended := make(map[int32]struct{})
	waiting := newWaiters(len(x.locks))
	for i := range h {
		e := &h[i]
		if e.Op.OfProbe() {
			continue
		}
		v.count(e)
		switch e.Op {
		case history.OpCrash:
			waiting.crash(e.Client)
			for ; len(crashes) > 0 && crashes[0].event == int32(i); crashes = crashes[1:] {
				if crashes[0].belief {
					believers[crashes[0].lock]--
				}
			}
			continue
		case history.OpRead, history.OpWrite, history.OpRenew, history.OpGiveUp, history.OpAsk,
			history.OpInspect, history.OpTamper, history.OpClose, history.OpLoad, history.OpStore:
			continue
		}
		lock, known := x.byName[e.Lock]
		if !known {
			continue
		}
		switch {
		case e.Op == history.OpAcquire && e.Phase == history.Invoke:
			if believers[lock] >= max(1, p.Promises.Holders) {
				v.Contended++
			}
			if believers[lock]+waiting.byLock[lock] > 0 {
				contended[int32(i)] = struct{}{}
			}
			waiting.begin(e, lock)
		case e.Op == history.OpAcquire:
			waiting.end(e)
			if e.Phase == history.OK {
				believers[lock]++
			}
		case e.Op == history.OpResume:
			believers[lock]++
		default:
			if at, ok := x.byGrant.get(e.Grant); ok && x.endsBelief(i, &x.grants[at]) {
				believers[lock]--
			}
		}
	}
	v.addLatencies(x, contended, &p)
	return v
}

// waiters counts the acquires in progress on each lock.
type waiters struct {
	byLock    []int
	processes map[int]waiter
}

type waiter struct {
	client int
	lock   int32
}

func newWaiters(locks int) *waiters {
	return &waiters{make([]int, locks), map[int]waiter{}}
}

func (w *waiters) begin(e *history.Event, lock int32) {
	w.processes[e.Process] = waiter{e.Client, lock}
	w.byLock[lock]++
}

func (w *waiters) end(e *history.Event) {
	if a, open := w.processes[e.Process]; open {
		delete(w.processes, e.Process)
		w.byLock[a.lock]--
	}
}

func (w *waiters) crash(client int) {
	for process, a := range w.processes {
		if a.client == client {
			delete(w.processes, process)
			w.byLock[a.lock]--
		}
	}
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
func (v *Coverage) addLatencies(x *index, contended map[int32]struct{}, p *history.Params) {
	for i := range x.locks {
		if p.Promises.Holders > 1 {
			v.Takeovers += x.permitTakeovers(&x.locks[i], p.Promises.Holders)
		}
		var last, lastExclusive *grant
		for _, at := range x.locks[i].grants {
			g := &x.grants[at]
			wait := time.Duration(g.ok - g.invoke)
			if _, was := contended[g.invokeEvent]; was {
				v.ContendedWait = append(v.ContendedWait, wait)
			} else {
				v.Uncontended = append(v.Uncontended, wait)
				if g.invoke >= int64(p.HealAt) {
					v.Calm = append(v.Calm, wait)
				}
			}
			before := last
			if g.mode == history.Shared {
				before = lastExclusive
			}
			if before != nil && p.Promises.Holders <= 1 { // else it may have held another permit
				v.addTransition(before, g, &p.Promises)
			}
			last = g
			if g.mode == history.Exclusive {
				lastExclusive = g
			}
			if g.mode == history.Shared && before == lastExclusive {
				// Only the first reader after a writer is measured from the writer.
				lastExclusive = nil
			}
		}
	}
}

// permitTakeovers counts the grants of a semaphore made while none of its permits had been
// released. Each replaces the holder whose belief ended first.
func (x *index) permitTakeovers(l *lockIndex, permits int) int {
	var held []*grant
	n := 0
	for _, at := range l.grants {
		g := &x.grants[at]
		if g.mode == history.Shared {
			continue
		}
		held = slices.DeleteFunc(held, func(h *grant) bool { return orNever(h.release) <= g.ok })
		if len(held) == permits {
			slices.SortFunc(held, func(a, b *grant) int { return cmp.Compare(a.beliefEnd, b.beliefEnd) })
			held = held[1:]
			n++
		}
		held = append(held, g)
	}
	return n
}

// addTransition measures the transition from one grant to the next.
func (v *Coverage) addTransition(before, next *grant, p *history.Promises) {
	// Some locks report every release as a success, even that of a lease that was lost.
	lost := before.lost != unset && before.lost <= before.release && p.Release == history.ReleaseProvesNothing
	if before.releasePhase == history.OK && before.release <= next.ok && !lost {
		if next.invoke <= before.release {
			v.Handoffs++
			v.Handoff = append(v.Handoff, time.Duration(next.ok-before.release))
		}
		return
	}
	v.Takeovers++
	served := max(before.ok, before.renewSent) // not its invoke, which may be much earlier
	if before.crash != unset {
		served = before.crash
	}
	if next.client != before.client && before.releasePhase == history.PhaseInvalid && next.ok >= served {
		v.Failover = append(v.Failover, time.Duration(next.ok-served))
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
