package call

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// A hold ends at the earliest of: expiry on the client's clock, the invoke of a release, a loss
// notice, a crash. The history has the true time of each of these, not the time at which a goroutine
// noticed it, which can be much later on a busy host or in a paused process:
//
//	validity    |=================|
//	the alarm                     :         (late)        alarm
//	release                       :              release
//	recorded                    expire           release
//
// So the lease is polled before a hold is used or ended. If it has already expired, the expiry is
// recorded at its own time.
//
// Uncertain times are rounded in favor of the lock: a recorded hold never begins earlier
// or ends later than the real one.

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

// asFinal returns v for use at the end of a hold, when later reports no longer count.
func (v leaseSnapshot) asFinal() leaseSnapshot {
	v.at = v.now
	return v
}

// snapshot returns the state of the lease. c.mu must not be held, because a lease may hold its own
// mutex while it calls the observer.
//
// The time is read first, so the state is at least as new. If the validity ended before that
// time, there was certainly no renewal, and if no loss is reported, none was reported by then.
func (g *Grant) snapshot() leaseSnapshot {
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

// remoteSnapshot returns the state that another process last reported. The process may have renewed
// since, and been paused before it could report that. So an expiry counts only once the process
// confirms it, or when the hold ends anyway:
//
//	process   valid until |          renewed       | stopped      |
//	reports   ............|..........              |              | valid until then
func (g *Grant) remoteSnapshot(r subjects.Remote, v leaseSnapshot) leaseSnapshot {
	lost := r.Lost()
	v.remote, v.notifiedBy, v.lost = true, v.now, lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	report := r.Report()
	v.until, v.bounded = report.Until, report.Bounded
	if at, ok := g.c.m.ReachedAt(report.At, v.now); ok {
		v.at = at
	}
	v.heldUntil = min(g.c.m.TrueAt(report.HeldUntil), v.at)
	if by, ok := g.c.m.ReachedAt(report.By, v.now); ok {
		v.notifiedBy = by
	}
	return v
}

// poll records changes to the hold up to now, and reports whether more can follow.
func (g *Grant) poll() bool { return g.update(g.snapshot()) }

// update records the changes that v shows, and reports whether more can follow.
func (g *Grant) update(v leaseSnapshot) bool {
	g.c.mu.Lock()
	if g.c.dead {
		g.c.mu.Unlock()
		return false
	}
	resumed := g.apply(v)
	live, until, rearm := !g.ended, g.until, g.watch.Rearm
	g.c.mu.Unlock()
	if resumed && rearm != nil {
		rearm(until)
	}
	return live
}

// nextExpiry returns the end of validity if it is in the future.
func (g *Grant) nextExpiry() (until time.Duration, ok bool) {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return g.until, g.bounded && g.holds()
}

// apply records the changes that v shows, and reports whether the hold resumed. c.mu must be held.
func (g *Grant) apply(v leaseSnapshot) (resumed bool) {
	if g.ended || v.at < g.lastPoll {
		return false // ended, or a later snapshot was applied first
	}
	since, knew := v.heldUntil, v.notifiedBy
	if !v.remote {
		since, knew = g.c.m.CertainUntil(g.lastPoll, v.at), v.at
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
// the holder did not certainly hold the lock in between.
func (g *Grant) applyValidity(v leaseSnapshot) (resumed bool) {
	before, was := g.until, g.bounded
	g.until, g.bounded = v.until, true
	end, ended := g.c.m.ReachedAt(v.until, v.at)
	switch {
	case ended:
		if !g.expired {
			g.expire(end)
		}
		return false
	case g.expired:
	case !was || g.c.run.promises.EndIsFinal || v.until <= before:
		return false
	default:
		end, ended = g.c.m.ReachedAt(before, v.at)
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

func (g *Grant) expire(at time.Duration) {
	g.record(at, history.OpExpire)
	g.expired = true
}

// resume records that the hold resumed. It uses the current time, because the lease may have become
// valid again only after the poll began.
func (g *Grant) resume() {
	g.expired = false
	g.from = max(g.from, g.c.run.now())
	g.record(g.from, history.OpResume)
}

// record adds an event of the hold, but not before its beginning: a lease that expired
// before Acquire returned has an empty hold.
func (g *Grant) record(at time.Duration, op history.Op) {
	e := g.eventOf(op, history.Info)
	g.c.run.addAt(max(at, g.from), e)
}

// recordLoss records a loss notice between two times: the holder certainly held the lock until since, and
// certainly knew by at.
func (g *Grant) recordLoss(since, at time.Duration) {
	since, at = max(since, g.from), max(at, g.from)
	e := g.eventOf(history.OpLost, history.Info)
	if since < at {
		e.NotBefore = int64(since)
	}
	g.c.run.addAt(at, e)
}

// Crash records the crash of the process, and whatever ended before it. Nothing that its
// threads do later is recorded.
func (c *Client) Crash() {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.dead = true
	at := c.run.now()
	live, process := c.liveGrants(), c.run.newProcess()
	c.mu.Unlock()
	for _, g := range live { // nothing polls them after this
		v := g.snapshot()
		v.now, v.at = at, at
		v = g.afterCrash(v)
		c.mu.Lock()
		g.apply(v)
		c.mu.Unlock()
	}
	c.run.addAt(at, history.Event{Client: c.index, Process: process, Op: history.OpCrash, Phase: history.Info})
}

// afterCrash adjusts v for a holder that has crashed and cannot be queried again. A program whose
// lease has no expiry may have known of a loss and had no chance to report it. So if its lock was
// granted again, its hold is certain only up to its last response.
func (g *Grant) afterCrash(v leaseSnapshot) leaseSnapshot {
	r := g.c.run
	unsure := v.remote && !v.bounded && !v.lost
	if unsure && r.grantedAfter(g.event) && v.now-v.heldUntil >= r.promises.ShortestHold {
		v.lost, v.notifiedBy = true, v.now
	}
	return v
}

// startWatch makes the world poll g whenever its lease may have ended.
func (g *Grant) startWatch() {
	watch := g.c.m.Watch(g.lease, g.poll, g.nextExpiry)
	g.c.locked(func() { g.watch = watch })
}

// Flush records the changes to the holds of some locks up to the end of a history, without ending any.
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
