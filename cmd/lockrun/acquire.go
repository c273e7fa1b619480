package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
)

const (
	// pollsPerTTL and minPollEvery set how soon a holder's heartbeat is noticed.
	pollsPerTTL  = 50
	minPollEvery = 10 * time.Millisecond
)

// An acquirer acquires the lock as its options specify.
type acquirer struct {
	options
	rt        lock.Runtime
	client    *lock.Client
	waitTimer *waitTimer
}

// acquire returns the lease. The error matches lock.ErrHeld if others did not release the lock in time,
// and never if the store failed.
func (a acquirer) acquire(ctx context.Context) (*lock.Lease, error) {
	lease, first, err := a.tryEach(ctx)
	held := first
	if left := a.waitTimer.left(); held != nil && left > 0 {
		lease, err = a.client.AcquireAny(ctx, a.lockNames(), lock.WithMode(a.mode()), lock.WithWaitLimit(left))
		switch {
		case errors.Is(err, lock.ErrHeld) && ctx.Err() != nil: // while it was leaving the queue
			return nil, context.Cause(ctx)
		case !errors.Is(err, lock.ErrWaitLimit) || ctx.Err() != nil:
			return lease, err
		}
		// The store may have failed during the wait. Only a new response proves a conflict.
		lease, held, err = a.tryEach(ctx)
	}
	if held == nil {
		return lease, err
	}
	var suspects []*suspect
	polled := false
	for i, h := range held {
		needsHeartbeat := a.maxClockSkew == 0 || first[i].NeedsWallClock // only a first try sets it
		unused := h.Reserved || h.FreeIn == 0                            // a live waiter would take it at once
		polled = polled || needsHeartbeat && !unused
		if needsHeartbeat || unused {
			suspects = append(suspects, &suspect{HeldError: h, freeAt: a.rt.Now() + h.FreeIn})
		}
	}
	if lease, err = a.takeOver(ctx, suspects); lease != nil || err != nil {
		return lease, err
	}
	return nil, conflictError(a.options, held[0], polled)
}

// tryEach acquires the first lock that is free, or returns the holder of each.
func (a acquirer) tryEach(ctx context.Context) (*lock.Lease, []*lock.HeldError, error) {
	var all []*lock.HeldError
	for _, name := range a.lockNames() {
		lease, err := a.client.TryAcquire(ctx, name, lock.WithMode(a.mode()))
		held, ok := errors.AsType[*lock.HeldError](err)
		if !ok {
			return lease, nil, err
		}
		a.waitTimer.answered(0)
		all = append(all, held)
	}
	return nil, all, nil
}

