package executor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// An Acquisition is one acquire, and the calls on the lease that it is granted. It lets a generator go on while they are
// in progress. The client makes them one at a time, in the order in which they were asked for. It is safe for concurrent use.
type Acquisition struct {
	d       *Driver
	options subjects.Options

	mu      sync.Mutex
	status  Status
	persist bool
	// client and thread are nil until the acquire begins, and grant until it is granted.
	client *call.Client
	thread *call.Thread
	grant  *call.Grant
	steps  []call.Step // the calls on the lease that have not returned; the first is in progress
	cancel func()      // cancels the call in progress, or is nil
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
	// Valid reports that it is Holding, and that the holder knows of no expiry or loss.
	Valid, Expired, Lost bool
	Shared, Canceled     bool
	// Reentered reports that the lease has an inner one, and Unreleased that its release failed and may be repeated.
	Reentered, Unreleased bool
	// Renewable reports that the lease has a manual renewal, and Closable that its client can be closed.
	Renewable, Closable bool
}

// Times are the true times of an Acquisition's calls. Asked is the start of its first attempt.
type Times = call.Times

// Acquire makes a client begin to acquire the lock called name, and returns at once. After an error the
// client acquires again, as an application would.
func (d *Driver) Acquire(client int, name string) *Acquisition {
	a := d.Start(client, name, subjects.Options{})
	a.Persist(true)
	return a
}

// Start is like Acquire, but makes one attempt, with the given options.
func (d *Driver) Start(client int, name string, o subjects.Options) *Acquisition {
	a := &Acquisition{d: d, options: o, status: Status{Client: client, Lock: name, Shared: o.Shared}}
	d.Once(client, a.acquire)
	return a
}

// Persist sets whether the client repeats a blocking acquire until it is granted or canceled. That includes one
// that has already failed.
func (a *Acquisition) Persist(on bool) {
	again := false
	a.update(func(s *Status) {
		a.persist = on && !a.options.Try
		failed := s.Phase == Done && a.grant == nil
		again = a.persist && failed && !s.Canceled
		if again {
			s.Phase, a.client = Waiting, nil
		}
	})
	if again {
		a.d.Once(a.status.Client, a.acquire)
	}
}

func (a *Acquisition) update(f func(*Status)) {
	a.mu.Lock()
	f(&a.status)
	a.mu.Unlock()
	a.d.Notify()
}

// acquire runs on a task of the client.
func (a *Acquisition) acquire(ctx context.Context, c *call.Client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := c.NewThread()
	a.update(func(*Status) { a.client, a.thread = c, t })
	// goesOn ends the acquire with err, unless it is to be repeated.
	goesOn := func(err error) (again bool) {
		a.update(func(s *Status) {
			// A library may limit a wait, and its caller then waits again.
			limited := !a.options.Try && errors.Is(err, lock.ErrHeld)
			again = (a.persist || limited) && ctx.Err() == nil
			if !s.Canceled {
				s.Err = err
			}
			if !again {
				s.Phase = Done
			}
		})
		return again
	}
	for err := a.attempt(ctx, cancel); err != nil && goesOn(err); err = a.attempt(ctx, cancel) {
		if c.Env().Runtime.Sleep(ctx, c.Env().Settings.PollEvery) != nil {
			cancel()
		}
		if !goesOn(err) {
			return
		}
	}
}

// attempt makes one acquire. stop prevents further ones.
func (a *Acquisition) attempt(ctx context.Context, stop func()) error {
	var earlier time.Duration
	began := func(giveUp func()) {
		cancel := func() {
			giveUp()
			stop()
		}
		a.mu.Lock()
		canceled := a.status.Canceled
		earlier, a.cancel = a.status.Asked, cancel
		a.status.Asked = cmp.Or(earlier, a.d.Now())
		a.mu.Unlock()
		if canceled {
			cancel()
		}
	}
	g, err := a.thread.Do(ctx, call.Step{Op: history.OpAcquire, Lock: a.status.Lock, Options: a.options, Began: began})
	if g == nil {
		return err
	}
	until, bounded := g.Lease().ValidUntil()
	validity := max(1, until-a.client.Env().Runtime.Now())
	a.update(func(s *Status) {
		a.grant, a.cancel, s.Phase, s.Times, s.Err = g, nil, Holding, g.State().Times, nil
		s.Asked = cmp.Or(earlier, s.Asked)
		_, s.Renewable = g.Lease().(subjects.Renewer)
		_, s.Closable = a.client.Locker().(subjects.Closer)
		if bounded {
			s.Validity = validity
		}
	})
	return nil
}

