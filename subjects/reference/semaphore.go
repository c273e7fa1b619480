package reference

import (
	"context"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// semaphoreHolders is how many clients can hold the semaphore at once.
const semaphoreHolders = 2

// Semaphore returns the semaphore of package lock as a subject: a client that acquires the lock
// acquires any of several locks, its places.
func Semaphore() subjects.Subject {
	return subjects.Subject{
		Name: "reference/semaphore", Summary: "package lock: a semaphore for two holders (AcquireAny)", Source: "lock/",
		Promises: semaphorePromises, Preemptible: true,
		New: func(env subjects.Env) (subjects.Locker, error) { return newSemaphore(env) },
	}
}

// semaphorePromises are those of the reference that do not depend on the place. Each place has
// tokens of its own.
func semaphorePromises(s subjects.Settings) history.Promises {
	p := referencePromises(s)
	p.Holders, p.Tokens, p.Exact = semaphoreHolders, false, false
	p.HandOff, p.FairAfter, p.Requests = 0, 0, history.RequestBudget{}
	// A place is renewed while AcquireAny still gives up the others, and such a renewal is not recorded.
	p.RenewEvery *= 2
	return p
}

type semaphore struct {
	env    subjects.Env
	ref    *refLocker
	places int
	// forgets makes a mutant: a client that is granted a place tries to acquire another one, and
	// never releases it.
	forgets bool
}

func newSemaphore(env subjects.Env) (*semaphore, error) {
	ref, err := newReference(env, env.Store, env.Runtime, place)
	return &semaphore{env: env, ref: ref, places: semaphoreHolders}, err
}

// Acquire implements Locker.
func (s *semaphore) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	places := parts(name, s.places)
	l, err := s.ref.client.AcquireAny(ctx, places, waiting(o, s.env.Settings)...)
	if err != nil {
		return nil, err
	}
	if s.forgets && l.Name() == name {
		_, _ = s.ref.client.TryAcquire(ctx, places[1])
	}
	return place(refLease{l}), nil
}

// Close implements Closer.
func (s *semaphore) Close(ctx context.Context) error { return s.ref.Close(ctx) }

// parts returns the names of n locks that only those use who acquire the lock called name.
func parts(name string, n int) []string {
	names := []string{name}
	for i := 1; i < n; i++ {
		names = append(names, name+string(rune('a'+i)))
	}
	return names
}

// waiting returns the options of a call that cannot try: it waits for as long as a request may take.
func waiting(o subjects.Options, s subjects.Settings) []lock.AcquireOption {
	if o.Try {
		o.WaitLimit = s.RequestTimeout
	}
	return options(o)
}

// placeLease is a lease of one place. It says nothing of what belongs to the place and not to the
// semaphore: the token and the data.
type placeLease struct {
	tokenless
	subjects.Renewer
	subjects.ValidityChecker
}

type tokenless struct{ subjects.Lease }

func (tokenless) Token() uint64 { return 0 }

func place(l refLease) subjects.Lease { return placeLease{tokenless{l}, l, l} }
