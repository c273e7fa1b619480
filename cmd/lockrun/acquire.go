package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// acquire acquires the lock as o specifies. The error matches lock.ErrHeld if a live
// holder did not release it in time, and never if the store failed.
func acquire(ctx context.Context, rt lock.Runtime, client *lock.Client, o options) (*lock.Lease, error) {
	var how []lock.Option
	if o.shared {
		how = append(how, lock.WithMode(lock.Shared))
	}
	lease, err := tryAny(ctx, client, o.lockNames(), how)
	if errors.Is(err, lock.ErrHeld) && o.wait > 0 {
		lease, err = client.AcquireAny(ctx, o.lockNames(), append(how, lock.WithWaitLimit(o.wait))...)
		if errors.Is(err, lock.ErrWaitLimit) {
			// The store may have failed during the wait. Only a new response proves a
			// conflict.
			lease, err = tryAny(ctx, client, o.lockNames(), how)
		}
	}
	held := (*lock.HeldError)(nil)
	if !errors.As(err, &held) {
		return lease, err
	}
	dead, failed := awaitExpiry(ctx, rt, client, held)
	if failed != nil {
		return nil, failed
	}
	if !dead {
		return nil, held
	}
	return client.TryAcquire(ctx, held.Name, how...)
}

// tryAny acquires the first of the locks that is not held.
func tryAny(ctx context.Context, client *lock.Client, names []string, how []lock.Option) (lease *lock.Lease, err error) {
	for _, name := range names {
		if lease, err = client.TryAcquire(ctx, name, how...); !errors.Is(err, lock.ErrHeld) {
			break
		}
	}
	return lease, err
}

// awaitExpiry polls the record until a holder renews or releases, or until the lock
// can be taken over, and reports whether it can. It fails if the store does not
// respond for maxRenewEvery.
//
// A takeover requires observing no heartbeat for a whole lease, and each new process
// starts that wait from zero. If all contenders gave up sooner, as cron jobs with
// --try would, a dead holder would keep the lock forever.
func awaitExpiry(ctx context.Context, rt lock.Runtime, client *lock.Client, held *lock.HeldError) (bool, error) {
	freeAt := rt.Now() + held.FreeIn
	pause := min(max(held.TTL/50, 10*time.Millisecond), maxPollEvery)
	var first []lock.HolderInfo // not the revision, which waiters change too
	respondedAt := rt.Now()
	for {
		now, err := client.Inspect(ctx, held.Name)
		switch {
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case errors.Is(err, lock.ErrRefused), err != nil && rt.Now()-respondedAt > maxRenewEvery:
			return false, err
		case err != nil: // says nothing about the holder
		case !now.Held() || now.Token != held.Token || first != nil && !slices.Equal(now.Holders, first):
			return false, nil
		default:
			first, respondedAt = now.Holders, rt.Now()
		}
		left := freeAt - rt.Now()
		if left <= 0 {
			return true, nil
		}
		if err := rt.Sleep(ctx, min(pause, left)); err != nil {
			return false, err
		}
	}
}
