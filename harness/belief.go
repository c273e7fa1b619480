package harness

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// grant is one successful acquire, with its client's belief that it holds the lock.
//
// A belief ends at the earliest of: expiry on the client's clock, the invoke of a release, a loss
// notice, a crash. The history has the true time of each of these, not the time at which a goroutine
// noticed it, which can be much later on a busy host or in a paused process:
//
//	validity    |=================|
//	the alarm                     :         (late)        alarm
//	release                       :              release
//	recorded                    expire           release
//
// So the lease is polled before a belief is used or ended. If it has already expired, the expiry is
// recorded at its own time.
//
// Uncertain times are rounded in favor of the lock: a recorded belief never begins earlier
// or ends later than the real one.
type grant struct {
	c     *client
	lease subjects.Lease
	event history.Event // client, process, lock, token and number
	lock  int
	// endIsFinal is the lock's promise that an ended belief never resumes.
	endIsFinal bool
	requests   *requestCounter // of the acquire and the renewals after it
	// rearm, if set, is called with the new end of a validity that was resumed.
	rearm func(until time.Duration)

	// manualRenewals counts the manual renewals in progress.
	manualRenewals atomic.Int32
	// dataWrites counts the holder's changes to the lock's data. Only the holder's task uses it.
	dataWrites int64

	// The rest is guarded by c.mu.
	from             time.Duration // true time from which the belief is recorded
	until            time.Duration // the end of validity as last seen, on the client's clock
	bounded          bool          // until is set
	lastPoll         time.Duration // in true time
	confirmed        time.Duration // the last subjects.Report.Confirmed that was recorded
	expired          bool          // the validity has ended and was not resumed
	ended            bool          // released, or reported lost
	released         bool          // by its holder, or by closing its client
	abandoned        bool          // its holder will not release it
	releasedBy       int           // a process number
	releaseReturned  bool
	irregularRelease bool   // the release interrupted a renewal or came too late, and may need more requests
	stop             func() // stops watching the grant
	// renewedAt is the time of the last renewal event from another process.
	renewedAt time.Duration
	// renewing is set while a renewal's invoke is recorded and its return is not. renewals counts the
	// renewals in progress, and overlap is set if there was more than one at a time. The first of them
	// began at renewalStart, when the request count was requestsBefore.
	renewing       bool
	renewals       int
	overlap        bool
	requestsBefore int32
	renewalStart   time.Duration
}

// leaseSnapshot is the state of a lease at true time at, or later.
type leaseSnapshot struct {
	now     time.Duration // when it was taken
	at      time.Duration // now, or earlier for a lease in another process
	until   time.Duration
	bounded bool
	lost    bool // the holder was notified of a loss
	// For a lease in another process, heldUntil is the latest time at which it was certainly not lost,
	// and notifiedBy is the time by which its holder certainly knew of the loss.
	remote                bool
	heldUntil, notifiedBy time.Duration
}

// asFinal returns v for use at the end of a belief, when later reports no longer count.
func (v leaseSnapshot) asFinal() leaseSnapshot {
	v.at = v.now
	return v
}

// snapshot returns the state of the lease. c.mu must not be held, because a lease may hold its own
// mutex while it calls the observer.
//
// The time is read first, so the state is at least as new. If the validity ended before that
// time, there was certainly no renewal, and if no loss is reported, none was reported by then.
func (g *grant) snapshot() leaseSnapshot {
	v := leaseSnapshot{now: g.c.run.rec.now()}
	v.at = v.now
	if r, ok := g.lease.(subjects.Remote); ok {
		return g.remoteSnapshot(r, v)
	}
	v.until, v.bounded = g.lease.ValidUntil()
	lost := g.lease.Lost()
	v.lost = lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	return v
}