// takeOver polls the suspects and acquires the first that expires. It returns nil, nil once
// all have turned out to be in use. It leaves a lock that is released meanwhile: with --try, the
// job has then run elsewhere.
//
// A takeover requires observing no heartbeat for a whole lease, and each new process
// starts that wait from zero. If all contenders gave up sooner, as cron jobs with
// --try would, a dead holder would keep the lock forever, and so would a dead waiter.
func (a acquirer) takeOver(ctx context.Context, suspects []*suspect) (*lock.Lease, error) {
	for len(suspects) > 0 {
		var left []*suspect
		pause := maxPollEvery
		for _, s := range suspects {
			info, err := a.client.Inspect(ctx, s.Name)
			if err != nil {
				return nil, err
			}
			a.waitTimer.answered(0)
			if s.inUse(info, a.mode()) {
				continue
			}
			if lease, err := a.retry(ctx, s); lease != nil || err != nil {
				return lease, err
			}
			left = append(left, s)
			pause = min(pause, cmp.Or(s.TTL, a.ttl)/pollsPerTTL)
		}
		suspects = left
		if len(left) > 0 {
			if err := a.rt.Sleep(ctx, max(pause, minPollEvery)); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

// retry acquires the lock of s if it may have become free. It returns nil, nil if it has not.
func (a acquirer) retry(ctx context.Context, s *suspect) (*lock.Lease, error) {
	if !s.blamesWaiter() && a.rt.Now() < s.freeAt {
		return nil, nil
	}
	var limit time.Duration
	if a.fair && a.wait > 0 && s.holderExpired() {
		// The queue may never be empty, although each waiter gives up before it has watched the holder
		// for a lease. So the job queues again. Within a lease, those ahead take over or leave.
		limit = s.TTL
		a.waitTimer.answered(limit)
	}
	lease, err := a.client.Acquire(ctx, s.Name, lock.WithMode(a.mode()), lock.WithWaitLimit(limit))
	held, ok := errors.AsType[*lock.HeldError](err)
	if !ok {
		return lease, err
	}
	a.waitTimer.answered(0)
	blamedWaiter := s.blamesWaiter()
	s.HeldError = held
	s.freeAt = a.rt.Now() + held.FreeIn
	if s.blamesWaiter() != blamedWaiter {
		s.before = nil
	}
	return nil, nil
}

// suspect is a lock whose holders or waiters may have died.
type suspect struct {
	*lock.HeldError // of the last try
	freeAt          time.Duration
	before          *lock.Info // the poll with which later ones are compared
}

// holderExpired reports whether the job could take over from the holder, if no waiter came first.
func (s *suspect) holderExpired() bool { return !s.Reserved && s.Writer == "" && s.FreeIn == 0 }

// blamesWaiter reports whether only a waiter keeps the job from the lock.
func (s *suspect) blamesWaiter() bool { return s.Reserved || s.Writer != "" || s.holderExpired() }

// inUse records a poll, and reports whether it shows that those in the way of a job with the given
// mode have sent a heartbeat, or have had the lock and left.
func (s *suspect) inUse(now lock.Info, mode lock.Mode) bool {
	if s.before == nil {
		s.before = &now
	}
	if s.blamesWaiter() {
		return s.waiterLives(now, mode)
	}
	silent := false
	for _, h := range now.Holders { // later readers say nothing about the earlier ones
		if slices.Contains(s.before.Holders, h) {
			silent = true
		} else if slices.ContainsFunc(s.before.Holders, func(then lock.HolderInfo) bool { return then.ID == h.ID }) {
			return true
		}
	}
	return !silent || now.Token != s.Token
}

// waiterLives is inUse for the first waiter in the way. Live ones behind it do not count, because they
// may give up before they could pass it.
func (s *suspect) waiterLives(now lock.Info, mode lock.Mode) bool {
	then, first := firstInTheWay(s.before.Queue, mode), firstInTheWay(now.Queue, mode)
	if first.ID != "" && first.ID == then.ID {
		return first.Seq != then.Seq
	}
	granted := now.Token != s.before.Token
	s.before = &now
	return granted
}

// firstInTheWay returns the first waiter that excludes a job with the given mode, or the zero value.
func firstInTheWay(queue []lock.WaiterInfo, mode lock.Mode) lock.HolderInfo {
	for _, w := range queue {
		if mode == lock.Exclusive || w.Mode == lock.Exclusive {
			return w.HolderInfo
		}
	}
	return lock.HolderInfo{}
}

// conflictError describes held in terms of lockrun's flags. polled reports whether lockrun
// had to look for a heartbeat.
func conflictError(o options, held *lock.HeldError, polled bool) error {
	text := fmt.Sprintf("lock %q is held by %q with token %d", held.Name, held.Owner, held.Token)
	if held.Reserved {
		text = fmt.Sprintf("lock %q is about to be taken by %q", held.Name, held.Owner)
	}
	if held.Writer != "" {
		text += fmt.Sprintf(", and %q waits to write before others may read", held.Writer)
	}
	if o.semaphore > 1 {
		text = fmt.Sprintf("all %d permits are in use: %s", o.semaphore, text)
	}
	if o.wait > 0 {
		text = fmt.Sprintf("--wait %s has passed: %s", o.wait, text)
	}
	if polled && o.maxClockSkew > 0 {
		text += "; for an immediate answer, pass --max-clock-skew to all jobs"
	}
	return heldError(text)
}

// heldError is a message that matches lock.ErrHeld.
type heldError string

func (e heldError) Error() string { return string(e) }
func (heldError) Unwrap() error   { return lock.ErrHeld }
