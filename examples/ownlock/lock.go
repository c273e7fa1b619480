// Package ownlock shows a user's lock in its own module. The record holds a wall-clock expiry
// time, which the holder renews and after which others take over. lock_test.go tests it.
package ownlock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Spec describes the lock to locktest.
func Spec() subject.Spec {
	return subject.Spec{
		Name: "ownlock", LossSignal: true, Contract: subject.Contract{Lease: subject.Renewed},
		// A lease excludes others for its ttl minus the clock skew, which is zero without
		// clock faults.
		Promises: func(s subject.Settings) subject.Promises {
			return subject.Promises{ShortestLease: s.TTL - s.RequestTimeout, Release: subject.ReleaseProvesGone, EndIsFinal: true}
		},
		New: func(env subject.Env) (subject.Locker, error) { return locker{env}, nil },
	}
}

// record says who holds the lock until when, by the wall clock.
type record struct {
	Owner string        `json:"owner"`
	Until time.Duration `json:"until"`
}

type locker struct{ env subject.Env }

// Acquire writes a new record if there is none or it has expired.
func (l locker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	for {
		old, free, err := l.read(ctx, name)
		if err == nil && free {
			var held *lease
			if held, err = l.take(ctx, name, old); err == nil {
				l.env.Runtime.Go(held.renewLoop)
				return held, nil
			}
		}
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case o.Try && err != nil:
			return nil, err
		case o.Try:
			return nil, &lock.HeldError{Name: name}
		}
		if err := l.env.Runtime.Sleep(ctx, l.env.Settings.PollEvery); err != nil {
			return nil, err
		}
	}
}

func (l locker) read(ctx context.Context, name string) (rev lock.Revision, free bool, err error) {
	ctx, stop := subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
	defer stop()
	rec, err := l.env.Store.Get(ctx, name)
	if errors.Is(err, lock.ErrNotFound) {
		return "", true, nil
	}
	if err != nil {
		return "", false, err
	}
	var r record
	err = json.Unmarshal(rec.Value, &r)
	return rec.Revision, l.env.Wall() >= r.Until, err
}

func (l locker) take(ctx context.Context, name string, old lock.Revision) (*lease, error) {
	rev, end, err := l.write(ctx, name, old)
	if err != nil {
		return nil, err
	}
	h := &lease{l: l, name: name, mu: subject.NewMutex(l.env.Runtime), rev: rev}
	h.end.Store(int64(end))
	h.lost, h.lose = context.WithCancelCause(context.Background())
	return h, nil
}

// write writes the record with a new expiry time. The holder considers its lease
// valid for a request timeout less, because the write may have taken that long.
func (l locker) write(ctx context.Context, name string, old lock.Revision) (rev lock.Revision, end time.Duration, err error) {
	ctx, stop := subject.WithTimeout(ctx, l.env.Runtime, l.env.Settings.RequestTimeout)
	defer stop()
	end = l.env.Runtime.Now() + l.env.Settings.TTL - l.env.Settings.RequestTimeout
	value, err := json.Marshal(record{l.env.Owner, l.env.Wall() + l.env.Settings.TTL})
	if err != nil {
		return "", 0, err
	}
	rev, err = l.env.Store.CompareAndSwap(ctx, name, old, value)
	return rev, end, err
}

type lease struct {
	l    locker
	name string
	end  atomic.Int64 // on the runtime's clock
	lost context.Context
	lose context.CancelCauseFunc

	// mu is held while the record is written, so that a release waits for a renewal
	// and removes the revision that it wrote.
	mu      *subject.Mutex
	rev     lock.Revision
	inDoubt bool // a renewal got no response, so rev may be stale
}

func (h *lease) Token() uint64                     { return 0 }
func (h *lease) ValidUntil() (time.Duration, bool) { return time.Duration(h.end.Load()), true }
func (h *lease) Lost() context.Context             { return h.lost }

// renewLoop renews the lease until it is released or over.
func (h *lease) renewLoop() {
	env := h.l.env
	ticker := subject.NewTicker(env.Runtime, env.Settings.RenewEvery)
	for ticker.Wait(h.lost) == nil {
		env.Observe.RenewInvoked(h)
		err := h.renew()
		env.Observe.RenewReturned(h, err, errors.Is(err, lock.ErrLost))
		if until, _ := h.ValidUntil(); errors.Is(err, lock.ErrLost) || env.Runtime.Now() >= until {
			h.lose(lock.ErrLost)
		}
	}
}

// renew extends the lease, unless it expires before the store confirms the write. An expired
// lease never becomes valid again.
func (h *lease) renew() error {
	if err := h.mu.Lock(h.lost); err != nil {
		return err
	}
	defer h.mu.Unlock()
	rev, end, err := h.l.write(context.Background(), h.name, h.rev)
	switch until, _ := h.ValidUntil(); {
	case err != nil:
		return h.classify(err)
	case h.l.env.Runtime.Now() < until:
		h.end.Store(int64(end))
	}
	h.rev = rev
	return nil
}

// classify maps the error of a write to the state of the lease. A conflict means that it is
// lost, unless the conflicting write may be our own.
func (h *lease) classify(err error) error {
	if !h.inDoubt && (errors.Is(err, lock.ErrNotFound) || errors.Is(err, lock.ErrConflict)) {
		return lock.ErrLost
	}
	h.inDoubt = h.inDoubt || !lock.Definite(err)
	return fmt.Errorf("not confirmed: %v", err) // not wrapped, or a conflict would count as definite
}

// Release removes the record, if it is still the one that was written.
func (h *lease) Release(ctx context.Context) error {
	h.lose(lock.ErrReleased)
	ctx, stop := subject.WithTimeout(ctx, h.l.env.Runtime, h.l.env.Settings.RequestTimeout)
	defer stop()
	if err := h.mu.Lock(ctx); err != nil {
		return err
	}
	defer h.mu.Unlock()
	return h.remove(ctx)
}
