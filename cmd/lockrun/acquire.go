package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// acquire returns the lease. The error matches lock.ErrHeld if others did not release the lock in time,
// and never if the store failed.
func acquire(ctx context.Context, o options, client *lock.Client, w *waitTimer) (*lock.Lease, error) {
	acquireWithin := func(limit time.Duration) (*lock.Lease, error) {
		// Permits are used in order, on which inspect relies to find them.
		return client.AcquireAny(ctx, o.lockNames(), lock.WithMode(o.mode()), lock.WithFirstFree(), lock.WithWaitLimit(limit))
	}
	if left := w.left(); left > 0 {
		lease, err := acquireWithin(left)
		switch {
		case errors.Is(err, lock.ErrHeld) && ctx.Err() != nil: // while it was leaving the queue
			return nil, context.Cause(ctx)
		case !errors.Is(err, lock.ErrWaitLimit) || ctx.Err() != nil:
			return lease, err
		}
	}
	// A wait ends with a try, because the store may have failed meanwhile, and only a new answer proves a
	// conflict. The try also replaces a dead holder, for which the wait may have been too short.
	w.trying.Store(true)
	lease, err := acquireWithin(0)
	if held, ok := errors.AsType[*lock.HeldError](err); ok && !errors.Is(err, lock.ErrRefused) {
		return nil, conflictError(o, held)
	}
	return lease, err
}

// conflictError describes held in terms of lockrun's flags.
func conflictError(o options, held *lock.HeldError) error {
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
	return heldError(text)
}

// heldError is a message that matches lock.ErrHeld.
type heldError string

func (e heldError) Error() string { return string(e) }
func (heldError) Unwrap() error   { return lock.ErrHeld }
