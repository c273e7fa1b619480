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
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// An Acquisition is one client's acquire of a lock, together with the client's later calls on the
// resulting lease. The calls run on goroutines of the client. So the generator can go on while a
// call is in progress, and can watch the call's progress with Status. The client makes the calls
// one at a time, in the order in which the generator asked for them.
//
// An Acquisition is safe for concurrent use.
type Acquisition struct {
	d       *Driver
	options subject.Options

	// mu guards the fields below.
	mu     sync.Mutex
	status Status
	// persist is set if a failed acquire is to be repeated; see Persist.
	persist bool
	// client is the life of the client (one process, from its start to its crash) in which the
	// acquire was made. It is nil until the acquire begins. A restart after a crash creates a new
	// call.Client, but this field keeps the old one, because only the old one had the lease.
	client *call.Client
	// thread records the calls in the history. It is nil until the acquire begins.
	thread *call.Thread
	// grant is nil until the lock is granted. A downgrade replaces it with the shared grant.
	grant *call.Grant
	// queue has the unfinished calls on the lease, in order. The first of them is in progress.
	queue []call.Invocation
	// cancel cancels the call in progress. It is nil until the acquire begins, and between the calls
	// on the lease. It stays set after a failed acquire, so that Cancel can also end the wait before
	// the next attempt.
	cancel func()
}

// An AcquisitionState says how far an Acquisition has got.
type AcquisitionState int

// An Acquisition moves through these states from top to bottom, and may skip some. It moves back in
// only one case: the method Persist restarts a failed acquire, from Done to Waiting.
const (
	// Waiting means that the acquire has not returned, or that it has failed and the client is
	// going to try again.
	Waiting AcquisitionState = iota
	// Holding means that the lock was granted, and that the generator has not asked for a release.
	// The lease may have expired or been lost since the grant.
	Holding
	// Releasing means that the generator has asked for a release, which has not returned yet.
	Releasing
	// Done means that the acquire or a downgrade has failed, that the release has returned, or that
	// the client has crashed or been closed.
	Done
)

// Status is a snapshot of an Acquisition.
type Status struct {
	Times
	// Client is the index of the client.
	Client int
	// Lock is the name of the lock.
	Lock  string
	State AcquisitionState
	// Err is the error of the last acquire that failed before any call of Cancel. After the grant,
	// Err is the result of the last call on the lease. Queries (history.OpAsk), which only ask
	// whether the lease is valid, do not count.
	Err error
	// Validity is how long the lease had left when it was granted, by the client's clock. It is 0
	// if the lease has no deadline, and otherwise at least 1ns.
	Validity time.Duration
	// Busy reports that the acquire, or a later call on the lease, is in progress or queued.
	// Queries do not count.
	Busy bool
	// Valid reports that the state is Holding, and that the holder knows of no expiry or loss.
	Valid bool
	// Expired reports that the lease has run out by the holder's own clock.
	Expired bool
	// Lost reports that the lock has told the holder that the lease is lost, and that no release
	// has begun since.
	Lost bool
	// Shared reports that the lock was asked for in shared mode, or has been downgraded to that
	// mode.
	Shared bool
	// Canceled reports that Cancel was called before the lock was granted.
	Canceled bool
	// Reentered reports that the holder has acquired the lock a second time, as a reentrant lock
	// allows, and has not yet released that inner lease.
	Reentered bool
	// Unreleased reports that the release failed with an error other than lock.ErrLost. The client
	// may then still hold the lock, and can repeat the release with history.OpRepeat.
	Unreleased bool
	// Renewable reports that the holder can renew the lease by an explicit call. It is set when the
	// lock is granted, and cleared if such a call turns out to be unsupported.
	Renewable bool
	// Closable reports that the client's instance of the lock library has a Close method
	// (subject.Closer). It is set when the lock is granted.
	Closable bool
}

// Times are the true times at which the acquire and the release of an Acquisition began and ended.
// If the acquire was repeated, Asked is the start of the first attempt.
type Times = call.Times

// Acquire makes a client begin to acquire the lock called name, and returns at once. If an attempt
// fails, the client tries again, as a real user of the lock would.
func (d *Driver) Acquire(client int, name string) *Acquisition {
	a := d.Start(client, name, subject.Options{})
	a.Persist(true)
	return a
}

