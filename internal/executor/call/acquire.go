package call

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// acquireCall is an acquire in progress.
type acquireCall struct {
	t        *Thread
	options  subjects.Options
	event    history.Event // client, process, lock and mode
	locker   subjects.Locker
	closes   int    // Client.closes at the invoke
	oldToken uint64 // of the grant being downgraded, or 0
	ctx      context.Context
	requests *requestCounter
	asked    time.Duration // in true time
	deadline time.Duration // the clock reading at which the wait limit, if any, is reached
	cleanup  func()        // cancels the call's timer and waits for it

	// Guarded by c.mu:
	gaveUp, ended bool
}

// acquire performs a step of OpAcquire.
func (t *Thread) acquire(ctx context.Context, s Step) (g *Grant, err error) {
	a := t.beginAcquire(ctx, s)
	if a == nil {
		return nil, lock.ErrClosed
	}
	if s.Body != nil {
		err = a.callDo(s.Body)
	} else {
		g, err = a.returned(a.locker.Acquire(a.ctx, s.Lock, s.Options))
	}
	a.cleanup()
	return g, err
}

// callDo runs body under the lock's Do method.
func (a *acquireCall) callDo(body func(*Grant)) error {
	var g *Grant
	released := false
	err := a.locker.(subjects.Doer).Do(a.ctx, a.event.Lock, a.options, func(_ context.Context, lease subjects.Lease) error {
		g = a.granted(lease)
		body(g)
		released = g.beginRelease(g.event.Process)
		return nil
	})
	switch {
	case g == nil:
		a.failed(err)
	case released && err == nil:
		g.recordRelease(history.OK, "", 0)
	case released: // Do may report an expiry by the clock although it released the lock
		g.recordRelease(history.Info, err.Error(), 0)
		a.t.nextProcess()
	}
	return err
}

// downgrade performs a step of OpDowngrade. The history shows that as a release and a concurrent shared acquire that
// does not wait.
func (t *Thread) downgrade(ctx context.Context, s Step) (*Grant, error) {
	g := s.Grant
	lease, ok := g.lease.(subjects.Downgrader)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	_ = g.Refresh(ctx) // a process that is paused downgrades nothing
	if !g.beginRelease(g.event.Process) {
		return nil, ErrReleasedByClose
	}
	t.nextProcess()
	a := t.beginAcquire(ctx, Step{Lock: g.event.Lock, Options: subjects.Options{Try: true, Shared: true, NoRenewal: s.NoRenewal}})
	if a == nil {
		g.recordRelease(history.Info, ByClose, 0)
		return nil, lock.ErrClosed
	}
	defer a.cleanup()
	a.oldToken = g.event.Token
	shared, err := lease.Downgrade(a.ctx)
	if err == nil {
		g.recordRelease(history.OK, byDowngrade, 0)
	} else {
		g.recordRelease(history.Info, err.Error(), 0)
	}
	return a.returned(shared, err)
}

// ErrReleasedByClose is the error of a downgrade that came after the client was closed.
var ErrReleasedByClose = errors.New("closing the client has released the lease")

// beginAcquire records the invoke of an acquire. It returns nil while the client is being closed.
func (t *Thread) beginAcquire(ctx context.Context, s Step) *acquireCall {
	c := t.c
	a := &acquireCall{t: t, options: s.Options, event: history.Event{Client: c.index, Lock: s.Lock, Op: history.OpAcquire}}
	if s.Shared {
		a.event.Mode = history.Shared
	}
	ctx, a.requests = c.run.health.countRequests(ctx)
	a.requests.shared = s.Shared
	c.mu.Lock()
	a.locker, a.closes, a.event.Process = c.locker, c.closes, t.process
	if a.locker != nil && !c.dead {
		e := a.event
		e.Phase, e.Try, e.HasLimit = history.Invoke, s.Try, s.WaitLimit > 0
		c.run.add(e)
	}
	c.mu.Unlock()
	if a.locker == nil {
		return nil
	}
	a.deadline = c.rt.Now() + s.WaitLimit
	a.allowGivingUp(ctx, s)
	a.asked = c.run.now()
	return a
}

