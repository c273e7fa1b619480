package models

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// LockGate2020 returns a model of lockgate as first published.
func LockGate2020() subjects.Subject {
	return lockGate("lockgate-2020", "lockgate 32bcf5a, of 2020: an annotation with an expiry time by the wall clock",
		"32bcf5a", gateVersion{poll: 1})
}

// LockGate returns a model of lockgate at an untagged commit, for callers that set AcquirerId and
// therefore queue.
func LockGate() subjects.Subject {
	return lockGate("lockgate", "lockgate a030172: an annotation with a queue, for callers that set the optional AcquirerId",
		"a030172", gateVersion{poll: 2, retry: 1, queue: true})
}

func lockGate(name, summary, revision string, times gateVersion) subjects.Subject {
	return subjects.Subject{
		Name: name, Summary: summary,
		SharedMode: true, LossSignal: true, Promises: lockGatePromises,
		Contract: history.Contract{Lease: history.Renewed},
		New:      func(env subject.Env) (subject.Locker, error) { return &gateLocker{env: env, gateVersion: times}, nil },
		Model:    "lockgate " + revision,
		Breaks:   "mutual-exclusion",
	}
}

// lockGatePromises returns only what the library documents: shared and exclusive locks that end
// with Release. It does not mention leases.
func lockGatePromises(subject.Settings) history.Promises {
	return history.Promises{Release: history.ReleaseProvesGone}
}

// gateVersion holds what differs between the versions. Times are in the library's seconds, ten to a
// lease. They are scaled to the ttl of the run, as is the rounding to whole seconds.
type gateVersion struct {
	poll  int64
	retry int64 // after a conflict
	queue bool
}

const (
	gateLeaseSeconds = 10
	gateRenewSeconds = 3
)

// gateLocker performs Acquire and Release step by step. All writes are compare-and-swap: the
// revision is that of the object with the annotation. Here, each lock has an object of its own.
//
//	Acquire        Get: no record              write a new one                        held
//	               Get: both shared            one more holder, later expiry          held, same id
//	               Get: expired                take over                              held
//	               Get: held                   wait, and again
//	while held     Get: my id                  later expiry
//	               Get: no record, other id                                           "lost"
//	Release        Get: my id                  one holder less; if none is left, no record
type gateLocker struct {
	env subject.Env
	gateVersion
}

// gateRecord is the annotation. An empty ID means that there is none.
type gateRecord struct {
	ID       string        `json:"id,omitempty"`
	ExpireAt time.Duration `json:"expire_at,omitempty"` // wall clock, in whole seconds
	Shared   bool          `json:"shared,omitempty"`
	Holders  int           `json:"holders,omitempty"`
	Queue    []gateWaiter  `json:"queue,omitempty"`
}

// gateWaiter is a queue entry. Its times are from the waiter's wall clock.
type gateWaiter struct {
	ID         string        `json:"id"`
	EnqueuedAt time.Duration `json:"enqueued_at"`
	ExpireAt   time.Duration `json:"expire_at"`
}

var (
	errGateNone  = fmt.Errorf("no lease found: %w", lock.ErrLost)
	errGateTaken = fmt.Errorf("already leased: %w", lock.ErrLost)
)

func (g *gateLocker) seconds(n int64) time.Duration {
	return time.Duration(n) * g.env.Settings.TTL / gateLeaseSeconds
}

// now returns the wall clock, rounded down to whole seconds.
func (g *gateLocker) now() time.Duration {
	wall, second := g.env.Wall(), g.seconds(1)
	return wall - (wall%second+second)%second
}

// expiry is the end of a lease that begins or is renewed now.
func (g *gateLocker) expiry() time.Duration { return g.now() + g.seconds(gateLeaseSeconds) }

func (g *gateLocker) expired(expireAt time.Duration) bool { return g.env.Wall() > expireAt }

func (g *gateLocker) get(ctx context.Context, name string) (r gateRecord, at lock.Revision, err error) {
	ctx, stop := subject.WithTimeout(ctx, g.env.Runtime, g.env.Settings.RequestTimeout)
	defer stop()
	stored, err := g.env.Store.Get(ctx, name)
	if errors.Is(err, lock.ErrNotFound) {
		return r, "", nil
	}
	if err == nil {
		err = json.Unmarshal(stored.Value, &r)
	}
	return r, stored.Revision, err
}

func (g *gateLocker) put(ctx context.Context, name string, r gateRecord, at lock.Revision) error {
	ctx, stop := subject.WithTimeout(ctx, g.env.Runtime, g.env.Settings.RequestTimeout)
	defer stop()
	value, err := json.Marshal(r)
	if err == nil {
		_, err = g.env.Store.CompareAndSwap(ctx, name, at, value)
	}
	return err
}

// change applies f to the record if it has the given id, retrying on conflict.
func (g *gateLocker) change(ctx context.Context, name, id string, f func(*gateRecord)) error {
	for {
		r, at, err := g.get(ctx, name)
		switch {
		case err != nil:
			return err
		case r.ID == "":
			return errGateNone
		case r.ID != id:
			return errGateTaken
		}
		f(&r)
		if err := g.put(ctx, name, r, at); !errors.Is(err, lock.ErrConflict) {
			return err
		}
		if err := g.env.Runtime.Sleep(ctx, g.seconds(g.retry)); err != nil {
			return err
		}
	}
}

