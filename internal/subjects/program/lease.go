package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// lease is a lease held by the program, in its last reported state.
type lease struct {
	client *Client
	id     int64
	name   string // of the lock
	shared bool
	token  uint64
	// acquired has the times of the call that granted the lease.
	acquired subjects.CallTimes

	mu       sync.Mutex // never held across a call of the client's environment
	last     instant    // time of the latest accepted message
	report   subjects.Report
	released subjects.CallTimes
	// These are replaced if the program takes back a loss.
	lost context.Context
	lose context.CancelCauseFunc
	// lostAfterRelease is set once the program has reported that, and onLoss is called then.
	lostAfterRelease bool
	onLoss           func()
}

var (
	_ subjects.Remote       = (*lease)(nil)
	_ subjects.Timed        = (*lease)(nil)
	_ subject.Reentrant     = (*lease)(nil)
	_ subject.ReadReentrant = (*lease)(nil)
	_ subject.Renewer       = renewable{}
	_ subject.Downgrader    = downgradable{}
	_ subject.Downgrader    = renewableDowngradable{}
)

// The workload uses the optional interfaces that a lease implements, so each combination is a type.
type (
	renewable             struct{ *lease }
	downgradable          struct{ *lease }
	renewableDowngradable struct{ renewable }
)

// grant returns the lease granted in response to k. c.mu must be held.
func (c *Client) grant(k *call, a protocol.Response, now instant) *lease {
	l := &lease{client: c, id: k.request.ID, token: a.Token, last: k.sent, name: k.request.Lock, shared: k.request.Shared}
	if from := c.leases[k.request.Lease]; from != nil {
		l.name, l.shared = from.name, l.shared || from.shared || k.request.Type == protocol.Downgrade
	}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	l.acquired = callTimes(a.Started, cmp.Or(a.Ended, a.At), k.sent, now)
	l.update(a, k.sent, now)
	c.leases[l.id] = l
	return l
}

// update records a message that the program sent between from and now.
func (l *lease) update(a protocol.Response, from, now instant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reported := instantAt(a.At, from, now)
	by := now.local
	if int64(reported.monotonic) == a.At {
		by = reported.local
	}
	if reported.monotonic < l.last.monotonic {
		return // out of order: the later response wins
	}
	switch {
	case a.Type == protocol.Renewing || a.Type == protocol.Renewed && a.Message != "":
		l.report.At, l.report.By, l.report.HeldUntil = reported.local, by, reported.local
	case a.Type == protocol.OK || a.Type == protocol.Renewed:
		before := l.report
		l.report = subjects.Report{At: reported.local, By: by, HeldUntil: reported.local, Confirmed: before.Confirmed}
		if a.Confirmed {
			l.report.Confirmed = reported.local
		}
		if a.Valid != nil {
			l.report.Until, l.report.Bounded = reported.local+time.Duration(*a.Valid), true
			if *a.Valid == 0 && before.Bounded {
				// Libraries clamp at 0, so the lease may have ended long ago.
				l.report.Until = min(l.report.Until, before.Until)
			}
		}
	case a.Type == protocol.Lost:
		if l.lost.Err() == nil {
			// It was not lost as of the previous message, which would have said so.
			l.report.At, l.report.By, l.report.HeldUntil = reported.local, by, max(l.report.HeldUntil, instantAt(a.Since, l.last, reported).local)
			l.lose(lock.ErrLost)
		}
	default:
		return
	}
	l.last = reported
}

func (l *lease) lastUpdate() instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// self returns the lease as Acquire returns it.
func (l *lease) self() subject.Lease {
	renews, downgrades := l.client.supports(protocol.CanRenew), l.client.supports(protocol.CanDowngrade) && !l.shared
	switch {
	case renews && downgrades:
		return renewableDowngradable{renewable{l}}
	case renews:
		return renewable{l}
	case downgrades:
		return downgradable{l}
	}
	return l
}

// Token implements subject.Lease.
func (l *lease) Token() uint64 { return l.token }

// ValidUntil implements subject.Lease.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) {
	r := l.Report()
	return r.Until, r.Bounded
}

// Lost implements subject.Lease.
func (l *lease) Lost() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost
}

func (l *lease) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lose(lock.ErrReleased)
}

// Report implements subjects.Remote.
func (l *lease) Report() subjects.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.report
}

// OnLossAfterRelease implements subjects.Remote.
func (l *lease) OnLossAfterRelease(f func()) {
	l.mu.Lock()
	lost := l.lostAfterRelease
	l.onLoss = f
	l.mu.Unlock()
	if lost {
		f()
	}
}

// loseAfterRelease handles a loss that follows a successful release. The repetition of an earlier one is no news.
func (l *lease) loseAfterRelease() {
	l.mu.Lock()
	known := l.lostAfterRelease || errors.Is(context.Cause(l.lost), lock.ErrLost)
	if !known {
		l.lostAfterRelease = true
	}
	f := l.onLoss
	l.mu.Unlock()
	if !known && f != nil {
		f()
	}
}

// AcquireTimes implements subjects.Timed.
func (l *lease) AcquireTimes() subjects.CallTimes { return l.acquired }

// ReleaseTimes implements subjects.Timed.
func (l *lease) ReleaseTimes() subjects.CallTimes {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.released
}

// Check implements subjects.Remote. If a lease that was lost is valid again, Lost returns a new context.
func (l *lease) Check(ctx context.Context) error {
	wasLost := errors.Is(context.Cause(l.Lost()), lock.ErrLost)
	k, err := l.client.roundTrip(ctx, protocol.Request{Type: protocol.Check, Lease: l.id}, true)
	if err == nil && wasLost && k.response.Type == protocol.OK {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lost, l.lose = context.WithCancelCause(context.Background())
	}
	return err
}

