package harness

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Acquisition is one acquire of a Script, and the calls on the lease that it is granted. The client makes
// them one at a time, in the order in which they were asked for. It is safe for concurrent use.
type Acquisition struct {
	d       *Driver
	client  int
	name    string
	options subjects.Options

	mu      sync.Mutex
	status  Status
	task    *task  // nil until the acquire begins
	giveUp  func() // cancels the current attempt
	persist bool
	grant   *grant         // nil unless it was granted
	inner   subjects.Lease // from Reenter
	calls   []leaseCall    // that have not returned; the first is in progress
	// interrupt cancels the call on the lease that is in progress, or is nil.
	interrupt func()
}

// leaseCall is a call on a lease. shared is the mode of a reentry.
type leaseCall struct {
	op     history.Op
	shared bool
}

// Phase is the stage of an Acquisition.
type Phase int

// The phases, in their order. Only Persist leads back.
const (
	// Waiting means that the acquire has not returned, or will be repeated.
	Waiting Phase = iota
	// Holding means that it was granted, and no release was asked for. The lease may have ended.
	Holding
	// Releasing means that a release was asked for and has not returned.
	Releasing
	// Done means that the acquire failed, the release returned, or the client crashed or was closed.
	Done
)

// Status is a snapshot of an Acquisition.
type Status struct {
	Times
	Client int
	Lock   string
	Phase  Phase
	// Err is the error of the last attempt that failed, or of the last call on the lease.
	Err error
	// Validity is how long the lease was valid at its grant, or 0 if it has no deadline.
	Validity time.Duration
	// Busy reports that the acquire or a call on the lease has not returned.
	Busy bool
	// Believed reports that it is Holding, and that the holder knows of no expiry or loss.
	Believed, Expired, Lost bool
	Shared, Canceled        bool
	// Reentered reports that the lease has an inner one, and Unreleased that its release failed and may be repeated.
	Reentered, Unreleased bool
	// Renewable reports that the lease has a manual renewal, and Closable that its client can be closed.
	Renewable, Closable bool
}

// Times are the true times of an Acquisition's calls. Each is 0 until it has happened.
type Times struct {
	// Asked is the start of the first attempt to acquire, and Granted the end of the last.
	Asked, Granted time.Duration
	// Releasing and Released are the start and the end of the release.
	Releasing, Released time.Duration
	// Piped reports that the lock is a program that does not time its calls, so that the times include the
	// pipe to it.
	Piped bool
}

// Acquire makes a client begin to acquire the lock called name, and returns at once. After an error the
// client acquires again, as an application would.
func (d *Driver) Acquire(client int, name string) *Acquisition {
	a := d.Start(client, name, subjects.Options{})
	a.Persist(true)
	return a
}

// Start is like Acquire, but makes one attempt, with the given options.
func (d *Driver) Start(client int, name string, o subjects.Options) *Acquisition {
	a := &Acquisition{d: d, client: client, name: name, options: o, status: Status{Client: client, Lock: name, Shared: o.Shared}}
	d.run.dispatcher.submit(client, a.acquire)
	return a
}

// Persist sets whether the client repeats a blocking acquire until it is granted or canceled. That includes one
// that has already failed.
func (a *Acquisition) Persist(on bool) {
	again := false
	a.update(func(s *Status) {
		a.persist = on && !a.options.Try
		again = a.persist && s.Phase == Done && a.grant == nil && !s.Canceled
		if again {
			s.Phase, a.task = Waiting, nil
		}
	})
	if again {
		a.d.run.dispatcher.submit(a.client, a.acquire)
	}
}

func (a *Acquisition) update(f func(*Status)) {
	a.mu.Lock()
	f(&a.status)
	a.mu.Unlock()
	a.d.Notify()
}

// acquire runs on a task of the client.
func (a *Acquisition) acquire(ctx context.Context, c *client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := c.newTask()
	// goesOn ends the acquire with err, unless it is to be repeated.
	goesOn := func(err error) (again bool) {
		a.update(func(s *Status) {
			// A library may limit a wait, and its caller then waits again.
			again = (a.persist || !a.options.Try && errors.Is(err, lock.ErrHeld)) && ctx.Err() == nil
			if !s.Canceled {
				s.Err = err
			}
			if !again {
				s.Phase = Done
			}
		})
		return again
	}
	for err := a.attempt(ctx, t, cancel); err != nil && goesOn(err); err = a.attempt(ctx, t, cancel) {
		if c.rt.Sleep(ctx, c.env.Settings.PollEvery) != nil {
			cancel()
		}
		if !goesOn(err) {
			return
		}
	}
}

