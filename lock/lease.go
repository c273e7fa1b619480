package lock

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Lease is a granted lock. It is renewed in the background until it is released or
// lost. It is safe for concurrent use.
type Lease struct {
	c      *Client
	name   string
	id     string
	serial uint64
	token  uint64
	o      acquireOptions
	// session is the lease on which this one depends, or nil.
	session *Lease
	// abandoned counts, for a session, the abandoned leases whose records may still name it.
	abandoned atomic.Int32
	// Only the release in progress uses these two fields. They are kept for a retry.
	releaseInDoubt bool  // an earlier try may have freed the lock
	dataErr        error // the store refused the data, which the release has dropped
	// keepUntil is when MinHold ends, if it was given.
	keepUntil time.Duration

	ctx    context.Context // returned by Context; canceled when the lease ends
	cancel context.CancelCauseFunc
	work   context.Context // of the background tasks; canceled by a loss or Release
	stop   context.CancelFunc

	mu              sync.Mutex // never held over a Store or Runtime call
	joins           []func()   // wait for the background tasks
	started         *latch     // set by a Release that waits until joins is complete
	v               *view
	lastSeq         uint64 // highest sequence number sent so far
	end             time.Duration
	sentAt          time.Duration // when the write that set end was sent
	renewalsInDoubt []sentWrite
	renewErr        error // see RenewErr
	lost            *LostError
	release         *release // nil until Release is called
	edit            *edit    // to be stored with the next write, or nil
	// successor is the id of the queue entry to which Release hands the lock, or empty.
	successor string
	tasks     int // number of background tasks still running
}

// sentWrite is the sequence number of a write and the time at which it was sent.
type sentWrite struct {
	seq uint64
	at  time.Duration
}

// startLease returns the lease that attempt a has won and starts its background
// tasks: heartbeat renews the lease; watchExpiry cancels the context at expiry, even
// if a renewal is blocked; watchRecord follows a contended lock. All stop when the
// lease is lost or released, and Release waits for them.
func startLease(a *attempt, v *view, end, sentAt time.Duration) *Lease {
	c := a.c
	detached := context.WithoutCancel(a.ctx)
	parent := detached
	if a.o.scoped {
		parent = a.ctx
	}
	l := &Lease{
		c: c, name: a.name, id: a.id, serial: a.serial, token: v.state.token, o: a.o, session: a.session,
		v: v, lastSeq: a.nextSeq - 1, end: end, sentAt: sentAt,
	}
	if a.o.minHold > 0 {
		l.keepUntil = c.rt.Now() + a.o.minHold
	}
	if a.o.mode == Shared {
		parent = context.WithValue(parent, readerKey{c.clientState, a.name}, l)
	}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	l.work, l.stop = context.WithCancel(detached)
	tasks := make([]func(*Lease), 0, 3)
	if l.session == nil || a.o.warn != nil {
		tasks = append(tasks, (*Lease).watchExpiry)
	}
	if l.session == nil && !a.o.manualRenewal {
		tasks = append(tasks, (*Lease).heartbeat)
	}
	idle := (min(end, renewAt(sentAt, c.cfg.RenewEvery)) - v.readAt) / 2 // no task has work to do before then
	if a.o.warn != nil {
		idle = 0
	}
	if c.watcher != nil && (len(v.state.queue) > 0 || c.contended(a.name)) {
		tasks, idle = append(tasks, (*Lease).watchRecord), 0
	}
	l.tasks = len(tasks)
	joins := make([]func(), 0, len(tasks))
	for _, task := range tasks {
		joins = append(joins, startWithin(c.rt, idle, func() { task(l); l.taskDone() }))
	}
	l.mu.Lock()
	l.joins = joins
	started := l.started
	l.mu.Unlock()
	if started != nil {
		started.open()
	}
	if c.log.Enabled(l.ctx, slog.LevelDebug) { // avoids allocating the arguments
		c.log.Debug("lock granted", "lock", l.name, "token", l.token)
	}
	return l
}

// Mode returns the mode in which the lock was acquired.
func (l *Lease) Mode() Mode { return l.o.mode }

// Name returns the name of the lock.
func (l *Lease) Name() string { return l.name }

// Token returns the fencing token. It is greater than that of every earlier grant
// of this lock.
func (l *Lease) Token() uint64 { return l.token }

// Context returns a context that is canceled when the lease is lost (with a
// *LostError as its cause, which matches ErrLost) or released (ErrReleased). It
// has the values of the context passed to Acquire, but is not canceled with it;
// within Do it is, and also by Client.Close (ErrClosed).
func (l *Lease) Context() context.Context { return l.ctx }

// Valid reports whether the lease is valid now. It may have ended by the time the
// caller acts on the result; only the fencing token protects against that.
func (l *Lease) Valid() bool { return l.Remaining() > 0 }

