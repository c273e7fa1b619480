package advice

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var (
	overlap   = kinds{verdict.TwoHolders}
	endsEarly = kinds{verdict.TwoHolders, verdict.LeaseLost}
	staysHeld = kinds{verdict.Stuck, verdict.Blocked, verdict.NotFreed}
)

// ofLibraries has the advice on a lock whose calls are in the history.
var ofLibraries = []piece{
	{kinds{verdict.ShortLease}, permanentExpires, declareExpiry},
	{overlap, takenDuringPause, declareExpiry},
	{overlap, subjectsOverlap, "If each passes alone, compare the keys, values and expiries in their requests."},
	{kinds{verdict.CallFails, verdict.CallHangs}, optionalCallRefused, "If the library refuses it on purpose, take that ability from the adapter."},

	{endsEarly, ownReleaseLate, ownID},
	{endsEarly, otherReleaseLate, compareID},
	{endsEarly, intrudes, "Change the lock's record only if that belongs to the same lease, in one atomic request."},
	{overlap, resumed, renewOwn},
	{kinds{verdict.NeverTold, verdict.ToldLate, verdict.Stuck}, takesBack, renewOwn},
	{overlap, grantedOnOldReply, fromRequest},
	{overlap, acquiresRace, takeAtOnce},
	{overlap, grantedOnError, errorIsNot},
	{kinds{verdict.TwoHolders, verdict.LeaseDropped, verdict.NeverTold}, noRetry, "Retry a request that fails, until the lease ends."},
	{
		kinds{verdict.TwoHolders, verdict.ToldLate}, holdsWhileCutOff,
		"End a lease by a timer that runs from when its last successful renewal was sent, and do not wait for the server.",
	},
	{endsEarly, lapses, ""},

	{kinds{verdict.Stuck}, neverExpires, mustExpire},
	{kinds{verdict.Stuck}, crashInAcquire, "Whatever an acquire writes must get its expiry in the same request."},
	{kinds{verdict.Stuck, verdict.RequestsContinue}, renewsAfterFailedRelease, "Stop the renewals whether the release succeeds or not."},
	{kinds{verdict.Stuck, verdict.Blocked}, acquireCutShort, "Find out what the server has applied, and then use it or undo it."},
	{
		append(kinds{verdict.CallFails}, staysHeld...), overtakesRelease,
		"Before the release, wait for the reply to a renewal that has been sent. Canceling it does not take it back.",
	},
	{staysHeld, writesAfterEnd, ""},
	{staysHeld, releaseWritesNothing, ""},

	{kinds{verdict.StaleHolder}, outlivesFixedLease, finishInTime},
	{kinds{verdict.StaleHolder}, nil, "A holder went on after its lease had ended. " + fencingToken},
	{kinds{verdict.SharedByThreads}, nil, "Give each thread its own client, or put a local mutex in front of the lock."},
	{kinds{verdict.StaleRenewal}, nil, renewOwn},
	{kinds{verdict.LostAfterRelease}, nil, "Once a release has succeeded, ignore what a renewal or a timer still reports about that lease."},
	{
		kinds{verdict.ShortLease}, nil,
		"Check the unit and the rounding of the expiry that is sent to the server. If the library ignores the ttl, give its own lease with --ttl.",
	},
}

const (
	declareExpiry = `If the lease expires, declare it "renewed" or "fixed", and give its length with --ttl.`
	renewOwn      = "Renew only if the lock still names this lease, in one atomic request. Otherwise report the loss."
)

// holders returns the hold that the symptom concerns. If that is an overlap, it also returns the hold that came second.
func (x *scene) holders() (first, second span, ok bool) {
	own, ok := last(x.holds, func(h span) bool { return h.Client == x.Client })
	if !ok || x.Kind != verdict.TwoHolders {
		return own, span{}, ok
	}
	first, ok = last(x.holds, func(h span) bool { return h.Grant != own.Grant && h.has(x.At) })
	return first, own, ok
}

