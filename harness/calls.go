package harness

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// acquireCall is an acquire in progress.
type acquireCall struct {
	t          *task
	lock       int
	event      history.Event // of its invoke
	locker     subjects.Locker
	closes     int // client.closes at the invoke
	renews     bool
	downgrades uint64          // the token of the grant being downgraded, or 0
	ctx        context.Context // the call's
	requests   *requestCounter
	// deadline is the clock reading at which the wait limit, if any, is reached.
	deadline  time.Duration
	waitLimit time.Duration
	limited   bool
	cleanup   func() // cancels the call's timer task and waits for it

	// Guarded by c.mu:
	gaveUp bool
	ended  bool
}

// beginAcquire records the invoke of an acquire of lock i with options o. It returns nil while the
// client is being closed. If cancellable is set, the caller may give up.
func (t *task) beginAcquire(ctx context.Context, i int, o *subjects.Options, cancellable bool) *acquireCall {
	a := t.beginNamedAcquire(ctx, t.c.run.locks[i], o, cancellable)
	if a != nil {
		a.lock = i
	}
	return a
}

// beginNamedAcquire is like beginAcquire, for a lock that need not be one of the run's.
func (t *task) beginNamedAcquire(ctx context.Context, name string, o *subjects.Options, cancellable bool) *acquireCall {
	c := t.c
	w := c.run.scenario.Workload
	if !o.Try && o.WaitLimit == 0 && c.chance("wait-limit", w.WaitLimit) {
		o.WaitLimit = c.randomDuration("wait-limit/after", 2*c.run.scenario.TTL.D())
	}
	a := &acquireCall{t: t, renews: !o.NoRenewal, limited: o.WaitLimit > 0}
	ctx, a.requests = c.run.countRequests(ctx)
	c.mu.Lock()
	a.locker = c.locker
	if a.locker == nil {
		c.mu.Unlock()
		return nil
	}
	a.closes = c.closes
	a.event = history.Event{
		Client: c.index, Process: t.process, Lock: name, Op: history.OpAcquire, Phase: history.Invoke,
		Options: history.Options{Try: o.Try, HasLimit: o.WaitLimit > 0},
	}
	if o.Shared {
		a.event.Mode = history.Shared
	}
	if !c.dead {
		c.run.rec.add(a.event)
	}
	c.mu.Unlock()
	a.event.Options = history.Options{}
	a.deadline, a.waitLimit = c.rt.Now()+o.WaitLimit, o.WaitLimit
	a.startTimeout(ctx, o, cancellable)
	return a
}

// startTimeout starts the task that gives up on the call: at a random time, or shortly after the wait
// limit, which not every lock supports. The task ends with the call.
func (a *acquireCall) startTimeout(ctx context.Context, o *subjects.Options, cancellable bool) {
	c := a.t.c
	ctx, cancel := context.WithCancel(ctx)
	a.ctx, a.cleanup = ctx, cancel
	after, grace := o.WaitLimit, c.env.Settings.RequestTimeout
	if a.limited && cancellable && c.habit() == scenario.Impatient && c.m.choose("cancel", 2) == 0 {
		o.WaitLimit, a.limited, grace = 0, false, 0 // as if the context had a deadline instead
	} else if !a.limited {
		if o.Try || !cancellable || !c.chance("give-up", c.run.scenario.Workload.GiveUp) {
			return
		}
		after, grace = c.randomDuration("patience", 2*c.run.scenario.TTL.D()), 0
	}
	joinTimer := c.rt.Go(func() {
		if c.rt.Sleep(ctx, after) != nil {
			return
		}
		a.giveUp()
		if cancellable && (grace == 0 || c.rt.Sleep(ctx, grace) == nil) {
			cancel()
		}
	})
	a.cleanup = func() {
		cancel()
		joinTimer()
	}
}

// giveUp records that the caller gave up.
func (a *acquireCall) giveUp() {
	c := a.t.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !a.ended && !a.gaveUp && !c.dead {
		a.gaveUp = true
		c.run.rec.add(a.giveUpEvent())
	}
}

func (a *acquireCall) giveUpEvent() history.Event {
	e := a.event
	e.Op, e.Phase, e.TimedOut = history.OpGiveUp, history.Info, a.limited
	return e
}

// recordWaitLimit records that the wait limit was reached before the acquire returned, even if the
// timer task did not run in time. c.mu must be held.
func (a *acquireCall) recordWaitLimit(now time.Duration) {
	c := a.t.c
	if !a.limited || a.gaveUp || c.dead {
		return
	}
	if at, over := c.m.reachedAt(a.deadline, now); over {
		a.gaveUp = true
		c.run.rec.addAt(at, a.giveUpEvent())
	}
}

// limitedByProgram reports whether the wait limit may have been reached on a program's clock, though
// not yet on the host's. c.mu must be held.
func (a *acquireCall) limitedByProgram() bool {
	c := a.t.c
	if c.run.subject.Program == nil || !a.limited || a.gaveUp || c.dead {
		return false
	}
	fast := max(c.run.scenario.MaxClockDriftPPM, c.run.scenario.ClockRatePPM)
	return c.rt.Now() >= a.deadline-a.waitLimit*time.Duration(fast)/time.Duration(1_000_000)
}

