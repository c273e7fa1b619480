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

// Several returns package lock as a subject in which a lock consists of two. Who writes acquires
// both (AcquireAll), in any order; who reads acquires one of them. So a reader meets a writer that
// does not hold both, and everybody one that keeps a lock after it has failed to acquire the other.
func Several() subjects.Subject {
	return subjects.Subject{
		Name: "reference/several", Summary: "package lock: two locks at once (AcquireAll)", Source: "lock/",
		Promises: severalPromises, Preemptible: true, SharedMode: true,
		New: func(env subjects.Env) (subjects.Locker, error) { return newSeveral(env, env.Runtime) },
	}
}

// severalPromises are those of the reference, but for what belongs to each of the two locks: tokens,
// renewals and a place in the queue. Everything that waits may wait twice.
func severalPromises(s subjects.Settings) history.Promises {
	p := referencePromises(s)
	p.Tokens, p.Exact, p.RenewEvery, p.FairAfter, p.Requests = false, false, 0, 0, history.RequestBudget{}
	p.CallLimit, p.HandOff = 2*p.CallLimit, 2*p.HandOff
	p.ShortestLease = p.ShortestBelief // then the other lock is released
	return p
}

type several struct {
	env subjects.Env
	ref *refLocker

	mu    sync.Mutex // never held over a call of the runtime or the store
	joins []func()   // of the tasks that follow leases
}

func newSeveral(env subjects.Env, rt lock.Runtime) (subjects.Locker, error) {
	env.Observe = unobserved{} // a renewal of one lock extends nothing
	ref, err := newReference(env, env.Store, rt, plain)
	if err != nil {
		return nil, err
	}
	return &several{env: env, ref: ref}, nil
}

type unobserved struct{}

func (unobserved) RenewInvoked(subjects.Lease)               {}
func (unobserved) RenewReturned(subjects.Lease, error, bool) {}

// Acquire implements Locker.
func (s *several) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	names := parts(name, 2)
	if s.env.Client%2 == 1 {
		slices.Reverse(names)
	}
	if o.Shared {
		names = names[:1]
	}
	leases, err := s.ref.client.AcquireAll(ctx, names, waiting(o, s.env.Settings)...)
	var held *lock.HeldError
	if errors.As(err, &held) { // by somebody who need not hold the other lock
		return nil, &lock.HeldError{Name: name, TTL: held.TTL, FreeIn: held.FreeIn, Waited: held.Waited}
	}
	if err != nil {
		return nil, err
	}
	return s.together(leases), nil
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

// leases are valid as long as all of them are.
type leases struct {
	all  []*lock.Lease
	lost context.Context
	lose context.CancelCauseFunc
}

// together returns one lease. When the first of its locks is lost, it releases the others.
func (s *several) together(all []*lock.Lease) subjects.Lease {
	l := &leases{all: all}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	for _, one := range all {
		join := s.env.Runtime.Go(func() {
			for one.Context().Err() == nil {
				_ = s.env.Runtime.Sleep(one.Context(), time.Hour)
			}
			cause := context.Cause(one.Context())
			if l.lose(cause); !errors.Is(cause, lock.ErrReleased) {
				_ = l.Release(context.Background())
			}
		})
		s.mu.Lock()
		s.joins = append(s.joins, join)
		s.mu.Unlock()
	}
	return l
}

func (*leases) Token() uint64              { return 0 }
func (l *leases) Lost() context.Context    { return l.lost }
func (l *leases) Valid() bool              { return l.Remaining() > 0 }
func (l *leases) Remaining() time.Duration { return l.least((*lock.Lease).Remaining) }

// ValidUntil implements Lease.
func (l *leases) ValidUntil() (time.Duration, bool) { return l.least((*lock.Lease).ValidUntil), true }

func (l *leases) least(of func(*lock.Lease) time.Duration) time.Duration {
	least := of(l.all[0])
	for _, one := range l.all[1:] {
		least = min(least, of(one))
	}
	return least
}

// Release implements Lease. If it is not known of one lock whether it is free, its error does not
// say that the lease was lost.
func (l *leases) Release(ctx context.Context) error {
	var lost, unknown error
	for _, one := range l.all {
		switch err := one.Release(ctx); {
		case errors.Is(err, lock.ErrLost):
			lost = errors.Join(lost, err)
		default:
			unknown = errors.Join(unknown, err)
		}
	}
	if unknown != nil {
		return unknown
	}
	return lost
}