// acquireOf returns the call that granted h.
func (x *scene) acquireOf(h span) span {
	call, _ := last(x.calls, func(c span) bool { return c.Op == history.OpAcquire && c.Client == h.Client && c.to == h.from })
	return call
}

// faultIn returns the last fault that hit the client of a call or a hold while that lasted.
func (x *scene) faultIn(s span) (span, bool) {
	return last(x.faults, func(f span) bool { return f.hits(s.Client) && s.has(f.from) })
}

func permanentExpires(x *scene) Cause {
	return sayIf(x.run.Params.Contract.Lease == history.Permanent, "The lease is declared permanent.")
}

func takenDuringPause(x *scene) Cause {
	first, _, ok := x.holders()
	f, hit := x.faultIn(first)
	return sayIf(x.run.Params.Contract.Lease == history.Connection && ok && hit && len(x.faults) == 1 && f.is(fault.Pause) && f.has(x.At),
		"c%d was only paused, which closes no connection.", first.Client)
}

func subjectsOverlap(x *scene) Cause {
	first, second, ok := x.holders()
	return sayIf(ok && x.run.Scenario.OtherSubject != "" && len(x.faults) == 0 && first.Client%2 != second.Client%2,
		"The holders run different subjects.")
}

func optionalCallRefused(x *scene) Cause {
	call, ok := last(x.calls, func(c span) bool { return c.Client == x.Client && c.has(x.At) })
	var ability protocol.Capability
	switch {
	case !ok || len(x.faults) > 0:
	case call.Op == history.OpDowngrade:
		ability = protocol.CanDowngrade
	case call.Op == history.OpReenter:
		ability = protocol.CanReenter
		if h, _, _ := x.holders(); h.Mode != call.Mode {
			ability = protocol.CanReadInWrite
		}
	}
	return sayIf(ability != "", "The call was made because the adapter has the ability %s.", ability)
}

// resumed leaves out a run with a wrong clock, which can revive a lease without any renewal.
func resumed(x *scene) Cause {
	first, second, ok := x.holders()
	skewed := slices.ContainsFunc(x.faults, func(f span) bool { return f.Fault.Impact() == fault.Skews })
	return sayIf(ok && !skewed && second.Op == history.OpResume && x.did(second.Client, history.OpRequest, first.from, x.At),
		"After a request, c%d's lease was valid again, while c%d held the lock.", second.Client, first.Client).
		titled(script.Renewing, "A lease that has ended becomes valid again beside the next holder's")
}

// lateRelease returns the hold that has ended too soon, and the release of an earlier lease that took effect during it.
func (x *scene) lateRelease() (h, release span, ok bool) {
	h, ok = x.undisturbedHold()
	if q, intruded := x.intruder(); !ok || intruded {
		release = x.callOf(q)
		return h, release, ok && release.Op == history.OpRelease && release.Lock == h.Lock
	}
	release, ok = last(x.calls, func(c span) bool {
		earlier := slices.ContainsFunc(x.holds, func(o span) bool { return o.Grant == c.Grant && o.from < h.from })
		if c.Op != history.OpRelease || c.Grant == h.Grant || !earlier || c.result == history.Fail || !x.mayHaveWritten(c.Client, h.from, x.At) {
			return false
		}
		// Without a fault, a release that overlaps the next grant is an ordinary hand-off.
		f, hit := x.faultIn(c)
		return c.from > h.from || hit && (c.to > h.from || f.is(fault.DelayRequest) && h.from < f.to && f.to <= x.At)
	})
	return h, release, ok
}

func ownReleaseLate(x *scene) Cause {
	h, release, ok := x.lateRelease()
	return sayIf(ok && release.Client == h.Client, "c%d's release of one lease took effect during its next.", h.Client).
		titled(script.Releasing, "A late release removes the same client's next lock")
}

