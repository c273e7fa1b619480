package advice

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var lateWork = kinds{verdict.LateWork}

// ofLeaders has the advice on an application with a leader.
var ofLeaders = []piece{
	{
		kinds{verdict.LateWork, verdict.Stuck}, childrenLive,
		"A child must end with its parent. If a container or systemd sees to that, accept this finding in a baseline.",
	},
	{lateWork, ownDeletionLate, ownID},
	{lateWork, otherDeletionLate, compareID},
	{lateWork, worksOnOldReply, fromRequest},
	{lateWork, startsRace, takeAtOnce},
	{lateWork, worksOnError, errorIsNot},
	{lateWork, staleWriteAccepted, "Make each write depend on this very lease, as a fencing token does, or stop writing before the lease can end."},
	{
		lateWork, worksWhileCutOff,
		"Stop the work by a timer that runs from when the last request that confirmed the lock was sent, and do not wait for the server.",
	},
	{lateWork, worksAfterPause, "Check the lease before each unit of work, and stop as soon as the server names another holder."},
	{lateWork, neverRenews, "Renew the lease during the work, or finish within it."},
	{kinds{verdict.Overwrite}, hadLed, "Write or release the lock only if the record that is replaced still names this replica."},
	{kinds{verdict.StaleHolder}, outlivesFixedLease, finishInTime},
	{kinds{verdict.StaleHolder}, nil, "Work that is under way cannot be stopped. " + fencingToken},
	{kinds{verdict.Stuck}, outlastsKill, mustExpire + " If a takeover only needs longer, configure a shorter lease for the test."},
	{kinds{verdict.Stuck}, holdsAndIdles, "It must work or give the lock up. If it has to warm up, let it do that first."},
	{kinds{verdict.Stuck}, stoppedAsking, "A replica that has lost the lead must ask for the lock again, or exit so that it is restarted."},
}

// rival returns the first cited work of a replica other than the one that shows the symptom.
func (x *scene) rival() (history.Event, bool) {
	for _, i := range x.Events {
		if i >= 0 && i < len(x.events) && x.events[i].Op == history.OpWork && x.events[i].Client != x.Client {
			return x.events[i], true
		}
	}
	return history.Event{}, false
}

// workOf returns the times of the work of the process in which a replica ran last.
func (x *scene) workOf(client int) (units []time.Duration) {
	for _, e := range x.events {
		switch {
		case e.Client != client:
		case e.Op == history.OpStart:
			units = nil
		case e.Op == history.OpWork:
			units = append(units, e.Time())
		}
	}
	return units
}

// ledBefore reports whether the process that shows the symptom had worked within the lease before a time.
func (x *scene) ledBefore(at time.Duration) bool {
	return slices.ContainsFunc(x.workOf(x.Client), func(unit time.Duration) bool { return at-x.ttl <= unit && unit <= at })
}

// runs reports whether a replica has a process.
func (x *scene) runs(client int) bool {
	e, ok := last(x.events, func(e history.Event) bool {
		return e.Client == client && (e.Op == history.OpStart || e.Op == history.OpExit)
	})
	return ok && e.Op == history.OpStart
}

func childrenLive(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.is(fault.KillMain) })
	op := history.OpWork
	if x.Kind == verdict.Stuck {
		op = history.OpRequest
	}
	goesOn := x.did(f.Client, op, f.from+x.ttl/4, x.At) && !x.did(f.Client, history.OpStart, f.from, x.At)
	return sayIf(ok && goesOn, "c%d went on after its main process had been killed.", f.Client)
}

// lastDeletion returns the last request that freed the lock of an undisturbed leader, before a rival or the symptom came.
func (x *scene) lastDeletion() (wire.Request, bool) {
	until := x.At
	if rival, ok := x.rival(); ok {
		until = rival.Time()
	}
	var q wire.Request // the last to take effect, which need not be the last that was sent
	for _, o := range x.run.Requests {
		if o.Deletes != nil && q.TookEffect() < o.TookEffect() && o.TookEffect() < until {
			q = o
		}
	}
	disturbed := slices.ContainsFunc(x.faults, func(f span) bool {
		return f.hits(x.Client) && !f.is(fault.DelayRequest) && f.to > q.Delivered && f.from < until
	})
	return q, q.Deletes != nil && !disturbed && until-q.Delivered < x.ttl
}

