package reference

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Several returns the reference lock with each lock made of two. A writer acquires both
// (AcquireAll) in either order; a reader acquires one. Readers thus expose a writer that does not
// hold both, and any client exposes one that keeps a lock after failing to acquire the other.
func Several() subjects.Subject {
	return variant("reference/several", "package lock: two locks at once (AcquireAll)", severalPromises, newSeveral)
}

// severalPromises drops the reference promises that apply to each lock separately: tokens, renewals
// and queue order. Every wait may take twice as long.
func severalPromises(s subjects.Settings) history.Promises {
	p := referencePromises(s)
	p.Tokens, p.Exact, p.RenewEvery, p.FairAfter = false, false, 0, 0
	p.WaitGrants, p.WaitRoundTrips = 0, 0
	p.MaxQuietRoundTrip = 0 // the first lease must last until the second lock is acquired
	p.Recovery = 0          // the history does not show external changes to all of its records
	p.CallLimit, p.HandOff = 2*p.CallLimit, 2*p.HandOff
	p.ShortestLease = p.ShortestHold // then the other lock is released
	return p
}

type several struct {
	env subjects.Env
	ref *refLocker

	mu    sync.Mutex // never held across a call of the runtime or the store
	joins []func()   // of the tasks that watch leases
}

func newSeveral(env subjects.Env) (subjects.Locker, error) {
	env.Observe = nopObserver{} // renewing one lock does not extend the pair
	ref, err := newLocker(env, env.Store, env.Runtime, plain)
	if err != nil {
		return nil, err
	}
	return &several{env: env, ref: ref}, nil
}

type nopObserver struct{}

func (nopObserver) RenewInvoked(subjects.Lease)               {}
func (nopObserver) RenewReturned(subjects.Lease, error, bool) {}

// Acquire implements Locker.
func (s *several) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	names := lockNames(name, 2)
	if s.env.Client%2 == 1 {
		slices.Reverse(names)
	}
	if o.Shared {
		names = names[:1]
	}
	leases, err := s.ref.client.AcquireAll(ctx, names, blockingOptions(o, s.env.Settings)...)
	var held *lock.HeldError
	if errors.As(err, &held) { // its holder need not hold the other lock
		return nil, &lock.HeldError{Name: name, TTL: held.TTL, FreeIn: held.FreeIn, Waited: held.Waited}
	}
	if err != nil {
		return nil, err
	}
	return s.combine(leases), nil
}

// Close implements Closer.
func (s *several) Close(ctx context.Context) error {
	err := s.ref.Close(ctx)
	s.mu.Lock()
	joins := s.joins
	s.joins = nil
	s.mu.Unlock()
	for _, join := range joins {
		join()
	}
	return err
}

// multiLease is valid while all of its leases are.
type multiLease struct {
	all  []*lock.Lease
	lost context.Context
	lose context.CancelCauseFunc
}

// combine returns a lease for all. When one lock is lost, it releases the others.
func (s *several) combine(all []*lock.Lease) subjects.Lease {
	l := &multiLease{all: all}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	for _, one := range all {
		join := s.env.Runtime.Go(func() {
			await(one.Context(), s.env.Runtime)
			cause := context.Cause(one.Context())
			l.lose(cause)
			if !errors.Is(cause, lock.ErrReleased) {
				_ = l.releaseAll(context.Background())
			}
		})
		s.mu.Lock()
		s.joins = append(s.joins, join)
		s.mu.Unlock()
	}
	return l
}

func (*multiLease) Token() uint64              { return 0 }
func (l *multiLease) Lost() context.Context    { return l.lost }
func (l *multiLease) Valid() bool              { return l.Remaining() > 0 }
func (l *multiLease) Remaining() time.Duration { return l.minOf((*lock.Lease).Remaining) }

// ValidUntil implements Lease.
func (l *multiLease) ValidUntil() (time.Duration, bool) {
	return l.minOf((*lock.Lease).ValidUntil), true
}

func (l *multiLease) minOf(of func(*lock.Lease) time.Duration) time.Duration {
	least := of(l.all[0])
	for _, one := range l.all[1:] {
		least = min(least, of(one))
	}
	return least
}

// Release implements Lease. After a loss it never succeeds: combine has freed the locks by then,
// and each would repeat the result of that release.
func (l *multiLease) Release(ctx context.Context) error {
	err := l.releaseAll(ctx)
	if cause := context.Cause(l.lost); err == nil && errors.Is(cause, lock.ErrLost) {
		return cause
	}
	return err
}

// releaseAll releases each lock. If any release is in doubt, the error does not wrap lock.ErrLost.
func (l *multiLease) releaseAll(ctx context.Context) error {
	var lost, inDoubt error
	for _, one := range l.all {
		switch err := one.Release(ctx); {
		case errors.Is(err, lock.ErrLost):
			lost = errors.Join(lost, err)
		default:
			inDoubt = errors.Join(inDoubt, err)
		}
	}
	if inDoubt != nil {
		return inDoubt
	}
	return lost
}
