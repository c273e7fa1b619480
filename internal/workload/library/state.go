package library

// This file answers the runner's questions about the acquires, the faults and the victim's
// requests. The answers only steer the probe, and decide no verdict. All times are read from the
// Driver's clock.

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// status returns the status of an acquire, which may be nil. A halted runner makes no calls, so its
// methods return nil when they are asked to start an acquire. For nil, status returns the status of
// an acquire that has ended without a grant.
func status(a *executor.Acquisition) executor.Status {
	if a == nil {
		return executor.Status{State: executor.Done}
	}
	return a.Status()
}

// waiting reports whether the acquire has not returned yet, or has failed and its client is about to
// try again (see executor.Driver.Start and Acquisition.Persist).
func waiting(a *executor.Acquisition) bool { return status(a).State == executor.Waiting }

// holding reports whether the acquire was granted, and no release has begun. The lease may have
// ended.
func holding(a *executor.Acquisition) bool { return status(a).State == executor.Holding }

// open reports whether the acquire is waiting, holding, or being released.
func open(a *executor.Acquisition) bool { return status(a).State != executor.Done }

// busy reports whether the acquire, or a call on its lease, has not returned.
func busy(a *executor.Acquisition) bool { return status(a).Busy }

// granted reports whether the acquire was ever granted.
func granted(a *executor.Acquisition) bool { return status(a).Granted > 0 }

// released reports whether the lease was released without an error.
func released(a *executor.Acquisition) bool { return status(a).Released > 0 && a.Err() == nil }

// shared reports whether the acquire or its lease is in shared mode.
func shared(a *executor.Acquisition) bool { return status(a).Shared }

// lacksDeadline reports whether the acquire was granted a lease that does not say when it ends.
func lacksDeadline(a *executor.Acquisition) bool { return granted(a) && status(a).Validity == 0 }

// some reports whether the predicate is true of any acquire of the set.
func some(is func(*executor.Acquisition) bool, set []*executor.Acquisition) bool {
	return slices.ContainsFunc(set, is)
}

// none returns a condition for a wait. The condition is met when the predicate is false for every
// acquire of the set.
func none(is func(*executor.Acquisition) bool, set ...*executor.Acquisition) func() bool {
	return func() bool { return !some(is, set) }
}

// filter returns a new slice with each element x for which keep(x) is true.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// fixed reports whether the lock's leases are fixed: the library does not renew them in the
// background, so they expire while they are held.
func (p *probeRunner) fixed() bool { return !p.probe.Profile.Renewed }

// older reports whether the acquire has a fixed lease that was granted more than the given time ago.
func (p *probeRunner) older(a *executor.Acquisition, age time.Duration) bool {
	return p.fixed() && granted(a) && p.Now()-status(a).Granted > age
}

// superseded reports whether the acquire was granted the lock under test, and another client has
// since been granted that lock in a conflicting mode. The later grant means that the earlier lease
// has ended, or that the lock is broken.
func (p *probeRunner) superseded(a *executor.Acquisition) bool {
	s := status(a)
	return s.Granted > 0 && s.Lock == p.locks[0] && slices.ContainsFunc(p.ofRoles, func(b *executor.Acquisition) bool {
		o := b.Status()
		conflicts := o.Lock == s.Lock && (!o.Shared || !s.Shared)
		return conflicts && o.Client != s.Client && o.Granted > s.Granted
	})
}

// stale reports whether the acquire's lease has ended, and its holder has not released it.
func (p *probeRunner) stale(a *executor.Acquisition) bool {
	return holding(a) && (p.superseded(a) || p.older(a, p.Lease))
}

// current reports whether the acquire holds the first lock, with a lease that is not stale.
func (p *probeRunner) current(a *executor.Acquisition) bool {
	return holding(a) && status(a).Lock == p.locks[0] && !p.stale(a)
}

// outlived reports whether the acquire's lease may have expired although no fault has hit its
// client. That happens when the probe is too slow in making its calls, for example because the host
// stalls.
func (p *probeRunner) outlived(a *executor.Acquisition) bool {
	return (status(a).Expired || p.older(a, p.Lease)) && !p.hit(status(a).Client)
}

// unaware reports whether the acquire's holder still believes that its lease is valid.
func (p *probeRunner) unaware(a *executor.Acquisition) bool {
	s := status(a)
	// A holder knows that its lease has ended if the lock has signaled the loss. If the lock has no
	// loss signal, the holder must watch the deadline instead, and so also knows once the deadline has
	// passed. With a loss signal, a passed deadline does not count, because the holder may rely on the
	// signal alone.
	knows := s.Lost || s.Expired && !p.probe.Profile.LossSignal
	return holding(a) && !knows
}