func (a *Acquisition) attempt(ctx context.Context, t *task, cancel func()) error {
	o := a.options
	call := t.beginNamedAcquire(ctx, a.name, &o, false)
	if call == nil {
		return lock.ErrClosed
	}
	giveUp := func() { call.giveUp(); cancel() }
	a.mu.Lock()
	a.task, a.giveUp = t, giveUp
	canceled, earlier := a.status.Canceled, a.status.Asked
	times := Times{Asked: a.d.Now()}
	a.status.Asked = cmp.Or(earlier, times.Asked)
	a.mu.Unlock()
	if canceled {
		giveUp()
	}
	lease, err := call.locker.Acquire(call.ctx, a.name, o)
	times.Granted = a.d.Now()
	g := call.returned(lease, err)
	call.cleanup()
	if g == nil {
		return err
	}
	if timed, ok := lease.(subjects.Timed); ok {
		times.Piped = !t.c.ownTimes(timed.AcquireTimes(), &times.Asked, &times.Granted)
	}
	times.Asked = cmp.Or(earlier, times.Asked)
	until, bounded := lease.ValidUntil()
	validity := max(1, until-t.c.rt.Now())
	a.update(func(s *Status) {
		a.grant, s.Phase, s.Times, s.Err = g, Holding, times, nil
		_, s.Renewable = lease.(subjects.Renewer)
		_, s.Closable = call.locker.(subjects.Closer)
		if bounded {
			s.Validity = validity
		}
	})
	return nil
}

// ownTimes replaces start and end with the times that the client's program has reported, and reports whether
// it has reported both.
func (c *client) ownTimes(own subjects.CallTimes, start, end *time.Duration) bool {
	if own.Start != 0 {
		*start = c.m.trueAt(own.Start)
	}
	if own.End != 0 {
		*end = c.m.trueAt(own.End)
	}
	return own.Start != 0 && own.End != 0
}

// Status returns the current state. For a program, that is as of its last message.
func (a *Acquisition) Status() Status {
	a.mu.Lock()
	s, t, g := a.status, a.task, a.grant
	s.Busy = s.Phase == Waiting || slices.ContainsFunc(a.calls, func(k leaseCall) bool { return k.op != history.OpAsk })
	s.Reentered = a.inner != nil
	a.mu.Unlock()
	if t == nil {
		return s
	}
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	if t.c.dead {
		s.Phase, s.Busy, s.Unreleased = Done, false, false
	}
	if g != nil {
		s.Believed, s.Expired, s.Lost = s.Phase == Holding && !g.ended && !g.expired, g.expired, g.ended && !g.released
	}
	return s
}

// Times returns the times of the calls so far.
func (a *Acquisition) Times() Times { return a.Status().Times }

// Err returns Status.Err.
func (a *Acquisition) Err() error { return a.Status().Err }

// Granted reports whether the lock was granted. The lease may have ended since.
func (a *Acquisition) Granted() bool { return a.granted() != nil }

func (a *Acquisition) granted() *grant {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.grant
}

// Wait waits for the grant for at most limit, and reports whether it came.
func (a *Acquisition) Wait(limit time.Duration) bool { return a.d.Until(limit, a.Granted) }

// Valid reports whether the lease was granted and has neither expired nor been reported lost. For a program
// that is as of its last message.
func (a *Acquisition) Valid() bool {
	g := a.granted()
	if g == nil || g.lease.Lost().Err() != nil || g.c.crashed() {
		return false
	}
	until, bounded := g.lease.ValidUntil()
	if !bounded {
		return true
	}
	if node := g.c.env.Node; node != nil { // only the node's own tasks may use its runtime
		return node.Local() < until
	}
	return g.c.rt.Now() < until
}

// HasDeadline reports whether the lease was granted, and tells its holder when it ends.
func (a *Acquisition) HasDeadline() bool {
	g := a.granted()
	if g == nil {
		return false
	}
	_, bounded := g.lease.ValidUntil()
	return bounded
}

