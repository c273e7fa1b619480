package reference

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Election returns package lock/election as a subject. A client holds the lock while its
// OnStartedLeading callback runs.
func Election() subjects.Subject {
	open := func(env subject.Env) (subject.Locker, error) {
		return &electionLocker{env: env, elections: map[string]*election.Election{}, terms: map[termID]*electionLease{}}, nil
	}
	s := variant("reference/election", "package lock/election: leader callbacks on the reference lock", electionClaims, open)
	s.Source = "lock/election"
	s.SharedMode = false
	return s
}

// electionClaims returns the claims of the underlying lock that an election preserves. An
// election has no TryAcquire, no manual renewal and no non-blocking leader query.
func electionClaims(s subject.Settings) claims {
	p := claims{Promises: history.LeasePromises(s.TTL, s.MaxClockDriftPPM)}
	p.Release = history.ReleaseProvesGone
	p.LossNotice = true
	p.Tokens = true
	p.KeepsTrying = true
	// A leader that cannot renew steps down before its lease expires.
	p.ShortestHold = 0
	p.MaxRoundTrip = s.TTL / 10
	p.MaxOutage = s.TTL / 2
	return p
}

type electionLocker struct {
	env subject.Env

	mu        sync.Mutex // never held across a call of the runtime or the store
	elections map[string]*election.Election
	terms     map[termID]*electionLease
}

type termID struct {
	name  string
	token uint64
}

// election returns the election called name.
func (l *electionLocker) election(name string) (*election.Election, error) {
	l.mu.Lock()
	e := l.elections[name]
	l.mu.Unlock()
	if e != nil {
		return e, nil
	}
	cfg := configFor(l.env)
	cfg.RenewEvery /= 2 // by default, an election renews twice as often as a lock
	cfg.Hooks.RenewStart = func(held *lock.Lease) {
		if lease := l.find(held); lease != nil {
			l.env.Observe.RenewInvoked(lease)
		}
	}
	cfg.Hooks.RenewEnd = func(held *lock.Lease, err error) {
		if lease := l.find(held); lease != nil {
			l.env.Observe.RenewReturned(lease, err, lostInStore(err))
		}
	}
	e, err := election.New(l.env.Store, name, election.Config{Lock: cfg})
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.elections[name]; other != nil {
		return other, nil // created concurrently by another task
	}
	l.elections[name] = e
	return e, nil
}

func (l *electionLocker) find(held *lock.Lease) *electionLease {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.terms[termID{held.Name(), held.Token()}]
}

// electionLease is one call of Run. Only Release frees its lock; a leader that cannot renew lets it
// expire, so that a lease lasts its full length.
type electionLease struct {
	l       *electionLocker
	name    string
	term    *election.Term     // set before led is called
	leading context.Context    // canceled when the callback has returned
	stop    context.CancelFunc // cancels the context of Run
	join    func()
	err     error // of Run
}

// Acquire implements Locker. With o.Try it gives up after one request timeout.
func (l *electionLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	e, err := l.election(name)
	if err != nil {
		return nil, err
	}
	caller := ctx
	if o.Try {
		var stop func()
		ctx, stop = subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
		defer stop()
	}
	lease := &electionLease{l: l, name: name}
	waiting, led := context.WithCancel(ctx)
	defer led()
	run, stop := context.WithCancel(context.WithoutCancel(ctx))
	leading, returned := context.WithCancelCause(context.WithoutCancel(ctx))
	lease.leading = leading
	lease.stop = stop
	lease.join = l.env.Runtime.Go(func() {
		lease.err = e.Run(run, election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				l.started(lease, election.FromContext(ctx))
				led()
				await(ctx, l.env.Runtime)
				returned(context.Cause(ctx))
			},
			OnStoppedLeading: func() {},
		})
		led()
	})
	await(waiting, l.env.Runtime)
	if l.leads(lease) {
		return lease, nil
	}
	stop()
	lease.join()
	if lease.err == nil && ctx.Err() != nil && caller.Err() == nil {
		return nil, fmt.Errorf("not elected: %w", lock.ErrWaitLimit)
	}
	if err := errors.Join(lease.err, lock.CauseOf(ctx)); err != nil {
		return nil, err
	}
	return nil, errors.New("not elected")
}

func (l *electionLocker) started(lease *electionLease, term *election.Term) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lease.term = term
	l.terms[termID{lease.name, term.Token()}] = lease
}

func (l *electionLocker) leads(lease *electionLease) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return lease.term != nil
}

func (e *electionLease) Token() uint64                     { return e.term.Token() }
func (e *electionLease) ValidUntil() (time.Duration, bool) { return e.term.ValidUntil(), true }
func (e *electionLease) Lost() context.Context             { return e.leading }

// Release implements Lease. It returns the error of Run.
func (e *electionLease) Release(ctx context.Context) error {
	_ = e.term.Resign(ctx)
	e.join()
	e.stop()
	e.l.mu.Lock()
	delete(e.l.terms, termID{e.name, e.term.Token()})
	e.l.mu.Unlock()
	return e.err
}
