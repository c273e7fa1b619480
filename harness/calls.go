package harness

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// asking is an acquire in progress.
type asking struct {
	t          *task
	lock       int
	event      history.Event // of its invoke
	locker     subjects.Locker
	closed     int // client.closed at the invoke
	tasks      *lockTasks
	renews     bool
	downgrades uint64          // the token of the grant that is exchanged for this one, or 0
	ctx        context.Context // the call's
	requests   *counter
	// limit is the reading of the clock at which its wait limit is reached, if it has one.
	limit   time.Duration
	waits   time.Duration // the wait limit itself
	limited bool
	done    func() // ends what was started for it, and waits for that

	// Guarded by c.mu:
	gaveUp bool
	ended  bool
}

// ask records the invoke of an acquire of lock i with options o. It returns nil while the
// client is being closed. If cancellable is set, the caller may give up.
func (t *task) ask(ctx context.Context, i int, o *subjects.Options, cancellable bool) *asking {
	c := t.c
	w := c.run.scenario.Workload
	if !o.Try && o.WaitLimit == 0 && c.chance("wait-limit", w.WaitLimit) {
		o.WaitLimit = c.upTo("wait-limit/after", 2*c.run.scenario.TTL.D())
	}
	a := &asking{t: t, lock: i, renews: !o.NoRenewal, limited: o.WaitLimit > 0}
	ctx, a.requests = c.run.counted(ctx)
	c.mu.Lock()
	if a.locker = c.locker; a.locker == nil {
		c.mu.Unlock()
		return nil
	}
	a.closed, a.tasks = c.closed, c.running.called()
	a.event = history.Event{
		Client: c.index, Process: t.process, Lock: c.run.locks[i], Op: history.OpAcquire, Phase: history.Invoke, Try: o.Try,
	}
	if o.Shared {
		a.event.Mode = history.Shared
	}
	if !c.dead {
		c.run.rec.add(a.event)
	}
	c.mu.Unlock()
	a.event.Try = false
	a.limit, a.waits = c.rt.Now()+o.WaitLimit, o.WaitLimit
	a.wait(ctx, o, cancellable)
	return a
}

// wait starts the task in which the caller gives up: at a random time, or some time after
// its wait limit, which not every lock supports. The task ends with the call.
func (a *asking) wait(ctx context.Context, o *subjects.Options, cancellable bool) {
	c := a.t.c
	ctx, cancel := context.WithCancel(ctx)
	a.ctx, a.done = ctx, cancel
	after, grace := o.WaitLimit, c.env.Settings.RequestTimeout
	if !a.limited {
		if o.Try || !cancellable || !c.chance("give-up", c.run.scenario.Workload.GiveUp) {
			return
		}
		after, grace = c.upTo("patience", 2*c.run.scenario.TTL.D()), 0
	}
	patience := c.rt.Go(func() {
		if c.rt.Sleep(ctx, after) != nil {
			return
		}
		a.giveUp()
		if cancellable && (grace == 0 || c.rt.Sleep(ctx, grace) == nil) {
			cancel()
		}
	})
	a.done = func() {
		cancel()
		patience()
	}
}

// giveUp records that the caller gave up.
func (a *asking) giveUp() {
	c := a.t.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !a.ended && !a.gaveUp && !c.dead {
		a.gaveUp = true
		c.run.rec.add(a.gone())
	}
}

func (a *asking) gone() history.Event {
	e := a.event
	e.Op, e.Phase, e.Limit = history.OpGiveUp, history.Info, a.limited
	return e
}

// overdue records that the wait limit was reached before the acquire returned, even if the
// task that should have recorded it did not run in time. It is called with c.mu held.
func (a *asking) overdue(now time.Duration) {
	c := a.t.c
	if !a.limited || a.gaveUp || c.dead {
		return
	}
	if at, over := c.m.passed(a.limit, now); over {
		a.gaveUp = true
		c.run.rec.addAt(at, a.gone())
	}
}

