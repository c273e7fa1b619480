package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Lease is a granted lock. It is renewed in the background until it is released or lost.
// It is safe for concurrent use.
type Lease struct {
	s      *session
	h      *hold // of the lock's key, or of the reader's
	o      options
	token  uint64
	alone  bool // no other client seems to use the lock
	ctx    context.Context
	cancel context.CancelCauseFunc

	cleanups *group // of the call that was granted the lease; they remove its ticket

	mu       sync.Mutex // never held over a Store or Runtime call
	content  content    // as it is to be stored
	ended    error      // why the lease has ended, or nil
	renewErr error      // of the last renewal, or of a health check that has not passed
	freed    bool       // the result of Release is final
	result   error
}

// readerOf is the key under which the context of a shared lease holds that lease.
type readerOf struct {
	client *Client
	name   string
}

// startLease returns the lease of a successful call, and starts its background tasks.
func (a *call) startLease(h *hold, g grant) (*Lease, error) {
	l := &Lease{s: a.session, h: h, o: a.o, token: g.token, content: g.content, cleanups: &a.cleanups}
	parent := a.caller
	if !a.o.scoped {
		parent = context.WithoutCancel(parent)
	}
	if a.o.mode == Shared {
		parent = context.WithValue(parent, readerOf{a.c, a.name}, l)
	}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	if !a.past.used {
		a.c.past.created.Store(g.token <= max(1, a.cfg.FirstToken))
	}
	if a.o.mode == Exclusive {
		l.alone = a.past.token == 0 || g.token <= a.past.token+1
		a.c.past.set(a.name, pastGrant{token: g.token})
	}
	if a.c.onClose.isStopped() {
		l.releaseLater()
		return nil, ErrClosed
	}
	remove := a.c.onClose.add(l.close)
	a.c.tasks.start(a.rt, func() {
		defer remove()
		l.awaitEnd()
	})
	if !a.o.manualRenewal {
		a.startHeartbeat(h, l.renewIfHealthy)
	}
	if a.o.warn != nil {
		a.c.callbacks.start(a.rt, l.warn)
	}
	a.cfg.Logger.Debug("lock granted", "lock", a.name, "token", g.token)
	if a.reset != nil {
		l.reportReset(a.reset)
	}
	return l, nil
}

// Name returns the name of the lock.
func (l *Lease) Name() string { return l.s.name }

// Mode returns the mode in which the lock is held.
func (l *Lease) Mode() Mode { return l.o.mode }

// Token returns the fencing token. It is greater than that of every earlier grant of the
// lock, except that readers may have the same if no writer came between them.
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
func (l *Lease) Remaining() time.Duration { return l.h.remaining() }

// ValidUntil returns the time on the Runtime's clock at which the lease expires if no
// further renewal succeeds. Once it has returned a time in the past, it returns no other.
func (l *Lease) ValidUntil() time.Duration {
	l.h.remaining() // ends a lease that has expired
	_, expires := l.h.latest()
	return expires
}

// awaitEnd waits until the lease ends, and tells its holder. It is a task of its own, because a
// renewal or its hooks may block.
func (l *Lease) awaitEnd() {
	l.h.awaitEnd(l.h.ctx)
	_ = l.noteEnd()
}

// noteEnd returns why the lease has ended, or nil. If it has, noteEnd cancels the lease's context,
// and the first such call reports a loss.
func (l *Lease) noteEnd() error {
	if l.Valid() {
		return nil
	}
	cause := l.describe(context.Cause(l.h.ctx))
	l.mu.Lock()
	first := l.ended == nil
	l.ended = cmp.Or(l.ended, cause)
	cause = l.ended
	l.mu.Unlock()
	l.cancel(cause)
	if lost, ok := errors.AsType[*LostError](cause); ok && first {
		level := slog.LevelWarn
		if l.s.rt.Now() < l.ValidUntil() { // nobody may take a valid lease, so it may have overlapped another
			level = slog.LevelError
		}
		l.s.c.callbacks.start(l.s.rt, func() {
			if hook := l.s.cfg.Hooks.Lost; hook != nil {
				hook(l, lost)
			}
			l.s.cfg.Logger.Log(l.ctx, level, "lease lost", "lock", l.Name(), "token", l.token, "reason", lost.Reason, "error", lost)
		})
	}
	return cause
}

