package linearizability

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// Coverage counts what happened in a history, so that an uneventful run is not mistaken for
// evidence that the lock works. It also has the latencies that the history shows.
type Coverage struct {
	// Acquires counts the acquire calls.
	Acquires int `json:"acquires"`
	// Grants counts the acquires that succeeded.
	Grants int `json:"grants"`
	// Failed counts the acquires that definitely failed.
	Failed int `json:"failed"`
	// Contended counts the acquires that were invoked while the lock was held. A semaphore counts
	// as held if it has at least as many holders as it allows.
	Contended int `json:"contended"`
	// Renews counts the renewal calls.
	Renews int `json:"renews"`
	// Releases counts the release calls.
	Releases int `json:"releases"`
	// Expired counts the leases that expired by their holder's clock.
	Expired int `json:"expired"`
	// Lost counts the leases that the lock reported as lost.
	Lost int `json:"lost"`
	// Takeovers counts the grants for which the previous holder had not successfully released the
	// lock.
	Takeovers int `json:"takeovers"`
	// Handoffs counts the grants to a client that was already waiting when the previous holder
	// released the lock. It is 0 for a semaphore.
	Handoffs int `json:"handoffs"`
	// Indefinite counts acquires, renewals and releases with an unknown outcome.
	Indefinite int `json:"indefinite"`
	// Crashes counts the crashes of clients.
	Crashes int `json:"crashes"`
	// Accesses counts the reads and writes of the resource that the lock protects.
	Accesses int `json:"accesses"`
	// Rejected counts the accesses that the resource rejected because of a stale fencing token.
	Rejected int `json:"rejected"`
	// Faults counts the faults that began, by effect. It is nil if there were no faults.
	Faults map[fault.Effect]int `json:"faults,omitempty"`

	// Uncontended has the latencies of the successful acquires that began while no client held the lock
	// and no other acquire was in progress. Such an acquire may still have been slow. For example, a
	// fault may have delayed it, or it may have waited for a crashed holder's lease to expire. A
	// crashed client no longer counts as holding the lock.
	Uncontended []time.Duration `json:"-"`
	// Calm is a subset of Uncontended. It covers only the acquires that were invoked after all
	// faults had healed.
	Calm []time.Duration `json:"-"`
	// ContendedWait has the latencies of the successful acquires that found a holder or another
	// acquire in progress.
	ContendedWait []time.Duration `json:"-"`
	// Failover has the lengths of the takeovers by another client in which the old holder never tried
	// to release. Each ends when the other client gets the lock, and begins at the old holder's crash.
	// If that holder did not crash, it begins at the holder's last renewal, or at its grant if it never
	// renewed. Failover is empty for a semaphore.
	Failover []time.Duration `json:"-"`
	// Handoff has the times from a release to the next grant, if the next holder was already
	// waiting.
	Handoff []time.Duration `json:"-"`
}

// CoverageOf returns the coverage of h. If h is malformed, the plain counts of events still cover
// all of h, but contention, takeovers, hand-offs and latencies cover only the events before the
// first invalid event.
func CoverageOf(p history.Params, h history.Events) Coverage {
	p.InferKind()
	x, _ := index.New(&p, h) // Check reports the error, and the partial index is enough here
	return coverageOf(p, x)
}

