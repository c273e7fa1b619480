package call

// This file makes and records the calls that lead to a grant: an acquire and a downgrade.

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// An acquireCall is an acquire in progress.
type acquireCall struct {
	t       *Thread
	options subject.Options
	// event is the template for the call's events. It has the client, the process number, the lock
	// and the mode.
	event history.Event
	// locker is the locker that the client had when the call began.
	locker subject.Locker
	// closes is the value of Client.closes when the call began. If Client.closes later has another
	// value, the locker was closed during the call.
	closes int
	// oldToken is, in a downgrade, the fencing token of the exclusive grant. Otherwise it is 0.
	oldToken uint64
	// ctx is the context that is passed to the lock.
	ctx context.Context
	// requests counts the requests that the call sends to the store.
	requests *requestCounter
	// asked is the true time at which the call began.
	asked time.Duration
	// deadline is the time on the client's clock at which the call has waited for
	// options.WaitLimit. It has no meaning if that option is not set, and is unrelated to the
	// deadline of a lease.
	deadline time.Duration
	// cleanup cancels ctx. If the call has a time limit, a goroutine waits for that limit (see
	// allowGivingUp), and cleanup also waits for that goroutine to end.
	cleanup func()

	// gaveUp is set once the history has an OpGiveUp event, which says that the caller no longer
	// wants the lock. It is guarded by Client.mu.
	gaveUp bool
	// ended is set once the lock has answered the acquire. It is guarded by Client.mu.
	ended bool
}

