package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// acquire acquires the lock as the options say. The error matches lock.ErrHeld if a holder
// that is alive did not release it in time, and never if the store has failed.
func acquire(ctx context.Context, rt lock.Runtime, client *lock.Client, o options) (*lock.Lease, error) {
	var how []lock.AcquireOption
	if o.shared {
		how = append(how, lock.InMode(lock.Shared))
	}
	lease, err := tryAny(ctx, client, o.places(), how)
	if errors.Is(err, lock.ErrHeld) && !o.try {
		lease, err = client.AcquireAny(ctx, o.places(), append(how, lock.WaitLimit(o.wait))...)
		if errors.Is(err, lock.ErrWaitLimit) {
			// The store may have failed during the wait. Only a new answer proves a conflict.
			lease, err = tryAny(ctx, client, o.places(), how)
		}
	}
	held := (*lock.HeldError)(nil)
	if !errors.As(err, &held) {
		return lease, err
	}
	dead, failed := unchanged(ctx, rt, client, held)
	if failed != nil {
		return nil, failed
	}
	if !dead {
		return nil, held
	}
	return client.TryAcquire(ctx, held.Name, how...)
}

// tryAny acquires the first of the locks that is not held.
func tryAny(ctx context.Context, client *lock.Client, names []string, how []lock.AcquireOption) (lease *lock.Lease, err error) {
	for _, name := range names {
		if lease, err = client.TryAcquire(ctx, name, how...); !errors.Is(err, lock.ErrHeld) {
			break
		}
	}
	return lease, err
}

// unchanged waits until a holder renews or leaves, which shows that somebody is alive, or
// until the lock could be taken over, and reports whether it came to that. It fails
// if the store does not answer for as long as a heartbeat may take.
//
// Only a process that has seen no heartbeat for a whole lease may take a lock over. One
// that gives up earlier leaves that to the next, which begins anew: where all who come are
// impatient, as jobs of cron are, a holder that died would keep the lock for ever.
func unchanged(ctx context.Context, rt lock.Runtime, client *lock.Client, held *lock.HeldError) (bool, error) {
	freeAt := rt.Now() + held.FreeIn
	pause := min(max(held.TTL/50, 10*time.Millisecond), mostPollEvery)
	var first []lock.HolderInfo // not the revision, which others change who wait
	answeredAt := rt.Now()
	for {
		now, err := client.Inspect(ctx, held.Name)
		switch {
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case errors.Is(err, lock.ErrRefused), err != nil && rt.Now()-answeredAt > mostRenewEvery:
			return false, err
		case err != nil: // it tells nothing about the holder
		case !now.Held() || now.Token != held.Token || first != nil && !slices.Equal(now.Holders, first):
			return false, nil
		default:
			first, answeredAt = now.Holders, rt.Now()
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