// limitedByProgram reports whether the wait limit may have been reached on the clock of a client that
// is a program, though not yet on that of this machine. It is called with c.mu held.
func (a *asking) limitedByProgram() bool {
	c := a.t.c
	if c.run.subject.Program == nil || !a.limited || a.gaveUp || c.dead {
		return false
	}
	fast := max(c.run.scenario.MaxClockDriftPPM, c.run.scenario.ClockRatePPM)
	return c.rt.Now() >= a.limit-a.waits*time.Duration(fast)/time.Duration(1_000_000)
}

// returned records the end of an acquire immediately, before anything can block.
func (a *asking) returned(lease subjects.Lease, err error) *grant {
	c := a.t.c
	e := a.event
	e.Requests = a.requests.sent()
	if err == nil {
		e.Renews, e.Value = a.renews, int64(a.downgrades)
		return a.begin(e, lease)
	}
	e.Phase, e.Detail, e.Refused = history.Info, err.Error(), a.requests.refused.Load()
	if c.run.subject.Program != nil { // its requests are not seen here, only what it says of them
		e.Refused = errors.Is(err, lock.ErrRefused)
	}
	var held *lock.HeldError
	switch {
	case errors.As(err, &held):
		e.Phase, e.Held, e.Holder, e.Detail = history.Fail, true, ownerIndex(held.Owner)+1, ""
		e.Token, e.Value = held.Token, int64(held.FreeIn)
	case lock.Definite(err):
		e.Phase = history.Fail
	}
	e.Limit = errors.Is(err, lock.ErrWaitLimit)
	e.Unsure = e.Phase == history.Fail && a.requests.unsure.Load()
	now := c.run.rec.now()
	c.mu.Lock()
	a.overdue(now)
	if e.Limit && a.limitedByProgram() {
		a.gaveUp = true
		c.run.rec.addAt(now, a.gone())
	}
	a.ended = true
	if !c.dead {
		c.run.rec.add(e)
	}
	c.mu.Unlock()
	if e.Phase == history.Info {
		a.t.renewProcess()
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
	a := t.ask(ctx, i, &o, true)
	if a == nil {
		return nil, lock.ErrClosed
	}
	lease, err := a.locker.Acquire(a.ctx, a.event.Lock, o)
	g := a.returned(lease, err)
	a.tasks.returned()
	a.done()
	return g, err
}

// do runs a turn with the lock's Do method, and reports whether it has one. The caller does
// not give up, because the lease ends with the caller's context.
func (t *task) do(ctx context.Context, i int) bool {
	if _, ok := t.c.locked().(subjects.Doer); !ok {
		return false
	}
	o := subjects.Options{}
	a := t.ask(ctx, i, &o, false)
	if a == nil {
		return true
	}
	var g *grant
	given := false
	err := a.locker.(subjects.Doer).Do(a.ctx, a.event.Lock, o, func(_ context.Context, lease subjects.Lease) error {
		g = a.returned(lease, nil)
		t.hold(ctx, g, t.c.upTo("hold", t.c.run.scenario.Workload.HoldMax.D()))
		given = g.end(history.OpRelease, history.Invoke)
		return nil
	})
	a.tasks.returned()
	switch {
	case g == nil:
		a.returned(nil, err)
	case given && err == nil:
		g.returned(history.OK, "", 0)
	case given: // Do may report an expiry by the clock although it released the lock
		g.returned(history.Info, err.Error(), 0)
		t.renewProcess()
	}
	a.done()
	return true
}

// release releases the lock. The belief ends at the invoke. A grant that was already
// released by the client's close is released again, which is not recorded.
func (t *task) release(ctx context.Context, g *grant) {
	if r, ok := g.lease.(subjects.Remote); ok {
		_ = r.Check(ctx) // a process that is stopped releases nothing
	}
	given := g.end(history.OpRelease, history.Invoke)
	if !given && t.c.died() {
		return
	}
	asked, requests := t.c.run.counted(ctx)
	err := g.free(asked)
	if !given {
		return
	}
	switch {
	case err == nil:
		g.returned(history.OK, "", requests.sent())
	case errors.Is(err, lock.ErrLost):
		g.returned(history.Fail, err.Error(), requests.sent())
	default:
		g.returned(history.Info, err.Error(), requests.sent())
		t.renewProcess()
	}
}

// free calls the lease's Release, or its ReleaseTo.
func (g *grant) free(ctx context.Context) error {
	c := g.c
	if to, ok := g.lease.(subjects.Transferrer); ok && c.chance("transfer", c.run.scenario.Workload.Transfer) {
		return to.ReleaseTo(ctx, ownerName(int(c.m.choose("transfer/to", uint64(c.run.scenario.Clients)))))
	}
	return g.lease.Release(ctx)
}

// returned records the end of a release that began with end.
func (g *grant) returned(phase history.Phase, detail string, requests int32) {
	e := g.event
	e.Op, e.Phase, e.Detail = history.OpRelease, phase, detail
	g.c.mu.Lock()
	if !g.untidy {
		e.Requests = requests
	}
	e.Process, g.done = g.by, true
	g.drop()
	g.c.mu.Unlock()
	g.c.record(e)
}

// leave lets a lease expire without a release. A close may still release it.
func (g *grant) leave() {
	g.follow()
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	g.left = true
	g.drop()
}

// drop removes a grant that will have no more events: it was released, or left and reported
// lost, and no renewal is in progress. It is called with c.mu held.
func (g *grant) drop() {
	if (g.done || g.left && g.over) && g.renewals == 0 {
		delete(g.c.grants, g.lease)
	}
}

// renew renews the lease explicitly, if the lock supports that. The observer records it.
func (g *grant) renew(ctx context.Context) {
	if r, ok := g.lease.(subjects.Renewer); ok {
		g.byHand.Add(1)
		err := r.Renew(g.requests.in(ctx))
		g.byHand.Add(-1)
		if err == nil && g.changes > 0 {
			g.data(history.OpStore, history.OK, g.value())
		}
	}
}

// load looks at the data that the lock keeps, if it does.
func (g *grant) load() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data {
		value, _ := strconv.ParseInt(string(k.Data()), 10, 64) // of a new lock it is empty
		g.data(history.OpLoad, history.OK, value)
	}
}