// returned records the end of an acquire immediately, before anything can block.
func (a *acquireCall) returned(lease subjects.Lease, err error) *grant {
	c := a.t.c
	e := a.event
	e.Requests = a.requests.sent()
	if err == nil {
		e.AutoRenew, e.OldToken = a.renews, a.downgrades
		return a.granted(e, lease)
	}
	e.Phase, e.Detail, e.Refused = history.Info, err.Error(), a.requests.refused.Load()
	if c.run.subject.Program != nil { // its requests are not visible, only its errors
		e.Refused = errors.Is(err, lock.ErrRefused)
	}
	var held *lock.HeldError
	switch {
	case errors.As(err, &held) && held.Reserved:
		e.Phase, e.Held, e.Detail, e.TTL = history.Fail, true, "", held.FreeIn
	case errors.As(err, &held):
		e.Phase, e.Held, e.Holder, e.Detail = history.Fail, true, holderOf(held.Owner), ""
		e.Token, e.TTL = held.Token, held.FreeIn
	case lock.Definite(err):
		e.Phase = history.Fail
	}
	e.Held = e.Held || errors.Is(err, lock.ErrContended)
	e.TimedOut = errors.Is(err, lock.ErrWaitLimit)
	e.Unsure = e.Phase == history.Fail && a.requests.inDoubt.Load()
	now := c.run.rec.now()
	c.mu.Lock()
	a.recordWaitLimit(now)
	if e.TimedOut && a.limitedByProgram() {
		a.gaveUp = true
		c.run.rec.addAt(now, a.giveUpEvent())
	}
	a.ended = true
	if !c.dead {
		c.run.rec.add(e)
	}
	c.mu.Unlock()
	if e.Phase == history.Info {
		a.t.nextProcess()
	}
	return nil
}

// acquire acquires a lock and records the call.
func (t *task) acquire(ctx context.Context, i int, o subjects.Options) *grant {
	g, _ := t.acquireOrError(ctx, i, o)
	return g
}

// acquireOrError is like acquire, and also returns why there is no grant.
func (t *task) acquireOrError(ctx context.Context, i int, o subjects.Options) (*grant, error) {
	a := t.beginAcquire(ctx, i, &o, true)
	if a == nil {
		return nil, lock.ErrClosed
	}
	return a.call(o)
}

// call makes the acquire and records its return.
func (a *acquireCall) call(o subjects.Options) (*grant, error) {
	lease, err := a.locker.Acquire(a.ctx, a.event.Lock, o)
	g := a.returned(lease, err)
	a.cleanup()
	return g, err
}

// do runs a turn with the lock's Do method, and reports whether it has one. The caller does
// not give up, because the lease ends with the caller's context.
func (t *task) do(ctx context.Context, i int) bool {
	if _, ok := t.c.currentLocker().(subjects.Doer); !ok {
		return false
	}
	o := subjects.Options{}
	a := t.beginAcquire(ctx, i, &o, false)
	if a == nil {
		return true
	}
	var g *grant
	released := false
	err := a.locker.(subjects.Doer).Do(a.ctx, a.event.Lock, o, func(_ context.Context, lease subjects.Lease) error {
		g = a.returned(lease, nil)
		t.hold(ctx, g, t.c.randomDuration("hold", t.c.run.scenario.Workload.HoldMax.D()))
		released = g.end(history.OpRelease, history.Invoke)
		return nil
	})
	switch {
	case g == nil:
		a.returned(nil, err)
	case released && err == nil:
		g.recordRelease(history.OK, "", 0)
	case released: // Do may report an expiry by the clock although it released the lock
		g.recordRelease(history.Info, err.Error(), 0)
		t.nextProcess()
	}
	a.cleanup()
	return true
}

// release releases the lock. The belief ends at the invoke. A grant that was already
// released by the client's close is released again, which is not recorded.
func (t *task) release(ctx context.Context, g *grant) { _ = t.releaseOrError(ctx, g) }

// releaseOrError is like release, and also returns the error of the call.
func (t *task) releaseOrError(ctx context.Context, g *grant) error {
	if r, ok := g.lease.(subjects.Remote); ok {
		_ = g.check(ctx, r) // a process that is stopped releases nothing
	}
	return t.releaseWith(ctx, g, g.callRelease)
}

// releaseWith records the release of g, which call makes.
func (t *task) releaseWith(ctx context.Context, g *grant, call func(context.Context) error) error {
	released := g.end(history.OpRelease, history.Invoke)
	if !released && t.c.crashed() {
		return nil
	}
	callCtx, requests := t.c.run.countRequests(ctx)
	err := call(callCtx)
	switch {
	case !released:
	case err == nil:
		g.recordRelease(history.OK, "", requests.sent())
		g.watchAfterRelease()
	case errors.Is(err, lock.ErrLost):
		g.recordRelease(history.Fail, err.Error(), requests.sent())
	default:
		g.recordRelease(history.Info, err.Error(), requests.sent())
		t.nextProcess()
	}
	return err
}

