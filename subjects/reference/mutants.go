package reference

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Mutants returns variants of the reference lock with one broken rule each: some are
// broken inside the lock (lock/mutant.go), some by the clock or store that they get.
func Mutants() []subjects.Subject {
	inside := func(name, summary, breaks string) subjects.Subject {
		return mutant(name, summary, breaks, func(env subjects.Env) (subjects.Locker, error) {
			return newReference(env, env.Store, mutate(env.Runtime, name), plain)
		})
	}
	clocked := func(name, summary string, now func(subjects.Env) func() time.Duration) subjects.Subject {
		return mutant(name, summary, "mutual-exclusion", func(env subjects.Env) (subjects.Locker, error) {
			clock := now(env)
			rt := otherClock{env.Runtime, clock}
			return newReference(env, env.Store, rt, func(l refLease) subjects.Lease {
				return clockedLease{l, env.Runtime, &clock}
			})
		})
	}
	stored := func(name, summary, breaks string, when func(next record) bool) subjects.Subject {
		s := mutant(name, summary, breaks, func(env subjects.Env) (subjects.Locker, error) {
			return newReference(env, blindStore(env.Store, when), env.Runtime, plain)
		})
		s.Raw = true
		return s
	}
	forgetful := mutant("data-remembered", "tells a holder what its client stored last, and not what others have", "data-kept", func(env subjects.Env) (subjects.Locker, error) {
		memory := &remembered{data: map[string][]byte{}}
		return newReference(env, env.Store, env.Runtime, func(l refLease) subjects.Lease { return rememberingLease{l, memory} })
	})
	sessions := mutant("session-not-ended", "takes over from a session that it has not ended", "mutual-exclusion", func(env subjects.Env) (subjects.Locker, error) {
		return newReference(env, env.Store, mutate(env.Runtime, "session-not-ended"), plain, withSessions)
	})
	sessions.Promises = sessionPromises
	return append(append(semaphores(), downgrades()...), unsorted(),
		sessions, forgetful,
		inside("lease-from-reply", "counts its lease from the reply instead of the request", "mutual-exclusion"),
		inside("no-local-end", "believes in its lease until the store says otherwise", "mutual-exclusion"),
		inside("no-drift-margin", "assumes that all clocks run at the same rate", "mutual-exclusion"),
		inside("early-takeover", "takes over after half a lease", "mutual-exclusion"),
		inside("beat-ignored", "does not notice that a holder renews", "mutual-exclusion"),
		inside("token-not-raised", "takes over with the old token", "token-order"),
		inside("reader-token-not-raised", "reads with the token of the writer before it", "token-order"),
		inside("reader-joins-writer", "reads while another client writes", "mutual-exclusion"),
		inside("writer-joins-readers", "writes while others read", "mutual-exclusion"),
		inside("successor-from-notice", "counts a lease that it was handed from when it learns of it", "mutual-exclusion"),
		inside("successor-token-not-raised", "hands the lock on with its own token", "token-order"),
		inside("successor-joins-readers", "hands the lock to a writer while others read", "mutual-exclusion"),
		inside("queue-ignored", "tries to take a free lock although others came first", "fairness"),
		inside("reader-passes-writer", "lets readers in while a writer waits", "fairness"),
		inside("unanswered-is-failure", "treats a lost reply as a failure", "lock-linearizability"),
		inside("unanswered-is-success", "treats a lost reply as a success", "mutual-exclusion"),
		inside("heartbeat-not-joined", "releases while its heartbeat is still running", "lock-linearizability"),
		clocked("wall-clock", "measures leases with the wall clock",
			func(env subjects.Env) func() time.Duration { return env.Wall }),
		clocked("clock-stops-in-suspend", "measures leases with a clock that stops during suspend",
			func(env subjects.Env) func() time.Duration { return env.Monotonic }),
		stored("takeover-blind", "takes over even if the record has changed", "mutual-exclusion",
			func(next record) bool { return len(next.Holders) > 0 && next.Holders[0].Beat == 0 }),
		stored("renew-blind", "renews even if the record has changed", "mutual-exclusion",
			func(next record) bool { return len(next.Holders) > 0 && next.Holders[0].Beat > 0 }),
		stored("release-blind", "releases even if another client holds the lock", "mutual-exclusion",
			func(next record) bool { return len(next.Holders) == 0 }),
	)
}

// semaphores are those with a broken rule.
func semaphores() []subjects.Subject {
	broken := func(name, summary, breaks string, change func(*semaphore)) subjects.Subject {
		s := mutant(name, summary, breaks, func(env subjects.Env) (subjects.Locker, error) {
			l, err := newSemaphore(env)
			if err == nil {
				change(l)
			}
			return l, err
		})
		s.Promises, s.SharedMode = semaphorePromises, false
		return s
	}
	return []subjects.Subject{
		broken("place-too-many", "a semaphore that lets in one client too many", "mutual-exclusion",
			func(s *semaphore) { s.places++ }),
		broken("place-forgotten", "a semaphore whose clients forget a second place that they were granted", "progress",
			func(s *semaphore) { s.forgets = true }),
	}
}

