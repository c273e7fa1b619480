package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// NameSuccessor makes Release hand the lock to a client with the given owner, ahead
// of other waiters. The lease is unaffected until then.
//
// That client must be waiting in exclusive mode and prove that it is alive:
// NameSuccessor renews the lease and removes the client's queue entry, which a live
// client writes again. If no entry appears within one TTL, the error matches
// ErrNotWaiting. A new waiter may have no entry until it has waited for half of its
// TTL.
//
// After an error, or if the successor stops waiting, the release is an ordinary one.
// If the successor dies first, the lock is blocked for one TTL, as by a dead holder.
func (l *Lease) NameSuccessor(ctx context.Context, owner string) error {
	c := l.c
	if l.o.mode != Exclusive {
		return fmt.Errorf("lock %q: a shared lease cannot name a successor: %w", l.name, ErrRefused)
	}
	limited, stop := withTimeout(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	l.setSuccessor("")
	l.updateEdit(func(e *edit) { e.evictOwner = owner })
	for tries := 1; ; tries++ {
		id, evicted, err := l.probeWaiter(limited, owner)
		ended := l.endCause()
		if ended == nil && id != "" {
			l.setSuccessor(id)
			return nil
		}
		if ended == nil && c.rt.Sleep(limited, jitter(c.cfg.PollEvery>>max(0, 5-tries), c.rt.Uint64())) == nil {
			continue
		}
		l.updateEdit(func(e *edit) { e.evictOwner = "" })
		switch {
		case ended != nil:
			err = ended
		case evicted && ctx.Err() == nil:
			err = ErrNotWaiting
		default:
			err = errors.Join(err, CauseOf(limited))
		}
		return fmt.Errorf("lock %q: name successor %q: %w", l.name, owner, err)
	}
}

// probeWaiter removes owner's queue entries on the first call, and looks for a new
// entry on later calls. evicted reports that the old entries are gone; id is the new
// entry.
func (l *Lease) probeWaiter(ctx context.Context, owner string) (id string, evicted bool, err error) {
	l.mu.Lock()
	evicted = l.edit == nil || l.edit.evictOwner == ""
	before := l.v
	l.mu.Unlock()
	if !evicted {
		return "", false, l.Renew(ctx)
	}
	v, err := l.c.read(ctx, l.name, before)
	if err != nil {
		return "", true, err
	}
	l.rebaseOn(v)
	i := slices.IndexFunc(v.state.queue, func(w waiter) bool { return w.owner == owner && w.mode == Exclusive })
	if i < 0 {
		return "", true, nil
	}
	return v.state.queue[i].id, true, nil
}

func (l *Lease) setSuccessor(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.successor = id
}

// handOff returns free, the record after the release, with the next holder if there
// is one: the named successor, or the first waiter if its entry is fresh.
func (l *Lease) handOff(v *view, free *state) *state {
	l.mu.Lock()
	named := slices.IndexFunc(free.queue, func(w waiter) bool { return w.id == l.successor })
	l.mu.Unlock()
	if named >= 0 {
		first := *free
		first.queue = slices.Concat(free.queue[named:named+1], free.queue[:named], free.queue[named+1:])
		return l.c.rules.successor(&first)
	}
	if v.headIsFresh(l.c.rt.Now()) && !l.c.isClosed() { // after Close the first waiter may be our own canceled Acquire
		return l.c.rules.successor(free)
	}
	return free
}