func ownDeletionLate(x *scene) Cause {
	q, ok := x.lastDeletion()
	overtaken := slices.ContainsFunc(x.run.Requests, func(o wire.Request) bool {
		return o.Client == q.Client && o.Lease > 0 && o.Sent > q.Sent && o.TookEffect() > 0 && o.TookEffect() < q.Delivered
	})
	return sayIf(ok && q.Client == x.Client && overtaken, "c%d's release of one lease took effect during its next.", q.Client).
		titled("", "A late release removes the same replica's next lock")
}

// otherDeletionLate requires that the deletion comes from a former leader. Another replica's may be meant as a takeover.
func otherDeletionLate(x *scene) Cause {
	q, ok := x.lastDeletion()
	return sayIf(ok && q.Client != x.Client && x.did(q.Client, history.OpWork, 0, q.Sent) && x.ledBefore(q.Delivered),
		"c%d freed the lock after c%d had got it.", q.Client, x.Client).
		titled("", "A former leader's release frees its successor's lock")
}

// newcomer returns the fault that hit the replica with the symptom before that had done any work, and its first work.
func (x *scene) newcomer() (f span, began time.Duration, ok bool) {
	units := x.workOf(x.Client)
	if len(units) == 0 {
		return f, 0, false
	}
	f, ok = last(x.faults, func(f span) bool { return f.hits(x.Client) && f.from < units[0] })
	return f, units[0], ok && units[0]-f.to < x.ttl/2
}

func worksOnOldReply(x *scene) Cause {
	f, began, ok := x.newcomer()
	rival, has := x.rival()
	return sayIf(ok && has && f.has(rival.Time()) && f.to-f.from > x.ttl/2 && x.waitedForReply(f, began),
		"c%d relied on a reply from before c%d got the lock.", x.Client, rival.Client).
		because("it trusts a reply from before the takeover")
}

func startsRace(x *scene) Cause {
	f, _, ok := x.newcomer()
	rival, has := x.rival()
	// The fault may end as soon as the rival has the lock, which is before its first work.
	meanwhile := f.from <= rival.Time() && rival.Time()-f.to < x.ttl/4
	return sayIf(ok && has && f.is(fault.DelayRequest) && meanwhile,
		"A request of c%d arrived after c%d had asked for the lock, and both got it.", x.Client, rival.Client).
		because("its late request succeeds although the lock is taken")
}

func worksOnError(x *scene) Cause {
	f, _, ok := x.newcomer()
	rival, has := x.rival()
	return sayIf(ok && has && fails(f) && rival.Time() < f.from, "c%d began to work after its request had failed.", x.Client).
		because("it takes an error for a grant")
}

// staleWriteAccepted requires a former leader that a fault has kept from renewing. A replica that never led, or
// whose lock was taken away, has another bug.
func staleWriteAccepted(x *scene) Cause {
	unit, ok := last(x.events, func(e history.Event) bool { return e.Op == history.OpWork && e.Client == x.Client })
	f, hit := last(x.faults, func(f span) bool { return f.cutsOff(x.Client) || f.hits(x.Client) && f.Fault.Impact() == fault.Pauses })
	rival, has := x.rival()
	return sayIf(ok && unit.Conditional && hit && has && f.has(rival.Time()) && f.to-f.from > x.ttl/2 && x.ledBefore(f.from),
		"The server accepted a write of c%d after c%d had taken over.", x.Client, rival.Client).
		because("the server accepts a former leader's write")
}

// worksUnconfirmed reports whether the replica with the symptom worked after a time, although none of its requests
// for the lock had succeeded since the end of the fault f. Such a request may have told it that the lock is its own.
func (x *scene) worksUnconfirmed(f span, after time.Duration) bool {
	units := x.workOf(x.Client)
	i := slices.IndexFunc(units, func(unit time.Duration) bool { return unit > after })
	return i >= 0 && !slices.ContainsFunc(x.run.Requests, func(q wire.Request) bool {
		mayRenew := func(e history.Event) bool {
			return e.Op == history.OpRequest && e.Client == q.Client && e.Time() == q.Delivered && !e.NoRenewal
		}
		between := f.to < q.Delivered && q.Delivered < units[i]
		return between && q.Client == x.Client && q.Outcome() == wire.Applied && slices.ContainsFunc(x.events, mayRenew)
	})
}

