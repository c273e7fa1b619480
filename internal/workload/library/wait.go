package library

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// sleep, wait and await are like the Driver's Sleep, Until and Await, but query the leases meanwhile, and return
// once the player halts.
func (p *player) sleep(d time.Duration)                       { p.wait(d, func() bool { return false }) }
func (p *player) wait(limit time.Duration, done func() bool)  { p.watch(p.countdown(limit), done) }
func (p *player) await(limit time.Duration, done func() bool) { p.watch(p.Timer(limit), done) }

// countdown is like the Driver's Timer, but goes on while the host stalls, as a lease does.
func (p *player) countdown(limit time.Duration) (left func() time.Duration) {
	deadline := p.Now() + limit
	return func() time.Duration { return deadline - p.Now() }
}

func (p *player) watch(left func() time.Duration, done func() bool) {
	if p.halted() {
		return
	}
	if p.stage == arming {
		p.stage = inScript
	}
	over := func() bool {
		p.queryLeases()
		return p.halted() || done()
	}
	for !over() && left() > 0 {
		p.Until(min(left(), max(1, p.nextQuery-p.Now())), over)
	}
}

// repeat runs body again and again, until done returns true, no time is left, or the player halts.
func (p *player) repeat(left func() time.Duration, done func() bool, body func()) {
	for !p.halted() && !done() && left() > 0 {
		began := p.Now()
		body()
		if p.Now() == began { // or simulated time would never pass
			p.wait(instant, done)
		}
	}
}

// queryLeases asks the holders about their leases, if that is due. A query may send requests, which would
// be mistaken for renewals. So a lease is queried only once there has been a fault or a later grant, or
// if its deadline may move.
func (p *player) queryLeases() {
	grants, last := 0, time.Duration(0)
	for _, a := range p.all {
		if s := a.Status(); s.Granted > 0 {
			grants, last = grants+1, max(last, s.Granted)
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
		if s.Phase != executor.Holding || s.Busy {
			continue
		}
		mayMove := !p.fixed() || p.probe.Script == script.Hold // which finds out whether the lease is fixed
		regularly := p.first.fired() || s.Validity > 0 && mayMove
		// The grant to a victim that was held up may arrive after a later one.
		late := p.first.fired() && s.Client == victim && slices.ContainsFunc(p.all, func(b *executor.Acquisition) bool {
			return b.Status().Client != victim && b.Status().Granted > s.Asked
		})
		overtaken := s.Granted < last || late
		if overtaken || due && regularly {
			a.Call(history.OpAsk)
		}
	}
}
