package harness

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// The stages of an opening, in order.
const (
	stageStart     = iota
	stageFirstDone // c0 has acquired and released the lock
	stageHandOff   // c1 holds it
	stageLongHold  // c0 holds it again, or has given up
	stageOverdue   // c0 is ready to release a lease that has ended
	stageSuccessor // another client has been granted the lock since
)

// openingState is the progress of a run's opening.
type openingState struct {
	stage   atomic.Int32
	entered [2]atomic.Bool // a restarted client does not repeat its script
	missed  atomic.Bool    // c0 was not granted the lock for its long hold
	bypass  atomic.Bool    // c0 got the lock back from c1 without using its proxy
}

// playOpening runs the client's script in the opening, and reports whether the random workload
// follows.
func (t *task) playOpening(ctx context.Context) bool {
	c := t.c
	o, state := c.run.scenario.Opening, &c.run.opening
	switch {
	case o == nil:
		return true
	case c.index >= len(state.entered) || state.entered[c.index].Swap(true):
		c.awaitStage(ctx, stageLongHold)
	case c.index == 0:
		t.playHolder(ctx, o)
	default:
		t.playContender(ctx, o)
	}
	return c.run.control == nil
}

// awaitStage waits until the opening has reached a stage, and reports whether it has.
func (c *client) awaitStage(ctx context.Context, stage int32) bool {
	r := c.run
	for r.opening.stage.Load() < stage {
		if c.rt.Sleep(ctx, r.pollInterval()) != nil {
			return false
		}
	}
	return true
}

// playHolder runs the script of c0.
func (t *task) playHolder(ctx context.Context, o *scenario.Opening) {
	c, r := t.c, t.c.run
	g := t.acquireFirst(ctx)
	if g != nil {
		before, proxied := c.m.bytesSent()
		t.release(ctx, g)
		r.opening.stage.CompareAndSwap(stageStart, stageFirstDone)
		c.awaitStage(ctx, stageHandOff)
		g, _ = t.acquireWithin(ctx, subjects.Options{WaitLimit: r.acquireTimeout()})
		after, _ := c.m.bytesSent()
		r.opening.bypass.Store(proxied && g != nil && after == before)
	}
	r.opening.missed.Store(g == nil)
	r.opening.stage.Store(stageLongHold)
	if g == nil {
		return
	}
	hold := max(o.HoldFor.D(), o.HoldEnd()-r.rec.now())
	until := r.rec.now() + hold
	t.hold(ctx, g, hold)
	kept := !g.leaseEnded()
	if r.control != nil {
		r.control.crashHolder(c, kept)
		return
	}
	if !kept && o.ReleaseFor > 0 {
		t.releaseLate(ctx, g, until, until+o.ReleaseFor.D())
		return
	}
	t.release(ctx, g)
	if kept && r.promises.RenewalOff && r.scenario.Workload.Abandon > 0 {
		t.letExpire(ctx) // since no fault has made a lease expire
	}
}

// releaseLate releases a lease that has ended, between two true times and if possible just after another
// client was granted the lock. It then tries the lock, which must still be held. The delay also gives a
// loss notice the time to become overdue.
func (t *task) releaseLate(ctx context.Context, g *grant, from, to time.Duration) {
	c, r := t.c, t.c.run
	if c.rt.Sleep(ctx, max(0, from-r.rec.now())+r.scenario.TTL.D()/2) != nil { // to reconnect
		return
	}
	r.opening.stage.Store(stageOverdue)
	for r.opening.stage.Load() < stageSuccessor && r.rec.now() < to {
		if c.rt.Sleep(ctx, r.pollInterval()) != nil {
			return
		}
	}
	t.release(ctx, g)
	if next := t.acquire(ctx, 0, subjects.Options{Try: true}); next != nil {
		t.hold(ctx, next, r.scenario.TTL.D()/4)
		t.release(ctx, next)
	}
}

// isSuccessor reports whether g is the grant that releaseLate waits for. Its holder then keeps it for
// one ttl.
func (o *openingState) isSuccessor(g *grant) bool {
	return g.lock == 0 && o.stage.CompareAndSwap(stageOverdue, stageSuccessor)
}