// Start is like Acquire, but uses the given options, and an error normally ends the Acquisition.
//
// The exception is lock.ErrHeld from an acquire that is not a try. Some libraries return that error
// after waiting for a limited time, so the client tries again in order to keep waiting.
func (d *Driver) Start(client int, name string, o subject.Options) *Acquisition {
	a := &Acquisition{d: d, options: o, status: Status{Client: client, Lock: name, Shared: o.Shared}}
	d.Once(client, a.acquire)
	return a
}

// Persist sets whether the client repeats a failed acquire until the lock is granted or Cancel is
// called. If the acquire has failed already, Persist(true) starts it again. Persist has no effect
// on a try, which is an acquire that does not wait.
func (a *Acquisition) Persist(on bool) {
	again := false
	a.update(func(s *Status) {
		a.persist = on && !a.options.Try
		failed := s.State == Done && a.grant == nil
		again = a.persist && failed && !s.Canceled
		if again {
			s.State = Waiting
			a.client = nil
		}
	})
	if again {
		a.d.Once(a.status.Client, a.acquire)
	}
}

// update calls f with a.mu held, and then wakes the goroutines that wait in Driver.Until, because
// their conditions may depend on the status.
func (a *Acquisition) update(f func(*Status)) {
	a.mu.Lock()
	f(&a.status)
	a.mu.Unlock()
	a.d.Notify()
}

// acquire makes attempts to acquire the lock until one succeeds or no further attempt is wanted. It
// runs on a goroutine of the client.
func (a *Acquisition) acquire(ctx context.Context, c *call.Client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := c.NewThread()
	a.update(func(*Status) {
		a.client = c
		a.thread = t
	})

	// goesOn notes that an attempt has failed with err, and reports whether to make another
	// attempt. If there is to be no further attempt, it sets the state to Done.
	goesOn := func(err error) (again bool) {
		a.update(func(s *Status) {
			// timedOut means that the library has waited only for a limited time, and has then reported that
			// the lock is held. A user who wants to block would call it again.
			timedOut := !a.options.Try && errors.Is(err, lock.ErrHeld)
			again = (a.persist || timedOut) && ctx.Err() == nil
			if !s.Canceled {
				s.Err = err
			}
			if !again {
				s.State = Done
			}
		})
		return again
	}
	for err := a.attempt(ctx, cancel); err != nil && goesOn(err); err = a.attempt(ctx, cancel) {
		// Wait for one poll interval before the next attempt.
		if c.Env().Runtime.Sleep(ctx, c.Env().Settings.PollEvery) != nil {
			cancel()
		}
		// The generator may have called Cancel or Persist(false) in the meantime.
		if !goesOn(err) {
			return
		}
	}
}

// attempt calls the lock's acquire once, and moves to the state Holding if the lock is granted. If
// the generator cancels this attempt, the stop parameter is called too. That function must
// prevent further attempts.
func (a *Acquisition) attempt(ctx context.Context, stop func()) error {
	// Status.Asked must remain the start of the first attempt. firstAsked saves that time, and is 0 if
	// this attempt is the first.
	var firstAsked time.Duration
	// Thread.Do calls this function when the acquire begins, and passes a function that cancels the
	// acquire. Store that in a.cancel, where the method Cancel finds it.
	began := func(giveUp func()) {
		cancel := func() {
			giveUp()
			stop()
		}
		a.mu.Lock()
		canceled := a.status.Canceled
		firstAsked = a.status.Asked
		a.cancel = cancel
		a.status.Asked = cmp.Or(firstAsked, a.d.Now())
		a.mu.Unlock()
		// If the generator called Cancel before a.cancel was set, that call could not cancel the
		// acquire. So cancel it now.
		if canceled {
			cancel()
		}
	}
	g, err := a.thread.Do(ctx, call.Invocation{Op: history.OpAcquire, Lock: a.status.Lock, Options: a.options, Began: began})
	if g == nil {
		return err
	}
	until, bounded := g.Lease().ValidUntil()
	validity := max(1, until-a.client.Env().Runtime.Now())
	a.update(func(s *Status) {
		a.grant = g
		a.cancel = nil
		s.State = Holding
		s.Times = g.State().Times
		s.Err = nil
		s.Asked = cmp.Or(firstAsked, s.Asked)
		_, s.Renewable = g.Lease().(subject.Renewer)
		_, s.Closable = a.client.Locker().(subject.Closer)
		if bounded {
			s.Validity = validity
		}
	})
	return nil
}

