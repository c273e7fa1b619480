package models

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// DocLock returns a model of doclock that uses a new Lock object for each acquire.
func DocLock() subjects.Subject {
	return subjects.Subject{
		Name: "doclock", Summary: "doclock e207442: a document with an expiry time by the wall clock, deleted by Unlock",
		Raw: true, LossSignal: true, Promises: docLockPromises,
		Contract: history.Contract{Lease: history.Renewed},
		New:      func(env subject.Env) (subject.Locker, error) { return &docLocker{env: env}, nil },
		Model:    "doclock e207442",
		Breaks:   "mutual-exclusion",
	}
}

// DocLockReused is like DocLock, but each client reuses one Lock object per lock.
func DocLockReused() subjects.Subject {
	s := DocLock()
	s.Name, s.Summary = "doclock-reused", "doclock e207442: one Lock object, locked again after Unlock"
	s.New = func(env subject.Env) (subject.Locker, error) {
		return &docLocker{env: env, cache: map[string]*docLock{}}, nil
	}
	return s
}

// docLockPromises returns only what the library documents: it is a mutex, and Unlock removes the
// lock. The loss channel is closed with no deadline, so LossNotice is not promised. A TTL is
// mentioned, but not what it guarantees.
func docLockPromises(subject.Settings) history.Promises {
	return history.Promises{Release: history.ReleaseProvesGone}
}

// docLocker creates Lock objects, or caches one per lock.
type docLocker struct {
	env   subject.Env
	cache map[string]*docLock // nil if objects are not reused
}

// docLock is a Lock object.
//
//	Lock           Get: mine, not expired                                      held
//	               Get: not found or expired   Put, on the revision read, if any   held
//	               Get: another's              wait, and again
//	while held     Get: mine                   Put, on the revision read       go on
//	               anything else                                               "lost"
//	Unlock         Delete, no revision
type docLock struct {
	env   subject.Env
	name  string
	mu    *subject.Mutex
	actor uint64 // 0 after an Unlock
	held  bool
}

// The library's defaults are a ttl of 30 s, a renewal every 9 s, a poll every 500 ms, and a wait of
// 5 ms beyond the holder's expiry. All are scaled to the ttl of the run.
func (l *docLock) ttl() time.Duration { return l.env.Settings.TTL }

func (l *docLock) renewEvery() time.Duration { return l.ttl() * 9 / 30 }

func (l *docLock) pollEvery() time.Duration { return l.ttl() / 60 }

func (l *docLock) extra() time.Duration { return l.ttl() / 6000 }

// docRecord is the document. Its revision is stored separately.
type docRecord struct {
	Expiry time.Duration `json:"expiry"` // by the wall clock of its writer
	Actor  uint64        `json:"actor"`

	revision lock.Revision // of the last Get or Put
}

// newDocRecord returns a record that has not been read yet. Its expiry is Go's zero time.
func newDocRecord() docRecord { return docRecord{Expiry: math.MinInt64} }

func (l *docLock) expired(d *docRecord) bool { return d.Expiry < l.env.Wall() }

func (l *docLock) leased(d *docRecord, actor uint64) bool {
	return d.Actor == actor && !l.expired(d)
}

// get reads the document into d. If there is none, d is unchanged.
func (l *docLock) get(ctx context.Context, d *docRecord) error {
	ctx, stop := subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
	defer stop()
	r, err := l.env.Store.Get(ctx, l.name)
	if err != nil {
		return err
	}
	d.revision = r.Revision
	return json.Unmarshal(r.Value, d)
}

// put writes d, conditionally if it has a revision.
func (l *docLock) put(ctx context.Context, d *docRecord) error {
	ctx, stop := subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
	defer stop()
	value, err := json.Marshal(d)
	if err != nil {
		return err
	}
	var written lock.Revision
	if d.revision == "" {
		written, err = l.env.Store.Put(ctx, l.name, value)
	} else {
		written, err = l.env.Store.CompareAndSwap(ctx, l.name, d.revision, value)
	}
	if err == nil {
		d.revision = written
	}
	return err
}

// Acquire calls Lock. The library has no TryLock; with o.Try the model gives up instead of waiting.
func (d *docLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	l := d.cache[name]
	if l == nil {
		l = &docLock{env: d.env, name: name, mu: subject.NewMutex(d.env.Runtime)}
		for l.actor == 0 {
			l.actor = d.env.Runtime.Uint64()
		}
		if d.cache != nil {
			d.cache[name] = l
		}
	}
	return l.lock(ctx, o)
}

func (l *docLock) lock(ctx context.Context, o subject.Options) (subject.Lease, error) {
	if err := l.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer l.mu.Unlock()
	if l.held {
		return nil, fmt.Errorf("lock already held by this object: %w", lock.ErrUnavailable)
	}
	d := newDocRecord()
	for {
		err := l.get(ctx, &d)
		missing := errors.Is(err, lock.ErrNotFound)
		if err != nil && !missing {
			return nil, err
		}
		if l.leased(&d, l.actor) {
			return l.acquired(), nil
		}
		if missing || l.expired(&d) {
			d.Actor, d.Expiry = l.actor, l.env.Wall()+l.ttl()
			if err := l.put(ctx, &d); err != nil {
				return nil, err
			}
			return l.acquired(), nil
		}
		if o.Try {
			return nil, &lock.HeldError{Name: l.name}
		}
		if err := l.env.Runtime.Sleep(ctx, min(d.Expiry-l.env.Wall()+l.extra(), l.pollEvery())); err != nil {
			return nil, err
		}
	}
}

// acquired returns a lease and starts its renewal task. Unlock does not stop that task; it exits
// when the document no longer has its actor.
func (l *docLock) acquired() *docLease {
	l.held = true
	lease := &docLease{modelLease: newModelLease(l.env.Runtime), l: l}
	actor := l.actor
	l.env.Runtime.Go(func() { lease.renewLoop(actor) })
	return lease
}

type docLease struct {
	modelLease
	l *docLock
}

func (l *docLease) renewLoop(actor uint64) {
	d := newDocRecord()
	ticker := subject.NewTicker(l.l.env.Runtime, l.l.renewEvery())
	for ticker.Wait(context.Background()) == nil {
		l.l.env.Observe.RenewInvoked(l)
		err := l.l.extend(&d, actor)
		lost := errors.Is(err, lock.ErrLost)
		l.l.env.Observe.RenewReturned(l, err, lost)
		if err != nil {
			l.lose(lock.ErrLost)
			return
		}
	}
}

// extend writes a later expiry, if the document still has the actor.
func (l *docLock) extend(d *docRecord, actor uint64) error {
	err := l.get(context.Background(), d)
	if errors.Is(err, lock.ErrNotFound) || err == nil && !l.leased(d, actor) {
		return lock.ErrLost
	}
	if err != nil {
		return err
	}
	d.Expiry = l.env.Wall() + l.ttl()
	return l.put(context.Background(), d)
}

// Release calls Unlock.
func (l *docLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error { return l.l.unlock(ctx) })
}

func (l *docLock) unlock(ctx context.Context) error {
	if err := l.mu.Lock(ctx); err != nil {
		return err
	}
	defer l.mu.Unlock()
	ctx, stop := subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
	defer stop()
	err := l.env.Store.Remove(ctx, l.name)
	l.actor, l.held = 0, false
	return err
}