func worksWhileCutOff(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.cutsOff(x.Client) })
	rival, has := x.rival()
	lostMeanwhile := f.has(x.At) || has && f.has(rival.Time())
	lost := min(f.from+x.ttl, x.At-1)
	if has {
		lost = min(lost, rival.Time())
	}
	// A rival that comes at the very start of the fault has got the lock in another way.
	mayHaveExpired := f.to-f.from > x.ttl/2 && lost-f.from > x.ttl/4
	return sayIf(ok && lostMeanwhile && mayHaveExpired && x.ledBefore(f.from) && x.worksUnconfirmed(f, lost),
		"c%d went on working although the server had not answered it for long enough to lose the lock.", x.Client).
		because("it does not stop while the server is silent")
}

func worksAfterPause(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.hits(x.Client) && f.Fault.Impact() == fault.Pauses })
	rival, has := x.rival()
	return sayIf(ok && has && f.has(rival.Time()) && f.to-f.from > x.ttl/2 && x.ledBefore(f.from) && x.worksUnconfirmed(f, f.to),
		"c%d was paused until c%d had taken over, and then went on working.", x.Client, rival.Client).
		because("it goes on without confirming its lease")
}

// neverRenews requires a rival that was kept waiting for a lease, because a lock that excludes nobody has another bug.
func neverRenews(x *scene) Cause {
	rival, has := x.rival()
	units, took := x.workOf(x.Client), rival.Time()
	if !has || len(x.faults) > 0 || len(units) == 0 {
		return Cause{}
	}
	waited := x.did(rival.Client, history.OpRequest, units[0], took-x.ttl/4) && took-units[0] > x.ttl/2
	return sayIf(waited && x.did(x.Client, history.OpRequest, 0, units[0]) && !x.did(x.Client, history.OpRequest, units[0], took),
		"c%d sent no request for the lock from its first work until c%d took over.", x.Client, rival.Client).
		because("the leader does not renew its lease")
}

func hadLed(x *scene) Cause {
	return sayIf(len(x.workOf(x.Client)) > 0, "c%d had been the leader before.", x.Client).
		because("a former leader writes its successor's record")
}

func outlastsKill(x *scene) Cause {
	work, _ := last(x.events, func(e history.Event) bool { return e.Op == history.OpWork })
	kill, ok := last(x.events, func(e history.Event) bool { return isKill(e) && e.Client == work.Client && e.At >= work.At })
	asks := slices.ContainsFunc(x.events, func(e history.Event) bool { return e.Op == history.OpRequest && e.At > kill.At })
	return sayIf(ok && asks && x.profile.Permanent, "After c%d had been killed, nobody who asked for the lock got to work.", kill.Client).
		because("the lock of a dead leader does not expire")
}

func holdsAndIdles(x *scene) Cause {
	claim, ok := last(x.events, func(e history.Event) bool { return e.Op == history.OpClaim })
	return sayIf(ok && claim.Phase == history.OK && claim.Time()+claim.TTL > x.At && x.runs(claim.Client),
		"c%d has a valid lease, and does not work.", claim.Client).
		because("a replica holds the lock and is idle")
}

// stoppedAsking requires that no other replica runs, because a replica also sends nothing while it waits for a holder.
func stoppedAsking(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.hits(x.Client) })
	alone := !slices.ContainsFunc(x.events, func(e history.Event) bool { return e.Op == history.OpStart && e.Client != x.Client && x.runs(e.Client) })
	replaced := slices.ContainsFunc(x.events, func(e history.Event) bool { return e.Op == history.OpWork && e.Client != x.Client && e.Time() > f.from })
	silent := f.to < x.At-x.ttl && !x.did(x.Client, history.OpRequest, f.to+x.ttl/2, x.At)
	return sayIf(ok && alone && replaced && silent && x.runs(x.Client) && x.ledBefore(f.from) && !x.profile.Permanent,
		"c%d still runs, but sends no more requests for the lock.", x.Client).
		because("a replica stops asking for the lock")
}