func otherReleaseLate(x *scene) Cause {
	h, release, ok := x.lateRelease()
	title := "A late release removes the next holder's lock"
	if h.Mode == history.Shared && release.Mode == history.Shared {
		title = "One reader's release frees the lock of another"
	}
	return sayIf(ok, "c%d's release took effect after c%d had got the lock.", release.Client, h.Client).
		titled(script.Releasing, "%s", title)
}

// overtaken returns the holds of an overlap, and the fault that held up the acquire of the second until the first had begun.
func (x *scene) overtaken() (first, second, f span, ok bool) {
	first, second, ok = x.holders()
	f, hit := x.faultIn(x.acquireOf(second))
	return first, second, f, ok && hit && second.Op == history.OpAcquire && f.has(first.from)
}

// waitedForReply reports whether the fault f kept only a reply from a client, which then asked nothing more until a time.
func (x *scene) waitedForReply(f span, until time.Duration) bool {
	return f.is(fault.DelayReply, fault.Pause) && !x.did(f.Client, history.OpRequest, f.to, until)
}

func grantedOnOldReply(x *scene) Cause {
	first, second, f, ok := x.overtaken()
	return sayIf(ok && x.waitedForReply(f, second.from),
		"c%d relied on a reply from before c%d got the lock.", second.Client, first.Client).
		titled(script.Acquiring, "An acquire trusts a late reply, although the lock has moved on")
}

// acquiresRace takes two grants for a race only if no lease can have run out, and none was released, during the calls.
func acquiresRace(x *scene) Cause {
	first, second, f, heldUp := x.overtaken()
	if heldUp {
		return sayIf(f.is(fault.DelayRequest), "A request of c%d's acquire arrived after c%d had got the lock.", second.Client, first.Client).
			titled(script.Acquiring, "A late acquire takes a lock that another client has got meanwhile")
	}
	a, b := x.acquireOf(first), x.acquireOf(second)
	released := slices.ContainsFunc(x.calls, func(c span) bool { return c.Op == history.OpRelease && c.to > min(a.from, b.from) })
	raced := a.Op == history.OpAcquire && b.has(first.from) && second.from-first.from < x.ttl/4
	checkedTooSoon := x.restsOnOldRead(first, second) || x.restsOnOldRead(second, first)
	return sayIf((raced && !released && len(x.faults) == 0 || checkedTooSoon) && first.Client != second.Client,
		"The acquires of c%d and c%d ran at the same time.", first.Client, second.Client).
		titled(script.Acquiring, "Two acquires at the same time both take the lock")
}

// fails reports whether the fault f makes a request fail at once.
func fails(f span) bool {
	return f.is(fault.ResetRequest, fault.ResetReply, fault.ErrorReply, fault.ConflictReply, fault.Refuse)
}

func grantedOnError(x *scene) Cause {
	first, second, ok := x.holders()
	f, hit := x.faultIn(x.acquireOf(second))
	return sayIf(ok && hit && len(x.faults) == 1 && fails(f) && first.from < f.from && second.from-f.from < x.ttl/2,
		"c%d's acquire succeeded after its request had failed.", second.Client).
		titled(script.Acquiring, "An acquire succeeds although its request has failed")
}

// noRetry allows for a request that cleans up after the failure, such as a rollback.
func noRetry(x *scene) Cause {
	h, _, ok := x.holders()
	f, hit := x.faultIn(h)
	if !ok || !hit || !x.profile.Renewed || !fails(f) {
		return Cause{}
	}
	if h.result == history.Info && h.to-f.from < x.ttl/10 {
		return sayIf(h.to <= x.At, "c%d gave up its lease as soon as a request had failed.", h.Client).
			titled(script.Renewing, "A holder gives up its lease as soon as one request fails")
	}
	quiet, end := f.to+x.ttl/10, min(h.to, x.At)
	return sayIf(end-quiet > x.ttl/3 && !x.did(h.Client, history.OpRequest, quiet, end),
		"After a request had failed, c%d sent no renewal.", h.Client).
		titled(script.Renewing, "One failed request stops the renewals, and %s", x.effect())
}

