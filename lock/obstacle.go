package lock

// This file finds out who keeps a call from the lock, for the HeldError and the Waiting hook.

import (
	"context"
	"slices"
)

// blockedBy notes who is in the way of the call, given the lock's record and a ticket that comes first,
// if there is one. It returns an error if the call may wait no longer.
func (a *call) blockedBy(ctx context.Context, v, ticket *view) error {
	switch {
	case len(v.Readers) > 0:
		if err := a.lookAtReaders(ctx, v, ticket); err != nil {
			return err
		}
	case v.Holder != nil:
		a.noteObstacle(a.heldBy(v, v.Token))
	default:
		a.noteObstacle(a.reservedFor(ticket))
	}
	return a.checkWait(a.obstacle)
}

// lookAtReaders is blockedBy for a record that lists readers. Only their keys tell whether they have
// left, and a crowd of waiters must not keep reading those. So a call that has to report a holder
// searches each new list once. Any other reads a sample once in a ttl, to notice readers that have died.
func (a *call) lookAtReaders(ctx context.Context, v, ticket *view) error {
	reports := a.o.waitLimit != never || a.cfg.Hooks.Waiting != nil && a.obstacle == nil
	due := a.rt.Now() >= a.readAgainAt
	var search []string
	switch {
	case reports && (due || a.readToken != v.ReadToken):
		search = v.Readers
	case due:
		search = sample(v.Readers)
	default:
		return nil
	}
	readers, err := a.findReaders(ctx, search)
	if err != nil {
		return err
	}
	a.noteObstacle(a.heldByReaders(v, readers, ticket))
	a.readToken = v.ReadToken
	a.readAgainAt = a.rt.Now() + a.obstacle.FreeIn
	return a.evictExpired(ctx, readers)
}

// heldByReaders describes the lock in v, given the keys of readers that hold it. If there are none, it
// is reserved for the writer that is evicting them, or else for the owner of the ticket.
func (a *call) heldByReaders(v *view, readers []*view, ticket *view) *HeldError {
	next := ticket
	if v.Holder != nil {
		next = v
	}
	if len(readers) == 0 {
		return a.reservedFor(next)
	}
	held := a.heldBy(readers[0], v.ReadToken)
	if a.o.mode == Shared {
		held.Writer = next.Holder.Owner
	}
	return held
}

// findReaders returns the keys of some of the readers ids that have not left, or none if all have. It
// reads only a few keys at first, and twice as many in each further round trip.
func (s *session) findReaders(ctx context.Context, ids []string) ([]*view, error) {
	for batch := sample(ids); len(batch) > 0; batch = ids[max(0, len(ids)-2*len(batch)):] {
		keys, err := s.readerKeys(ctx, batch)
		keys = withHolders(keys)
		if err != nil || len(keys) > 0 {
			return keys, err
		}
		ids = without(ids, batch)
		if len(ids) > 2*len(batch) { // the writer may have evicted the others by now
			v, err := s.read(ctx, s.name)
			if err != nil {
				return nil, err
			}
			ids = slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(v.Readers, id) })
		}
	}
	return nil, nil
}

// withHolders returns those of keys that have a holder.
func withHolders(keys []*view) []*view {
	return slices.DeleteFunc(slices.Clone(keys), func(v *view) bool { return v == nil || v.Holder == nil })
}

// noteObstacle remembers that held is in the way. The first time, it tells the Waiting hook.
func (a *call) noteObstacle(held *HeldError) {
	if hook := a.cfg.Hooks.Waiting; hook != nil && a.obstacle == nil && a.rt.Now() < a.deadline {
		hook(held)
	}
	a.obstacle = held
}

// heldBy describes the holder of v, which is the key of the lock, of a reader or of a ticket.
func (a *call) heldBy(v *view, token uint64) *HeldError {
	firstSight := v.openAt >= a.began+v.Holder.ttl()
	return &HeldError{
		Name: a.name, Owner: v.Holder.Owner, Token: token, TTL: v.Holder.ttl(), FreeIn: max(0, v.openAt-a.rt.Now()),
		NeedsWallClock: firstSight && a.isOverdue(v) && (a.cfg.MaxClockSkew == 0 || v.Holder.ExpiresMillis == 0),
	}
}

// reservedFor describes a free lock that the holder of v is about to take.
func (a *call) reservedFor(v *view) *HeldError {
	held := a.heldBy(v, 0)
	held.Reserved = true
	held.TTL = 0
	return held
}
