package reference

import (
	"context"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// semaphoreHolders is the number of permits.
const semaphoreHolders = 2

// Semaphore returns the semaphore of package lock as a subject. Each permit is a lock, and a client
// acquires any one of them.
func Semaphore() subjects.Subject {
	s := variant("reference/semaphore", "package lock: a semaphore for two holders (AcquireAny)", semaphoreClaims,
		semaphore{permits: semaphoreHolders}.open)
	s.SharedMode = false
	return s
}

// FairSemaphore returns Semaphore with Config.Fair.
func FairSemaphore() subjects.Subject {
	s := Semaphore()
	s.Name = "reference/semaphore-fair"
	s.Summary = "package lock: a semaphore whose waiters queue for each permit"
	s.New = semaphore{permits: semaphoreHolders, fair: true}.open
	return s
}

// semaphoreClaims returns the claims of the reference lock that hold across permits. Order and hand-off are
// defined only for a lock with one holder.
func semaphoreClaims(s subject.Settings) claims {
	p := referenceClaims(s)
	p.Holders = semaphoreHolders
	p.Tokens = false // each permit has its own sequence
	p.Exact = false
	p.HandOff = 0
	p.HandOffRoundTrips = 0
	p.MaxQuietRoundTrip = 0 // it withdraws from the other permits before it returns
	p.Recovery = 0          // the history does not show external changes to all of its records
	// A permit may be renewed while AcquireAny is still withdrawing from the others, and that
	// renewal is not recorded.
	p.RenewEvery *= 2
	return p
}

type semaphore struct {
	ref     *refLocker
	permits int
	fair    bool
	// leaks is a mutation: a client that is granted a permit tries to acquire another and never
	// releases it.
	leaks bool
}

// open returns a client with the settings of s.
func (s semaphore) open(env subject.Env) (subject.Locker, error) {
	ref, err := setup{fair: s.fair, wrap: asPermit}.newLocker(env)
	s.ref = ref
	return &s, err
}

// Acquire implements Locker.
func (s semaphore) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	permits := lockNames(name, s.permits)
	l, err := acquireAny(ctx, s.ref.client, permits, o.Try, options(o))
	if err != nil {
		return nil, err
	}
	if s.leaks && l.Name() == name {
		_, _ = s.ref.client.TryAcquire(ctx, permits[1])
	}
	return asPermit(refLease{l}), nil
}

// Close implements Closer.
func (s semaphore) Close(ctx context.Context) error { return s.ref.Close(ctx) }

// lockNames returns the names of the n locks that make up the lock called name.
func lockNames(name string, n int) []string {
	names := []string{name}
	for i := 1; i < n; i++ {
		names = append(names, name+string(rune('a'+i)))
	}
	return names
}

// acquireAny calls AcquireAny, which has no form for a try. A wait limit of zero stands in for that.
func acquireAny(ctx context.Context, c *lock.Client, names []string, try bool, opts []lock.Option) (*lock.Lease, error) {
	if try {
		opts = append(opts, lock.WithWaitLimit(0))
	}
	return c.AcquireAny(ctx, names, opts...)
}

// permitLease is the lease of one permit. It hides the token and the data, which belong to the
// permit and not to the semaphore.
type permitLease struct {
	tokenless
	subject.Renewer
	subject.ValidityChecker
}

type tokenless struct{ subject.Lease }

func (tokenless) Token() uint64 { return 0 }

func asPermit(l refLease) subject.Lease { return permitLease{tokenless{l}, l, l} }