// Remaining returns how long the lease stays valid if no further renewal succeeds.
// It is 0 once the lease is lost or released.
func (l *Lease) Remaining() time.Duration {
	now, end := l.c.rt.Now(), l.ValidUntil()
	if l.endCause() != nil {
		return 0
	}
	return max(0, end-now)
}

// ValidUntil returns the time on the Runtime's clock at which the lease expires if
// no further renewal succeeds.
func (l *Lease) ValidUntil() time.Duration {
	if l.session != nil {
		return l.session.ValidUntil()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// RenewErr returns why the last renewal failed, or nil if it succeeded or there was
// none. It explains a lease that is about to expire. The error wraps the store's, and
// is never Definite.
func (l *Lease) RenewErr() error {
	if l.session != nil {
		return l.session.RenewErr()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewErr
}

func (l *Lease) lostErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost == nil {
		return nil
	}
	return l.lost
}

// released returns ErrReleased if l belongs to a session and is being released. Such
// a release does not wait for the session's renewal.
func (l *Lease) released() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.session != nil && l.release != nil {
		return ErrReleased
	}
	return nil
}

// endCause returns why the lease has ended, or nil.
func (l *Lease) endCause() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.release != nil:
		return ErrReleased
	case l.lost != nil:
		return l.lost
	case l.session != nil && l.session.endCause() != nil: // loseMembers has not reached l yet
		return &LostError{Name: l.name, Token: l.token, Reason: LostExpired, Err: l.session.RenewErr()}
	}
	return nil
}

// lose ends the lease. That is final: a holder that was notified of the loss must
// never consider the lease valid again. The first reason is kept, except that
// LostExpired is replaced by what the store shows later.
func (l *Lease) lose(reason LostReason) *LostError {
	var cause error
	if reason == LostExpired {
		cause = l.RenewErr()
	}
	l.mu.Lock()
	first := l.lost == nil
	if first || l.lost.Reason == LostExpired {
		l.lost = &LostError{Name: l.name, Token: l.token, Reason: reason, Err: cause}
	}
	lost, released := l.lost, l.release != nil
	l.mu.Unlock()
	if first {
		l.stop()
		l.untrackIfIdle()
		l.loseMembers(reason)
		if l.session != nil && reason == LostExpired {
			l.session.lose(reason) // or the session would keep the lock for a holder that has stopped
		}
	}
	if first && !released {
		l.cancel(lost)
		if hook := l.c.cfg.Hooks.Lost; hook != nil && !l.o.isSession {
			hook(l, lost)
		}
		attrs := []any{"lock", l.name, "token", l.token, "reason", reason}
		if cause != nil {
			attrs = append(attrs, "error", cause)
		}
		l.c.log.Warn("lease lost", attrs...)
	}
	return lost
}

// watchExpiry cancels the lease's context when the lease expires, and calls the Warn
// callback before that. It returns when the lease ends.
func (l *Lease) watchExpiry() {
	warned := time.Duration(-1) // the expiry time of the last warning
	for {
		now := l.c.rt.Now()
		end := l.ValidUntil()
		wake := end
		if now >= end {
			l.lose(LostExpired)
			return
		}
		if l.o.warn != nil && end != warned {
			if wake = end - l.o.warnLeft; now >= wake {
				warned = end
				l.o.warn(l)
				continue
			}
		} else if l.o.warn != nil {
			wake = min(end, now+l.o.warnLeft/8) // a renewal may bring the next warning close
		}
		if l.c.rt.Sleep(l.work, wake-now) != nil {
			return
		}
	}
}

// watchRecord keeps the view of a contended lock up to date, so that the release does
// not conflict with the waiters' queue writes. It returns when the lease ends or the
// watch fails; the release then reads the record.
func (l *Lease) watchRecord() {
	l.mu.Lock()
	v := l.v
	l.mu.Unlock()
	for {
		rec, err := l.c.watcher.Wait(l.work, l.name, v.rev)
		if err != nil {
			return
		}
		if v, err = l.c.observe(l.name, v, rec); err != nil {
			return
		}
		if !contains(v.state, l.id) {
			return
		}
		l.rebaseOn(v)
	}
}

// rebaseOn makes v the record that the next write replaces, if only other clients
// have written since.
func (l *Lease) rebaseOn(v *view) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, _ := l.v.state.find(l.id)
	if h, held := v.state.find(l.id); held && known.seq == h.seq {
		l.v = v
	}
}

// taskDone is called when a background task ends. After the last task of a lost
// lease there is nothing left for Close to wait for. If the lease is being
// released, Release removes it from the client.
func (l *Lease) taskDone() {
	l.mu.Lock()
	l.tasks--
	l.mu.Unlock()
	l.untrackIfIdle()
}

// untrackIfIdle removes a lost lease without background tasks from the client.
func (l *Lease) untrackIfIdle() {
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tasks == 0 && l.release == nil && l.lost != nil {
		delete(l.c.leases, l)
	}
}
