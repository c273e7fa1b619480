package harness

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// react plays the rest of a probe after its fault has fired. It is the same for every script:
//
//	victim     --call--X fault ............| settle | retry, release |         | reuse
//	contender          |-- acquires --|== stays, or leaves ==========|
//	observer                                        try             try  acquire
func (d *director) react() {
	var holder *claim
	switch f := d.probe.Fault; {
	case f.Cancels():
		d.cancelCall()
	case d.probe.Reaction == scenario.Overlaps:
		d.overlapCall()
	default:
		holder = d.contend()
	}
	d.resolve(holder)
	d.reuse()
}

// cancelCall cancels the victim's acquire while its message is in flight.
func (d *director) cancelCall() {
	calls := d.open(victim)
	for _, k := range calls {
		k.cancel()
	}
	d.upTo(d.brief(), func() bool { return !slices.ContainsFunc(calls, (*claim).waiting) })
	d.healAndSettle()
	for _, k := range calls {
		d.finish(k)
	}
}

// overlapCall makes the victim's next call while its request is in flight.
func (d *director) overlapCall() {
	calls := d.open(victim)
	for _, k := range d.open(contender) {
		d.release(k)
	}
	if i := slices.IndexFunc(calls, (*claim).holding); i >= 0 {
		k := calls[i]
		k.beginRelease()
		returned := d.upTo(d.brief(), k.done)
		d.healAndSettle()
		if d.finish(k); returned || d.wasShort() {
			d.expectFree(k)
		}
		return
	}
	for _, k := range calls {
		k.cancel()
	}
	// If the first call has not returned, the next one is another thread's.
	if !d.probe.Profile.SharedByThreads || d.upTo(d.expiry(), func() bool { return len(d.open(victim)) == 0 }) {
		d.upTo(d.expiry(), d.start(victim, subjects.Options{}).returned)
	}
	d.healAndSettle()
}

// wasShort reports whether the fault ended before the victim could have taken it for a failure.
func (d *director) wasShort() bool {
	return d.healedAt-time.Duration(d.firedAt.Load()) < d.run.scenario.RequestTimeout.D()
}

// contend lets the contender acquire the lock during the fault, and ends the fault. It returns the
// contender's claim.
func (d *director) contend() *claim {
	f, from := d.probe.Fault, d.now()
	if f == scenario.Crash || f.OnServer() && f != scenario.ServerClockAhead {
		d.heal() // the restart
	}
	goesOn := f != scenario.Turn && !holdsBack(f)
	if goesOn {
		d.settle(from)
	}
	for _, k := range d.open(contender) {
		if goesOn && k.holding() {
			d.challenge(observer, k)
		}
		d.release(k)
	}
	var k *claim
	if f == scenario.Turn {
		k = d.start(contender, subjects.Options{Try: true})
		d.upTo(d.expiry(), k.returned)
	} else {
		k = d.persist(d.start(contender, subjects.Options{}), d.expiry())
	}
	if d.probe.Reaction != scenario.Stays && k.holding() {
		if d.release(k); f != scenario.Turn {
			d.sleep(from + d.period() - d.now()) // the message is late even if the lock was free
		}
	}
	blocked := k.waiting()
	d.healAndSettle()
	// A request that waited for the victim's open transaction may get a lease that counts from before.
	// Too little is left of that to challenge it.
	if blocked && d.upTo(d.brief(), k.returned) && k.state().validity > 0 && k.state().validity < d.lease()/2 {
		d.release(k)
		return nil
	}
	if f == scenario.Turn && k.done() && k.state().grant != nil && d.wasShort() {
		d.expectWakeUp()
	}
	return k
}

// holdsBack reports whether the victim's call cannot go on during the fault.
func holdsBack(f scenario.ProbeFault) bool {
	return slices.Contains([]scenario.ProbeFault{
		scenario.DelayRequest, scenario.DelayReply, scenario.LoseRequest, scenario.LoseReply, scenario.Partition, scenario.Pause, scenario.Crash,
	}, f)
}

func (d *director) healAndSettle() {
	d.heal()
	d.settle(d.healedAt)
}

// settle waits briefly for the victim to act on what has happened since a true time: a delayed request
// has been applied, and its calls have returned or polled again.
func (d *director) settle(since time.Duration) {
	if d.probe.Fault == scenario.Crash {
		return
	}
	inFlight := func(r wire.Request) bool { return r.Fault != "" && r.Reply == "" && r.Answered == 0 }
	busy := func(k *claim) bool { return !k.idle() && !(k.waiting() && d.polled(victim, since)) }
	began := d.steps[len(d.steps)-1].From
	settled := func() bool {
		return !slices.ContainsFunc(d.open(victim), busy) && !slices.ContainsFunc(d.requests(victim, began), inFlight)
	}
	if d.probe.Profile.Renewed {
		d.within(d.brief(), settled)
	} else {
		d.upTo(2*d.brief(), settled)
	}
}