// letExpire acquires the first lock without renewal, and abandons it once it has expired.
func (t *task) letExpire(ctx context.Context) {
	r := t.c.run
	g, _ := t.acquireWithin(ctx, subjects.Options{NoRenewal: true, WaitLimit: r.acquireTimeout()})
	if g == nil {
		return
	}
	t.hold(ctx, g, 2*r.scenario.TTL.D())
	if g.leaseEnded() {
		t.abandon(ctx, g)
	} else {
		t.release(ctx, g)
	}
}

// playContender runs the script of c1. If the run has readers, c1 is one, and also holds for several
// leases.
func (t *task) playContender(ctx context.Context, o *scenario.Opening) {
	c, r := t.c, t.c.run
	ttl := r.scenario.TTL.D()
	if !c.awaitStage(ctx, stageFirstDone) || r.opening.missed.Load() {
		return
	}
	var g *grant
	if r.promises.GrantsFree {
		g = t.tryAlone(ctx)
	}
	if g == nil {
		g, _ = t.acquireWithin(ctx, subjects.Options{WaitLimit: r.acquireTimeout()})
	}
	r.opening.stage.CompareAndSwap(stageFirstDone, stageHandOff)
	if g != nil {
		t.hold(ctx, g, ttl/4)
		t.release(ctx, g)
	}
	c.awaitStage(ctx, stageLongHold)
	if r.control != nil {
		r.control.takeOver(ctx, t)
		return
	}
	g, _ = t.acquireWithin(ctx, subjects.Options{Shared: r.scenario.Readers, WaitLimit: o.HoldFor.D() + ttl})
	if g == nil {
		return
	}
	hold := ttl / 2
	if r.scenario.Readers {
		hold = 2 * ttl
	}
	t.hold(ctx, g, hold)
	t.release(ctx, g)
}

// tryAlone tries the first lock, with a gap between a refusal and the calls around it. Any concurrent
// call would excuse the refusal, even one with the same timestamp.
func (t *task) tryAlone(ctx context.Context) *grant {
	c, gap := t.c, t.c.run.pollInterval()
	if c.rt.Sleep(ctx, gap) != nil {
		return nil
	}
	g := t.acquire(ctx, 0, subjects.Options{Try: true})
	if g == nil {
		_ = c.rt.Sleep(ctx, gap) // if ctx has ended, the next call fails too
	}
	return g
}

// acquireTimeout returns how long the opening waits for a lock that is free, or soon will be.
func (r *run) acquireTimeout() time.Duration { return history.StartupTime + 2*r.scenario.TTL.D() }

// acquireFirst makes the first acquire of a run. If that only yields errors, the run fails with the last one.
func (t *task) acquireFirst(ctx context.Context) *grant {
	r := t.c.run
	var err error
	// A waiting acquire may hide the store's error behind its retries, so the second round only tries.
	for _, try := range []bool{false, true} {
		var g *grant
		g, err = t.acquireWithin(ctx, subjects.Options{Try: try, WaitLimit: r.acquireTimeout()})
		if g != nil || errors.Is(err, lock.ErrHeld) {
			return g // the store was reached
		}
	}
	if ctx.Err() == nil {
		r.fail(fmt.Errorf("%w: a single client cannot acquire the lock without faults: %w", ErrSetup, err))
	}
	return nil
}

// acquireWithin acquires the first lock. It retries after errors until o.WaitLimit has passed.
func (t *task) acquireWithin(ctx context.Context, o subjects.Options) (*grant, error) {
	c := t.c
	for deadline := c.rt.Now() + o.WaitLimit; ; {
		g, err := t.acquireOrError(ctx, 0, o)
		if g != nil || c.rt.Now() >= deadline || c.rt.Sleep(ctx, c.env.Settings.PollEvery) != nil {
			return g, err
		}
	}
}

// awaitOpening waits until the long hold has begun, and returns the scenario with its times delayed to match.
func (l *liveRun) awaitOpening(ctx context.Context) scenario.Scenario {
	s := l.scenario
	if s.Opening == nil {
		return s
	}
	// The script has four rounds of acquires up to then. A call that hangs is left to the checkers.
	for l.opening.stage.Load() < stageLongHold && ctx.Err() == nil {
		if l.now() > 4*l.acquireTimeout() {
			l.opening.missed.Store(true)
			l.opening.stage.Store(stageLongHold)
		}
		sleep(ctx, stallTick)
	}
	return s.DelayOpening(max(0, l.now().Round(time.Millisecond)-s.Opening.HoldAt.D()))
}
