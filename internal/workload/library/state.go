package library

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

func status(a *executor.Acquisition) executor.Status {
	if a == nil {
		return executor.Status{Phase: executor.Done}
	}
	return a.Status()
}

func waiting(a *executor.Acquisition) bool  { return status(a).Phase == executor.Waiting }
func holding(a *executor.Acquisition) bool  { return status(a).Phase == executor.Holding }
func open(a *executor.Acquisition) bool     { return status(a).Phase != executor.Done }
func busy(a *executor.Acquisition) bool     { return status(a).Busy }
func granted(a *executor.Acquisition) bool  { return status(a).Granted > 0 }
func released(a *executor.Acquisition) bool { return status(a).Released > 0 && a.Err() == nil }
func shared(a *executor.Acquisition) bool   { return status(a).Shared }

func lacksDeadline(a *executor.Acquisition) bool { return granted(a) && status(a).Validity == 0 }

func some(is func(*executor.Acquisition) bool, set []*executor.Acquisition) bool {
	return slices.ContainsFunc(set, is)
}

// none returns the condition, for a wait, that is holds for no acquire of the set.
func none(is func(*executor.Acquisition) bool, set ...*executor.Acquisition) func() bool {
	return func() bool { return !some(is, set) }
}

func filter(is func(*executor.Acquisition) bool, set []*executor.Acquisition) []*executor.Acquisition {
	return slices.DeleteFunc(slices.Clone(set), func(a *executor.Acquisition) bool { return !is(a) })
}

// fixed reports whether a lease expires while it is held.
func (p *player) fixed() bool { return !p.probe.Profile.Renewed }

// older reports whether a has a fixed lease that was granted more than age ago.
func (p *player) older(a *executor.Acquisition, age time.Duration) bool {
	return p.fixed() && granted(a) && p.Now()-status(a).Granted > age
}

// superseded reports whether a is of the first lock, which another role has been granted since, in a conflicting mode.
func (p *player) superseded(a *executor.Acquisition) bool {
	s := status(a)
	return s.Granted > 0 && s.Lock == p.locks[0] && slices.ContainsFunc(p.ofRoles, func(b *executor.Acquisition) bool {
		o := b.Status()
		conflicts := o.Lock == s.Lock && (!o.Shared || !s.Shared)
		return conflicts && o.Client != s.Client && o.Granted > s.Granted
	})
}

// stale reports whether the lease of a has ended, and was not released.
func (p *player) stale(a *executor.Acquisition) bool {
	return holding(a) && (p.superseded(a) || p.older(a, p.Lease))
}

// current reports whether a holds the first lock, and is not stale.
func (p *player) current(a *executor.Acquisition) bool {
	return holding(a) && status(a).Lock == p.locks[0] && !p.stale(a)
}

// outlived reports whether the lease of a may have ended for lack of a renewal, though no fault has hit its client.
func (p *player) outlived(a *executor.Acquisition) bool {
	return (status(a).Expired || p.older(a, p.Lease)) && !p.hit(status(a).Client)
}

// unaware reports whether the holder of a knows of no expiry or loss. If the lock has a loss signal, only that counts.
func (p *player) unaware(a *executor.Acquisition) bool {
	s := status(a)
	knows := s.Lost || s.Expired && !p.probe.Profile.LossSignal
	return holding(a) && !knows
}

// mustSignalLoss reports whether the lock has a loss signal, and another client's grant proves a loss.
func (p *player) mustSignalLoss() bool {
	mutex := p.scenario.Clients == len(p.of)
	return p.probe.Profile.LossSignal && (mutex || !p.fixed())
}

// starved reports whether the host has stalled for a good part of a lease.
func (p *player) starved() bool { return p.Stalled(p.began) > limits.LongStall(p.scenario.TTL.D()) }

// hit reports whether a fault has hit a client, or it has crashed.
func (p *player) hit(client int) bool {
	if client == victim {
		return p.crashed || p.first.fired()
	}
	return p.first.fired() && p.fault.Target == fault.Store
}

// scope returns how closely the faults so far concern the clients of the acquires.
func (p *player) scope(set []*executor.Acquisition) limits.FaultScope {
	concerned := func(client int) bool { return p.hit(client) || client == victim && p.wasBusy }
	switch {
	case slices.ContainsFunc(set, func(a *executor.Acquisition) bool { return concerned(status(a).Client) }):
		return limits.ThisClient
	case concerned(victim):
		return limits.OtherClient
	}
	return limits.NoFault
}

// victimTimeout is longer than the victim may need to acquire a free lock, or to learn of a loss.
func (p *player) victimTimeout() time.Duration {
	return timing.Beyond(p.LivenessTimeout(p.scope(p.of[victim])))
}

// sessionAtRisk returns for how much longer the victim's session may expire because it has missed heartbeats.
// It would take new leases with it.
func (p *player) sessionAtRisk() time.Duration {
	survived := p.probe.Profile.Session && p.first.fired() && !p.crashed
	if !survived || p.fault.Impact() == fault.Skews {
		return 0
	}
	return p.fault.healedAt + p.Expiry - p.Now()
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

// gap returns a time in which a client that renews or polls sends a request.
func (p *player) gap() time.Duration {
	m := p.probe.Profile
	if m.RenewEvery > 0 {
		return timing.RenewalGap(m.RenewEvery.D(), p.Period)
	}
	return timing.PollGap(m.PollEvery.D(), p.Lease)
}

// silent reports whether the victim has sent no request that names the first lock for a gap.
func (p *player) silent() bool {
	recent := p.requests(victim, p.Now()-p.gap()+1)
	return !slices.ContainsFunc(recent, func(q wire.Request) bool { return strings.Contains(q.Text, p.locks[0]) })
}

// settled reports whether the victim has acted on the start or the end of the fault, whichever was last: a delayed
// request has been applied, and its calls have returned or polled again.
func (p *player) settled() bool {
	since := max(time.Duration(p.fault.firedAt.Load()), p.fault.healedAt)
	pending := func(a *executor.Acquisition) bool { return busy(a) && (!waiting(a) || !p.polled(victim, since)) }
	inFlight := func(q wire.Request) bool { return q.Fault != "" && q.Reply == "" && q.Answered == 0 }
	return p.cold || !some(pending, p.of[victim]) && !slices.ContainsFunc(p.requests(victim, p.began), inFlight)
}