// expectWakeUp checks that a waiting victim notices that the lock is free, about as soon as it does
// without a fault.
func (d *director) expectWakeUp() {
	m := d.probe.Profile
	for _, k := range d.open(victim) {
		if d.within(d.period()/4+2*m.HandOff.D()+min(m.PollEvery, m.Takeover/4).D(), k.returned) {
			continue
		}
		// A release can fail without saying so. A fair lock that refuses this try is left to the later checks.
		try := d.attempt(observer)
		if try.holding() && k.waiting() {
			d.report(MissedRelease, linearizability.HandOff, victim, "the lock was free: still waiting",
				"still waits %s after the lock was released; the usual hand-off takes %s",
				humanize.Time(int64(d.now()-d.healedAt)), humanize.Time(int64(m.HandOff)))
		}
		d.release(try)
	}
}

// resolve brings every claim to its end, and checks that the lock is then available. holder is the
// contender's claim, or nil.
func (d *director) resolve(holder *claim) {
	// The end of the fault may just have freed the lock. Canceling the wait then would be a second fault.
	if holder != nil && (!d.upTo(d.brief(), holder.returned) || !holder.holding()) {
		d.release(holder)
		holder = nil
	}
	d.challenge(observer, holder)
	for _, k := range d.open(victim) {
		if k.holding() && k.lock == 0 && d.superseded(k) {
			holder = d.releaseStale(k, holder)
		}
	}
	d.step(scenario.StepRecover, nil)
	for _, k := range d.open(contender) {
		d.release(k)
	}
	for _, k := range d.open(victim) {
		if !k.waiting() {
			d.release(k)
		}
	}
	d.expectAvailable()
}

// superseded reports whether another client was granted the lock since k was, in a conflicting mode.
func (d *director) superseded(k *claim) bool {
	s := k.state()
	return slices.ContainsFunc(d.claims, func(other *claim) bool {
		o := other.state()
		rival := other.client != k.client && other.client < scenario.ProbeClients && other.lock == k.lock
		return rival && s.grant != nil && o.grant != nil && o.granted > s.granted &&
			(s.grant.event.Mode == history.Exclusive || o.grant.event.Mode == history.Exclusive)
	})
}

// releaseStale plays a victim whose lease has ended: it waits for the loss signal, acquires again,
// renews and releases. None of that may harm holder, which may be nil. It returns the contender's
// claim.
func (d *director) releaseStale(k, holder *claim) *claim {
	d.finish(k)
	d.expectLossSignal(k)
	if holder == nil && d.probe.Reaction == scenario.Lookalike && d.releaseBesideLookalike(k) {
		return nil
	}
	if holder == nil && d.probe.Reaction == scenario.Leaves {
		d.step(scenario.StepRetry, nil)
		if again := d.attempt(victim); again.holding() {
			d.challenge(observer, again)
			d.sleepWhileHeld(again)
			d.release(again)
		}
	}
	if holder == nil || !d.probe.Profile.Renewed && d.now()-holder.state().granted > d.lease()/3 {
		if holder != nil {
			d.release(holder)
		}
		d.fillPermits()
		if holder = d.persist(d.start(contender, subjects.Options{}), d.expiry()); !holder.holding() {
			d.release(holder)
			return nil
		}
	}
	d.step(scenario.StepRetry, nil)
	again := d.start(victim, subjects.Options{Try: true})
	d.upTo(d.brief(), again.returned)
	if k.canRenew() {
		k.beginRenew()
		d.upTo(d.brief(), k.idle)
	}
	d.step(scenario.StepLateRelease, k.beginRelease)
	d.finish(k)
	d.challenge(observer, holder)
	d.release(again)
	return holder
}

// releaseBesideLookalike releases the stale lease k while another reader, or the victim itself, holds the
// lock. It reports whether there was such a holder: a client may refuse a lock that it has not released.
func (d *director) releaseBesideLookalike(k *claim) bool {
	client := victim
	if k.opts.Shared {
		client = contender
	} else if d.probe.Profile.SharedByThreads {
		return false // both leases would be the same
	}
	d.sleep(d.settledAt() - d.now())
	d.fillPermits()
	d.step(scenario.StepRetry, nil)
	next := d.start(client, subjects.Options{Try: true, Shared: k.opts.Shared})
	defer d.release(next)
	if !d.within(d.brief(), next.returned) || !next.holding() {
		return false
	}
	d.step(scenario.StepLateRelease, k.beginRelease)
	d.finish(k)
	d.challenge(observer, next)
	return true
}