// store changes the data to a value that nobody has stored before. A shared holder only looks.
func (g *grant) store() {
	if k, ok := g.lease.(subjects.DataCarrier); ok && g.c.run.scenario.Data && g.event.Mode == history.Exclusive {
		g.changes++
		g.data(history.OpStore, history.Invoke, g.value())
		k.SetData(strconv.AppendInt(nil, g.value(), 10))
	}
}

// value is what the holder last changed the data to.
func (g *grant) value() int64 { return g.event.Grant*1000 + g.changes }

func (g *grant) data(op history.Op, phase history.Phase, value int64) {
	e := g.event
	e.Op, e.Phase, e.Value = op, phase, value
	g.c.record(e)
}

// ask asks the lease how long it is still valid. The answer applies to some moment between
// the two recorded times.
func (g *grant) ask() {
	asker, ok := g.lease.(subjects.ValidityChecker)
	if !ok || !g.c.chance("ask", g.c.run.scenario.Workload.Ask) {
		return
	}
	e := g.event
	e.Op, e.Phase = history.OpAsk, history.OK
	e.Since = int64(max(g.from, g.c.run.rec.now()))
	left, valid := asker.Remaining(), asker.Valid()
	switch {
	case !valid:
		left = min(left, 0)
	case left <= 0:
		left = 1 // Valid returned true
	}
	e.Value = int64(left)
	g.c.record(e)
}