// allowGivingUp gives the call its context. That ends when the caller gives up, or shortly after the wait limit, which
// not every lock supports. The context of Do is never canceled, because the lease would end with it.
func (a *acquireCall) allowGivingUp(ctx context.Context, s Step) {
	c := a.t.c
	ctx, cancel := context.WithCancel(ctx)
	a.ctx, a.cleanup = ctx, cancel
	giveUp := func() { c.locked(func() { a.giveUp(c.run.now()) }) }
	if s.Began != nil {
		s.Began(func() {
			giveUp()
			cancel()
		})
	}
	after, cancels := cmp.Or(s.WaitLimit, s.GiveUpAfter), s.Body == nil
	if after == 0 {
		return
	}
	timer, fireEarly := context.WithCancel(ctx)
	if s.GiveUpAtWrite {
		a.requests.onWrite = fireEarly
	}
	joinTimer := c.rt.Go(func() {
		defer fireEarly()
		if c.rt.Sleep(timer, after) != nil && ctx.Err() != nil {
			return
		}
		giveUp()
		if cancels && (a.options.WaitLimit == 0 || c.rt.Sleep(ctx, c.env.Settings.RequestTimeout) == nil) {
			cancel()
		}
	})
	a.cleanup = func() {
		cancel()
		joinTimer()
	}
}

// giveUp records that the caller gave up at a true time. c.mu must be held.
func (a *acquireCall) giveUp(at time.Duration) {
	if a.ended || a.gaveUp || a.t.c.dead {
		return
	}
	a.gaveUp = true
	e := a.event
	e.Op, e.Phase, e.TimedOut = history.OpGiveUp, history.Info, a.options.WaitLimit > 0
	a.t.c.run.addAt(at, e)
}

// recordWaitLimit records that the wait limit was reached before the acquire returned, even if the timer did not
// run in time. A program that reports a timeout may also have reached it on a faster clock. c.mu must be held.
func (a *acquireCall) recordWaitLimit(timedOut bool) {
	c := a.t.c
	now := c.run.now()
	if at, over := c.m.ReachedAt(a.deadline, now); over {
		a.giveUp(at)
	}
	fastPPM := max(c.run.scenario.MaxClockDriftPPM, c.run.scenario.ClockRatePPM)
	earliest := a.deadline - a.options.WaitLimit*time.Duration(fastPPM)/1_000_000
	if timedOut && c.run.subject.Program != nil && c.rt.Now() >= earliest {
		a.giveUp(now)
	}
}

// returned records the end of an acquire immediately, before anything can block.
func (a *acquireCall) returned(lease subjects.Lease, err error) (*Grant, error) {
	if err != nil {
		a.failed(err)
		return nil, err
	}
	return a.granted(lease), nil
}

// granted records a successful acquire, and starts watching the grant.
func (a *acquireCall) granted(lease subjects.Lease) *Grant {
	c := a.t.c
	g := &Grant{c: c, lease: lease, event: a.event, requests: a.requests, times: Times{Asked: a.asked, Granted: c.run.now()}}
	if timed, ok := lease.(subjects.Timed); ok {
		g.times.Piped = !c.ownTimes(timed.AcquireTimes(), &g.times.Asked, &g.times.Granted)
	}
	g.event.Token, g.event.Grant = lease.Token(), c.run.newGrant()
	e := g.eventOf(history.OpAcquire, history.OK)
	e.Requests, e.AutoRenew, e.OldToken = a.requests.sent(), !a.options.NoRenewal, a.oldToken
	c.mu.Lock()
	a.ended = true
	if !c.dead {
		g.from = c.run.add(e)
		if _, remote := lease.(subjects.Remote); !remote {
			g.lastPoll = g.from
		}
		c.grants[lease] = g
	}
	closed := c.closes != a.closes
	c.mu.Unlock()
	if closed && g.beginRelease(g.event.Process) { // a close since the grant has released it
		g.recordRelease(history.Info, ByClose, 0)
		return g
	}
	g.startWatch()
	return g
}

// failed records an acquire that returned an error.
func (a *acquireCall) failed(err error) {
	c := a.t.c
	e := a.event
	e.Phase, e.Detail, e.Refused, e.Requests = history.Info, err.Error(), a.requests.refused.Load(), a.requests.sent()
	if c.run.subject.Program != nil { // its requests are not visible, only its errors
		e.Refused = errors.Is(err, lock.ErrRefused)
	}
	held, isHeld := errors.AsType[*lock.HeldError](err)
	if isHeld || lock.Definite(err) {
		e.Phase, e.Unsure = history.Fail, a.requests.inDoubt.Load()
	}
	if isHeld {
		e.Detail, e.TTL = "", held.FreeIn
	}
	if isHeld && !held.Reserved {
		e.Holder, e.Token = world.OwnerIndex(held.Owner), held.Token
	}
	e.Held = isHeld || errors.Is(err, lock.ErrContended)
	e.TimedOut = errors.Is(err, lock.ErrWaitLimit)
	c.mu.Lock()
	if a.options.WaitLimit > 0 {
		a.recordWaitLimit(e.TimedOut)
	}
	a.ended = true
	c.mu.Unlock()
	c.record(e)
	if e.Phase == history.Info {
		a.t.nextProcess()
	}
}