func holdsWhileCutOff(x *scene) Cause {
	h, _, ok := x.holders()
	f, hit := last(x.faults, func(f span) bool {
		return f.hits(h.Client) && f.cutsOff(h.Client) && !f.Fault.Effect.Info().OnMessage()
	})
	_, running := x.lastWrite(h)
	return sayIf(ok && hit && !(running && x.Kind == verdict.TwoHolders) && x.profile.Renewed && h.has(f.from) && min(f.to, h.to)-f.from > x.ttl/2 && x.rivalGranted(h, f),
		"c%d still relied on its lease after it had been cut off for long enough to lose it.", h.Client).
		because("the holder relies on its lease while the server is silent")
}

// rivalGranted reports whether another client than that of h got the lock during the fault f.
func (x *scene) rivalGranted(h, f span) bool {
	return slices.ContainsFunc(x.holds, func(o span) bool { return o.Client != h.Client && f.has(o.from) })
}

func neverExpires(x *scene) Cause {
	return sayIf(x.Lacks != "" && x.profile.Permanent, "The lock outlasts a holder that is gone.").
		titled("", "A fault leaves the lock held, since it never expires")
}

// refusedAfter reports whether a try, which has not been waiting for a signal, was refused after a time.
func (x *scene) refusedAfter(at time.Duration) bool {
	return slices.ContainsFunc(x.calls, func(c span) bool { return c.Try && c.from > at && c.result == history.Fail })
}

func crashInAcquire(x *scene) Cause {
	crash, ok := last(x.events, isKill)
	acquires := slices.ContainsFunc(x.calls, func(c span) bool {
		return c.Op == history.OpAcquire && c.Client == crash.Client && c.from <= crash.Time() && c.result != history.OK && c.to >= crash.Time()
	})
	return sayIf(ok && acquires && x.refusedAfter(crash.Time()+x.ttl),
		"c%d crashed during its acquire, and a lease later the lock was still taken.", crash.Client).
		titled(script.Acquiring, "A crash in the middle of an acquire leaves a lock that does not expire")
}

func renewsAfterFailedRelease(x *scene) Cause {
	c, ok := last(x.calls, func(c span) bool {
		_, hit := x.faultIn(c)
		return c.Op == history.OpRelease && hit && c.result != history.OK && c.to < x.At
	})
	return sayIf(ok && x.profile.Renewed && x.did(c.Client, history.OpRequest, c.to+x.ttl, x.At) && !x.did(c.Client, history.OpAcquire, c.to, x.At),
		"c%d's release failed, and it went on sending requests.", c.Client).
		titled(script.Releasing, "A release that fails does not stop the renewals")
}

// acquireCutShort requires that another client finds the lock taken, or that the server has applied the request.
// Otherwise the acquire itself may be all that hangs.
func acquireCutShort(x *scene) Cause {
	c, ok := last(x.calls, func(c span) bool {
		_, hit := x.faultIn(c)
		return c.Op == history.OpAcquire && hit && (c.result != history.OK || c.to >= x.At) && !x.did(c.Client, history.OpCrash, c.from, x.At)
	})
	heldSince := slices.ContainsFunc(x.holds, func(h span) bool { return h.Client == c.Client && c.from < h.from && h.from < x.At })
	f, _ := x.faultIn(c)
	return sayIf(ok && !heldSince && x.mayHaveWritten(c.Client, c.from, x.At) && (c.Client != x.Client || x.Kind == verdict.Blocked && f.is(fault.ResetReply, fault.LoseReply)),
		"After a fault in c%d's acquire, the lock was unavailable although nobody held it.", c.Client).
		titled(script.Acquiring, "%s does not undo its write, and %s", x.describe(c), x.effect())
}

func outlivesFixedLease(x *scene) Cause {
	return sayIf(x.run.Params.Contract.Lease == history.Fixed, "The lease is fixed, and a holder outlived it.")
}
