package reference

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// RWLock returns a small read-write lock whose writers can downgrade. Package lock has no downgrade,
// but other libraries do, and the harness's checks of them need a subject of their own.
func RWLock() subjects.Subject {
	return subjects.Subject{
		Name: "rwlock", Summary: "a toy read-write lock with fixed leases and a downgrade", Source: "internal/subjects/reference/rwlock.go",
		SharedMode: true, Downgrades: true, Contract: history.Contract{Lease: history.Fixed}, New: downgradeBug(0).open,
		Promises: func(s subject.Settings) history.Promises {
			p := history.LeasePromises(s.TTL, s.MaxClockDriftPPM)
			p.Release = history.ReleaseProvesGone
			p.Tokens = true
			return p
		}}
}

// A downgradeBug selects a mutant of RWLock.
type downgradeBug int

const (
	downgradeBlind downgradeBug = iota + 1
	downgradeSameToken
	downgradeLetsGo
)

func downgradeMutants() []subjects.Subject {
	return []subjects.Subject{
		mutantOf(RWLock(), "downgrade-blind", "downgrades a lock that another client has taken over", exclusion, downgradeBlind.open),
		mutantOf(RWLock(), "downgrade-same-token", "keeps its write token after a downgrade", tokenOrder, downgradeSameToken.open),
		mutantOf(RWLock(), "downgrade-lets-go", "downgrades by a release and an acquire", tokenOrder, downgradeLetsGo.open),
	}
}

func (bug downgradeBug) open(env subject.Env) (subject.Locker, error) {
	return &rwLock{Env: env, bug: bug}, nil
}

// rwRecord is the whole state of a lock. Each write of a holder has a new id, and is never renewed.
type rwRecord struct {
	Token   uint64
	Holders map[string]rwHolder // by id
}

type rwHolder struct {
	Call   uint64 // the same for all the writes of one acquire or downgrade
	Shared bool
	TTL    time.Duration
}

type rwLock struct {
	subject.Env
	bug  downgradeBug
	seen sync.Map // from the id of a holder to when this client first saw it
}

func (k *rwLock) drift(ttl time.Duration) time.Duration {
	return ttl / 1_000_000 * time.Duration(k.Settings.MaxClockDriftPPM)
}

// update writes the changes of edit to the record, from which it has removed the expired holders. It
// starts again after a conflict.
func (k *rwLock) update(ctx context.Context, name string, edit func(*rwRecord) error) error {
	ctx, stop := subject.WithTimeout(ctx, k.Runtime, k.Settings.TTL/2)
	defer stop()
	for ctx.Err() == nil {
		r := rwRecord{Holders: map[string]rwHolder{}}
		stored, err := k.Store.Get(ctx, name)
		if err == nil {
			err = json.Unmarshal(stored.Value, &r)
		}
		if err != nil && !errors.Is(err, lock.ErrNotFound) {
			return errors.New(err.Error()) // an earlier write may have been applied
		}
		now := k.Runtime.Now()
		maps.DeleteFunc(r.Holders, func(id string, h rwHolder) bool {
			since, _ := k.seen.LoadOrStore(id, now)
			return now >= since.(time.Duration)+h.TTL+k.drift(h.TTL)
		})
		if err := edit(&r); err != nil {
			return err
		}
		value, _ := json.Marshal(r) // these types cannot fail
		if _, err = k.Store.CompareAndSwap(ctx, name, stored.Revision, value); err == nil {
			return nil
		} else if !errors.Is(err, lock.ErrConflict) {
			return errors.New(err.Error())
		}
	}
	return lock.CauseOf(ctx)
}

// grant adds a holder to the record, unless admit returns an error or others exclude it.
func (k *rwLock) grant(ctx context.Context, name string, shared bool, admit func(*rwRecord) error) (subject.Lease, error) {
	l := &rwLease{k: k, name: name}
	own := rwHolder{Call: k.Runtime.Uint64(), Shared: shared, TTL: k.Settings.TTL}
	err := k.update(ctx, name, func(r *rwRecord) error {
		maps.DeleteFunc(r.Holders, func(_ string, h rwHolder) bool { return h == own }) // a duplicate has caused the conflict
		if err := admit(r); err != nil {
			return err
		}
		for _, h := range r.Holders {
			if !shared || !h.Shared {
				return &lock.HeldError{Name: name}
			}
		}
		r.Token++
		l.token = r.Token
		l.id = fmt.Sprintf("%016x", k.Runtime.Uint64())
		l.until = k.Runtime.Now() + own.TTL - k.drift(own.TTL)
		r.Holders[l.id] = own
		return nil
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Acquire implements Locker.
func (k *rwLock) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	for {
		l, err := k.grant(ctx, name, o.Shared, func(*rwRecord) error { return nil })
		if o.Try || !errors.Is(err, lock.ErrHeld) {
			return l, err
		}
		if k.Runtime.Sleep(ctx, k.Settings.PollEvery) != nil {
			return nil, lock.CauseOf(ctx)
		}
	}
}

type rwLease struct {
	k        *rwLock
	name, id string
	token    uint64
	until    time.Duration
}

func (l *rwLease) Token() uint64                     { return l.token }
func (l *rwLease) ValidUntil() (time.Duration, bool) { return l.until, true }
func (l *rwLease) Lost() context.Context             { return context.Background() }

// Release implements Lease.
func (l *rwLease) Release(ctx context.Context) error {
	return l.k.update(ctx, l.name, func(r *rwRecord) error {
		delete(r.Holders, l.id)
		return nil
	})
}

// Downgrade implements Downgrader. One write replaces the writer with a reader.
func (l *rwLease) Downgrade(ctx context.Context) (subject.Lease, error) {
	k := l.k
	if k.bug == downgradeLetsGo {
		if err := l.Release(ctx); err != nil {
			return nil, err
		}
		return k.Acquire(ctx, l.name, subject.Options{Shared: true})
	}
	return k.grant(ctx, l.name, true, func(r *rwRecord) error {
		if _, held := r.Holders[l.id]; !held && k.bug != downgradeBlind {
			return errors.New("the lease has been taken over, or the downgrade was applied twice")
		}
		clear(r.Holders)
		if k.bug == downgradeSameToken {
			r.Token--
		}
		return nil
	})
}