// Acquire models the library's Acquire. The caller sets AcquirerId if the version has a queue.
func (g *gateLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	me := randomID(g.env.Runtime)
	for {
		id, err := g.try(ctx, name, me, o.Shared)
		pause := g.poll
		switch {
		case errors.Is(err, lock.ErrConflict):
			pause = g.retry
		case err != nil:
			return nil, err
		case id != "":
			return g.lease(name, id), nil
		case o.Try:
			return nil, &lock.HeldError{Name: name}
		}
		if err := g.env.Runtime.Sleep(ctx, g.seconds(pause)); err != nil {
			return nil, err
		}
	}
}

// try returns the id of the lease that was granted, or "" if the caller has to wait.
func (g *gateLocker) try(ctx context.Context, name, me string, shared bool) (id string, err error) {
	r, at, err := g.get(ctx, name)
	if err != nil {
		return "", err
	}
	expired := r.ID != "" && g.expired(r.ExpireAt)
	switch {
	case expired && g.queue:
		return g.takeOver(ctx, name, me, r.ID)
	case r.ID == "" || expired:
		r = gateRecord{ID: randomID(g.env.Runtime), ExpireAt: g.expiry(), Shared: shared, Holders: 1}
	case shared && r.Shared:
		r.Holders++
		r.ExpireAt = g.expiry()
	case g.queue:
		return "", ignoreLost(g.change(ctx, name, r.ID, func(r *gateRecord) { g.enqueue(r, me) }))
	default:
		return "", nil
	}
	return r.ID, g.put(ctx, name, r, at)
}

// ignoreLost drops lock.ErrLost: the lease changed in the meantime, so the caller waits and
// retries.
func ignoreLost(err error) error {
	if errors.Is(err, lock.ErrLost) {
		return nil
	}
	return err
}

// takeOver replaces an expired lease if it is the caller's turn. As in the library, the new lease
// keeps the mode of the old one, and the ID from an attempt that hit a conflict is returned even if
// the retry does not grant the lock.
func (g *gateLocker) takeOver(ctx context.Context, name, me, old string) (id string, err error) {
	err = g.change(ctx, name, old, func(r *gateRecord) {
		g.dropExpired(r)
		first := len(r.Queue) == 0 || me == slices.MinFunc(r.Queue, func(a, b gateWaiter) int {
			return cmp.Compare(a.EnqueuedAt, b.EnqueuedAt)
		}).ID
		if !first {
			g.enqueue(r, me)
			return
		}
		r.Queue = slices.DeleteFunc(r.Queue, func(m gateWaiter) bool { return m.ID == me })
		id = randomID(g.env.Runtime)
		r.ID, r.ExpireAt, r.Holders = id, g.expiry(), 1
	})
	if err != nil {
		return "", ignoreLost(err)
	}
	return id, nil
}

func (g *gateLocker) dropExpired(r *gateRecord) {
	r.Queue = slices.DeleteFunc(r.Queue, func(m gateWaiter) bool { return g.expired(m.ExpireAt) })
}

// enqueue adds the caller to the queue, or refreshes its entry.
func (g *gateLocker) enqueue(r *gateRecord, me string) {
	for i := range r.Queue {
		if r.Queue[i].ID == me {
			r.Queue[i].ExpireAt = g.expiry()
			return
		}
	}
	r.Queue = append(r.Queue, gateWaiter{ID: me, EnqueuedAt: g.now(), ExpireAt: g.expiry()})
}

func (g *gateLocker) lease(name, id string) subject.Lease {
	l := &gateLease{modelLease: newModelLease(g.env.Runtime), g: g, name: name, id: id}
	l.startRenewal(l.renewLoop)
	return l
}

type gateLease struct {
	modelLease
	g    *gateLocker
	name string
	id   string // common to all shared holders
}

func (l *gateLease) renewLoop() {
	every := l.g.seconds(gateRenewSeconds)
	ticker := subject.NewTicker(l.g.env.Runtime, every)
	renewed := l.g.env.Monotonic() - every // when the last renewal finished
	for ticker.Wait(l.work) == nil {
		if l.g.queue && l.g.env.Monotonic()-renewed < every {
			continue
		}
		l.g.env.Observe.RenewInvoked(l)
		// A release waits for a renewal, and does not cancel it.
		err := l.g.change(context.WithoutCancel(l.work), l.name, l.id, func(r *gateRecord) { r.ExpireAt = l.g.expiry() })
		lost := errors.Is(err, lock.ErrLost)
		l.g.env.Observe.RenewReturned(l, err, lost)
		if lost {
			l.lose(err)
			return
		}
		if err == nil {
			renewed = l.g.env.Monotonic()
		}
	}
}

func (l *gateLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error {
		return l.g.change(ctx, l.name, l.id, func(r *gateRecord) {
			r.Holders--
			l.g.dropExpired(r)
			switch {
			case r.Holders > 0:
			case len(r.Queue) == 0:
				*r = gateRecord{}
			default:
				r.ExpireAt = l.g.now() - l.g.seconds(1)
			}
		})
	})
}
