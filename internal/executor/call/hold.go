package call

// This file records when a hold ends. A hold is the time in which a client believes that it holds
// the lock. It ends at the earliest of these events: the lease expires on the client's clock, a
// release is invoked, the lock reports the lease as lost, or the client crashes. Unlike the other
// events, an expiry need not be final. With some locks an expired lease can become valid again, and
// the hold then resumes.
//
// The history must have the true time at which the hold ended, although a goroutine may notice the
// end much later, on a busy host or in a paused process. In this example, the timer that should
// notice the expiry fires only after the holder has called release. Time runs from left to right,
// "===" is the time in which the lease is valid, and ":" marks the expiry.
//
//	lease is valid   |=================|
//	holder calls                       :          release
//	timer fires                        :                      (late)
//	history                          expire       release
//
// To poll a lease is to read its state and to record any change. The timer polls the lease, but in
// the example that comes too late. So the lease is also polled before the holder accesses the
// resource, releases the lease or crashes. If a poll finds that the lease has expired, it records
// the expiry at the time when it happened, and not at the time of the poll.
//
// Where a time is uncertain, it is rounded in favor of the lock: a recorded hold never begins
// earlier or ends later than the real hold. So if two recorded holds overlap, the real holds did
// too.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// A leaseSnapshot is the state of a lease as one poll saw it.
type leaseSnapshot struct {
	// The true time at which the snapshot was taken.
	now time.Duration
	// The true time that the snapshot describes. For a lease in this process, it equals the now
	// field. For a remote lease, it is the time of the program's last report. The state in the
	// snapshot is never older than this time.
	at time.Duration
	// The lease's deadline, on the client's clock. It has no meaning unless bounded is true.
	until time.Duration
	// bounded reports that the lease has a deadline.
	bounded bool
	// lost reports that the lock has told the holder that the lease is lost.
	lost bool
	// remote reports that a program holds the lease. heldUntil and notifiedBy are set only for such
	// a lease.
	remote bool
	// heldUntil is the latest true time at which the holder certainly knew of no loss.
	heldUntil time.Duration
	// notifiedBy is the true time by which the holder certainly knew of the loss, if the lease is
	// lost.
	notifiedBy time.Duration
}

// asFinal returns v with v.at moved forward to v.now. This changes only the snapshot of a program's
// lease, where v.at is the time of the program's last report.
//
// Normally, a deadline that has passed since that report is not yet an expiry, because the program
// may have renewed the lease and not reported it yet. The result of asFinal assumes that there was
// no such renewal, so the deadline does count as an expiry. Callers use asFinal when they cannot
// wait for another report, for example at a release.
func (v leaseSnapshot) asFinal() leaseSnapshot {
	v.at = v.now
	return v
}

// snapshot returns the current state of the lease.
//
// Client.mu must not be held, because that could deadlock. Reading the state may take a mutex of
// the lock library. Meanwhile a renewal may hold the library's mutex and call Client.RenewInvoked,
// which waits for Client.mu.
func (g *Grant) snapshot() leaseSnapshot {
	// Read the time before the state, so that the state is at least as new as v.at. In the other
	// order, this goroutine could read a deadline and then be delayed while the lease is renewed.
	// It would then read a time after that old deadline, and record an expiry that never happened.
	v := leaseSnapshot{now: g.c.run.now()}
	v.at = v.now
	if r, ok := g.lease.(subjects.Remote); ok {
		return g.remoteSnapshot(r, v)
	}
	v.until, v.bounded = g.lease.ValidUntil()
	lost := g.lease.Lost()
	v.lost = lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	return v
}

// remoteSnapshot completes v with the state that a program last reported for the lease r. It sets
// v.at to the time of that report, because the present state is unknown.
//
// For example, c0 reports that its lease ends at 10s. At 8s it renews the lease, but is paused
// before it can report the new deadline. A poll at 11s still sees the deadline 10s, although the
// lease has not expired. So an expiry is recorded only when a report from after the deadline
// confirms it, or when the caller cannot wait for another report (see asFinal).
func (g *Grant) remoteSnapshot(r subjects.Remote, v leaseSnapshot) leaseSnapshot {
	lost := r.Lost()
	v.remote = true
	v.notifiedBy = v.now
	v.lost = lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	report := r.Report()
	v.until, v.bounded = report.Until, report.Bounded
	// The report has times on the client's clock. Convert them to true times.
	if at, ok := g.c.m.ReachedAt(report.At, v.now); ok {
		v.at = at
	}
	v.heldUntil = min(g.c.m.TrueAt(report.HeldUntil), v.at)
	if by, ok := g.c.m.ReachedAt(report.By, v.now); ok {
		v.notifiedBy = by
	}
	return v
}

