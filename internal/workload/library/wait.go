package library

// This file has the player's waits. Unlike the waits of the Driver, they return as soon as the
// player halts, and meanwhile they ask the holders about their leases, so that the history shows
// what each holder believed.
//
// A wait either counts the time in which the host stalls, as a lease does, or does not count it.
// The first kind keeps a probe in step with the leases. The second gives a client a fair chance to
// act.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// sleep lets the time d pass, whether or not the host stalls meanwhile.
func (p *player) sleep(d time.Duration) { p.wait(d, func() bool { return false }) }

// wait waits until done returns true, for at most limit. Stalls of the host count toward the limit.
func (p *player) wait(limit time.Duration, done func() bool) { p.watch(p.countdown(limit), done) }

// await is like wait, but the time in which the host stalls does not count toward the limit.
func (p *player) await(limit time.Duration, done func() bool) { p.watch(p.Timer(limit), done) }

// countdown returns a function that gives what is left of limit, which begins now. Unlike the
// Driver's Timer, it keeps running while the host stalls.
func (p *player) countdown(limit time.Duration) (left func() time.Duration) {
	deadline := p.Now() + limit
	return func() time.Duration { return deadline - p.Now() }
}

// watch waits until done returns true, left returns no more time, or the player halts.
func (p *player) watch(left func() time.Duration, done func() bool) {
	if p.halted() {
		return
	}
	// The fault's step has made its call, so from now on a fault that has fired halts the player.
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

// repeat runs body again and again, until done returns true, left returns no more time, or the
// player halts.
func (p *player) repeat(left func() time.Duration, done func() bool, body func()) {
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
// history. It acts at regular intervals, and after each new grant.
//
// A query may send requests, which could be mistaken for renewals, so not every holder is asked. A
// holder is asked if another grant has followed its own. It is also asked at the regular intervals
// once the fault has fired, or if its lease has a deadline that renewals may move.
func (p *player) queryLeases() {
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
	} else if grants == p.grants {
		return
	}
	p.grants = grants
	for _, a := range p.all {
		s := a.Status()
		if s.State != executor.Holding || s.Busy {
			continue
		}
		// The script Hold is the one that measures whether leases are fixed, so it must assume that
		// they are not.
		mayMove := !p.fixed() || p.probe.Script == script.Hold
		regularly := p.first.fired() || s.Validity > 0 && mayMove
		// A fault may delay the victim's grant, so that it arrives after a grant that the store
		// made later. So for the victim, any grant to another client since it asked counts as a
		// later one.
		late := p.first.fired() && s.Client == victim && slices.ContainsFunc(p.all, func(b *executor.Acquisition) bool {
			return b.Status().Client != victim && b.Status().Granted > s.Asked
		})
		overtaken := s.Granted < last || late
		if overtaken || due && regularly {
			a.Call(history.OpAsk)
		}
	}
}