// Status returns the current state. For a program, that is as of its last message.
func (a *Acquisition) Status() Status {
	a.mu.Lock()
	s, c, g := a.status, a.client, a.grant
	s.Busy = s.Phase == Waiting || slices.ContainsFunc(a.steps, func(k call.Step) bool { return k.Op != history.OpAsk })
	a.mu.Unlock()
	if c != nil && c.Crashed() {
		s.Phase, s.Busy, s.Unreleased = Done, false, false
	}
	if g != nil {
		state := g.State()
		s.Valid, s.Expired, s.Lost, s.Reentered = s.Phase == Holding && state.Valid, state.Expired, state.Lost, state.Reentered
	}
	return s
}

// Times returns the times of the calls so far.
func (a *Acquisition) Times() Times { return a.Status().Times }

// Err returns Status.Err.
func (a *Acquisition) Err() error { return a.Status().Err }

// Granted reports whether the lock was granted. The lease may have ended since.
func (a *Acquisition) Granted() bool { return a.Grant() != nil }

// Grant returns the grant, or nil.
func (a *Acquisition) Grant() *call.Grant {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.grant
}

// Wait waits for the grant for at most limit, and reports whether it came.
func (a *Acquisition) Wait(limit time.Duration) bool { return a.d.Until(limit, a.Granted) }

// Valid reports whether the lease was granted and has neither expired nor been reported lost. For a program
// that is as of its last message.
func (a *Acquisition) Valid() bool {
	g := a.Grant()
	if g == nil || g.Lease().Lost().Err() != nil || a.client.Crashed() {
		return false
	}
	until, bounded := g.Lease().ValidUntil()
	if !bounded {
		return true
	}
	if node := a.client.Env().Node; node != nil { // only the node's own tasks may use its runtime
		return node.Local() < until
	}
	return a.client.Env().Runtime.Now() < until
}

// HasDeadline reports whether the lease was granted, and tells its holder when it ends.
func (a *Acquisition) HasDeadline() bool {
	g := a.Grant()
	if g == nil {
		return false
	}
	_, bounded := g.Lease().ValidUntil()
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
		return done || len(a.steps) == 0
	}
	return a.d.Until(limit, answered) && a.Valid()
}

// Cancel cancels the acquire, if it has not returned.
func (a *Acquisition) Cancel() {
	var giveUp func()
	a.update(func(s *Status) {
		if a.grant == nil {
			s.Canceled, giveUp = true, a.cancel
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
	interrupt := a.cancel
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
func (a *Acquisition) Call(op history.Op) { a.enqueue(call.Step{Op: op}) }

// ReenterShared is like Call with OpReenter, for a shared inner lease.
func (a *Acquisition) ReenterShared() {
	a.enqueue(call.Step{Op: history.OpReenter, Options: subjects.Options{Shared: true}})
}

func (a *Acquisition) enqueue(k call.Step) {
	a.mu.Lock()
	n, s := len(a.steps), &a.status
	asksAgain := k.Op == history.OpAsk && n >= 2 && a.steps[n-1].Op == history.OpAsk
	made := s.Phase == Holding && !asksAgain
	if k.Op == history.OpRepeat {
		made, s.Unreleased = s.Unreleased, false
	}
	if made {
		a.steps = append(a.steps, k)
	}
	if made && k.Op == history.OpRelease {
		s.Phase = Releasing
	}
	a.mu.Unlock()
	if made && n == 0 {
		a.d.Once(a.status.Client, a.makeCalls)
	}
}

// makeCalls runs on a task of the client until no call is left.
func (a *Acquisition) makeCalls(ctx context.Context, c *call.Client) {
	for more := true; more; {
		a.mu.Lock()
		step := a.steps[0]
		step.Grant = a.grant
		a.mu.Unlock()
		if step.Op != history.OpAsk {
			step.Began = func(cancel func()) {
				a.mu.Lock()
				defer a.mu.Unlock()
				a.cancel = cancel
			}
		}
		var shared *call.Grant
		var err error
		if c == a.client { // or it has crashed
			shared, err = a.thread.Do(ctx, step)
		}
		a.update(func(s *Status) {
			a.steps, a.cancel, a.grant = a.steps[1:], nil, cmp.Or(shared, a.grant)
			more = len(a.steps) > 0
			s.returned(step, err)
		})
	}
}

// returned updates s after a call on the lease.
func (s *Status) returned(step call.Step, err error) {
	unreleased := err != nil && !errors.Is(err, lock.ErrLost)
	switch step.Op {
	case history.OpAsk:
		return
	case history.OpExtend:
		if errors.Is(err, errors.ErrUnsupported) { // a Go program declares the call before it has a lease
			s.Renewable, err = false, nil
		}
	case history.OpDowngrade:
		s.Shared = s.Shared || err == nil
		if err != nil {
			s.Phase = Done
		}
	case history.OpClose:
		s.Phase = Done
	case history.OpRelease:
		times := step.Grant.State().Times
		s.Phase, s.Releasing, s.Released, s.Unreleased = Done, times.Releasing, times.Released, unreleased
	case history.OpRepeat:
		s.Unreleased = unreleased
	}
	s.Err = err
}