// poll reads the state of the lease, and records any expiry, resumption or loss since the last
// poll. It returns false if further polls are pointless, because a release has begun, the lease is
// lost, or the client has crashed. After a mere expiry it returns true, because the hold may still
// resume.
func (g *Grant) poll() bool { return g.update(g.snapshot()) }

// update is like poll, but uses a snapshot that the caller has taken. Client.mu must not be held.
func (g *Grant) update(v leaseSnapshot) bool {
	g.c.mu.Lock()
	if g.c.dead {
		g.c.mu.Unlock()
		return false
	}
	resumed := g.apply(v)
	live := !g.ended
	until := g.lastDeadline
	rearm := g.watch.Rearm
	g.c.mu.Unlock()
	// The simulated world has a timer that polls the lease at its deadline. That timer stopped when
	// the lease expired, so start it again with the new deadline. In the live world, rearm is nil.
	if resumed && rearm != nil {
		rearm(until)
	}
	return live
}

// nextExpiry returns the lease's deadline on the client's clock, as of the last poll. ok is false
// if the lease has no deadline, or if the client no longer holds it.
func (g *Grant) nextExpiry() (until time.Duration, ok bool) {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return g.lastDeadline, g.hasDeadline && g.holds()
}

// apply records the changes to the hold that the snapshot v shows. It reports whether an expired
// lease is now valid again and has a deadline. The result is false if a lease without a deadline
// resumes, because no timer has to be restarted for it. Client.mu must be held.
func (g *Grant) apply(v leaseSnapshot) (resumed bool) {
	if g.ended || v.at < g.lastPoll {
		return false // the hold has ended for good, or a newer snapshot has been applied
	}
	// In case the lease is lost, find out when the holder learned of the loss. The exact moment is
	// unknown, but it lies between the true times "since" and "knew". For a lease in this process,
	// it lies between the previous poll and this one.
	since, knew := v.heldUntil, v.notifiedBy
	if !v.remote {
		since, knew = g.c.m.CertainUntil(g.lastPoll, v.at), v.at
	}
	if g.abandoned {
		// An expiry of a program's lease is normally recorded only when a report confirms it. But
		// the holder is leaving this lease to expire, and makes no more calls on it, so the program
		// would send no such report. Do not wait for one.
		v = v.asFinal()
	}
	if v.bounded {
		resumed = g.applyValidity(v)
	} else if v.remote && g.expired && !v.lost {
		// The hold is marked as expired, but the program now reports the lease as valid and without
		// a deadline. So the hold resumes. This happens, for example, when a former leader is
		// elected again; see askAfterLoss.
		g.hasDeadline = false
		g.resume()
	}
	if v.lost {
		g.recordLoss(since, knew)
		g.ended = true
		g.forgetIfDone()
	}
	g.lastPoll = v.at
	return resumed
}

// applyValidity is the part of the method apply that handles a lease with a deadline. It records
// that the lease has expired, or that the hold has resumed. The result says whether the hold has
// resumed.
//
// There is one unclear case. If the old deadline passed between two polls, and the lease was also
// extended between them, then the extension may have come before or after that deadline. In this
// diagram, "===" marks the times at which the lease was certainly valid:
//
//	time      ---+----------------+----------------+----------------+--->
//	         last poll       old deadline      this poll       new deadline
//	lease        |=====valid======|    unknown     |=====valid======|
//
// If the lock promises that an expired lease never becomes valid again
// (history.Promises.EndIsFinal), the extension must have come in time. With any other lock there
// may have been a gap in the hold. The history then gets an expiry at the old deadline, and a
// resumption at the time of this poll.
func (g *Grant) applyValidity(v leaseSnapshot) (resumed bool) {
	// Remember the old deadline, and whether the lease had a deadline at all.
	before, was := g.lastDeadline, g.hasDeadline
	g.lastDeadline, g.hasDeadline = v.until, true
	end, ended := g.c.m.ReachedAt(v.until, v.at)
	if !ended {
		g.c.run.deadlines[g.c.index%2].Store(true)
	}
	switch {
	case ended: // the current deadline has passed
		if !g.expired {
			g.expire(end)
		}
		return false
	case g.expired: // the lease had expired, and now has a deadline in the future
	case !was || g.c.run.promises.EndIsFinal || v.until <= before: // there cannot have been a gap
		return false
	default: // the lease was extended, perhaps only after the old deadline
		end, ended = g.c.m.ReachedAt(before, v.at)
		if !ended {
			return false
		}
		g.expire(end)
	}
	// At this point the hold is recorded as expired, although its deadline is in the future. So the
	// hold resumes, unless the lease is lost.
	if v.lost {
		return false
	}
	g.resume()
	return true
}

