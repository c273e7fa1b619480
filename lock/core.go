package lock

// This file, core_table.go and core_record.go are the core: an exclusive lease on one key. All
// safety rests on it, and it uses nothing of the package but Store, Runtime, Config and the errors.
//
// A key has a token and at most one holder. There are four rules.
//
//  1. Every write is a compare-and-swap, and the store never reuses a revision (table.write).
//  2. A holder counts its lease from when it sent a write that the store has acknowledged
//     (hold.confirm).
//  3. Others may write the key only when it is open: it has no holder, or they have seen the same
//     revision for a whole ttl (table.observe and table.recordIfOpen).
//  4. A new holder adds 1 to the token (hold.acquire).
//
// These rules keep leases from overlapping. Suppose that A holds the key, and that B replaces
// revision r, which names A:
//
//	A   sends r ----------------- ttl -----------------> lease ends
//	B             first sees r ----------------- ttl -----------------> may replace r
//
// B cannot see r before A has sent it, so A's lease (rule 2) ends before B may write (rule 3). If A
// renews in the meantime, the key has another revision, and B's write fails (rule 1). If B's write
// comes first, A's renewal fails and gives A no time. The only other way for the key to open is that
// A frees it, and A ends its lease before it does that.
//
// The argument needs little from the world. A write whose reply is lost or late gives A no time, and at
// worst makes B wait longer. Each client measures a duration on its own clock, so clocks need not agree
// on the time; to allow for their rates, A subtracts a margin and B adds one. And even a stale read does
// no harm: a client that acts on an old revision only loses its compare-and-swap.
//
// There is one exception, which users must ask for. With Config.MaxClockSkew, B may trust the wall
// clocks of both instead of waiting for a ttl.

import (
	"context"
	"errors"
	"sync"
	"time"
)

// A hold is one client's attempt to hold a key, and its lease once acquire has succeeded. From then
// on it is safe for concurrent use: if two of its writes race, one conflicts and is made again.
type hold struct {
	t      *table
	key    string
	holder holder // as it is written to the record
	// singleUse makes a release delete the key, instead of writing it without a holder.
	singleUse bool

	// These tell undo what a failed acquire may have left behind; safety does not depend on them.
	// doubts counts its writes that may have been applied, or may still be on their way. They
	// replace the revision base, or one that names this holder.
	doubts int
	base   Revision

	// ctx is canceled when the lease has ended. The cause is ErrReleased or a *LostError.
	ctx context.Context
	end context.CancelCauseFunc

	mu      sync.Mutex
	last    *view         // the latest acknowledged write, or nil
	expires time.Duration // the end of the lease that it gives
}

// newHold returns a hold that has not been acquired yet. The id must be unique. The hold's context
// has the values of ctx.
func (t *table) newHold(ctx context.Context, key, id string, ttl time.Duration) *hold {
	h := &hold{t: t, key: key, holder: holder{ID: id, Owner: t.cfg.Owner, TTLMillis: ttl.Milliseconds()}}
	h.ctx, h.end = context.WithCancelCause(context.WithoutCancel(ctx))
	return h
}

// acquire waits until the key is open, and becomes its holder. If the reply is slow, the lease may
// have ended already when acquire returns. After an error, the caller must call undo.
func (h *hold) acquire(ctx context.Context, c claim) error {
	written, err := h.t.update(ctx, h.key, c.guess, func(v *view) (*record, error) {
		if v.names(h.holder.ID) {
			// An earlier write was applied, but not acknowledged. By rule 2 it gives no
			// time, so the record is written again.
			h.doubts++
			return v.clone(), nil
		}
		if v.revision != h.base {
			h.doubts = 0 // the earlier writes were to replace a revision that is gone
		}
		r, err := h.t.recordIfOpen(v, c)
		if err != nil {
			return nil, err
		}
		r.Token++ // rule 4
		r.Holder = &h.holder
		h.doubts++
		h.base = v.revision
		return r, nil
	})
	if err == nil {
		h.confirm(written)
	} else if errors.Is(err, errWriteRefused) {
		h.doubts--
	}
	return err
}

// confirm is rule 2: it makes the lease last for a ttl from when the acknowledged write v was sent.
// The lease ends early by the drift, because this client's clock may run slow.
//
// A lease that has ended stays ended, because its holder may have been told so.
func (h *hold) confirm(v *view) {
	now := h.t.rt.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.last != nil && h.endIfExpired(now) {
		return
	}
	if h.last != nil && v.sentAt < h.last.sentAt {
		return // a later renewal has been confirmed already
	}
	h.last = v
	h.expires = v.sentAt + h.holder.ttl() - h.t.drift(h.holder.ttl())
}

// endIfExpired ends the lease if its time is over, and reports whether it has ended. h.mu must be held.
func (h *hold) endIfExpired(now time.Duration) bool {
	if now >= h.expires {
		h.end(&LostError{Reason: LostExpired})
	}
	return h.ctx.Err() != nil
}

// remaining returns how long the lease lasts without a renewal. Once that is 0, it stays 0.
func (h *hold) remaining() time.Duration {
	now := h.t.rt.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.endIfExpired(now) {
		return 0
	}
	return h.expires - now
}

// latest returns the latest acknowledged write, or nil, and the end of the lease that it gives.
func (h *hold) latest() (last *view, expires time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, h.expires
}