// Status returns the current state. If the subject is a program, the state of the lease is the one
// that the program last reported.
func (a *Acquisition) Status() Status {
	a.mu.Lock()
	s := a.status
	c := a.client
	g := a.grant
	s.Busy = s.State == Waiting || slices.ContainsFunc(a.queue, func(k call.Invocation) bool { return k.Op != history.OpAsk })
	a.mu.Unlock()
	if c != nil && c.Crashed() {
		s.State = Done
		s.Busy = false
		s.Unreleased = false
	}
	if g != nil {
		state := g.State()
		s.Valid = s.State == Holding && state.Valid
		s.Expired = state.Expired
		s.Lost = state.Lost
		s.Reentered = state.Reentered
	}
	return s
}

// Times returns the times of the calls so far.
func (a *Acquisition) Times() Times { return a.Status().Times }

// Err returns Status.Err.
func (a *Acquisition) Err() error { return a.Status().Err }

// Granted reports whether the lock was granted. The lease may have ended since.
func (a *Acquisition) Granted() bool { return a.Grant() != nil }

// Grant returns the grant, or nil if the lock has not been granted.
func (a *Acquisition) Grant() *call.Grant {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.grant
}

// Wait waits until the lock is granted, for at most limit, and reports whether it was granted.
func (a *Acquisition) Wait(limit time.Duration) bool { return a.d.Until(limit, a.Granted) }

// Valid reports whether the lock was granted, the client has not crashed, and the lease has neither
// expired nor been reported lost. If the subject is a program, the answer rests on the program's
// last report.
//
// Valid reads the lease itself, whereas Status.Valid shows only what the history has recorded. An
// expiry or a loss may be recorded some time after it happens, so Status.Valid may still be true
// when Valid already returns false.
func (a *Acquisition) Valid() bool {
	g := a.Grant()
	if g == nil || g.Lease().Lost().Err() != nil || a.client.Crashed() {
		return false
	}
	until, bounded := g.Lease().ValidUntil()
	if !bounded {
		return true
	}
	// In the simulator, only the client's own goroutines may use its runtime. Valid runs on a
	// goroutine of the generator, so it reads the client's clock from the simulated host instead.
	if node := a.client.Node(); node != nil {
		return node.Local() < until
	}
	return a.client.Env().Runtime.Now() < until
}

// HasDeadline reports whether the lock was granted, and the holder can tell when the lease will
// expire.
func (a *Acquisition) HasDeadline() bool {
	g := a.Grant()
	if g == nil {
		return false
	}
	_, bounded := g.Lease().ValidUntil()
	return bounded
}

// Asked reports whether a query of the lease (history.OpAsk) is in progress or queued.
func (a *Acquisition) Asked() bool {
	done := a.Status().State == Done
	a.mu.Lock()
	defer a.mu.Unlock()
	return !done && slices.ContainsFunc(a.queue, func(k call.Invocation) bool { return k.Op == history.OpAsk })
}

// Check is like Valid, but first makes the client query its lease. The query may make the lock send
// requests to the server. Check returns false if the client has not answered within limit.
func (a *Acquisition) Check(limit time.Duration) bool {
	a.Call(history.OpAsk)
	answered := func() bool {
		done := a.Status().State == Done
		a.mu.Lock()
		defer a.mu.Unlock()
		return done || len(a.queue) == 0
	}
	return a.d.Until(limit, answered) && a.Valid()
}

// Cancel cancels the acquire and prevents further attempts. It does nothing if the lock has been
// granted.
func (a *Acquisition) Cancel() {
	var giveUp func()
	a.update(func(s *Status) {
		if a.grant == nil {
			s.Canceled = true
			giveUp = a.cancel
		}
	})
	if giveUp != nil {
		giveUp()
	}
}

// Interrupt is like Cancel, but also cancels a call on the lease that is in progress, such as a
// release.
func (a *Acquisition) Interrupt() {
	a.Cancel()
	a.mu.Lock()
	interrupt := a.cancel
	a.mu.Unlock()
	if interrupt != nil {
		interrupt()
	}
}

// errNoReturn is the error of Release if the acquire or the release hangs.
var errNoReturn = errors.New("the call did not return in time")

