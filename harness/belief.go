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
// A belief ends at the earliest of: the end of validity on the client's clock, the invoke
// of a release, the notice of a loss, a crash. What is recorded is when each of these
// happened in true time, and not when some goroutine noticed it, which may be much later on
// a busy machine or if the process was stopped:
//
//	validity    |=================|
//	the alarm                     :         (late)        alarm
//	release                       :              release
//	recorded                    expire           release
//
// So before a belief is ended or used, the lease is checked: if its validity has already
// ended, that is recorded at its own time.
//
// Uncertain times are rounded in favour of the lock: a recorded belief never begins earlier
// or ends later than the real one.
type grant struct {
	c     *client
	lease subjects.Lease
	event history.Event // client, process, lock, token and number
	lock  int
	// final: the lock promises that a belief that ended never comes back.
	final    bool
	requests *counter // of the acquire and the renewals after it
	// rearm, if set, is called with the new end of a validity that was resumed.
	rearm func(until time.Duration)

	// byHand counts the renewals in progress that the holder asked for.
	byHand atomic.Int32
	// changes counts how often its holder changed the data of the lock. Only the holder's task
	// uses it.
	changes int64

	// The rest is guarded by c.mu.
	from    time.Duration // true time from which the belief is recorded
	until   time.Duration // the end of validity as last seen, on the client's clock
	bounded bool          // there is such an end
	seen    time.Duration // true time of the last look
	expired bool          // the validity has ended and was not resumed
	over    bool          // released, or reported lost
	given   bool          // released by its holder or by the close of its client
	left    bool          // its holder will not release it
	by      int           // the process that released it
	done    bool          // the release has returned
	untidy  bool          // the release interrupted a renewal or came too late, and may need more requests
	stop    func()        // cancels what follows the grant
	// renewedAt is the time of the last event of a renewal by another process.
	renewedAt time.Duration
	// renewing: the invoke of a renewal was recorded, but not its end. renewals counts those
	// in progress. overlap: there was more than one at a time. When the first of them began,
	// at begun, the acquire's counter was at before.
	renewing bool
	renewals int
	overlap  bool
	before   int32
	begun    time.Duration
}

// glimpse is the state of a lease at true time at or later.
type glimpse struct {
	now     time.Duration // of the look
	at      time.Duration // now, or earlier for a lease in another process
	until   time.Duration
	bounded bool
	told    bool // of a loss
	// Of a lease in another process: sure is the latest time at which it was certainly not lost.
	// knew is when its holder had been told at the latest.
	remote     bool
	sure, knew time.Duration
}

// final returns v for the end of a belief, when no later news of the lease will count.
func (v glimpse) final() glimpse {
	v.at = v.now
	return v
}

// look returns the state of the lease. It must be called without c.mu, because a lease may
// have its own mutex and hold it while it calls the observer.
//
// The time is read first, so the state is at least as new. If the validity ended before that
// time, there was certainly no renewal, and if no loss is reported, none was reported by then.
func (g *grant) look() glimpse {
	v := glimpse{now: g.c.run.rec.now()}
	v.at = v.now
	if r, ok := g.lease.(subjects.Remote); ok {
		return g.reported(r, v)
	}
	v.until, v.bounded = g.lease.ValidUntil()
	lost := g.lease.Lost()
	v.told = lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	return v
}

// reported returns what another process last said of its lease. It may have extended the lease
// since, and be stopped before it can say so. So an end of validity counts only once the process
// has confirmed it, or when the belief ends anyway:
//
//	process   valid until |          renewed       | stopped      |
//	reports   ............|..........              |              | valid until then
func (g *grant) reported(r subjects.Remote, v glimpse) glimpse {
	lost := r.Lost()
	v.remote, v.knew, v.told = true, v.now, lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased)
	report := r.Report()
	v.until, v.bounded = report.Until, report.Bounded
	if at, ok := g.c.m.passed(report.At, v.now); ok {
		v.at = at
	}
	v.sure = min(g.c.m.trueAt(report.HeldUntil), v.at)
	if by, ok := g.c.m.passed(report.By, v.now); ok {
		v.knew = by
	}
	return v
}

// follow records changes of the belief up to now, and reports whether there can be more.
func (g *grant) follow() bool { return g.saw(g.look()) }

// saw records what a look found, and reports whether there can be more.
func (g *grant) saw(v glimpse) bool {
	g.c.mu.Lock()
	if g.c.dead {
		g.c.mu.Unlock()
		return false
	}
	resumed := g.settle(v)
	live, until := !g.over, g.until
	g.c.mu.Unlock()
	if resumed && g.rearm != nil {
		g.rearm(until)
	}
	return live
}

// ahead returns the end of validity if it is in the future.
func (g *grant) ahead() (until time.Duration, ok bool) {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	return g.until, g.bounded && !g.expired && !g.over && !g.c.dead
}

