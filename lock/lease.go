package lock

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// leaseState is the state of a Lease. It never goes back: a holder that was told that its
// lease has ended may have acted on that.
type leaseState int

const (
	// leaseHeld: the lease is valid until Lease.end, which renewals advance as long as it
	// has not passed.
	leaseHeld leaseState = iota
	// leaseLost: the lease has expired, or the record no longer names it. Its context is
	// canceled and no renewal is sent. Release may still free the lock.
	leaseLost
	// leaseReleased: the holder has given the lease up, by Release, Downgrade or Abandon. It
	// is in this state before any of them writes.
	leaseReleased
)

// Lease is a granted lock. It is renewed in the background until it is released or lost.
// It is safe for concurrent use.
type Lease struct {
	c         *Client
	o         *options
	name, id  string
	token     uint64
	keepUntil time.Duration // the end of WithMinHold
	turn      *mutex        // local.waiting if the lease holds that, or nil

	leaseTasks

	// calls serializes the renewals and releases, and guards the next two fields.
	calls   mutex
	claim   *claim
	release releaseState

	mu sync.Mutex // never held over a Store or Runtime call
	leaseStatus
}

// leaseStatus is the part of a lease that Lease.mu guards.
type leaseStatus struct {
	state       leaseState
	lost        *LostError    // set in leaseLost, and kept afterwards
	sentAt, end time.Duration // of the last confirmed write, and of the lease it gave
	checkedAt   time.Duration // the latest time at which the holder asked for validity
	renewErr    error
	stalledErr  error   // what the renewal in progress waits for, or nil
	edited      bool    // SetData or SetAttributes was called
	stored      content // as of the last confirmed write
	edit        *edit   // to store with the next write, or nil
	successor   successor
	transferred bool // the entry is not this lease's to remove: it was abandoned or downgraded
}

// leaseTasks has what stops the holder's work and the background tasks of a lease.
type leaseTasks struct {
	ctx         context.Context // returned by Context
	cancel      context.CancelCauseFunc
	work        context.Context // of the background tasks; done unless the state is leaseHeld
	stopWork    context.CancelCauseFunc
	finish      sync.Once
	cancelStart atomic.Pointer[func()] // keeps maintain from starting, if it has not yet
}

// startLease returns the lease that v grants to k, and starts its background tasks. The
// lease's context derives from parent.
func startLease(parent context.Context, k *claim, turn *mutex, v *view, sentAt, end time.Duration) *Lease {
	c, o, now := k.c, &k.o, k.c.rt.Now()
	l := &Lease{
		c: c, o: o, name: k.local.name, id: v.holders[k.find(v.state)].id, token: v.token, keepUntil: now + o.minHold,
		turn: turn, claim: k, leaseStatus: leaseStatus{sentAt: sentAt, end: end, checkedAt: now, stored: v.content},
	}
	k.local.lastToken.Store(l.token)
	if o.mode == Shared {
		parent = context.WithValue(parent, readerKey{c.clientState, l.name}, l)
	}
	l.work, l.stopWork = context.WithCancelCause(context.WithoutCancel(parent))
	l.ctx, l.cancel = l.work, l.stopWork
	if o.scoped {
		l.ctx, l.cancel = context.WithCancelCause(parent)
	}
	if o.warn != nil {
		c.spawn(l.warn)
	}
	l.cancelStart.Store(new(c.busy.spawnWithin(c.rt, (sentAt+c.cfg.RenewEvery-now)/2, l.maintain)))
	c.log.Debug("lock granted", "lock", l.name, "token", l.token)
	return l
}

// Name returns the name of the lock.
func (l *Lease) Name() string { return l.name }

// Mode returns the mode in which the lock is held.
func (l *Lease) Mode() Mode { return l.o.mode }

// Token returns the fencing token. It is greater than that of every earlier grant of the
// lock, except that concurrent readers have the same.
func (l *Lease) Token() uint64 { return l.token }

// Context returns a context that is canceled when the lease is lost (with a *LostError as
// its cause) or released (ErrReleased). It has the values of the context passed to
// Acquire. Within Do it is also canceled with that context, and by Client.Close (ErrClosed).
func (l *Lease) Context() context.Context { return l.ctx }

