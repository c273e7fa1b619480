package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Opening is a script that precedes the random workload and faults. A run against a server is too short
// to leave the basic cases to chance: a hand-off, a lock that is held for several leases while a contender
// waits, a holder that is cut off until the contender has taken over, and a release that comes too late.
//
//	                    HoldAt                     HoldAt+HoldFor
//	c0      |=|    |----|=============[ cut off ]==|    release
//	c1          |=====|  |---------------------|====
//	others               random workload ...          |=========|
type Opening struct {
	// HoldAt is when c0 is expected to begin its long hold, in true time since the start of the run. If
	// it begins later in a live run, for example because programs are slow to start, the faults are
	// delayed by as much, and Result.Scenario has the times that applied.
	HoldAt Duration `json:"hold_at"`
	// HoldFor is how long c0 keeps the lock, unless its lease ends. The cut is a fault of the plan.
	HoldFor Duration `json:"hold_for"`
	// ReleaseFor is the time without faults after that. If c0's lease has ended, c0 releases it in this
	// time, while another client holds the lock. 0: c0 releases it as soon as it has ended.
	ReleaseFor Duration `json:"release_for,omitzero"`

	// control is set in a control run, which receives its results.
	control *control
}

const (
	// openingLeases is the length of the undisturbed hold and of the cut, in leases. A contender that
	// polls once per lease needs two of them to take over, and an overlap shows in the third.
	openingLeases = 3
	// releaseLeases is Opening.ReleaseFor in leases: for c0 to reconnect, and for a successor to hold the lock.
	releaseLeases = 2
	// openingOneIn is the share of seeds that have an opening if the server is simulated. Such runs
	// come in sweeps, and the other seeds have faults while the clients start.
	openingOneIn = 4
	// startupTime is how long a client may need to start and connect.
	startupTime = 10 * time.Second
)

// end returns the length of the opening, which may be nil.
func (o *Opening) end() time.Duration {
	if o == nil {
		return 0
	}
	return o.holdEnd() + o.ReleaseFor.D()
}

func (o *Opening) holdEnd() time.Duration { return (o.HoldAt + o.HoldFor).D() }

func (s Scenario) checkOpening() error {
	switch o := s.Opening; {
	case o == nil:
		return nil
	case s.Clients < 2:
		return errors.New("opening: it needs at least 2 clients")
	case min(o.HoldAt, o.HoldFor, o.ReleaseFor) < 0 || max(o.HoldAt, o.HoldFor, o.ReleaseFor).D() > longest:
		return fmt.Errorf("opening: hold_at %s, hold_for %s and release_for %s must be between 0 and 720h", o.HoldAt, o.HoldFor, o.ReleaseFor)
	}
	return nil
}

// withOpening puts an opening before the plan of a run against a server. A workload whose holds were
// made shorter than the default gets none.
func (s Scenario) withOpening() Scenario {
	s.Opening = nil
	if s.Backend == BackendSim || s.Clients < 2 || s.Workload.HoldMax < s.TTL/2 ||
		Simulated(s.Backend) && sim.NewRandom(s.Seed).Choose("opening", openingOneIn) != 0 {
		return s
	}
	length := openingLeases * s.TTL
	s.Opening = &Opening{HoldAt: s.TTL / 2, HoldFor: length}
	var cut fault.Plan
	if f, ok := cutOff(s.Kinds); ok {
		f.Start, f.Duration = s.Opening.end(), length.D()
		cut = fault.Plan{f}
		s.Opening.HoldFor += length
	}
	if !Simulated(s.Backend) { // a sweep has enough random pauses for late releases
		s.Opening.ReleaseFor = releaseLeases * s.TTL
	}
	s.Plan = slices.Concat(cut, delayed(s.Plan, s.Opening.end()))
	return s
}

// cutOff returns a fault of one of the kinds that keeps c0 from renewing, without its times.
func cutOff(kinds []fault.Kind) (fault.Fault, bool) {
	const always = 1000 // per mille
	for _, f := range []fault.Fault{
		{Kind: fault.Partition}, {Kind: fault.PartitionRequests}, {Kind: fault.Hold}, {Kind: fault.LoseRequest, Amount: always},
		{Kind: fault.Pause}, {Kind: fault.Suspend}, {Kind: fault.PartitionReplies}, {Kind: fault.LoseReply, Amount: always},
		{Kind: fault.Crash},
	} {
		if slices.Contains(kinds, f.Kind) {
			return f, true
		}
	}
	return fault.Fault{}, false
}

// delayed returns a copy of plan in which every fault starts d later.
func delayed(plan fault.Plan, d time.Duration) fault.Plan {
	plan = slices.Clone(plan)
	for i := range plan {
		plan[i].Start += d
	}
	return plan
}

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
	entered [2]atomic.Bool // a client that restarts does not play its part again
	missed  atomic.Bool    // c0 was not granted the lock for its long hold
	bypass  atomic.Bool    // c0 got the lock back from c1 without using its proxy
}

// playOpening plays the client's part of the opening, and reports whether the random workload follows.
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
	return o.control == nil
}

// awaitStage waits until the opening has reached a stage, and reports whether it has.
func (c *client) awaitStage(ctx context.Context, stage int32) bool {
	r := c.run
	for r.opening.stage.Load() < stage {
		if !r.faultsWait() && r.rec.now() >= r.scenario.Opening.end() {
			return false // the client that is waited for may have crashed
		}
		if c.rt.Sleep(ctx, r.lookEvery()) != nil {
			return false
		}
	}
	return true
}

