package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Handle identifies a lease and its options. It can be saved or sent to another process,
// which continues the lease with Client.Adopt.
type Handle struct {
	Name  string `json:"name"`
	ID    string `json:"id"`
	Token uint64 `json:"token"`
	Mode  Mode   `json:"mode"`
	// The rest are the options of the lease. MinHold is the time that was left of it.
	TTL             time.Duration `json:"ttl_ns,omitempty"`
	Owner           string        `json:"owner,omitempty"`
	MinHold         time.Duration `json:"min_hold_ns,omitempty"`
	ManualRenewal   bool          `json:"manual_renewal,omitempty"`
	DeleteOnRelease bool          `json:"delete_on_release,omitempty"`
}

// Handle returns the handle of the lease. Save it to resume the lease after a restart.
func (l *Lease) Handle() Handle {
	o := l.o
	return Handle{
		Name: l.name, ID: l.id, Token: l.token, Mode: o.mode, TTL: o.ttl, Owner: o.owner,
		MinHold: max(0, l.keepUntil-l.c.rt.Now()), ManualRenewal: o.manualRenewal, DeleteOnRelease: o.deleteOnRelease,
	}
}

// Abandon ends the lease for this client without freeing the lock. A client with the handle
// can adopt the lease; otherwise it expires. A later Release does nothing.
//
// If data was set and is not yet stored, Abandon first calls Renew. If that fails, it
// returns the error and does not end the lease. The error matches ErrLost or ErrReleased if
// the lease had already ended.
func (l *Lease) Abandon(ctx context.Context) (Handle, error) {
	err := l.endCause()
	if err == nil && l.pendingEdit() != nil {
		err = l.Renew(ctx)
	}
	if err == nil && !l.stop() {
		err = ErrReleased
	}
	if err != nil {
		return Handle{}, fmt.Errorf("abandon lock %q: %w", l.name, err)
	}
	l.skipRelease()
	return l.Handle(), nil
}

// skipRelease finishes a stopped lease whose entry is now somebody else's to remove.
func (l *Lease) skipRelease() {
	l.mu.Lock()
	l.transferred = true
	l.mu.Unlock()
	l.leaveClient()
}

// Adopt continues a lease that another process has abandoned, or that this process held
// before a restart. The new lease has the same token and options, unless opts override
// them. It has a new handle, so of several calls with the same handle only one succeeds.
//
// The old holder must have stopped: one that is alive considers its lease valid until its
// next renewal. The error matches ErrLost if the lease has since been adopted, released or
// taken over. Otherwise it is as for Acquire.
func (c *Client) Adopt(ctx context.Context, h Handle, opts ...Option) (*Lease, error) {
	o := options{
		mode: h.Mode, waitLimit: never, ttl: h.TTL, owner: h.Owner, minHold: h.MinHold,
		manualRenewal: h.ManualRenewal, deleteOnRelease: h.DeleteOnRelease,
	}.with(opts)
	if o.waitLimit != never {
		return nil, fmt.Errorf("adopt lock %q: Adopt does not wait, so WithWaitLimit does not apply: %w", h.Name, ErrRefused)
	}
	return c.start(ctx, "adopt", h.Name, o, func(a *attempt, ctx context.Context) (*Lease, error) {
		return a.inherit(ctx, h, func(s state, e entry) (state, bool) {
			if !s.holds(h.ID) || s.holders[0].mode != e.mode {
				return s, false
			}
			return s.replace(s.index(h.ID), e), true
		})
	})
}

