package program

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// lease is a lease that the program holds. What is known of it is what the program said last.
type lease struct {
	client *Client
	id     int64
	token  uint64
	lost   context.Context
	lose   context.CancelCauseFunc

	mu     sync.Mutex // never held over a call of the client's environment
	last   instant    // of the latest message that counts
	report subjects.Report
}

var (
	_ subjects.Remote  = (*lease)(nil)
	_ subjects.Renewer = renewable{}
)

// renewable is a lease that its holder can renew.
type renewable struct{ *lease }

// grant returns the lease that answers k. It is called with c.mu held.
func (c *Client) grant(k *call, a protocol.Response, now instant) *lease {
	l := &lease{client: c, id: k.request.ID, token: a.Token, last: k.sent}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	l.heard(a, k.sent, now)
	c.leases[l.id] = l
	return l
}

// heard takes note of what the program said between two moments.
func (l *lease) heard(a protocol.Response, from, now instant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	said := at(a.At, from, now)
	by := now.local
	if int64(said.monotonic) == a.At {
		by = said.local
	}
	if said.monotonic < l.last.monotonic {
		return // of two answers that crossed, the later one counts
	}
	switch {
	case a.Type == protocol.Renewing || a.Type == protocol.Renewed && a.Message != "":
		l.report.At, l.report.By, l.report.HeldUntil = said.local, by, said.local
	case a.Type == protocol.OK || a.Type == protocol.Renewed:
		l.report = subjects.Report{At: said.local, By: by, HeldUntil: said.local}
		if a.Valid != nil {
			l.report.Until, l.report.Bounded = said.local+time.Duration(*a.Valid), true
		}
	case a.Type == protocol.Lost:
		if l.lost.Err() == nil {
			// Until the earlier message it was not lost, or it would have said so.
			l.report.At, l.report.By, l.report.HeldUntil = said.local, by, max(l.report.HeldUntil, at(a.Since, l.last, said).local)
			l.lose(lock.ErrLost)
		}
	default:
		return
	}
	l.last = said
}

func (l *lease) lastHeard() instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// self returns the lease as Acquire returns it.
func (l *lease) self() subjects.Lease {
	if l.client.able(protocol.CanRenew) {
		return renewable{l}
	}
	return l
}

// Token implements subjects.Lease.
func (l *lease) Token() uint64 { return l.token }

// ValidUntil implements subjects.Lease.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) {
	r := l.Report()
	return r.Until, r.Bounded
}

// Lost implements subjects.Lease.
func (l *lease) Lost() context.Context { return l.lost }

// Report implements subjects.Remote.
func (l *lease) Report() subjects.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.report
}

// Check implements subjects.Remote.
func (l *lease) Check(ctx context.Context) error {
	_, err := l.client.ask(ctx, protocol.Request{Type: protocol.Check, Lease: l.id}, true)
	return err
}

// Release implements subjects.Lease.
func (l *lease) Release(ctx context.Context) error {
	k, err := l.client.ask(ctx, protocol.Request{Type: protocol.Release, Lease: l.id}, false)
	if err != nil {
		return err
	}
	l.lose(lock.ErrReleased)
	return outcome(*k.answer)
}

// Renew implements subjects.Renewer.
func (l renewable) Renew(ctx context.Context) error {
	k, err := l.client.ask(ctx, protocol.Request{Type: protocol.Renew, Lease: l.id}, false)
	if err != nil {
		return err
	}
	return outcome(*k.answer)
}

// Acquire implements subjects.Locker.
func (c *Client) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	k, err := c.ask(ctx, protocol.Request{
		Type: protocol.Acquire, Lock: name, Try: o.Try, Shared: o.Shared, NoRenewal: o.NoRenewal, WaitLimit: int64(o.WaitLimit),
	}, false)
	switch {
	case err != nil:
		return nil, err
	case k.answer.Type == protocol.Held:
		return nil, &lock.HeldError{
			Name: name, Owner: k.answer.Holder, Token: k.answer.Token, FreeIn: time.Duration(k.answer.FreeIn), Waited: k.answer.WaitLimit,
		}
	case k.lease == nil:
		return nil, outcome(*k.answer)
	}
	return k.lease.self(), nil
}

// renewal returns the error of a renewal in the background.
func renewal(a protocol.Response) error {
	if a.Message == "" {
		return nil
	}
	return failure{a}
}

// outcome returns the error that an answer stands for.
func outcome(a protocol.Response) error {
	switch a.Type {
	case protocol.OK:
		return nil
	case protocol.Lost:
		return lock.ErrLost
	case protocol.Held:
		return lock.ErrHeld
	}
	return failure{a}
}

// failure is an error that the program reported.
type failure struct{ protocol.Response }

func (f failure) Error() string {
	if f.Message == "" {
		return "failed without a reason"
	}
	return f.Message
}

// Is makes a failure match what the program said of it.
func (f failure) Is(target error) bool {
	switch target {
	case lock.ErrUnavailable:
		return f.Definite
	case lock.ErrRefused:
		return f.Refused
	case lock.ErrWaitLimit:
		return f.WaitLimit
	}
	return false
}