var errNoRenewal = errors.New("no renewal was confirmed in time: the store was too slow, or the process was paused or did not call Renew")

// describe completes a *LostError of the core, and returns any other error as it is.
func (l *Lease) describe(err error) error {
	bare, ok := errors.AsType[*LostError](err)
	if !ok {
		return err
	}
	lost := &LostError{Name: l.Name(), Token: l.token, Reason: bare.Reason}
	if lost.Reason == LostExpired {
		lost.Err = cmp.Or(l.RenewErr(), errNoRenewal)
	}
	return lost
}

// reportReset tells the hook and the log that the lock's token has gone back.
func (l *Lease) reportReset(reset *ResetError) {
	l.s.c.callbacks.start(l.s.rt, func() {
		if hook := l.s.cfg.Hooks.Reset; hook != nil {
			hook(reset)
		}
		l.s.cfg.Logger.Error("the token went back", "lock", l.Name(), "error", reset)
	})
}

// warn calls the function of WithWarning once for each expiry that comes too close.
func (l *Lease) warn() {
	warned := never // the expiry of the last warning
	for l.Valid() {
		end := l.ValidUntil()
		pause := end - l.o.warnLeft - l.s.rt.Now()
		if end == warned {
			pause = l.s.cfg.instant() // a renewal may bring the next warning close
		} else if pause <= 0 {
			warned = end
			l.o.warn(l)
		}
		if l.s.rt.Sleep(l.h.ctx, pause) != nil {
			return
		}
	}
}

// Renew extends the lease to TTL from now, and stores the data set with SetData. It retries until
// the store confirms that, the lease ends or ctx is done. The error matches ErrLost or ErrReleased if
// the lease has ended. After any other error the lease is valid until ValidUntil.
func (l *Lease) Renew(ctx context.Context) error {
	hooks := &l.s.cfg.Hooks
	if hooks.RenewStart != nil {
		hooks.RenewStart(l)
	}
	err, dataErr := l.withContent(ctx, func(edit func(*record)) error {
		if l.o.mode == Shared {
			return l.s.renewReader(ctx, l.h, l.token)
		}
		return l.h.renew(ctx, edit)
	})
	if ended := l.noteEnd(); ended != nil {
		err = ended
	} else {
		if ctx.Err() == nil {
			l.setRenewErr(err)
		}
		if err = cmp.Or(err, dataErr); err != nil {
			err = fmt.Errorf("renew lock %q: %w", l.Name(), err)
		}
	}
	if hooks.RenewEnd != nil {
		hooks.RenewEnd(l, err)
	}
	return err
}

var errCheckHangs = errors.New("the health check has not returned")

// renewIfHealthy is one renewal in the background.
func (l *Lease) renewIfHealthy(ctx context.Context) error {
	if l.o.healthCheck != nil {
		l.setRenewErr(cmp.Or(l.RenewErr(), errCheckHangs))
		err := l.o.healthCheck(ctx)
		if ctx.Err() != nil {
			// The check has returned only because the lease has ended, and so remains the cause of that.
			return interrupted(ctx)
		}
		if err != nil {
			l.setRenewErr(fmt.Errorf("health check: %w", err))
			return err
		}
		l.setRenewErr(nil)
	}
	return l.Renew(ctx)
}

func (l *Lease) setRenewErr(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewErr = indefinite(err)
}

// RenewErr returns why the lease is not being renewed, or nil. That is the error of the last
// renewal, of the health check, or of a request that is being repeated. It is never Definite.
func (l *Lease) RenewErr() error {
	if failure := l.s.repeater.failure.Load(); failure != nil {
		return indefinite(*failure)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewErr
}

// Ensure renews the lease unless it stays valid for at least d. Call it before a step that
// takes that long. It fails as Renew does, and also if a renewed lease is shorter than d.
func (l *Lease) Ensure(ctx context.Context, d time.Duration) error {
	if left := l.Remaining(); left > 0 && left >= d {
		return nil
	}
	err := l.Renew(ctx)
	if left := l.Remaining(); err == nil && left < d {
		return fmt.Errorf("lock %q: a renewed lease is valid for %s, not for %s", l.Name(), left, d)
	}
	return err
}
