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
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// LockGate2020 is a model of the protocol of lockgate as it was first published.
func LockGate2020() subjects.Subject {
	return lockGate("lockgate-2020", "lockgate 32bcf5a, of 2020: an annotation with an expiry time by the wall clock",
		"32bcf5a", "silent on clocks and pauses", gateTimes{poll: 1})
}

// LockGate is a model of lockgate at an untagged commit, for callers that set AcquirerId and so queue.
func LockGate() subjects.Subject {
	return lockGate("lockgate", "lockgate a030172: an annotation with a queue, for callers that set the optional AcquirerId",
		"a030172", "modelled with the optional AcquirerId, which the last tag, v0.1.1, does not have", gateTimes{poll: 2, retry: 1, queue: true})
}

func lockGate(name, summary, revision, remark string, times gateTimes) subjects.Subject {
	return subjects.Subject{
		Name: name, Summary: summary,
		Source:     "a model of the protocol of lockgate at " + revision + ", from its description; not the library itself",
		Documented: "commit " + revision + ": shared and exclusive locks, and a callback for a lost lease; " + remark,
		Breaks:     "mutual-exclusion", SharedMode: true, Promises: lockGatePromises,
		New: func(env subjects.Env) (subjects.Locker, error) { return &gateLocker{env: env, gateTimes: times}, nil },
	}
}

// lockGatePromises is what the description of the library says and no more: shared and exclusive
// locks, which Release ends. It does not mention that there are leases.
func lockGatePromises(subjects.Settings) history.Promises {
	return history.Promises{Release: history.ReleaseProvesGone}
}

// gateTimes is what differs between the versions. Times are in seconds of the library, of which
// a lease has ten: they are scaled to the ttl of the run, and so is the rounding to whole seconds.
type gateTimes struct {
	poll  int64
	retry int64 // after a conflict
	queue bool
}

const (
	gateLease = 10
	gateRenew = 3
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
	env subjects.Env
	gateTimes
}

// gateRecord is the annotation. An empty ID means that there is none.
type gateRecord struct {
	ID       string        `json:"id,omitempty"`
	ExpireAt time.Duration `json:"expire_at,omitempty"` // wall clock, in whole seconds
	Shared   bool          `json:"shared,omitempty"`
	Holders  int           `json:"holders,omitempty"`
	Queue    []gateMember  `json:"queue,omitempty"`
}

// gateMember is who waits. Its times are of its own wall clock.
type gateMember struct {
	ID         string        `json:"id"`
	EnqueuedAt time.Duration `json:"enqueued_at"`
	ExpireAt   time.Duration `json:"expire_at"`
}

var (
	errGateNone  = fmt.Errorf("no lease found: %w", lock.ErrLost)
	errGateTaken = fmt.Errorf("already leased: %w", lock.ErrLost)
)

func (g *gateLocker) seconds(n int64) time.Duration {
	return time.Duration(n) * g.env.Settings.TTL / gateLease
}

// now returns the wall clock, rounded down to whole seconds.
func (g *gateLocker) now() time.Duration {
	wall, second := g.env.Wall(), g.seconds(1)
	return wall - (wall%second+second)%second
}

// expiry is the end of a lease that begins or is renewed now.
func (g *gateLocker) expiry() time.Duration { return g.now() + g.seconds(gateLease) }

func (g *gateLocker) over(expireAt time.Duration) bool { return g.env.Wall() > expireAt }

func (g *gateLocker) get(ctx context.Context, name string) (r gateRecord, at lock.Revision, err error) {
	ctx, stop := subjects.WithTimeout(ctx, g.env.Runtime, g.env.Settings.RequestTimeout)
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
	ctx, stop := subjects.WithTimeout(ctx, g.env.Runtime, g.env.Settings.RequestTimeout)
	defer stop()
	value, err := json.Marshal(r)
	if err == nil {
		_, err = g.env.Store.CompareAndSwap(ctx, name, at, value)
	}
	return err
}

// change applies f to the record if it has the given id, again after each conflict.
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

// Acquire is the library's. Its caller names itself in the queue if there is one.
func (g *gateLocker) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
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
	expired := r.ID != "" && g.over(r.ExpireAt)
	switch {
	case expired && g.queue:
		return g.takeOver(ctx, name, me, r.ID)
	case r.ID == "" || expired:
		r = gateRecord{ID: randomID(g.env.Runtime), ExpireAt: g.expiry(), Shared: shared, Holders: 1}
	case shared && r.Shared:
		r.Holders++
		r.ExpireAt = g.expiry()
	case g.queue:
		return "", notLost(g.change(ctx, name, r.ID, func(r *gateRecord) { g.enqueue(r, me) }))
	default:
		return "", nil
	}
	return r.ID, g.put(ctx, name, r, at)
}

// notLost drops the error of a change that came too late: then the caller waits, and tries again.
func notLost(err error) error {
	if errors.Is(err, lock.ErrLost) {
		return nil
	}
	return err
}

// takeOver replaces an expired lease if it is the caller's turn. As described, the new lease keeps
// the mode of the old one, and what an attempt granted that met a conflict is still returned if the
// next one does not grant the lock.
func (g *gateLocker) takeOver(ctx context.Context, name, me, old string) (id string, err error) {
	err = g.change(ctx, name, old, func(r *gateRecord) {
		g.dropExpired(r)
		first := len(r.Queue) == 0 || me == slices.MinFunc(r.Queue, func(a, b gateMember) int {
			return cmp.Compare(a.EnqueuedAt, b.EnqueuedAt)
		}).ID
		if !first {
			g.enqueue(r, me)
			return
		}
		r.Queue = slices.DeleteFunc(r.Queue, func(m gateMember) bool { return m.ID == me })
		id = randomID(g.env.Runtime)
		r.ID, r.ExpireAt, r.Holders = id, g.expiry(), 1
	})
	if err != nil {
		return "", notLost(err)
	}
	return id, nil
}

func (g *gateLocker) dropExpired(r *gateRecord) {
	r.Queue = slices.DeleteFunc(r.Queue, func(m gateMember) bool { return g.over(m.ExpireAt) })
}

// enqueue adds the caller to the queue, or refreshes its entry.
func (g *gateLocker) enqueue(r *gateRecord, me string) {
	for i := range r.Queue {
		if r.Queue[i].ID == me {
			r.Queue[i].ExpireAt = g.expiry()
			return
		}
	}
	r.Queue = append(r.Queue, gateMember{ID: me, EnqueuedAt: g.now(), ExpireAt: g.expiry()})
}

func (g *gateLocker) lease(name, id string) subjects.Lease {
	l := &gateLeaseHeld{modelLease: newModelLease(g.env.Runtime), g: g, name: name, id: id}
	l.renew(l.keep)
	return l
}

type gateLeaseHeld struct {
	modelLease
	g    *gateLocker
	name string
	id   string // shared by all who hold the lock in shared mode
}

func (l *gateLeaseHeld) keep() {
	every := l.g.seconds(gateRenew)
	ticker := subjects.NewTicker(l.g.env.Runtime, every)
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

func (l *gateLeaseHeld) Release(ctx context.Context) error {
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