// watchAfterRelease records a loss signal that follows the successful release. Only a program can give one: a lease
// in this process may cancel Lost to show that it was released.
func (g *grant) watchAfterRelease() {
	r, ok := g.lease.(subjects.Remote)
	if !ok {
		return
	}
	r.OnLossAfterRelease(func() {
		e := g.event
		e.Op, e.Phase = history.OpLost, history.Info
		g.c.record(e)
	})
}

// callRelease calls the lease's Release or ReleaseTo.
func (g *grant) callRelease(ctx context.Context) error {
	c := g.c
	if to, ok := g.lease.(subjects.Transferrer); ok && c.chance("transfer", c.run.scenario.Workload.Transfer) {
		return to.ReleaseTo(ctx, ownerName(int(c.m.choose("transfer/to", uint64(c.run.scenario.Clients)))))
	}
	return g.lease.Release(ctx)
}

// recordRelease records the return of a release whose invoke was recorded by end.
func (g *grant) recordRelease(phase history.Phase, detail string, requests int32) {
	e := g.event
	e.Op, e.Phase, e.Detail = history.OpRelease, phase, detail
	g.c.mu.Lock()
	if !g.irregularRelease {
		e.Requests = requests
	}
	e.Process, g.releaseReturned = g.releasedBy, true
	g.forgetIfDone()
	g.c.mu.Unlock()
	g.c.record(e)
}

// abandon lets a lease expire without a release. Closing the client may still release it.
func (g *grant) abandon() {
	g.poll()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	g.abandoned = true
	g.forgetIfDone()
}

// forgetIfDone removes a grant that will have no more events: it was released, or abandoned and
// reported lost, and no renewal is in progress. c.mu must be held.
func (g *grant) forgetIfDone() {
	if (g.releaseReturned || g.abandoned && g.ended) && g.renewals == 0 {
		delete(g.c.grants, g.lease)
	}
}

// renew renews the lease manually, if the lock supports that. The observer records it.
func (g *grant) renew(ctx context.Context) error {
	r, ok := g.lease.(subjects.Renewer)
	if !ok {
		return errors.ErrUnsupported
	}
	g.manualRenewals.Add(1)
	err := r.Renew(g.requests.attach(ctx))
	g.manualRenewals.Add(-1)
	if err == nil && g.dataWrites > 0 {
		g.recordData(history.OpStore, history.OK, g.dataValue())
	}
	return err
}

// loadData reads and records the data stored with the lock, if the run uses it.
func (g *grant) loadData() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data {
		value, _ := strconv.ParseInt(string(k.Data()), 10, 64) // empty for a new lock
		g.recordData(history.OpLoad, history.OK, value)
	}
}

// storeData sets the lock's data to a unique value. It does nothing for a shared holder.
func (g *grant) storeData() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data && g.event.Mode == history.Exclusive {
		g.dataWrites++
		g.recordData(history.OpStore, history.Invoke, g.dataValue())
		k.SetData(strconv.AppendInt(nil, g.dataValue(), 10))
	}
}

// dataValue returns the value that the holder stored last.
func (g *grant) dataValue() int64 { return g.event.Grant*1000 + g.dataWrites }

func (g *grant) recordData(op history.Op, phase history.Phase, value int64) {
	e := g.event
	e.Op, e.Phase, e.Value = op, phase, value
	g.c.record(e)
}

// queryValidity may query and record the remaining validity of the lease. The result applies to some
// moment between the event's two times.
func (g *grant) queryValidity() {
	asker, ok := g.lease.(subjects.ValidityChecker)
	if !ok || !g.c.chance("ask", g.c.run.scenario.Workload.Ask) {
		return
	}
	e := g.event
	e.Op, e.Phase = history.OpAsk, history.OK
	e.NotBefore = int64(max(g.from, g.c.run.rec.now()))
	left, valid := asker.Remaining(), asker.Valid()
	switch {
	case !valid:
		left = min(left, 0)
	case left <= 0:
		left = 1 // Valid returned true
	}
	e.TTL = left
	g.c.record(e)
}

// check queries the program that holds the lease r. If its lock confirms the lease, that is recorded as a query
// of the validity, unless the hold has ended anyway.
func (g *grant) check(ctx context.Context, r subjects.Remote) error {
	err := r.Check(ctx)
	confirmed := r.Report().Confirmed
	if err != nil || confirmed == 0 {
		return err
	}
	g.poll()
	began := g.c.m.trueAt(confirmed)
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	holds := !g.ended && !g.expired && !g.c.dead
	if holds && confirmed > g.confirmed && began >= g.from {
		g.confirmed = confirmed
		e := g.event
		e.Op, e.Phase, e.TTL, e.NotBefore = history.OpAsk, history.OK, 1, int64(began)
		g.c.run.rec.add(e)
	}
	return nil
}
