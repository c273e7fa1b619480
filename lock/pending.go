package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file keeps track of the keys that an attempt takes on its way to the lock, so that none is
// left behind when the caller gives up.

// dropPending relieves the attempt of giving h back.
func (a *call) dropPending(h *hold) {
	a.pending = slices.DeleteFunc(a.pending, func(other *hold) bool { return other == h })
}

// createKey acquires a key that only this attempt uses, and renews it in the background.
//
// Nothing can invalidate a write that creates such a key. So if ctx is done first, the write is not
// canceled. A cleanup waits for its reply, and then deletes the key.
func (a *call) createKey(ctx context.Context, key string, ttl time.Duration) (*hold, *heartbeat, error) {
	if ctx.Err() != nil {
		return nil, nil, interrupted(ctx)
	}
	h := a.forLease(ttl).newHold(a.caller, key, a.id, ttl)
	h.singleUse = true
	creating, abort := context.WithCancel(context.WithoutCancel(ctx))
	var task group
	var err error
	task.start(a.rt, func() {
		defer abort()
		err = h.acquire(creating, claim{guess: &view{}})
	})
	if !task.wait(ctx, a.rt, never) {
		a.freeLater(h, func(ctx context.Context) {
			task.wait(ctx, a.rt, never)
			abort()
			task.wait(context.WithoutCancel(ctx), a.rt, never)
		})
		return nil, nil, interrupted(ctx)
	}
	a.pending = append(a.pending, h)
	if err != nil {
		return nil, nil, err
	}
	return h, a.keepAlive(h, noEdit), nil
}

// giveBack frees a key of the attempt in the background.
func (a *call) giveBack(h *hold) {
	a.dropPending(h)
	if last, _ := h.latest(); last != nil || h.doubts > 0 {
		a.freeLater(h, func(context.Context) {})
	}
}

// freeLater starts a cleanup that calls before, and then frees the key of h. It tries for a ttl.
func (a *call) freeLater(h *hold, before func(context.Context)) {
	blocksLock := h.key == a.name || a.mayBeListed && !isTicket(h.key)
	if blocksLock {
		a.unfreed.Add(1)
	}
	evicted := a.evicted
	a.cleanups.add()
	a.c.cleanUp(a.caller, h.holder.ttl(), func(ctx context.Context) error {
		defer a.cleanups.done()
		before(ctx)
		var err error
		var left Revision
		if last, _ := h.latest(); last != nil {
			_, err = h.release(ctx, evicted.dropFrom)
		} else if left, err = h.undo(ctx); left != "" && h.key == a.name && h.base == "" && a.o.deleteOnRelease {
			a.deleteIfUnused(ctx, left)
		}
		if _, foreign := errors.AsType[*FormatError](err); !isFreed(err) && !foreign {
			return fmt.Errorf("lock %q: key %q may still name this client: %w", a.name, h.key, err)
		}
		if blocksLock {
			a.unfreed.Add(-1)
		}
		return nil
	})
}

// deleteIfUnused deletes the record of a single-use lock that a failed call has created, if it still has
// the revision that the call left. Nobody may ever use the name again, so no release would. After an error,
// the record stays.
func (a *call) deleteIfUnused(ctx context.Context, left Revision) {
	_, _ = a.update(ctx, a.name, nil, func(v *view) (*record, error) {
		if v.revision != left {
			return nil, errUnchanged
		}
		return nil, nil
	})
}

// isFreed reports whether the result of a release shows that the key no longer names the client.
func isFreed(err error) bool {
	return err == nil || errors.Is(err, ErrLost) || errors.Is(err, ErrUnconfirmed)
}