// acquire performs an invocation with OpAcquire. If the invocation has a Body, acquire returns no
// grant, because the lock has already been released by then.
func (t *Thread) acquire(ctx context.Context, s Invocation) (g *Grant, err error) {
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

// callDo calls the locker's Do method, which acquires the lock, runs the body function, and
// releases the lock. The history shows an ordinary acquire and an ordinary release.
func (a *acquireCall) callDo(body func(*Grant)) error {
	var g *Grant
	released := false
	err := a.locker.(subject.Doer).Do(a.ctx, a.event.Lock, a.options, func(_ context.Context, lease subject.Lease) error {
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
	case released:
		// The outcome is recorded as unknown, because the error does not prove that the release
		// failed. Do may have released the lock, and yet return an error because the lease expired
		// while body ran.
		g.recordRelease(history.Info, err.Error(), 0)
		a.t.nextProcess()
	}
	return err
}

// downgrade performs an invocation with OpDowngrade, which turns an exclusive grant into a shared grant.
// The history shows a downgrade as two concurrent calls: a release of the exclusive grant, and a
// shared acquire that does not wait.
func (t *Thread) downgrade(ctx context.Context, s Invocation) (*Grant, error) {
	g := s.Grant
	lease, ok := g.lease.(subject.Downgrader)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	// A paused program cannot begin a downgrade, so the release below must not be recorded during a
	// pause. Refresh asks the program about its lease, and so blocks until the program runs again.
	// It does nothing for other subjects.
	_ = g.Refresh(ctx)
	if !g.beginRelease(g.event.Process) {
		return nil, ErrReleasedByClose
	}
	// The release has not returned yet, and a process number can have only one call in progress. So
	// the acquire needs a new number.
	t.nextProcess()
	a := t.beginAcquire(ctx, Invocation{
		Lock: g.event.Lock,
		Try:  true, Shared: true, NoRenewal: s.NoRenewal,
	})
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

// ErrReleasedByClose is the error of a downgrade that comes too late, because a release of the
// lease has already begun, normally by a close of the client's locker. A downgrade after a crash of
// the client gets this error too.
var ErrReleasedByClose = errors.New("closing the client has released the lease")

// beginAcquire records the invoke of an acquire, and prepares the call without making it. The caller
// must call the result's cleanup function when the acquire has returned.
//
// While a close is in progress, the client has no locker. beginAcquire then records nothing, and
// returns nil.
func (t *Thread) beginAcquire(ctx context.Context, s Invocation) *acquireCall {
	c := t.c
	a := &acquireCall{t: t, options: s.Options, event: history.Event{Client: c.index, Lock: s.Lock, Op: history.OpAcquire}}
	if s.Shared {
		a.event.Mode = history.Shared
	}
	ctx, a.requests = c.run.health.countRequests(ctx)
	a.requests.shared = s.Shared
	c.mu.Lock()
	a.locker = c.locker
	a.closes = c.closes
	a.event.Process = t.process
	if a.locker != nil && !c.dead {
		e := a.event
		e.Phase = history.Invoke
		e.Try = s.Try
		e.HasLimit = s.WaitLimit > 0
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

// allowGivingUp sets a.ctx and a.cleanup, and lets the caller give up on the acquire in the ways
// that s asks for: at any time through s.Began, or after a time limit. Giving up records an
// OpGiveUp event. It also cancels a.ctx, with two exceptions at the time limit. A call with s.Body
// is not canceled, and a call with a WaitLimit first gets time to return by itself.
func (a *acquireCall) allowGivingUp(ctx context.Context, s Invocation) {
	c := a.t.c
	ctx, cancel := context.WithCancel(ctx)
	a.ctx = ctx
	a.cleanup = cancel
	giveUp := func() { c.locked(func() { a.giveUp(c.run.now()) }) }
	// s.Began receives a function with which the caller can give up at any time.
	if s.Began != nil {
		s.Began(func() {
			giveUp()
			cancel()
		})
	}
	// The time limit, if any, is enforced by a timer that is started below.
	after := cmp.Or(s.WaitLimit, s.GiveUpAfter)
	// The timer must not cancel a call that has s.Body. The locker's Do method uses a.ctx for the
	// whole hold. If the lock was granted in time, canceling a.ctx would end the lease while s.Body
	// runs.
	cancels := s.Body == nil
	if after == 0 {
		return
	}

	// Start the timer. Calling fireEarly makes the timer act as if its time had passed. With
	// s.GiveUpAtWrite, that happens when the acquire first writes the lock's record.
	timer, fireEarly := context.WithCancel(ctx)
	if s.GiveUpAtWrite {
		a.requests.onWrite = fireEarly
	}
	joinTimer := c.rt.Go(func() {
		defer fireEarly()
		if c.rt.Sleep(timer, after) != nil && ctx.Err() != nil {
			return // the call has returned or was canceled
		}
		giveUp()
		// If the lock was given a WaitLimit, it should now return by itself, so do not cancel the
		// call yet. But a lock may ignore that option. So cancel the call if it has still not
		// returned after the timeout of one request.
		if cancels && (a.options.WaitLimit == 0 || c.rt.Sleep(ctx, c.env.Settings.RequestTimeout) == nil) {
			cancel()
		}
	})
	a.cleanup = func() {
		cancel()
		joinTimer()
	}
}

// giveUp records that the caller gave up on the acquire at the given true time. It does nothing if
// that is recorded already, the acquire has returned, or the client has crashed. Client.mu must be
// held.
func (a *acquireCall) giveUp(at time.Duration) {
	if a.ended || a.gaveUp || a.t.c.dead {
		return
	}
	a.gaveUp = true
	e := a.event
	e.Op = history.OpGiveUp
	e.Phase = history.Info
	e.TimedOut = a.options.WaitLimit > 0
	a.t.c.run.addAt(at, e)
}

// recordWaitLimit is called when an acquire with a WaitLimit has failed. If that limit has been
// reached, recordWaitLimit records that the caller gave up. The timer of allowGivingUp would record
// that too, but the lock has its own timer for the same limit, and may have returned first.
//
// The argument timedOut says whether the lock's error was lock.ErrWaitLimit. Client.mu must be
// held.
func (a *acquireCall) recordWaitLimit(timedOut bool) {
	c := a.t.c
	now := c.run.now()
	if at, over := c.m.ReachedAt(a.deadline, now); over {
		a.giveUp(at)
	}
	// A program measures the limit on its own clock, which may run fast, and so may report a timeout
	// a little early. Count that as giving up too, if a fast clock would have reached the limit by
	// now. That clock gains as much as the lock must tolerate, or as much as the scenario's
	// clock-rate faults cause if that is more. Both amounts are in parts per million (PPM).
	fastPPM := max(c.run.scenario.MaxClockDriftPPM, c.run.scenario.ClockRatePPM)
	earliest := a.deadline - a.options.WaitLimit*time.Duration(fastPPM)/1_000_000
	if timedOut && c.run.subject.Program != nil && c.rt.Now() >= earliest {
		a.giveUp(now)
	}
}

// returned records the result of the lock's acquire, and returns the grant or the error. Nothing
// may block between the lock's return and this method, so that the event has the time at which the
// call returned.
func (a *acquireCall) returned(lease subject.Lease, err error) (*Grant, error) {
	if err != nil {
		a.failed(err)
		return nil, err
	}
	return a.granted(lease), nil
}

// granted records a successful acquire, and returns the new grant. It starts to watch the lease, so
// that an expiry or a loss is recorded too.
func (a *acquireCall) granted(lease subject.Lease) *Grant {
	c := a.t.c
	g := &Grant{
		c:        c,
		lease:    lease,
		event:    a.event,
		requests: a.requests,
		times:    Times{Asked: a.asked, Granted: c.run.now()},
	}
	if timed, ok := lease.(subjects.Timed); ok {
		g.times.Piped = !c.ownTimes(timed.AcquireTimes(), &g.times.Asked, &g.times.Granted)
	}
	g.event.Token = lease.Token()
	g.event.Grant = c.run.newGrant()
	e := g.eventOf(history.OpAcquire, history.OK)
	e.Requests = a.requests.sent()
	e.AutoRenew = !a.options.NoRenewal
	e.OldToken = a.oldToken
	c.mu.Lock()
	a.ended = true
	if !c.dead {
		g.heldSince = c.run.add(e)
		// Leave g.lastPoll at 0 for a program's lease. A poll ignores any state of the lease that
		// is older than g.lastPoll. The program wrote its first report about the lease before the
		// grant was recorded here, so with g.lastPoll set to now, that report would be ignored.
		if _, remote := lease.(subjects.Remote); !remote {
			g.lastPoll = g.heldSince
		}
		c.grants[lease] = g
	}
	closed := c.closes != a.closes
	c.mu.Unlock()
	// If another goroutine closed the locker during the acquire, the close has released this lease
	// too. The method Thread.close records a release for each grant in c.grants, but may have read
	// that map before g was added. So record the release here. If Thread.close has recorded it
	// after all, beginRelease returns false.
	if closed && g.beginRelease(g.event.Process) {
		g.recordRelease(history.Info, ByClose, 0)
		return g
	}
	g.startWatch()
	return g
}

// failed records an acquire that returned err. The phase of the event is Fail if err proves that
// the lock was not granted, and Info otherwise.
func (a *acquireCall) failed(err error) {
	c := a.t.c
	e := a.event
	e.Phase = history.Info
	e.Detail = err.Error()
	e.Refused = a.requests.refused.Load()
	e.Requests = a.requests.sent()
	// e.Refused means that the store rejected a request for good, as with "permission denied". A
	// program sends its requests by itself, so a.requests cannot see such a rejection. Rely on the
	// error that the program returned instead.
	if c.run.subject.Program != nil {
		e.Refused = errors.Is(err, lock.ErrRefused)
	}
	held, isHeld := errors.AsType[*lock.HeldError](err)
	if isHeld || lock.Definite(err) {
		e.Phase = history.Fail
		// The lock claims that the acquire certainly failed, and e.Unsure tells the checker if that
		// claim is unfounded. For example, c0 writes the lock's record, and the reply is lost.
		// Unless c0 reads the record again, it cannot know that its write did not take the lock.
		e.Unsure = a.requests.inDoubt.Load()
	}
	if isHeld {
		e.Detail = ""
		e.TTL = held.FreeIn
	}
	// A reserved lock is free, but is kept for a waiter. The error then names that waiter, who must
	// not be recorded as the holder.
	if isHeld && !held.Reserved {
		e.Holder = world.OwnerIndex(held.Owner)
		e.Token = held.Token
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