// awaitEnd returns when the lease has ended, or ctx is done. ctx must be derived from h.ctx.
func (h *hold) awaitEnd(ctx context.Context) {
	for left := h.remaining(); left > 0 && h.t.rt.Sleep(ctx, left) == nil; {
		left = h.remaining()
	}
}

// whileHeld returns a context that ends with ctx or with the lease. A timeout would not do, because
// a renewal may move the end of the lease. The caller must call stop.
func (h *hold) whileHeld(ctx context.Context) (held context.Context, stop func()) {
	held, cancel := context.WithCancelCause(ctx)
	watching, unwatch := context.WithCancel(h.ctx)
	join := h.t.rt.Go(func() {
		h.awaitEnd(watching)
		cancel(interrupted(watching))
	})
	return held, func() {
		unwatch()
		join()
	}
}

var errRenewed = errors.New("another renewal has done the work")

// renew extends the lease, and stores the changes that edit makes. It tries until the lease ends.
// If other renewals run at the same time, edit must set record.edition, or its changes may be skipped.
func (h *hold) renew(ctx context.Context, edit func(*record)) error {
	ctx, stop := h.whileHeld(ctx)
	defer stop()
	began := h.t.rt.Now()
	first, _ := h.latest()
	wanted := first.clone()
	edit(wanted) // only to learn the edition that this call must store
	written, err := h.t.update(ctx, h.key, first, func(v *view) (*record, error) {
		// A conflict alone does not mean that the lease is lost. The other write may have been
		// this holder's own.
		if !v.names(h.holder.ID) {
			h.end(h.lossIn(v))
		}
		if h.remaining() == 0 {
			return nil, context.Cause(h.ctx)
		}
		// On a slow network the heartbeat writes without a pause, and would win every time.
		// So its write counts if it was sent after this call began, with content at least as new.
		if last, _ := h.latest(); last.sentAt > began && last.edition >= wanted.edition {
			return nil, errRenewed
		}
		r := v.clone()
		edit(r)
		return r, nil
	})
	if err == nil {
		h.confirm(written)
	}
	switch {
	case h.remaining() == 0:
		return context.Cause(h.ctx)
	case errors.Is(err, errRenewed):
		return nil
	}
	return err
}

// stop ends the lease without a write.
func (h *hold) stop() {
	if h.remaining() > 0 {
		h.end(ErrReleased)
	}
}

// release ends the lease. Then it frees the key, and stores the changes that edit makes. It
// returns a version without this holder. The error is a *LostError if another client has removed
// the holder, and ErrUnconfirmed if it cannot tell who did.
func (h *hold) release(ctx context.Context, edit func(*record)) (*view, error) {
	h.stop()
	last, expires := h.latest()
	return h.t.update(ctx, h.key, last, func(v *view) (*record, error) {
		if v.names(h.holder.ID) {
			return h.freed(v, edit), nil
		}
		// The holder is gone, but that may be the work of this release, if a reply was lost.
		tokensCount := !h.singleUse // those of a key that is deleted start again
		switch {
		case v.Evicted == h.holder.ID: // another client says that it did it
			return nil, h.lossIn(v)
		case tokensCount && v.Token < last.Token: // the record was deleted or restored
			return nil, h.lossIn(v)
		case h.t.rt.Now() < expires: // rule 3 has let nobody else write yet
			return nil, errUnchanged
		case tokensCount && v.Token == last.Token && v.Holder == nil: // nobody has held it since
			return nil, errUnchanged
		}
		return nil, ErrUnconfirmed
	})
}

// undo makes sure that a failed acquire does not leave its client as the holder of the key.
// It returns the revision that it wrote for that, if any.
func (h *hold) undo(ctx context.Context) (Revision, error) {
	if h.doubts == 0 {
		return "", nil
	}
	var seen Revision
	left, err := h.t.update(ctx, h.key, nil, func(v *view) (*record, error) {
		seen = v.revision
		switch {
		case v.names(h.holder.ID):
			return h.freed(v, noEdit), nil
		case v.revision == h.base && !h.singleUse:
			// The write may still be on its way, and a new revision makes it fail. Rule 3 is
			// kept, because acquire has found this revision open. A single-use key cannot be
			// protected in this way: once it is deleted, a late write can create it again.
			return v.withoutHolder(), nil
		}
		return nil, errUnchanged
	})
	if err != nil || left.revision == seen {
		return "", err
	}
	return left.revision, nil
}

// freed returns what replaces v, which names this holder, when it leaves. Nil deletes the key.
func (h *hold) freed(v *view, edit func(*record)) *record {
	if h.singleUse {
		return nil
	}
	r := v.clone()
	r.Holder = nil
	edit(r)
	return r
}

// lossIn returns what has become of the lease, given a version that no longer names its holder.
func (h *hold) lossIn(v *view) *LostError {
	last, _ := h.latest()
	switch {
	case v.revision != "" && v.Token < last.Token && !h.singleUse: // the token has gone back
		return &LostError{Reason: LostReset}
	case v.Holder == nil && v.Token <= last.Token: // nobody has held it since
		return &LostError{Reason: LostFreed}
	}
	return &LostError{Reason: LostTaken}
}

func noEdit(*record) {}