// faultsWait reports whether no fault begins before stageLongHold. The simulator's plan cannot be delayed.
func (r *run) faultsWait() bool {
	return !Simulated(r.scenario.Backend) || r.scenario.Opening.control != nil
}

// playHolder is the part of c0.
func (t *task) playHolder(ctx context.Context, o *Opening) {
	c, r := t.c, t.c.run
	g := t.acquireFirst(ctx)
	if g != nil {
		before, proxied := c.m.sent()
		t.release(ctx, g)
		r.opening.stage.CompareAndSwap(stageStart, stageFirstDone)
		c.awaitStage(ctx, stageHandOff)
		g, _ = t.acquireWithin(ctx, subjects.Options{WaitLimit: r.patience()})
		after, _ := c.m.sent()
		r.opening.bypass.Store(proxied && g != nil && after == before)
	}
	r.opening.missed.Store(g == nil)
	r.opening.stage.Store(stageLongHold)
	if g == nil {
		return
	}
	hold := max(o.HoldFor.D(), o.holdEnd()-r.rec.now())
	until := r.rec.now() + hold
	t.hold(ctx, g, hold)
	kept := !g.believedOut()
	if o.control != nil {
		o.control.crashHolder(c, kept)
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
		if c.rt.Sleep(ctx, r.lookEvery()) != nil {
			return
		}
	}
	t.release(ctx, g)
	if next := t.acquire(ctx, 0, subjects.Options{Try: true}); next != nil {
		t.hold(ctx, next, r.scenario.TTL.D()/4)
		t.release(ctx, next)
	}
}

// succeeds reports whether g is the grant that releaseLate waits for. Its holder then keeps it for a lease.
func (o *openingState) succeeds(g *grant) bool {
	return g.lock == 0 && o.stage.CompareAndSwap(stageOverdue, stageSuccessor)
}

// letExpire acquires the first lock without renewal, and abandons it once it has expired.
func (t *task) letExpire(ctx context.Context) {
	r := t.c.run
	g, _ := t.acquireWithin(ctx, subjects.Options{NoRenewal: true, WaitLimit: r.patience()})
	if g == nil {
		return
	}
	t.hold(ctx, g, 2*r.scenario.TTL.D())
	if g.believedOut() {
		t.abandon(ctx, g)
	} else {
		t.release(ctx, g)
	}
}

// playContender is the part of c1. If the run has readers, it is one, and holds for several leases too.
func (t *task) playContender(ctx context.Context, o *Opening) {
	c, r := t.c, t.c.run
	ttl := r.scenario.TTL.D()
	if !c.awaitStage(ctx, stageFirstDone) || r.opening.missed.Load() {
		return
	}
	var g *grant
	if r.promises.GrantsFree && !Simulated(r.scenario.Backend) {
		g = t.tryAlone(ctx)
	}
	if g == nil {
		g, _ = t.acquireWithin(ctx, subjects.Options{WaitLimit: r.patience()})
	}
	r.opening.stage.CompareAndSwap(stageFirstDone, stageHandOff)
	if g != nil {
		t.hold(ctx, g, ttl/4)
		t.release(ctx, g)
	}
	c.awaitStage(ctx, stageLongHold)
	if o.control != nil {
		o.control.takeOver(ctx, t)
		return
	}
	if g, _ = t.acquireWithin(ctx, subjects.Options{Shared: r.scenario.Readers, WaitLimit: o.HoldFor.D() + ttl}); g == nil {
		return
	}
	hold := ttl / 2
	if r.scenario.Readers {
		hold = 2 * ttl
	}
	t.hold(ctx, g, hold)
	t.release(ctx, g)
}

// tryAlone tries the first lock, and keeps a refusal apart from the calls before and after it. Any
// other call in progress would excuse the refusal, even one at the same timestamp.
func (t *task) tryAlone(ctx context.Context) *grant {
	c, gap := t.c, t.c.run.lookEvery()
	if c.rt.Sleep(ctx, gap) != nil {
		return nil
	}
	g := t.acquire(ctx, 0, subjects.Options{Try: true})
	if g == nil {
		_ = c.rt.Sleep(ctx, gap) // if ctx has ended, the next call fails too
	}
	return g
}

// patience returns how long the opening waits for a lock that is free, or soon will be.
func (r *run) patience() time.Duration { return startupTime + 2*r.scenario.TTL.D() }

// acquireFirst makes the first acquire of a run. If that only yields errors, the run fails with the last one.
func (t *task) acquireFirst(ctx context.Context) *grant {
	r := t.c.run
	var err error
	// A waiting acquire may hide the store's error behind its retries, so the second round only tries.
	for _, try := range []bool{false, true} {
		var g *grant
		if g, err = t.acquireWithin(ctx, subjects.Options{Try: try, WaitLimit: r.patience()}); g != nil || errors.Is(err, lock.ErrHeld) {
			return g // the store was reached
		}
	}
	if r.faultsWait() && ctx.Err() == nil {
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
func (l *liveRun) awaitOpening(ctx context.Context) Scenario {
	s := l.scenario
	if s.Opening == nil {
		return s
	}
	// The script has four rounds of acquires up to then. A call that hangs is left to the checkers.
	for l.opening.stage.Load() < stageLongHold && ctx.Err() == nil {
		if l.now() > 4*l.patience() {
			l.opening.missed.Store(true)
			l.opening.stage.Store(stageLongHold)
		}
		waitUntil(ctx, stallTick)
	}
	o := *s.Opening
	late := max(0, l.now().Round(time.Millisecond)-o.HoldAt.D())
	o.HoldAt += Duration(late)
	s.Opening, s.Plan = &o, delayed(s.Plan, late)
	return s
}