// remoteSnapshot returns the state that another process last reported. The process may have renewed
// since, and been paused before it could report that. So an expiry counts only once the process
// confirms it, or when the belief ends anyway:
//
//	process   valid until |          renewed       | stopped      |
//	reports   ............|..........              |              | valid until then
func (g *grant) remoteSnapshot(r subjects.Remote, v leaseSnapshot) leaseSnapshot {
	lost := r.Lost()
	v.remote, v.notifiedBy, v.lost = true, v.now, lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	report := r.Report()
	v.until, v.bounded = report.Until, report.Bounded
	if at, ok := g.c.m.reachedAt(report.At, v.now); ok {
		v.at = at
	}
	v.heldUntil = min(g.c.m.trueAt(report.HeldUntil), v.at)
	if by, ok := g.c.m.reachedAt(report.By, v.now); ok {
		v.notifiedBy = by
	}
	return v
}

// poll records changes to the belief up to now, and reports whether more can follow.
func (g *grant) poll() bool { return g.update(g.snapshot()) }

// update records the changes that v shows, and reports whether more can follow.
func (g *grant) update(v leaseSnapshot) bool {
	g.c.mu.Lock()
	if g.c.dead {
		g.c.mu.Unlock()
		return false
	}
	resumed := g.apply(v)
	live, until := !g.ended, g.until
	g.c.mu.Unlock()
	if resumed && g.rearm != nil {
		g.rearm(until)
	}
	return live
}

// nextExpiry returns the end of validity if it is in the future.
func (g *grant) nextExpiry() (until time.Duration, ok bool) {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return g.until, g.bounded && !g.expired && !g.ended && !g.c.dead
}