// Valid reports whether the lease is valid now. It may have ended by the time the caller
// acts on the result; only the fencing token protects against that.
func (l *Lease) Valid() bool { return l.Remaining() > 0 }

// Remaining returns how long the lease stays valid if no further renewal succeeds. It is 0
// once the lease is lost or released.
func (l *Lease) Remaining() time.Duration {
	now := l.c.rt.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != leaseHeld {
		return 0
	}
	l.checkedAt = max(l.checkedAt, now)
	return max(0, l.end-l.checkedAt)
}

// ValidUntil returns the time on the Runtime's clock at which the lease expires if no
// further renewal succeeds. Once it has returned a time in the past, it returns no other.
func (l *Lease) ValidUntil() time.Duration {
	now := l.c.rt.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkedAt = max(l.checkedAt, now)
	return l.end
}

// endCause returns why the lease has ended, or nil.
func (l *Lease) endCause() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch l.state {
	case leaseLost:
		return l.lost
	case leaseReleased:
		return ErrReleased
	}
	return nil
}

// lostErr returns the loss of the lease, or nil.
func (l *Lease) lostErr() *LostError {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost
}

// lose moves a held lease to leaseLost, and returns why the lease has ended.
func (l *Lease) lose(reason LostReason) error {
	lost := &LostError{Name: l.name, Token: l.token, Reason: reason}
	l.mu.Lock()
	if l.state != leaseHeld {
		l.mu.Unlock()
		return l.endCause()
	}
	l.state, l.lost = leaseLost, lost
	if reason == LostExpired {
		lost.Err = cmp.Or(l.renewErr, l.stalledErr, errNoRenewal)
	}
	l.mu.Unlock()
	l.stopTasks(lost)
	l.c.spawn(func() { // a slow hook or logger must not delay anything else
		if hook := l.c.cfg.Hooks.Lost; hook != nil {
			l.c.callBack(func() { hook(l, lost) })
		}
		l.c.log.Warn("lease lost", "lock", l.name, "token", l.token, "reason", reason, "error", lost)
	})
	l.leaveClient()
	return lost
}

// stop moves the lease to leaseReleased, and reports whether it was in another state.
func (l *Lease) stop() bool {
	l.mu.Lock()
	before := l.state
	l.state = leaseReleased
	l.mu.Unlock()
	if before == leaseHeld {
		l.stopTasks(ErrReleased)
	}
	return before != leaseReleased
}

// stopTasks cancels the lease's context and its background tasks. Client.Close waits for them.
func (l *Lease) stopTasks(cause error) {
	l.cancel(cause)
	l.stopWork(cause)
	if cancelStart := l.cancelStart.Load(); cancelStart != nil {
		(*cancelStart)()
	}
}

// leaveClient lets the client forget an ended lease, and admits the next local waiter.
func (l *Lease) leaveClient() {
	l.c.mu.Lock()
	delete(l.c.leases, l)
	l.c.mu.Unlock()
	l.finish.Do(func() {
		if l.turn != nil {
			l.turn.unlock()
		}
		l.c.locals.close(l.claim.local)
	})
}

// maintain starts the heartbeat when the first renewal is due, and ends the lease when it
// expires. The two are separate tasks because a renewal, or its hooks, may block.
func (l *Lease) maintain() {
	if !l.o.manualRenewal && l.c.rt.Sleep(l.work, l.untilRenewal()) == nil {
		l.c.spawn(func() { l.heartbeat(l.work) })
	}
	for left := l.Remaining(); left > 0; left = l.Remaining() {
		if l.c.rt.Sleep(l.work, left) != nil {
			return
		}
	}
	_ = l.lose(LostExpired)
}

// warn calls the function of WithWarning once for each expiry that comes too close.
func (l *Lease) warn() {
	warned := never // the expiry of the last warning
	for l.Valid() {
		end := l.ValidUntil()
		pause := end - l.o.warnLeft - l.c.rt.Now()
		if end == warned {
			pause = min(l.o.warnLeft, l.c.cfg.TTL) / 8 // a renewal may bring the next warning close
		} else if pause <= 0 {
			warned = end
			l.c.callBack(func() { l.o.warn(l) })
		}
		if l.c.rt.Sleep(l.work, pause) != nil {
			return
		}
	}
}