// downgrades are those with a broken rule.
func downgrades() []subjects.Subject {
	inside := func(name, summary, breaks string) subjects.Subject {
		return mutant(name, summary, breaks, func(env subjects.Env) (subjects.Locker, error) { return newDowngrade(env, mutate(env.Runtime, name)) })
	}
	return []subjects.Subject{
		inside("downgrade-blind", "downgrades a lock that another client has taken over", "mutual-exclusion"),
		inside("downgrade-same-token", "reads on with the token of its writes", "token-order"),
		mutant("downgrade-lets-go", "downgrades by a release and an acquire", "token-order", func(env subjects.Env) (subjects.Locker, error) {
			var r *refLocker
			r, err := newReference(env, env.Store, env.Runtime, func(l refLease) subjects.Lease { return lettingGo{l, r} })
			return r, err
		}),
	}
}

type lettingGo struct {
	refLease
	locker *refLocker
}

func (l lettingGo) Downgrade(ctx context.Context) (subjects.Lease, error) {
	if err := l.Release(ctx); err != nil {
		return nil, err
	}
	return l.locker.Acquire(ctx, l.l.Name(), subjects.Options{Shared: true})
}

// unsorted acquires two locks in the order in which it is asked for them.
func unsorted() subjects.Subject {
	s := mutant("several-not-sorted", "acquires several locks in any order", "progress", func(env subjects.Env) (subjects.Locker, error) {
		return newSeveral(env, mutate(env.Runtime, "several-not-sorted"))
	})
	s.Promises = severalPromises
	return s
}

func mutant(name, summary, breaks string, build func(subjects.Env) (subjects.Locker, error)) subjects.Subject {
	return subjects.Subject{
		Name: name, Summary: "mutant: " + summary, Source: "lock/, with one rule broken",
		Mutant: true, Breaks: breaks, Promises: referencePromises, Preemptible: true, SharedMode: true, New: build,
	}
}

// mutate returns a runtime that makes package lock break the rule called mutation. The
// lock recognizes it by its method LockMutation.
func mutate(rt lock.Runtime, mutation string) lock.Runtime {
	m := mutatingRuntime{rt, mutation}
	if t, ok := rt.(timeouter); ok {
		return mutatingTimeouter{m, t}
	}
	return m
}

type mutatingRuntime struct {
	lock.Runtime
	mutation string
}

func (r mutatingRuntime) LockMutation() string { return r.mutation }

// mutatingTimeouter keeps the optional method of the wrapped runtime.
type mutatingTimeouter struct {
	mutatingRuntime
	timeouter
}

// timeouter is the optional part of a lock.Runtime.
type timeouter interface {
	WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
}

// otherClock is a runtime with a different clock.
type otherClock struct {
	lock.Runtime
	now func() time.Duration
}

func (c otherClock) Now() time.Duration { return c.now() }

// clockedLease converts the end of a lease from the other clock to the runtime's own, on
// which ValidUntil is defined.
type clockedLease struct {
	refLease
	runtime lock.Runtime
	other   *func() time.Duration
}

func (l clockedLease) ValidUntil() (time.Duration, bool) {
	until, _ := l.refLease.ValidUntil()
	return l.runtime.Now() + until - (*l.other)(), true
}

// remembered is the data that the leases of one client have stored, by lock.
type remembered struct {
	mu   sync.Mutex
	data map[string][]byte
}

// rememberingLease trusts the client's memory more than the record.
type rememberingLease struct {
	refLease
	memory *remembered
}

func (l rememberingLease) Data() []byte {
	l.memory.mu.Lock()
	defer l.memory.mu.Unlock()
	if data, ok := l.memory.data[l.l.Name()]; ok {
		return data
	}
	return l.refLease.Data()
}

func (l rememberingLease) SetData(data []byte) {
	l.memory.mu.Lock()
	l.memory.data[l.l.Name()] = data
	l.memory.mu.Unlock()
	l.refLease.SetData(data)
}

// record is what the store mutants need to know of a lock record.
type record struct {
	Holders []struct {
		Beat uint64 `json:"beat"`
	} `json:"holders"`
}

// blind turns a compare-and-swap into an unconditional write if when returns true.
type blind struct {
	subjects.RawStore
	when func(next record) bool
}

type blindWatcher struct {
	blind
	lock.Watcher
}

func blindStore(store subjects.RawStore, when func(next record) bool) lock.Store {
	b := blind{store, when}
	if w, ok := store.(lock.Watcher); ok {
		return blindWatcher{b, w}
	}
	return b
}

func (b blind) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(b.RawStore) }

func (b blind) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	var next record
	if err := json.Unmarshal(value, &next); err == nil && old != "" && b.when(next) {
		return b.Put(ctx, key, value)
	}
	return b.RawStore.CompareAndSwap(ctx, key, old, value)
}
