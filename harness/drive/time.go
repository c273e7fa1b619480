package drive

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
)

func (p *player) length(s script.Span) time.Duration {
	return time.Duration(float64(p.unit(s.Unit)) * s.Times)
}

func (p *player) unit(u script.Unit) time.Duration {
	switch m := p.probe.Profile; u {
	case script.PeriodBound:
		return p.Period
	case script.LeaseBound:
		return p.Lease
	case script.ExpiryBound:
		return p.Expiry
	case script.ReleaseBound:
		return p.Release
	case script.WakeUpBound:
		return p.WakeUp
	case script.SilenceBound:
		return p.Silence
	case script.PatienceBound:
		return p.LivenessTimeout(p.exposure(p.handles[script.OfVictim]))
	case script.Renewal:
		return m.RenewEvery.D()
	case script.Gap:
		if m.RenewEvery > 0 {
			return max(3*m.RenewEvery.D()/2, p.Period/2)
		}
		return min(3*m.PollEvery.D()/2, p.length(script.Brief))
	case script.RestOfPeriod:
		return time.Duration(p.fault.firedAt.Load()) + p.Period - p.Now()
	case script.RestOfDoubt:
		// A session that missed heartbeats may expire later, and take new leases with it.
		if !m.Session || !p.fired() || p.crashed || p.fault.Kind == fault.ClockOffset && p.fault.Target != fault.Store {
			return 0
		}
		return p.fault.healedAt + p.Expiry - p.Now()
	case script.RestOfReconnect:
		if !p.fired() || p.fault.Target != fault.Store {
			return 0
		}
		return p.fault.healedAt + history.StartupTime - p.Now()
	case script.TakeoverLimit:
		return m.TakeoverLimit(p.scenario.TTL.D())
	}
	return time.Millisecond
}

// maxStretch is how many times its own length an elastic wait is extended while the host stalls.
const maxStretch = 4

// timer returns a function that gives what is left of a wait that begins now.
func (p *player) timer(limit time.Duration, elastic bool) (left func() time.Duration) {
	from := p.Now()
	deadline := from + limit
	return func() time.Duration {
		if now := p.Now(); now >= deadline && elastic {
			deadline = from + limit + min(p.Stalled(from), maxStretch*limit)
			if deadline > now { // measuring stalls is slow, and one is noticed only when it ends
				deadline = max(deadline, now+limit/queriesPerLease)
			}
		}
		return deadline - p.Now()
	}
}

func (p *player) wait(s script.Span, done func() bool) { p.until(p.length(s), s.Elastic, done) }

// outwait waits for longer than a bound, and reports whether done returned true or the probe has halted.
func (p *player) outwait(bound time.Duration, done func() bool) bool {
	p.until(time.Duration(float64(bound)*script.Margin), true, done)
	return p.halted() || done()
}

// until waits until done returns true or the probe halts, for at most limit.
func (p *player) until(limit time.Duration, elastic bool, done func() bool) {
	if p.stage == arming && limit > 0 {
		p.stage = inScript
	}
	over := func() bool {
		p.queryLeases()
		return p.halted() || done()
	}
	for timer := p.timer(limit, elastic); !over(); {
		left := timer()
		if left <= 0 {
			return
		}
		p.Until(min(left, max(1, p.nextQuery-p.Now())), over)
	}
}

// queriesPerLease is how often a lease is queried, when it is queried regularly.
const queriesPerLease = 8

// queryLeases asks the holders about their leases, if that is due. A query may send requests, which would
// be mistaken for renewals. So a lease is queried only once there has been a fault or a later grant, or
// if its deadline moves.
func (p *player) queryLeases() {
	grants, last := 0, time.Duration(0)
	for _, k := range p.all {
		if s := k.Status(); s.Granted > 0 {
			grants, last = grants+1, max(last, s.Granted)
		}
	}
	due := p.Now() >= p.nextQuery
	if due {
		p.nextQuery = p.Now() + p.Lease/queriesPerLease
	} else if grants == p.grants {
		return
	}
	p.grants = grants
	for _, k := range p.all {
		s := k.Status()
		if s.Phase != harness.Holding || s.Busy {
			continue
		}
		regularly := p.fired() || s.Validity > 0 && p.probe.Profile.Renewed
		// The grant to a victim that was held up may arrive after a later one.
		late := p.fired() && s.Client == script.Victim && p.grantedToOthers(s.Client, s.Asked)
		overtaken := s.Granted < last || late
		if overtaken || due && regularly {
			k.Call(history.OpAsk)
		}
	}
}

// grantedToOthers reports whether another client than the given one was granted a lock after a time.
func (p *player) grantedToOthers(client int, after time.Duration) bool {
	return slices.ContainsFunc(p.all, func(k *harness.Acquisition) bool {
		s := k.Status()
		return s.Client != client && s.Granted > after
	})
}