// Release implements subject.Lease.
func (l *lease) Release(ctx context.Context) error {
	k, err := l.client.roundTrip(ctx, protocol.Request{Type: protocol.Release, Lease: l.id}, false)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.released = callTimes(k.response.Started, k.response.Ended, k.sent, k.received)
	l.mu.Unlock()
	if k.response.Type != protocol.Error { // or the lock may still report a loss
		l.end()
	}
	return responseError(*k.response)
}

// Renew implements subject.Renewer.
func (l renewable) Renew(ctx context.Context) error {
	k, err := l.client.roundTrip(ctx, protocol.Request{Type: protocol.Renew, Lease: l.id}, false)
	if err != nil {
		return err
	}
	return responseError(*k.response)
}

// Reenter implements subject.Reentrant.
func (l *lease) Reenter(ctx context.Context) (subject.Lease, error) {
	return l.reenter(ctx, protocol.CanReenter)
}

// ReenterShared implements subject.ReadReentrant.
func (l *lease) ReenterShared(ctx context.Context) (subject.Lease, error) {
	return l.reenter(ctx, protocol.CanReadInWrite)
}

func (l *lease) reenter(ctx context.Context, how protocol.Capability) (subject.Lease, error) {
	if !l.client.supports(how) {
		return nil, fmt.Errorf("the program does not declare %q: %w", how, errors.ErrUnsupported)
	}
	r := protocol.Request{Type: protocol.Reenter, Lease: l.id, Shared: how == protocol.CanReadInWrite}
	return l.client.obtain(ctx, l.name, r)
}

// Downgrade implements subject.Downgrader.
func (l downgradable) Downgrade(ctx context.Context) (subject.Lease, error) { return l.downgrade(ctx) }

// Downgrade implements subject.Downgrader.
func (l renewableDowngradable) Downgrade(ctx context.Context) (subject.Lease, error) {
	return l.downgrade(ctx)
}

func (l *lease) downgrade(ctx context.Context) (subject.Lease, error) {
	defer l.end()
	return l.client.obtain(ctx, l.name, protocol.Request{Type: protocol.Downgrade, Lease: l.id})
}

// Acquire implements subject.Locker.
func (c *Client) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	return c.obtain(ctx, name, protocol.Request{
		Type: protocol.Acquire, Lock: name, Try: o.Try, Shared: o.Shared, NoRenewal: o.NoRenewal, WaitLimit: int64(o.WaitLimit),
	})
}

// obtain sends a request that grants a lease on the lock called name.
func (c *Client) obtain(ctx context.Context, name string, r protocol.Request) (subject.Lease, error) {
	k, err := c.roundTrip(ctx, r, false)
	switch {
	case err != nil:
		return nil, err
	case k.response.Type == protocol.Held:
		return nil, &lock.HeldError{
			Name: name, Owner: k.response.Holder, Token: k.response.Token, FreeIn: time.Duration(k.response.FreeIn), Waited: k.response.WaitLimit,
		}
	case k.lease == nil:
		return nil, responseError(*k.response)
	}
	return k.lease.self(), nil
}

// renewalError returns the error of a background renewal.
func renewalError(a protocol.Response) error {
	if a.Message == "" {
		return nil
	}
	return failure{a}
}

// responseError converts a response to an error.
func responseError(a protocol.Response) error {
	switch a.Type {
	case protocol.OK:
		return nil
	case protocol.Lost:
		return lock.ErrLost
	}
	return failure{a}
}

// failure is an error that the program reported.
type failure struct{ protocol.Response }

func (f failure) Error() string {
	if f.Message == "" {
		return "failed without a message"
	}
	return f.Message
}

// Is matches the sentinel errors that correspond to the response's flags.
func (f failure) Is(target error) bool {
	switch target {
	case lock.ErrUnavailable:
		return f.Definite
	case lock.ErrRefused:
		return f.Refused
	case errors.ErrUnsupported:
		return f.Unsupported
	case lock.ErrWaitLimit:
		return f.WaitLimit
	}
	return false
}

// instant is one moment on two clocks of the client.
type instant struct {
	local     time.Duration // Env.Runtime
	monotonic time.Duration // Env.Monotonic, which the program reads too
}

func (c *Client) now() instant { return instant{c.env.Runtime.Now(), c.env.Monotonic()} }

// instantAt converts a reading of the program's clock, taken between from and to, to an instant. A
// reading outside that range is missing or from another clock, and from is used instead.
func instantAt(reading int64, from, to instant) instant {
	r := time.Duration(reading)
	if r < from.monotonic || r > to.monotonic {
		return from
	}
	return instant{max(from.local, to.local-(to.monotonic-r)), r}
}

// clockTolerance is how far Env.Monotonic may be from the program's clock. The harness derives it
// from one reading of that clock, so the two differ by a small constant.
const clockTolerance = time.Millisecond

// callTimes converts the program's readings around a call to Env.Runtime's clock. Unlike instantAt it
// only shifts them, which preserves the differences between the readings of several programs. A
// reading that is missing or from another clock becomes 0.
func callTimes(started, ended int64, sent, received instant) subjects.CallTimes {
	// An instant reads the local clock first, so each difference is at most the true offset.
	offset := max(sent.local-sent.monotonic, received.local-received.monotonic)
	if offset < 0 && sent.monotonic <= received.local {
		offset = 0 // the four readings are in order, as those of one clock are
	}
	convert := func(reading int64) time.Duration {
		r := time.Duration(reading)
		if r == 0 || r < sent.monotonic-clockTolerance || r > received.monotonic+clockTolerance {
			return 0
		}
		return r + offset
	}
	return subjects.CallTimes{Start: convert(started), End: convert(ended)}
}
