// Package reference provides package lock as a subject, in six variants, and the mutants of it
// that the harness must catch.
package reference

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Name is the name of this project's own lock.
const Name = "reference"

// Subject returns package lock as a subject.
func Subject() subjects.Subject {
	return subjects.Subject{
		Name:     Name,
		Summary:  "package lock: a lease lock with fencing tokens over compare-and-swap",
		Source:   "lock/",
		Promises: referencePromises, Preemptible: true, SharedMode: true,
		New: func(env subjects.Env) (subjects.Locker, error) {
			return newReference(env, env.Store, env.Runtime, plain)
		},
	}
}

// Sessions returns package lock with one session for all locks of a client.
func Sessions() subjects.Subject {
	s := Subject()
	s.Name, s.Summary = "reference/sessions", "package lock: one session for all locks of a client"
	s.Promises = sessionPromises
	s.New = func(env subjects.Env) (subjects.Locker, error) {
		return newReference(env, env.Store, env.Runtime, plain, withSessions)
	}
	return s
}

func withSessions(cfg *lock.Config) { cfg.Sessions = true }

// sessionPromises are those of the reference, but for a lease that begins with what is left
// of the session, at least half of its length, and for the requests of the session.
func sessionPromises(s subjects.Settings) history.Promises {
	p := referencePromises(s)
	margin := p.ShortestLease - p.ShortestBelief
	p.ShortestLease = s.TTL/2 - margin
	p.ShortestBelief = p.ShortestLease - margin
	p.Requests = history.RequestBudget{}
	p.FairAfter = 0 // whoever is the first to find that a session is over may pass others
	p.Exact = false // after a definite answer, a renewal of the session may still be under way
	return p
}

// referencePromises are all that a lock can promise, but for a number of grants after
// which a waiting client has its turn: others may be ahead of it.
func referencePromises(s subjects.Settings) history.Promises {
	p := history.LeasePromises(s.TTL, s.MaxClockDriftPPM)
	margin := 2 * (p.ShortestLease - p.ShortestBelief) // of a clock that runs slow
	// A release and a renewal go on for as long as the lease may last, and then have a
	// request under way, and what a request that has no answer needs to be looked at.
	p.CallLimit = s.TTL + margin + 4*s.RequestTimeout + 2*s.PollEvery
	// Of two renewals of one lease at once, the later request counts.
	p.RenewEvery = s.RenewEvery + margin + s.RequestTimeout
	// The first write may name a revision that is old: then the record is read, and
	// written once more.
	p.Requests = history.RequestBudget{Acquire: 3, Renew: 1, Release: 1, Wait: 16, Contention: 2}
	// Several clients that were ahead in the queue and have died, a poll, and a request that
	// meets another's.
	p.HandOff = s.TTL + s.PollEvery*5/4 + margin + s.RequestTimeout
	// Who has waited for half a lease has a place in the queue.
	p.FairAfter = s.TTL
	p.LossNotice, p.Tokens, p.KeepsTrying, p.GrantsFree, p.RenewalOff = true, true, true, true, true
	p.TasksEnd = time.Millisecond
	p.Exact = true
	return p
}

// plain returns a lease unchanged.
func plain(l refLease) subjects.Lease { return l }

// newReference returns the reference lock on a store and a runtime. For a mutant they
// differ from those of env.
func newReference(env subjects.Env, store lock.Store, rt lock.Runtime, wrap func(refLease) subjects.Lease, settings ...func(*lock.Config)) (*refLocker, error) {
	s := env.Settings
	r := &refLocker{wrap: wrap}
	cfg := lock.Config{
		Owner: env.Owner, TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery,
		RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
		Hooks: lock.Hooks{
			RenewStart: func(l *lock.Lease) { env.Observe.RenewInvoked(wrap(refLease{l})) },
			RenewEnd: func(l *lock.Lease, err error) {
				env.Observe.RenewReturned(wrap(refLease{l}), err, shownLost(err))
			},
		},
	}
	for _, set := range settings {
		set(&cfg)
	}
	var err error
	r.client, err = lock.New(store, rt, cfg)
	return r, err
}

// shownLost reports whether err is a loss seen in the store, and not only an expiry by the
// holder's clock.
func shownLost(err error) bool {
	var lost *lock.LostError
	return errors.As(err, &lost) && lost.Reason != lock.LostExpired
}

type refLocker struct {
	client *lock.Client
	wrap   func(refLease) subjects.Lease
	always []lock.AcquireOption // of each acquire
}

func options(o subjects.Options) []lock.AcquireOption {
	var options []lock.AcquireOption
	if o.Shared {
		options = append(options, lock.InMode(lock.Shared))
	}
	if o.NoRenewal {
		options = append(options, lock.ManualRenewal())
	}
	if o.WaitLimit > 0 {
		options = append(options, lock.WaitLimit(o.WaitLimit))
	}
	return options
}

func (r *refLocker) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	acquire := r.client.Acquire
	if o.Try {
		acquire = r.client.TryAcquire
	}
	l, err := acquire(ctx, name, append(options(o), r.always...)...)
	if err != nil {
		return nil, err
	}
	return r.wrap(refLease{l}), nil
}

// Do implements Doer.
func (r *refLocker) Do(ctx context.Context, name string, o subjects.Options, f func(context.Context, subjects.Lease) error) error {
	return r.client.Do(ctx, name, func(ctx context.Context, l *lock.Lease) error {
		return f(ctx, r.wrap(refLease{l}))
	}, append(options(o), r.always...)...)
}

// Close implements Closer.
func (r *refLocker) Close(ctx context.Context) error { return r.client.Close(ctx) }

// Inspect implements Inspector.
func (r *refLocker) Inspect(ctx context.Context, name string) (owner string, err error) {
	owner, _, err = r.Describe(ctx, name)
	return owner, err
}

// Describe implements Describer.
func (r *refLocker) Describe(ctx context.Context, name string) (owner string, token uint64, err error) {
	info, err := r.client.Inspect(ctx, name)
	if err == nil && info.Name != name {
		err = fmt.Errorf("asked for lock %q, told of %q", name, info.Name)
	}
	if err != nil || !info.Held() {
		return "", info.Token, err
	}
	return info.Holders[0].Owner, info.Token, nil
}

type refLease struct{ l *lock.Lease }

var (
	_ subjects.Doer            = (*refLocker)(nil)
	_ subjects.Closer          = (*refLocker)(nil)
	_ subjects.Describer       = (*refLocker)(nil)
	_ subjects.Renewer         = refLease{}
	_ subjects.ValidityChecker = refLease{}
	_ subjects.DataCarrier     = refLease{}
)

func (l refLease) Token() uint64                     { return l.l.Token() }
func (l refLease) ValidUntil() (time.Duration, bool) { return l.l.ValidUntil(), true }
func (l refLease) Lost() context.Context             { return l.l.Context() }
func (l refLease) Release(ctx context.Context) error { return l.l.Release(ctx) }
func (l refLease) Renew(ctx context.Context) error   { return l.l.Renew(ctx) }
func (l refLease) Valid() bool                       { return l.l.Valid() }
func (l refLease) Remaining() time.Duration          { return l.l.Remaining() }
func (l refLease) Data() []byte                      { return l.l.Data() }
func (l refLease) SetData(data []byte)               { l.l.SetData(data) }