func coverageOf(p history.Params, x *index.Index) Coverage {
	h := x.Events
	// n counts the events by operation and phase.
	var n [history.OpSkip + 1][history.Info + 1]int
	for i := range h {
		if e := &h[i]; int(e.Op) < len(n) && e.Phase <= history.Info {
			n[e.Op][e.Phase]++
		}
	}
	acquire := n[history.OpAcquire]
	renew := n[history.OpRenew]
	release := n[history.OpRelease]
	v := Coverage{
		Acquires:   acquire[history.Invoke],
		Grants:     acquire[history.OK],
		Failed:     acquire[history.Fail],
		Renews:     renew[history.Invoke],
		Releases:   release[history.Invoke],
		Expired:    n[history.OpExpire][history.Info],
		Lost:       n[history.OpLost][history.Info],
		Crashes:    n[history.OpCrash][history.Info],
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

// addFaults counts n more faults with the effect e.
func (v *Coverage) addFaults(e fault.Effect, n int) {
	if v.Faults == nil {
		v.Faults = map[fault.Effect]int{}
	}
	v.Faults[e] += n
}

// addWaits counts the contended acquires of a lock, and records the latencies of its successful
// acquires.
func (v *Coverage) addWaits(l *index.Lock, p *history.Params) {
	// These sets have positions in the history instead of times, because events may be simultaneous.
	var holds, acquires index.IntervalSet
	add := func(set *index.IntervalSet, began, ended int) {
		if ended < 0 {
			ended = math.MaxInt
		}
		set.Add(time.Duration(began+1), time.Duration(ended))
	}
	for _, h := range l.Holds {
		add(&holds, h.Began, h.Ended)
	}
	for _, k := range l.Acquires {
		add(&acquires, k.Began, k.Ended)
	}
	// inProgress counts the holds, or the other acquires, that are in progress when k begins.
	inProgress := func(set *index.IntervalSet, k *index.Call) int {
		return set.Overlapping(time.Duration(k.Began), time.Duration(k.Began))
	}
	for _, k := range l.Acquires {
		if inProgress(&holds, k) >= max(1, p.Promises.Holders) {
			v.Contended++
		}
	}
	for _, g := range l.Grants {
		wait := g.Acquire.To - g.Acquire.From
		if inProgress(&holds, g.Acquire)+inProgress(&acquires, g.Acquire) > 0 {
			v.ContendedWait = append(v.ContendedWait, wait)
			continue
		}
		v.Uncontended = append(v.Uncontended, wait)
		if g.Acquire.From >= p.HealAt {
			v.Calm = append(v.Calm, wait)
		}
	}
}

// addTransitions records how a lock that is not a semaphore passed from each grant to the next. Two
// shared grants in a row are no transition, because the second does not have to wait for the first.
func (v *Coverage) addTransitions(l *index.Lock, p *history.Promises) {
	for i, g := range l.Grants {
		if i > 0 && l.Grants[i-1].Mode.Excludes(g.Mode) {
			v.addTransition(l.Grants[i-1], g, p)
		}
	}
}

// permitTakeovers counts the takeovers of a semaphore with the given number of permits. It looks only
// at exclusive grants, each of which needs one permit. A grant keeps its permit until its release
// begins. If all permits are taken when a further grant is made, an earlier lease is assumed to have
// expired, so the new grant counts as a takeover.
func permitTakeovers(l *index.Lock, permits int) int {
	var held []*index.Grant // the grants that have a permit
	n := 0
	for _, g := range l.Grants {
		if g.Mode == history.Shared {
			continue
		}
		held = slices.DeleteFunc(held, func(h *index.Grant) bool { return h.Release.From <= g.Acquire.To })
		if len(held) == permits {
			// The history does not say whose permit was taken over. Pick the hold that ended first.
			slices.SortFunc(held, func(a, b *index.Grant) int { return cmp.Compare(a.LastHold().To, b.LastHold().To) })
			held = held[1:]
			n++
		}
		held = append(held, g)
	}
	return n
}

// addTransition records how the lock passed from one grant to the next. The earlier grant counts as
// released if its release succeeded, and began before the next grant. If it was not released, the
// next grant is a takeover. If it was, and the next holder was already waiting, the next grant is a
// hand-off. Otherwise nothing is recorded.
func (v *Coverage) addTransition(before, next *index.Grant, p *history.Promises) {
	// Some locks report every release as a success. If the lease of such a lock was reported lost
	// before the release, the release did not free the lock. The next grant then counts as a
	// takeover.
	lost := before.Lost <= before.Release.From && p.Release == history.ReleaseProvesNothing
	if before.Release.Succeeded() && before.Release.From <= next.Acquire.To && !lost {
		if before.HandsOffTo(next) {
			v.Handoffs++
			v.Handoff = append(v.Handoff, next.Acquire.To-before.Release.From)
		}
		return
	}
	v.Takeovers++
	// failoverStart is when the failover begins: at the old holder's grant, its last renewal
	// or its crash; see Coverage.Failover. For the grant, use the time at which the acquire returned,
	// because the acquire may have waited for a long time after it was invoked.
	failoverStart := before.Acquire.To
	for _, k := range before.CallsOf(history.OpRenew) {
		failoverStart = k.From
	}
	if before.Crash != index.Never {
		failoverStart = before.Crash
	}
	// Record a failover only if the new holder is another client, and the old holder never tried to
	// release. Also leave it out if its length would be negative, as when the old holder crashed only
	// after the lock had been taken over.
	if next.Client != before.Client && before.Release.Phase() == history.PhaseInvalid && next.Acquire.To >= failoverStart {
		v.Failover = append(v.Failover, next.Acquire.To-failoverStart)
	}
}

// Add adds o, the coverage of another history, to v.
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