// Check is like Valid, but first asks the holder, which may send requests. It returns false if there is no
// answer within limit.
func (a *Acquisition) Check(limit time.Duration) bool {
	a.Call(history.OpAsk)
	answered := func() bool {
		done := a.Status().Phase == Done
		a.mu.Lock()
		defer a.mu.Unlock()
		return done || len(a.calls) == 0
	}
	return a.d.Until(limit, answered) && a.Valid()
}

// Cancel cancels the acquire, if it has not returned.
func (a *Acquisition) Cancel() {
	var giveUp func()
	a.update(func(s *Status) {
		if a.grant == nil {
			s.Canceled, giveUp = true, a.giveUp
		}
	})
	if giveUp != nil {
		giveUp()
	}
}

// Interrupt is like Cancel, but also cancels a call on the lease.
func (a *Acquisition) Interrupt() {
	a.Cancel()
	a.mu.Lock()
	interrupt := a.interrupt
	a.mu.Unlock()
	if interrupt != nil {
		interrupt()
	}
}

var errNoReturn = errors.New("the call did not return in time")

// Release cancels the acquire, or releases the lease if it was granted. It returns the error of the release,
// or an error if a call does not return within limit.
func (a *Acquisition) Release(limit time.Duration) error {
	a.Cancel()
	if !a.d.Until(limit, func() bool { return a.Status().Phase != Waiting }) {
		return errNoReturn
	}
	a.Call(history.OpRelease)
	switch {
	case !a.d.Until(limit, func() bool { return a.Status().Phase == Done }):
		return errNoReturn
	case !a.Granted():
		return nil
	case a.Times().Released == 0:
		return lock.ErrLost // the client crashed
	}
	return a.Err()
}

// Call asks for a call on the lease, and returns at once. op is OpRelease, OpAsk (a query), OpExtend, OpReenter,
// OpLeave, OpDowngrade or OpClose of package history, which do nothing unless the phase is Holding; or OpRepeat,
// which does nothing unless the lease is Unreleased.
func (a *Acquisition) Call(op history.Op) { a.call(leaseCall{op: op}) }

// ReenterShared is like Call with OpReenter, for a shared inner lease.
func (a *Acquisition) ReenterShared() { a.call(leaseCall{history.OpReenter, true}) }

func (a *Acquisition) call(k leaseCall) {
	a.mu.Lock()
	n, s := len(a.calls), &a.status
	made := s.Phase == Holding && (k.op != history.OpAsk || n < 2 || a.calls[n-1] != k)
	if k.op == history.OpRepeat {
		made, s.Unreleased = s.Unreleased, false
	}
	if made {
		a.calls = append(a.calls, k)
	}
	if made && k.op == history.OpRelease {
		s.Phase = Releasing
	}
	a.mu.Unlock()
	if made && n == 0 {
		a.d.run.dispatcher.submit(a.client, a.makeCalls)
	}
}

// makeCalls runs on a task of the client until no call is left.
func (a *Acquisition) makeCalls(ctx context.Context, c *client) {
	for more := true; more; {
		ctx, cancel := context.WithCancel(ctx)
		a.mu.Lock()
		k, g := a.calls[0], a.grant
		if k.op != history.OpAsk {
			a.interrupt = func() {
				c.record(g.callEvent(history.OpCancel, history.Info))
				cancel()
			}
		}
		a.mu.Unlock()
		var err error
		if c == g.c { // or it has crashed
			err = a.makeCall(ctx, k, g)
		}
		cancel()
		a.update(func(s *Status) {
			a.calls, a.interrupt = a.calls[1:], nil
			more = len(a.calls) > 0
			if k.op != history.OpAsk {
				s.Err = err
			}
			if k.op == history.OpRelease || k.op == history.OpClose || k.op == history.OpDowngrade && err != nil {
				s.Phase = Done
			}
			if k.op == history.OpRelease || k.op == history.OpRepeat {
				s.Unreleased = err != nil && !errors.Is(err, lock.ErrLost)
			}
		})
	}
}

func (g *grant) callEvent(op history.Op, phase history.Phase) history.Event {
	return history.Event{Client: g.event.Client, Lock: g.event.Lock, Grant: g.event.Grant, Op: op, Phase: phase}
}