// mustSignalLoss reports whether the victim must get a loss signal once another client has been
// granted the lock.
func (p *probeRunner) mustSignalLoss() bool {
	// The lock is a mutex if the probe has only the victim, the contender and the observer. The probe
	// of a semaphore has extra clients, which hold all permits but one.
	mutex := p.scenario.Clients == len(p.of)
	// A semaphore with fixed leases is an exception. For example, the victim and an extra client hold
	// the two permits, and the extra client's lease expires. The contender is granted that permit. The
	// victim has lost nothing, so no loss signal is due.
	return p.probe.Profile.LossSignal && (mutex || !p.fixed())
}

// starved reports whether the host has stalled during this probe for long enough to cost a lease.
func (p *probeRunner) starved() bool { return p.Stalled(p.began) > limits.LongStall(p.Lease) }

// hit reports whether the probe's first fault has hit the client. A fault of the store hits all
// clients, and any other fault only the victim. The victim also counts as hit once it has crashed,
// even by a call of the script.
func (p *probeRunner) hit(client int) bool {
	if client == victim {
		return p.crashed || p.first.fired()
	}
	return p.first.fired() && p.fault.Target == fault.Store
}

// scope returns whom the faults so far have hit: a client of the given acquires (ThisClient), only
// another client (OtherClient), or nobody (NoFault).
//
// The scope decides how long a correct lock may need for a call, and so how long the runner waits.
// After a fault of another client, a call may have to wait until that client's lease expires. After
// a fault of its own, a client may also have to reconnect.
func (p *probeRunner) scope(set []*executor.Acquisition) limits.FaultScope {
	// script.VerbBusy delays a request of the victim and sets p.wasBusy. That delay counts as a fault
	// too.
	concerned := func(client int) bool { return p.hit(client) || client == victim && p.wasBusy }
	switch {
	case slices.ContainsFunc(set, func(a *executor.Acquisition) bool { return concerned(status(a).Client) }):
		return limits.ThisClient
	case concerned(victim):
		return limits.OtherClient
	}
	return limits.NoFault
}

// victimTimeout returns a time slightly longer than the victim may need to acquire a free lock, or
// to learn that it has lost its lease.
func (p *probeRunner) victimTimeout() time.Duration {
	return timing.Beyond(p.LivenessTimeout(p.scope(p.of[victim])))
}

// sessionAtRisk returns for how much longer the victim's session may expire because of the fault.
//
// For example, a partition makes the victim miss some heartbeats. The partition heals, and the
// victim is granted a new lease. The store may still expire the session for the missed heartbeats,
// and that ends the new lease too.
//
// The result is 0 or less if there is no such risk, for example if the fault was a crash or a wrong
// clock.
func (p *probeRunner) sessionAtRisk() time.Duration {
	survived := p.probe.Profile.Session && p.first.fired() && !p.crashed
	if !survived || p.fault.Impact() == fault.Skews {
		return 0
	}
	return p.fault.healedAt + p.Expiry - p.Now()
}

// requests returns the requests that a client has sent since a time, without those that only set up
// or maintain a connection.
func (p *probeRunner) requests(client int, since time.Duration) []wire.Request {
	return slices.DeleteFunc(p.Log(since), func(q wire.Request) bool { return q.Client != client || q.Background })
}

// polled reports whether a client has sent the same request twice since the given time. A waiter
// that repeats a request has been refused once, and is polling. Requests in an unknown protocol do
// not count, because their texts cannot be compared.
func (p *probeRunner) polled(client int, since time.Duration) bool {
	seen := map[string]bool{}
	return slices.ContainsFunc(p.requests(client, since), func(q wire.Request) bool {
		again := seen[q.Text]
		seen[q.Text] = true
		return again && !q.Opaque
	})
}

// backOff returns how long the waiters of the set may pause before their next attempt. Like the checker, it
// goes by the requests that name the lock, if there are such.
func (p *probeRunner) backOff(set []*executor.Acquisition) (pause time.Duration) {
	for _, a := range filter(set, waiting) {
		s := a.Status()
		if s.Asked == 0 { // it has not begun yet
			continue
		}
		sent := p.requests(s.Client, s.Asked)
		if named := filter(sent, func(q wire.Request) bool { return strings.Contains(q.Text, s.Lock) }); len(named) > 0 {
			sent = named
		}
		var attempts []time.Duration
		for _, q := range sent {
			attempts = append(attempts, q.Sent)
		}
		pause = max(pause, limits.BackOff(attempts))
	}
	return pause
}

