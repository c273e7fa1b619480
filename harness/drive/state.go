package drive

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

func (p *player) holds(c script.Condition) bool {
	if c.State < script.SharedMode {
		return p.any(p.handles[c.Of], c.State) != c.Negated
	}
	return p.is(c.State) != c.Negated
}

func (p *player) any(set []*harness.Acquisition, state script.State) bool {
	return slices.ContainsFunc(set, func(k *harness.Acquisition) bool { return p.in(k.Status(), state) })
}

func (p *player) selected(c script.Condition) []*harness.Acquisition {
	return slices.DeleteFunc(slices.Clone(p.handles[c.Of]), func(k *harness.Acquisition) bool {
		return p.in(k.Status(), c.State) == c.Negated
	})
}

// in reports whether an acquire is in a state.
func (p *player) in(s harness.Status, state script.State) bool {
	fixed, granted := !p.probe.Profile.Renewed, s.Granted > 0
	switch state {
	case script.Waiting:
		return s.Phase == harness.Waiting
	case script.Holding:
		return s.Phase == harness.Holding
	case script.Open:
		return s.Phase != harness.Done
	case script.Busy:
		return s.Busy
	case script.Granted:
		return granted
	case script.Released:
		return s.Released > 0 && s.Err == nil
	case script.Unreleased:
		return s.Unreleased
	case script.Believed:
		notTold := s.Phase == harness.Holding && !s.Lost
		return s.Believed || p.probe.Profile.LossSignal && notTold
	case script.Superseded:
		return granted && s.Lock == p.locks[0] && slices.ContainsFunc(p.handles[script.OfAll], func(k *harness.Acquisition) bool {
			o := k.Status()
			return o.Client != s.Client && o.Lock == s.Lock && o.Granted > s.Granted && (!o.Shared || !s.Shared)
		})
	case script.Outlived:
		return granted && !p.hit(s.Client) && (s.Expired || fixed && p.Now()-s.Granted > p.Lease)
	case script.Aging:
		return granted && fixed && p.Now()-s.Granted > p.Lease/3
	case script.ShortLived:
		return s.Validity > 0 && s.Validity < p.Lease/2
	case script.Reading:
		return s.Shared
	case script.Stale:
		return s.Phase == harness.Holding && (p.in(s, script.Superseded) || fixed && p.Now()-s.Granted > p.Lease)
	case script.Current:
		return s.Phase == harness.Holding && s.Lock == p.locks[0] && !p.in(s, script.Stale)
	case script.Newest:
		return s.Phase == harness.Holding && !slices.ContainsFunc(p.handles[script.OfAll], func(k *harness.Acquisition) bool {
			o := k.Status()
			return o.Phase == harness.Holding && o.Granted > s.Granted
		})
	case script.Reentered:
		return s.Reentered
	}
	return state == script.Renewable && s.Renewable
}

// Has reports whether a lock is in a state that its declared abilities, its contract or its profile decide.
func Has(subject subjects.Subject, c history.Contract, m history.Profile, state script.State) bool {
	switch state {
	case script.SharedMode:
		return subject.SharedMode
	case script.Measured:
		return m.Takeover > 0
	case script.Permanent:
		return m.Permanent
	case script.DeclaredPermanent:
		return c.Lease == history.Permanent
	case script.Renewed:
		return m.Renewed
	case script.SendsRenewals:
		return m.RenewEvery > 0
	}
	return state == script.ThreadsExclude && !m.SharedByThreads
}

// is reports whether the lock or the probe is in a state.
func (p *player) is(state script.State) bool {
	switch m := p.probe.Profile; state {
	case script.OwesLossSignal:
		return m.LossSignal && (m.Renewed || p.scenario.Clients == script.Roles)
	case script.Serverless:
		return !p.SendsRequests()
	case script.Faultless:
		return p.probe.Fault == ""
	case script.Armed:
		return p.fault.end != nil
	case script.Disturbed:
		return p.fired()
	case script.Starved:
		return p.Stalled(p.began) > p.Lease/3
	case script.Leaving:
		return p.probe.Reaction == script.Leaves && p.fault == &p.first
	case script.Silent:
		recent := p.requests(script.Victim, p.Now()-p.unit(script.Gap)+1)
		return !slices.ContainsFunc(recent, func(q wire.Request) bool { return strings.Contains(q.Text, p.locks[0]) })
	case script.Settled:
		return p.settled()
	case script.Reconnecting:
		return p.unit(script.RestOfReconnect) > 0
	case script.InDoubt:
		return p.unit(script.RestOfDoubt) > 0
	default:
		return Has(p.subject, p.contract, m, state)
	}
}

func (p *player) settled() bool {
	since := max(time.Duration(p.fault.firedAt.Load()), p.fault.healedAt)
	busy := func(k *harness.Acquisition) bool {
		s := k.Status()
		return s.Busy && (s.Phase != harness.Waiting || !p.polled(script.Victim, since))
	}
	inFlight := func(q wire.Request) bool { return q.Fault != "" && q.Reply == "" && q.Answered == 0 }
	return p.cold ||
		!slices.ContainsFunc(p.handles[script.OfVictim], busy) && !slices.ContainsFunc(p.requests(script.Victim, p.began), inFlight)
}

// hit reports whether a fault has hit a client, or it has crashed.
func (p *player) hit(client int) bool {
	return client == script.Victim && (p.crashed || p.fired()) || p.fired() && p.fault.Target == fault.Store
}

// exposure returns the greatest exposure among the clients of the acquires.
func (p *player) exposure(set []*harness.Acquisition) history.FaultScope {
	switch {
	case slices.ContainsFunc(set, func(k *harness.Acquisition) bool { return p.hit(k.Status().Client) }):
		return history.ThisClient
	case p.hit(script.Victim):
		return history.OtherClient
	}
	return history.NoFault
}

// requests returns a client's requests since a true time, without those in the background.
func (p *player) requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(p.Log(since), func(q wire.Request) bool { return q.Client != client || q.Background })
}

// polled reports whether a client has completed a poll since a true time: it has repeated a request.
func (p *player) polled(client int, since time.Duration) bool {
	seen := map[string]bool{}
	return slices.ContainsFunc(p.requests(client, since), func(q wire.Request) bool {
		again := seen[q.Text]
		seen[q.Text] = true
		return again && !q.Opaque
	})
}