func (a *Acquisition) makeCall(ctx context.Context, k leaseCall, g *grant) error {
	switch k.op {
	case history.OpAsk:
		g.askAfterLoss(ctx)
		g.refresh(ctx)
		return nil
	case history.OpClose:
		g.c.newTask().close(ctx)
		return nil
	case history.OpRelease:
		return a.release(ctx, g)
	case history.OpReenter:
		if a.inner != nil { // a reentry that was canceled has succeeded
			return nil
		}
	}
	e := g.callEvent(k.op, history.Invoke)
	if k.shared {
		e.Mode = history.Shared
	}
	g.c.record(e)
	err := a.changeLease(ctx, k, g)
	g.poll()
	switch {
	case err == nil:
		e.Phase = history.OK
	case k.op == history.OpExtend && errors.Is(err, errors.ErrUnsupported): // a Go program declares it before it has a lease
		a.update(func(s *Status) { s.Renewable = false })
		e.Phase, err = history.Info, nil
	case k.shared && errors.Is(err, lock.ErrHeld): // not every lock allows it
		e.Phase, err = history.Info, nil
	case k.op == history.OpRepeat && !errors.Is(err, lock.ErrLost):
		e.Phase, e.Detail = history.Info, err.Error()
	default:
		e.Phase, e.Detail = history.Fail, err.Error()
	}
	g.c.record(e)
	return err
}

// changeLease makes one of the calls that have no event of their own outside of probes.
func (a *Acquisition) changeLease(ctx context.Context, k leaseCall, g *grant) error {
	var inner subjects.Lease
	err := errors.ErrUnsupported
	switch k.op {
	case history.OpExtend:
		return g.renew(ctx)
	case history.OpRepeat:
		return g.lease.Release(ctx)
	case history.OpLeave:
		a.update(func(*Status) { inner, a.inner = a.inner, nil })
		if inner == nil {
			return nil
		}
		return inner.Release(ctx)
	case history.OpDowngrade:
		if _, ok := g.lease.(subjects.Downgrader); !ok {
			return err
		}
		reader, err := a.task.convertToShared(ctx, g, false)
		if reader != nil {
			a.update(func(s *Status) { a.grant, s.Shared = reader, true })
		}
		return err
	}
	if l, ok := g.lease.(subjects.Reentrant); ok && !k.shared {
		inner, err = l.Reenter(ctx)
	}
	if l, ok := g.lease.(subjects.ReadReentrant); ok && k.shared {
		inner, err = l.ReenterShared(ctx)
	}
	if err == nil {
		a.update(func(*Status) { a.inner = inner })
	}
	return err
}

// release releases the inner lease, if there is one, and then the lease.
func (a *Acquisition) release(ctx context.Context, g *grant) error {
	var innerErr error
	if a.inner != nil {
		innerErr = a.makeCall(ctx, leaseCall{op: history.OpLeave}, g)
	}
	var start, end time.Duration
	err := a.task.releaseWith(ctx, g, func(ctx context.Context) error {
		start = a.d.Now()
		defer func() { end = a.d.Now() }()
		return g.lease.Release(ctx)
	})
	if timed, ok := g.lease.(subjects.Timed); ok {
		g.c.ownTimes(timed.ReleaseTimes(), &start, &end)
	}
	a.update(func(s *Status) { s.Releasing, s.Released = start, end })
	return cmp.Or(err, innerErr)
}

// askAfterLoss queries a lost lease of a program, which may call it valid again, as a leader does that is
// elected anew. Once the client has another lease of that name, the answer may be about that.
func (g *grant) askAfterLoss(ctx context.Context) {
	r, remote := g.lease.(subjects.Remote)
	if !remote || g.poll() || r.Check(ctx) != nil || r.Lost().Err() != nil {
		return
	}
	g.c.mu.Lock()
	again := !g.released && !g.c.dead && !slices.ContainsFunc(g.c.liveGrants(), func(o *grant) bool { return o != g && o.event.Lock == g.event.Lock })
	if again {
		g.ended, g.expired = false, true // the next poll resumes the belief, unless its deadline has passed
	}
	g.c.mu.Unlock()
	if again {
		g.c.m.watch(g)
	}
}

// refresh queries the lease, and records what has changed.
func (g *grant) refresh(ctx context.Context) {
	if r, ok := g.lease.(subjects.Remote); ok && r.Lost().Err() == nil {
		_ = g.check(ctx, r) // without a response, the previous one counts
	}
	if g.poll() {
		g.queryValidity()
	}
}