// isNewcomer reports whether the acquire is still waiting, is not the victim's, and began after every holder
// had released the lock.
func (p *probeRunner) isNewcomer(a *executor.Acquisition) bool {
	s := status(a)
	return waiting(a) && s.Client != victim && !slices.ContainsFunc(p.ofRoles, func(b *executor.Acquisition) bool {
		o := b.Status()
		return o.Granted > 0 && (o.Released == 0 || o.Released > s.Asked)
	})
}

// gap returns the longest expected time between two requests of a client that is renewing or
// polling.
func (p *probeRunner) gap() time.Duration {
	m := p.probe.Profile
	if m.RenewEvery > 0 {
		return timing.RenewalGap(m.RenewEvery.D(), p.Period)
	}
	return timing.PollGap(m.PollEvery.D(), p.Lease)
}

// silent reports whether the victim has stopped renewing and polling the first lock: no request of
// the victim has named that lock for the time that p.gap returns.
func (p *probeRunner) silent() bool {
	recent := p.requests(victim, p.Now()-p.gap()+1)
	return !slices.ContainsFunc(recent, func(q wire.Request) bool { return strings.Contains(q.Text, p.locks[0]) })
}

// settled reports whether the victim has finished reacting to the fault.
func (p *probeRunner) settled() bool {
	// p.cold is set if the victim has crashed and its new process has made no call yet. That process
	// has nothing to react to.
	return p.cold || p.callsSettled() && !slices.ContainsFunc(p.requests(victim, p.began), heldBack)
}

// callsSettled reports whether each call of the victim has returned, or has gone back to polling.
func (p *probeRunner) callsSettled() bool {
	// eventAt is the time of the event to which the victim is reacting: the end of the fault if it has
	// ended, and otherwise its start.
	eventAt := max(time.Duration(p.fault.firedAt.Load()), p.fault.healedAt)
	// An acquire that has repeated a request since that event is polling as usual, and may go on doing
	// so for as long as the lock is held.
	pending := func(a *executor.Acquisition) bool { return busy(a) && (!waiting(a) || !p.polled(victim, eventAt)) }
	return !some(pending, p.of[victim])
}

// heldBack reports whether a fault has hit the request, and no reply has come yet.
func heldBack(q wire.Request) bool { return q.Fault != "" && q.Reply == "" && q.Answered == 0 }

// recoveredAt returns when the victim got over the first fault, or false if it has not yet. That is
// when its acquire was granted or, if the fault has hit a renewal, when a later request was answered.
// If the fault has hit neither, it is when the fault ended, or began if it still lasts.
func (p *probeRunner) recoveredAt() (time.Duration, bool) {
	fired := time.Duration(p.first.firedAt.Load())
	if at := status(p.holders[script.A]).Granted; at > fired {
		return at, true
	}
	if !p.first.AtRequest() || !p.probe.FindStep().Holds() {
		return max(fired, p.first.healedAt), true
	}
	for _, q := range p.requests(victim, fired) {
		if q.Fault == "" && q.Answered > 0 {
			return q.Answered, true
		}
	}
	return 0, false
}

// untilRest returns how much longer to wait, at least, until the victim rests. The result is 0 or
// less if it rests now. The victim rests if it has got over the first fault, has no call in
// progress, and has sent and received nothing for timing.QuietAfterFault. It is then between two
// renewals.
func (p *probeRunner) untilRest() time.Duration {
	var last wire.Request
	if sent := p.requests(victim, p.began); len(sent) > 0 {
		last = sent[len(sent)-1]
	}
	at, ok := p.recoveredAt()
	if !ok || heldBack(last) || some(busy, p.of[victim]) {
		return timing.QuietAfterFault(p.Lease)
	}
	return max(at, last.Sent, last.Answered) + timing.QuietAfterFault(p.Lease) - p.Now()
}

// resumes reports whether a client, after the time "from", was quiet for longer than rest, and then
// sent a request that reached the server. It is given the client's requests in order.
func resumes(requests []wire.Request, from, rest time.Duration) bool {
	for _, q := range requests {
		if q.Sent > from+rest && q.Delivered > 0 && q.Fault == "" {
			return true
		}
		from = max(from, q.Sent, q.Answered)
	}
	return false
}