// expire records that the lease expired at the given true time. Client.mu must be held.
func (g *Grant) expire(at time.Duration) {
	g.record(at, history.OpExpire)
	g.expired = true
}

// resume records that an expired lease is valid again. Client.mu must be held.
//
// A recorded hold must never begin earlier than the real one, so the event gets the current time.
// The time of the snapshot could be too early: a snapshot reads the time first and the state
// afterwards, and the lease may have become valid in between.
func (g *Grant) resume() {
	g.expired = false
	g.heldSince = max(g.heldSince, g.c.run.now())
	g.record(g.heldSince, history.OpResume)
}

// record adds an event about the hold at the given true time, or at the beginning of the hold if
// that is later. For example, a lease that expired before Acquire returned gets a hold of length
// zero.
func (g *Grant) record(at time.Duration, op history.Op) {
	e := g.eventOf(op, history.Info)
	g.c.run.addAt(max(at, g.heldSince), e)
}

// recordLoss records that the lock told the holder of a loss. The exact moment is unknown, so the
// event has two true times, which are the two parameters. Until the first, the holder certainly
// knew of no loss. By the second, the holder had certainly been told.
func (g *Grant) recordLoss(since, at time.Duration) {
	since, at = max(since, g.heldSince), max(at, g.heldSince)
	e := g.eventOf(history.OpLost, history.Info)
	if since < at {
		e.NotBefore = int64(since)
	}
	g.c.run.addAt(at, e)
}

// Crash records that the client's process crashes now. It also records any expiry or loss of the
// client's leases that came before the crash. Nothing that the client's threads do later is
// recorded. The world calls Crash just before it kills the process.
func (c *Client) Crash() {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.dead = true
	at := c.run.now()
	live := c.liveGrants()
	process := c.run.newProcess()
	c.mu.Unlock()
	// Poll each grant a last time, as of the crash. Call the method apply directly, because the
	// method poll ignores a client that has crashed.
	for _, g := range live {
		v := g.snapshot()
		v.now, v.at = at, at
		v = g.afterCrash(v)
		c.mu.Lock()
		g.apply(v)
		c.mu.Unlock()
	}
	c.run.addAt(at, history.Event{Client: c.index, Process: process, Op: history.OpCrash, Phase: history.Info})
}

// afterCrash adjusts v, the last snapshot of a lease whose holder has crashed. It changes only the
// snapshot of a program's lease that has no deadline.
//
// For example, c0 holds such a lease and loses it, and c1 is granted the lock. c0 learns of the
// loss, but crashes before its report arrives here. With no deadline and no reported loss, the hold
// of c0 would be recorded as lasting until the crash, and would wrongly overlap the hold of c1.
//
// So afterCrash marks the lease as lost if a loss is plausible. The hold then counts as certain
// only up to the program's last report of a valid lease.
func (g *Grant) afterCrash(v leaseSnapshot) leaseSnapshot {
	r := g.c.run
	unsure := v.remote && !v.bounded && !v.lost
	// A loss is plausible if two things are true. First, the lock has been granted again since g.
	// Second, at least ShortestHold has passed since the program last reported a valid lease
	// (v.heldUntil). ShortestHold is how long the lock promises that a hold lasts without a renewal.
	if unsure && r.grantedAfter(g.event) && v.now-v.heldUntil >= r.promises.ShortestHold {
		v.lost = true
		v.notifiedBy = v.now
	}
	return v
}

// startWatch asks the world to poll g whenever its lease may have expired or been lost.
func (g *Grant) startWatch() {
	watch := g.c.m.Watch(g.lease, g.poll, g.nextExpiry)
	g.c.locked(func() { g.watch = watch })
}

// Flush polls the client's grants of the given locks, so that the history has every expiry and loss
// up to now. It is called just before the history is taken, and does not release anything.
func (c *Client) Flush(locks []string) {
	c.mu.Lock()
	live := c.liveGrants()
	c.mu.Unlock()
	for _, g := range live {
		if slices.Contains(locks, g.event.Lock) {
			g.update(g.snapshot().asFinal())
		}
	}
}