// settle records what a look found. It is called with c.mu held.
func (g *grant) settle(v glimpse) (resumed bool) {
	if g.over || v.at < g.seen {
		return false // a later look was settled first
	}
	since, knew := v.sure, v.knew
	if !v.remote {
		since, knew = g.c.m.surely(g.seen, v.at), v.at
	}
	if g.left {
		v = v.final()
	}
	if v.bounded {
		resumed = g.validity(v)
	}
	if v.told {
		g.lose(since, knew)
		g.over = true
		g.drop()
	}
	g.seen = v.at
	return resumed
}

// validity records the end of validity, and when it is resumed. If the end lay between two
// looks and the lease was extended between them too, there may have been a gap:
//
//	looks       |        seen                 now       |
//	validity    |==================|  ?    ?=================|
//
// A lock that promises EndIsFinal must have extended the lease in time. For any other lock,
// the holder did not certainly believe in its lease in between.
func (g *grant) validity(v glimpse) (resumed bool) {
	before, was := g.until, g.bounded
	g.until, g.bounded = v.until, true
	end, ended := g.c.m.passed(v.until, v.at)
	switch {
	case ended:
		if !g.expired {
			g.expire(end)
		}
		return false
	case g.expired:
	case !was || g.final || v.until <= before:
		return false
	default:
		if end, ended = g.c.m.passed(before, v.at); !ended {
			return false
		}
		g.expire(end)
	}
	if v.told {
		return false
	}
	g.resume()
	return true
}

func (g *grant) expire(at time.Duration) {
	g.record(at, history.OpExpire)
	g.expired = true
}

// resume is recorded with the current time, because the lease may have become valid again
// only after the look began.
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

// lose records that the holder was told of a loss between two times: it certainly believed
// until the first, and certainly knew by the second.
func (g *grant) lose(since, at time.Duration) {
	since, at = max(since, g.from), max(at, g.from)
	e := g.event
	e.Op, e.Phase = history.OpLost, history.Info
	if since < at {
		e.Since = int64(since)
	}
	g.c.run.rec.addAt(at, e)
}

// end looks a last time and ends the belief with op, at the time of that look. It returns
// false if the process has crashed or the lock was already released.
func (g *grant) end(op history.Op, phase history.Phase) bool {
	return g.endBy(g.event.Process, op, phase)
}

// endBy is like end for another process of the client, which closes it.
func (g *grant) endBy(process int, op history.Op, phase history.Phase) bool {
	v := g.look().final()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	if g.c.dead || g.given {
		return false
	}
	g.settle(v)
	g.untidy = g.renewals > 0 || g.expired || g.over
	g.over, g.given = true, true
	if g.stop != nil {
		g.stop()
	}
	g.by = process
	e := g.event
	e.Process, e.Op, e.Phase = process, op, phase
	g.c.run.rec.addAt(max(v.at, g.from), e)
	return true
}

// begin records with e that an acquire was granted, and follows the grant from then on.
func (a *asking) begin(e history.Event, lease subjects.Lease) *grant {
	c := a.t.c
	e.Phase, e.Token, e.Grant = history.OK, lease.Token(), c.run.rec.newGrant()
	g := &grant{c: c, lease: lease, event: e, lock: a.lock, final: c.run.promises.EndIsFinal, requests: a.requests}
	g.event.Renews, g.event.Requests, g.event.Value = false, 0, 0
	c.mu.Lock()
	a.ended = true
	if !c.dead {
		g.from = c.run.rec.add(e)
		if _, remote := lease.(subjects.Remote); !remote {
			g.seen = g.from
		}
		c.grants[lease] = g
	}
	closed := c.closed != a.closed
	c.mu.Unlock()
	if closed && g.end(history.OpRelease, history.Invoke) {
		// A close since the grant has released it.
		g.returned(history.Info, byClose, 0)
		return g
	}
	c.m.follow(g)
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
	live, process := c.live(), c.tasks[0].process
	c.mu.Unlock()
	for _, g := range live { // nothing else settles them after this
		v := g.look()
		v.now, v.at = at, at
		v = g.unconfirmed(v)
		c.mu.Lock()
		g.settle(v)
		c.mu.Unlock()
	}
	c.run.rec.addAt(at, history.Event{Client: c.index, Process: process, Op: history.OpCrash, Phase: history.Info})
}

// unconfirmed returns v for a holder that cannot be asked again, because it has crashed.
// A program whose lease has no end may have known of a loss without having had the chance to say so. So if
// there was a later grant, its belief is certain only up to its last answer.
func (g *grant) unconfirmed(v glimpse) glimpse {
	r := g.c.run
	if v.remote && !v.bounded && !v.told && r.rec.grantedAfter(g.event.Grant) && v.now-v.sure >= r.promises.ShortestBelief {
		v.told, v.knew = true, v.now
	}
	return v
}

// live returns the grants that were not released, the oldest first. It is called with c.mu
// held.
func (c *client) live() []*grant {
	return slices.SortedFunc(maps.Values(c.grants), func(a, b *grant) int {
		return cmp.Compare(a.event.Grant, b.event.Grant)
	})
}

// settleAll records the changes of all beliefs up to the end of the history, without ending any.
func (c *client) settleAll() {
	c.mu.Lock()
	live := c.live()
	c.mu.Unlock()
	for _, g := range live {
		g.saw(g.look().final())
	}
}