// expectLossSignal waits until the victim knows that k's lease has ended. If the lock is not known to
// have a signal, it waits only for the next renewal, which would show one.
func (d *director) expectLossSignal(k *claim) {
	m, told := d.probe.Profile, func() bool { return !k.believes() }
	switch {
	case len(d.fillers) > 0 && !m.Renewed: // the other client may have taken another permit
	case !m.LossSignal:
		d.upTo(2*m.RenewEvery.D(), told)
	case !d.within(d.patience(victim), told):
		d.report(NeverTold, linearizability.LossNotice, victim, "still believes that it holds the lock",
			"got no loss signal within %s, though another client had been granted the lock", humanize.Time(int64(d.now()-d.healedAt)))
	}
}

// expectAvailable checks that the lock can be acquired once all holders are gone. A victim that still
// waits comes first.
func (d *director) expectAvailable() {
	for _, k := range d.open(victim) {
		if d.within(d.expiry(), k.returned) {
			d.challenge(observer, nil)
			d.release(k)
		}
	}
	next := d.start(observer, subjects.Options{})
	for _, k := range d.open(victim) {
		if d.within(d.patience(observer), func() bool { return k.returned() || next.holding() }) && next.holding() {
			d.release(next)
			d.within(d.patience(victim), k.returned)
			if k.waiting() {
				d.report(NoRecovery, linearizability.Progress, victim, "the lock is free: never granted", "still waits for a lock that others can acquire")
				d.aborted = true
			}
			next = d.start(observer, subjects.Options{})
		}
		if k.holding() {
			d.release(k)
		}
	}
	if next = d.persist(next, d.expiry()); !next.holding() {
		d.retryFailedReleases()
	}
	d.release(d.obtain(next))
}

// retryFailedReleases repeats the victim's releases that returned an error. A lock without expiry is
// freed in no other way, and its holder was told. A client that still renews the lease gets no
// such help.
func (d *director) retryFailedReleases() {
	if d.halted() || d.usesLock(d.now()-d.period()) {
		return
	}
	for _, k := range d.claims {
		if s := k.state(); k.client == victim && s.retired > 0 && s.err != nil && !errors.Is(s.err, lock.ErrLost) && !s.owner.crashed() {
			d.run.dispatcher.submit(victim, func(ctx context.Context, _ *client) { _ = s.grant.lease.Release(ctx) })
		}
	}
}

// reuse checks that the victim works as before.
func (d *director) reuse() {
	if d.now() < d.settledAt() {
		d.step(scenario.StepEarlyReuse, nil)
		k := d.acquire(victim)
		d.challenge(observer, k)
		d.holdAgainstObserver(k, d.settledAt()-d.now())
		d.release(k)
		d.sleep(d.settledAt() - d.now())
	}
	d.step(scenario.StepReuse, nil)
	if !d.probe.Profile.Renewed {
		d.fillPermits()
	}
	if d.probe.Fault == scenario.Crash {
		d.release(d.obtain(d.startOn(victim, 1, subjects.Options{}))) // connects the new process
	}
	turn := func(o subjects.Options) {
		k := d.obtain(d.start(victim, o))
		d.challenge(observer, k)
		d.sleepWhileHeld(k)
		d.release(k)
	}
	// A client may keep separate state for each mode.
	if slices.ContainsFunc(d.claims, func(k *claim) bool { return k.client == victim && k.opts.Shared }) {
		turn(subjects.Options{Shared: true})
	}
	turn(subjects.Options{})
	d.expectSilence()
}

// settledAt returns when a session that missed heartbeats during the fault has recovered or expired. Until
// then it can take new leases with it. If there is no such session, that is when the fault ended.
func (d *director) settledAt() time.Duration {
	if !d.probe.Profile.Session || d.probe.Fault == scenario.Crash || d.probe.Fault.OnClock() {
		return d.healedAt
	}
	return d.healedAt + d.expiry()
}

// sleepWhileHeld keeps a lock that renews itself until an unrenewed lease would have expired, and checks
// that it is still held.
func (d *director) sleepWhileHeld(k *claim) {
	if d.probe.Profile.RenewEvery > 0 {
		d.holdAgainstObserver(k, d.period()+d.brief())
	}
}

// holdAgainstObserver holds k for a time while the observer waits, and then gives the observer its turn.
// k is not released if the observer was granted the lock before that.
func (d *director) holdAgainstObserver(k *claim, t time.Duration) {
	next := d.start(observer, subjects.Options{})
	d.upTo(t, next.returned)
	if !next.holding() {
		d.release(k)
		next = d.obtain(next)
	} else if k.state().invoked < d.settledAt() {
		d.expectLossSignal(k) // only the end of its session excuses that
	}
	d.release(next)
}