// Downgrade atomically exchanges an exclusive lease for a shared one: no other writer gets
// the lock in between, not even a waiting one. The new lease has the next token and the
// options of the old one. Data set with SetData is stored.
//
// The old lease ends as soon as Downgrade is called; ctx may be its Context. After an error
// the caller holds nothing, and the lock is released. The error matches ErrLost if the lock
// was no longer ours, and ErrReleased if it was already released. Downgrade retries for at
// most one TTL.
//
// If the lease is shared or belongs to Do, Downgrade fails with ErrRefused and the lease
// stays valid.
func (l *Lease) Downgrade(ctx context.Context) (*Lease, error) {
	if l.o.mode != Exclusive || l.o.scoped {
		return nil, fmt.Errorf("downgrade lock %q: the lease must be exclusive and not belong to Do: %w", l.name, ErrRefused)
	}
	c, active := l.c, ctx.Err() == nil
	if !l.stop() {
		return nil, fmt.Errorf("downgrade lock %q: %w", l.name, ErrReleased)
	}
	if active && errors.Is(context.Cause(ctx), ErrReleased) { // ctx derives from the lease's context
		ctx = context.WithoutCancel(ctx)
	}
	h, o, edit := l.Handle(), *l.o, l.pendingEdit()
	o.mode, o.minHold, o.try, o.waitLimit, o.edit = Shared, h.MinHold, false, never, nil
	limited, stop := withTimeout(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	var reader *Lease
	defer func() {
		if reader == nil { // also if a hook panics
			_ = l.freeNow(limited) // on failure the lease expires
		}
	}()
	reader, err := c.start(limited, "downgrade", l.name, o, func(a *attempt, ctx context.Context) (*Lease, error) {
		return a.inherit(ctx, h, func(s state, e entry) (state, bool) { return c.rules.downgrade(edit.apply(s), h.ID, e) })
	})
	if err != nil {
		return nil, indefinite(err) // ErrRefused would mean that the lease is still valid
	}
	l.skipRelease()
	return reader, nil
}

// inherit obtains a lease by putting the attempt's entry in place of the holder old. swap
// returns the record with e in that place, and whether the holder is still there.
func (a *attempt) inherit(ctx context.Context, old Handle, swap func(s state, e entry) (state, bool)) (*Lease, error) {
	c := a.c
	a.deadline = never
	for ctx.Err() == nil {
		r := a.insist(ctx, func(base *view, now time.Duration) (state, bool) {
			if a.find(base.state) >= 0 { // an earlier write was applied
				if _, _, granted := a.grant(base.state, now); granted {
					return state{}, false
				}
				return a.join(base, now), true
			}
			if _, ok := swap(base.state, entry{mode: a.o.mode}); !ok {
				return state{}, false
			}
			next, _ := swap(base.state, a.heartbeat(a.nextID(), base, now))
			return next.withoutExpired(now), true
		})
		if v := r.view; v != nil {
			if l := a.accept(v, c.rt.Now()); l != nil {
				return l, nil
			}
			if _, ok := swap(v.state, entry{mode: a.o.mode}); !ok && a.find(v.state) < 0 {
				return nil, lostFrom(v, old, a.o.mode)
			}
		}
		if err := a.handle(ctx, r); err != nil {
			return nil, err
		}
	}
	return nil, context.Cause(ctx)
}

// lostFrom returns why the lease old cannot be continued in record v.
func lostFrom(v *view, old Handle, mode Mode) error {
	switch {
	case v.holds(old.ID):
		return fmt.Errorf("the lease is %s, not %s: %w", v.holders[0].mode, mode, ErrRefused)
	case len(v.holders) == 0 && lossIn(v.state, old.Token) == LostFreed:
		return &LostError{Name: old.Name, Token: old.Token, Reason: LostFreed}
	}
	return &LostError{Name: old.Name, Token: old.Token, Reason: LostTaken}
}

// NameSuccessor makes the lock go to a client with the given owner after Release, ahead of other
// waiters. That client must be waiting in exclusive mode, or the error matches ErrNotWaiting. To
// find that out the call may renew the lease, and take a little longer than Config.PollEvery.
// It does not find a client that the queue has no room for, or a standby with a longer PollEvery.
// If the queue cannot be read, it assumes that the client is waiting.
//
// After an error the release is an ordinary one. If the successor stops waiting, the others
// leave the free lock to it for about its PollEvery.
func (l *Lease) NameSuccessor(ctx context.Context, owner string) error {
	turn, err := l.awaitSuccessor(ctx, owner)
	if err != nil {
		l.setSuccessor(successor{})
		return fmt.Errorf("lock %q: name successor %q: %w", l.name, owner, err)
	}
	l.setSuccessor(successor{owner, turn})
	return nil
}

func (l *Lease) setSuccessor(s successor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor = successor{s.owner, min(s.turn, l.c.cfg.waiterTTL())} // a turn lasts no longer than a ticket
}

// awaitSuccessor returns the turn of the owner's ticket. A client that waits without one takes it when it
// sees its name in the lease record.
func (l *Lease) awaitSuccessor(ctx context.Context, owner string) (time.Duration, error) {
	c, k := l.c, l.claim.local
	switch {
	case l.o.mode != Exclusive:
		return 0, fmt.Errorf("the lease is shared: %w", ErrRefused)
	case l.endCause() != nil:
		return 0, l.endCause()
	case owner == "":
		return 0, ErrNotWaiting
	}
	for namedAt := never; ; {
		now := c.rt.Now()
		readErr := c.readQueue(ctx, k, now) // after a few without an answer, the queue counts as forbidden
		waiting := k.queueView().waiting(k.view().served, now)
		i := slices.IndexFunc(waiting, func(t ticket) bool { return t.owner == owner && t.mode == Exclusive })
		var err error
		switch {
		case !c.hasQueue(k):
			return c.turn(), nil
		case Definite(readErr):
			return 0, readErr
		case readErr == nil && i >= 0:
			return waiting[i].turn(), nil
		case readErr == nil && now-namedAt > c.turn():
			return 0, ErrNotWaiting
		case namedAt == never:
			l.setSuccessor(successor{owner, c.turn()})
			err, namedAt = l.Renew(ctx), c.rt.Now()
		}
		if err := cmp.Or(err, c.rt.Sleep(ctx, max(takeRoundTrips/2*c.roundTrip(), (c.rt.Now()-namedAt)/4, c.cfg.PollEvery/pollRange))); err != nil {
			return 0, err
		}
	}
}