// apply records the changes that v shows, and reports whether the belief resumed. c.mu must be held.
func (g *grant) apply(v leaseSnapshot) (resumed bool) {
	if g.ended || v.at < g.lastPoll {
		return false // ended, or a later snapshot was applied first
	}
	since, knew := v.heldUntil, v.notifiedBy
	if !v.remote {
		since, knew = g.c.m.certainUntil(g.lastPoll, v.at), v.at
	}
	if g.abandoned {
		v = v.asFinal()
	}
	if v.bounded {
		resumed = g.applyValidity(v)
	} else if v.remote && g.expired && !v.lost { // its holder was in doubt, and is no longer
		g.bounded = false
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

// applyValidity records the expiry and resumption of a lease. If the old expiry lay between two polls,
// and the lease was also extended between them, there may have been a gap:
//
//	polls       |        last                 now       |
//	validity    |==================|  ?    ?=================|
//
// A lock that promises EndIsFinal must have extended the lease in time. For any other lock,
// the holder did not certainly believe in its lease in between.
func (g *grant) applyValidity(v leaseSnapshot) (resumed bool) {
	before, was := g.until, g.bounded
	g.until, g.bounded = v.until, true
	end, ended := g.c.m.reachedAt(v.until, v.at)
	switch {
	case ended:
		if !g.expired {
			g.expire(end)
		}
		return false
	case g.expired:
	case !was || g.endIsFinal || v.until <= before:
		return false
	default:
		end, ended = g.c.m.reachedAt(before, v.at)
		if !ended {
			return false
		}
		g.expire(end)
	}
	if v.lost {
		return false
	}
	g.resume()
	return true
}

func (g *grant) expire(at time.Duration) {
	g.record(at, history.OpExpire)
	g.expired = true
}

// resume records that the belief resumed. It uses the current time, because the lease may have become
// valid again only after the poll began.
func (g *grant) resume() {
	g.expired = false
	g.from = max(g.from, g.c.run.rec.now())
	g.record(g.from, history.OpResume)
}

// record adds an event of the belief, but not before its beginning: a lease that expired
// before Acquire returned has an empty belief.
func (g *grant) record(at time.Duration, op history.Op) {
	e := g.event
	e.Op, e.Phase = op, history.Info
	g.c.run.rec.addAt(max(at, g.from), e)
}

// recordLoss records a loss notice between two times: the holder certainly believed until since, and
// certainly knew by at.
func (g *grant) recordLoss(since, at time.Duration) {
	since, at = max(since, g.from), max(at, g.from)
	e := g.event
	e.Op, e.Phase = history.OpLost, history.Info
	if since < at {
		e.NotBefore = int64(since)
	}
	g.c.run.rec.addAt(at, e)
}

// end polls a last time and ends the belief with op, at the time of that poll. It returns false if the
// process has crashed or the lock was already released.
func (g *grant) end(op history.Op, phase history.Phase) bool {
	return g.endBy(g.event.Process, op, phase)
}

// endBy is like end, on behalf of the process that closes the client.
func (g *grant) endBy(process int, op history.Op, phase history.Phase) bool {
	v := g.snapshot().asFinal()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	if g.c.dead || g.released {
		return false
	}
	g.apply(v)
	g.irregularRelease = g.renewals > 0 || g.expired || g.ended
	g.ended, g.released = true, true
	if g.stop != nil {
		g.stop()
	}
	g.releasedBy = process
	e := g.event
	e.Process, e.Op, e.Phase = process, op, phase
	g.c.run.rec.addAt(max(v.at, g.from), e)
	return true
}

// granted records e as a successful acquire, and starts watching the grant.
func (a *acquireCall) granted(e history.Event, lease subjects.Lease) *grant {
	c := a.t.c
	e.Phase, e.Token, e.Grant = history.OK, lease.Token(), c.run.rec.newGrant()
	g := &grant{c: c, lease: lease, event: e, lock: a.lock, endIsFinal: c.run.promises.EndIsFinal, requests: a.requests}
	g.event.AutoRenew, g.event.Requests, g.event.OldToken = false, 0, 0
	c.mu.Lock()
	a.ended = true
	if !c.dead {
		g.from = c.run.rec.add(e)
		if _, remote := lease.(subjects.Remote); !remote {
			g.lastPoll = g.from
		}
		c.grants[lease] = g
	}
	closed := c.closes != a.closes
	c.mu.Unlock()
	if closed && g.end(history.OpRelease, history.Invoke) {
		// A close since the grant has released it.
		g.recordRelease(history.Info, byClose, 0)
		return g
	}
	c.m.watch(g)
	return g
}

// crash records the crash of the process, and whatever ended before it. Nothing that its
// tasks do later is recorded.
func (c *client) crash() {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.dead = true
	at := c.run.rec.now()
	live, process := c.liveGrants(), c.tasks[0].process
	c.mu.Unlock()
	for _, g := range live { // nothing polls them after this
		v := g.snapshot()
		v.now, v.at = at, at
		v = g.afterCrash(v)
		c.mu.Lock()
		g.apply(v)
		c.mu.Unlock()
	}
	c.run.rec.addAt(at, history.Event{Client: c.index, Process: process, Op: history.OpCrash, Phase: history.Info})
}

// afterCrash adjusts v for a holder that has crashed and cannot be queried again. A program whose
// lease has no expiry may have known of a loss and had no chance to report it. So if its lock was
// granted again, its belief is certain only up to its last response.
func (g *grant) afterCrash(v leaseSnapshot) leaseSnapshot {
	r := g.c.run
	if v.remote && !v.bounded && !v.lost && r.rec.grantedAfter(g.event) && v.now-v.heldUntil >= r.promises.ShortestHold {
		v.lost, v.notifiedBy = true, v.now
	}
	return v
}

// liveGrants returns the unreleased grants, oldest first. c.mu must be held.
func (c *client) liveGrants() []*grant {
	return slices.SortedFunc(maps.Values(c.grants), func(a, b *grant) int {
		return cmp.Compare(a.event.Grant, b.event.Grant)
	})
}

// flushGrants records changes to all beliefs up to the end of the history, without ending any.
func (c *client) flushGrants() {
	c.mu.Lock()
	live := c.liveGrants()
	c.mu.Unlock()
	for _, g := range live {
		g.update(g.snapshot().asFinal())
	}
}