// Release ends the Acquisition: it cancels the acquire, or releases the lease if the lock was
// granted. It returns the error of the release, or nil if there was nothing to release.
//
// Release waits for the acquire to return, and then for the release. It fails if either wait takes
// longer than the given limit.
func (a *Acquisition) Release(limit time.Duration) error {
	a.Cancel()
	if !a.d.Until(limit, func() bool { return a.Status().State != Waiting }) {
		return errNoReturn
	}
	a.Call(history.OpRelease)
	switch {
	case !a.d.Until(limit, func() bool { return a.Status().State == Done }):
		return errNoReturn
	case !a.Granted():
		return nil
	case a.Times().Released == 0:
		return lock.ErrLost // no release has returned, for example because the client crashed
	}
	return a.Err()
}

// Call asks the client to make a call on the lease, and returns at once. The argument op is one of
// OpRelease, OpAsk, OpExtend, OpReenter, OpLeave, OpDowngrade, OpClose and OpRepeat of package
// history; call.Invocation says what each does. OpRepeat is ignored unless Status.Unreleased is
// set, and the other calls are ignored unless the state is Holding.
func (a *Acquisition) Call(op history.Op) { a.enqueue(call.Invocation{Op: op}) }

// ReenterShared is like Call(history.OpReenter), but the holder acquires the lock the second time
// in shared mode.
func (a *Acquisition) ReenterShared() {
	a.enqueue(call.Invocation{Op: history.OpReenter, Shared: true})
}

// enqueue adds a call to the queue, if the call is possible in the current state. If the queue was
// empty, enqueue starts a goroutine of the client to make the call.
func (a *Acquisition) enqueue(k call.Invocation) {
	a.mu.Lock()
	n := len(a.queue)
	s := &a.status
	// The first call in the queue is in progress, and the others are waiting. Drop a new query if
	// the last waiting call is a query too. Otherwise queries would pile up while the client is
	// paused.
	asksAgain := k.Op == history.OpAsk && n >= 2 && a.queue[n-1].Op == history.OpAsk
	made := s.State == Holding && !asksAgain
	if k.Op == history.OpRepeat {
		made = s.Unreleased
		s.Unreleased = false
	}
	if made {
		a.queue = append(a.queue, k)
	}
	if made && k.Op == history.OpRelease {
		s.State = Releasing
	}
	a.mu.Unlock()
	if made && n == 0 {
		a.d.Once(a.status.Client, a.makeCalls)
	}
}

// makeCalls makes the queued calls, one after another, until the queue is empty. It runs on a
// goroutine of the client.
func (a *Acquisition) makeCalls(ctx context.Context, c *call.Client) {
	for more := true; more; {
		a.mu.Lock()
		next := a.queue[0]
		next.Grant = a.grant
		a.mu.Unlock()
		// Let Interrupt cancel the call, unless the call is only a query.
		if next.Op != history.OpAsk {
			next.Began = func(cancel func()) {
				a.mu.Lock()
				defer a.mu.Unlock()
				a.cancel = cancel
			}
		}
		var shared *call.Grant // the new grant, if the call is a downgrade
		var err error
		// If c differs from a.client, the client has crashed and restarted since the grant. The new
		// process does not have the lease, so the call is skipped.
		if c == a.client {
			shared, err = a.thread.Do(ctx, next)
		}
		a.update(func(s *Status) {
			a.queue = a.queue[1:]
			a.cancel = nil
			a.grant = cmp.Or(shared, a.grant)
			more = len(a.queue) > 0
			s.noteReturn(next, err)
		})
	}
}

// noteReturn updates s after a call on the lease has returned err.
func (s *Status) noteReturn(made call.Invocation, err error) {
	unreleased := err != nil && !errors.Is(err, lock.ErrLost)
	switch made.Op {
	case history.OpAsk:
		return
	case history.OpExtend:
		// ErrUnsupported means that the library cannot renew a lease. That is not a failure, even if
		// s.Renewable was set. A program's lease has a Renew method, and so counts as renewable,
		// whenever the program has declared that it can renew. But the program declares that before it
		// has seen a lease, and may find out only now that the lease has no such call.
		if errors.Is(err, errors.ErrUnsupported) {
			s.Renewable = false
			err = nil
		}
	case history.OpDowngrade:
		s.Shared = s.Shared || err == nil
		if err != nil {
			s.State = Done
		}
	case history.OpClose:
		s.State = Done
	case history.OpRelease:
		times := made.Grant.State().Times
		s.State = Done
		s.Releasing, s.Released = times.Releasing, times.Released
		s.Unreleased = unreleased
	case history.OpRepeat:
		s.Unreleased = unreleased
	}
	s.Err = err
}
