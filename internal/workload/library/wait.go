package library

// This file has the runner's waits. Unlike the waits of the Driver, they return as soon as the
// runner halts, which happens when a fault fires or the probe is aborted. While they wait, they ask
// the holders about their leases, so that the history shows what each holder believed.
//
// Every wait has a time limit. The methods differ in how they treat a stall of the host:
//
//   - In sleep and wait, a stall counts toward the limit, just as it uses up a lease. Use them to
//     reach a known point of a lease.
//   - In await, a stall does not count. Use it to give a client the whole time in which to act.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// sleep waits for the duration d. Stalls of the host count toward that duration.
func (p *probeRunner) sleep(d time.Duration) { p.wait(d, func() bool { return false }) }

// wait waits until done returns true, for at most limit. Stalls of the host count toward the limit.
func (p *probeRunner) wait(limit time.Duration, done func() bool) { p.watch(p.countdown(limit), done) }

// await is like wait, but the time in which the host stalls does not count toward the limit.
func (p *probeRunner) await(limit time.Duration, done func() bool) { p.watch(p.Timer(limit), done) }

// countdown starts a timer with the given limit, and returns a function that tells how much time is
// left. Unlike the Driver's Timer, this timer keeps running while the host stalls.
func (p *probeRunner) countdown(limit time.Duration) (left func() time.Duration) {
	deadline := p.Now() + limit
	return func() time.Duration { return deadline - p.Now() }
}

// watch waits until done returns true, the time runs out, or the runner halts. The function left
// tells how much time remains.
func (p *probeRunner) watch(left func() time.Duration, done func() bool) {
	if p.halted() {
		return
	}
	// A fault may fire as soon as it is armed, before the runner has begun the call that the fault is
	// meant to hit. If the runner halted then, it would skip that call. So a fault does not halt the
	// runner while p.stage is "arming". The runner waits only after it has begun the call, so from
	// here on a fault may halt it again.
	if p.stage == arming {
		p.stage = inScript
	}
	over := func() bool {
		p.queryLeases()
		return p.halted() || done()
	}
	for !over() && left() > 0 {
		// Wake up in time for the next regular query of the leases.
		p.Until(min(left(), max(1, p.nextQuery-p.Now())), over)
	}
}

// repeat runs body again and again, until done returns true, the time runs out, or the runner
// halts. The function left tells how much time remains.
func (p *probeRunner) repeat(left func() time.Duration, done func() bool, body func()) {
	for !p.halted() && !done() && left() > 0 {
		began := p.Now()
		body()
		if p.Now() == began {
			// Simulated time passes only in a wait, so without one this loop would never end.
			p.wait(instant, done)
		}
	}
}

// queryLeases asks holders whether their leases are still valid, and so puts the answers into the
// history. It does nothing unless the time p.nextQuery has come, or there has been a new grant since
// it last ran.
//
// A library may answer such a query by sending a request to the store. In the log of requests, that
// request could be mistaken for a renewal. So a holder is asked only if its answer matters. A holder
// with a call in progress is never asked.
func (p *probeRunner) queryLeases() {
	// Count the grants, and find the time of the last.
	grants := 0
	last := time.Duration(0)
	for _, a := range p.all {
		if s := a.Status(); s.Granted > 0 {
			grants++
			last = max(last, s.Granted)
		}
	}
	due := p.Now() >= p.nextQuery
	if due {
		p.nextQuery = p.Now() + timing.QueryEvery(p.Lease)
	} else if grants == p.grantsSeen {
		return
	}
	p.grantsSeen = grants
	for _, a := range p.all {
		s := a.Status()
		if s.State != executor.Holding || s.Busy {
			continue
		}
		// mayMove is true if renewals in the background may move the lease's deadline. That is so unless
		// leases are fixed. The script Hold is the run that measures whether they are fixed, so during
		// that script p.fixed cannot be trusted yet.
		mayMove := !p.fixed() || p.probe.Script == script.Hold
		// Once the fault has fired, query every holder regularly. Before the fault, only a lease whose
		// deadline may move needs regular queries. Without them, the history would not show the new
		// deadline.
		regularly := p.first.fired() || s.Validity > 0 && mayMove
		// The order in which acquires return may differ from the order of the grants in the store. For
		// example, the store grants the victim the lock, and a fault delays the reply. The lease
		// expires, and the contender is granted the lock. Then the reply arrives, and the victim's grant
		// seems to be the last. So after a fault, assume that another client's grant has followed the
		// victim's if it came after the victim's acquire began (s.Asked).
		late := p.first.fired() && s.Client == victim && slices.ContainsFunc(p.all, func(b *executor.Acquisition) bool {
			return b.Status().Client != victim && b.Status().Granted > s.Asked
		})
		// A holder is overtaken if another grant has followed its own. Always query such a holder,
		// because the answer shows whether two clients believe that they have the lock.
		overtaken := s.Granted < last || late
		if overtaken || due && regularly {
			a.Call(history.OpAsk)
		}
	}
}
