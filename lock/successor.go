package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// NameSuccessor makes Release hand the lock to a client with the given owner, even if others have
// waited for longer. Until then nothing changes for the holder.
//
// That client must wait for the lock in exclusive mode, and answer: NameSuccessor renews the lease
// and removes the client's place from the queue, and whoever is alive writes it again. If nobody has after one
// TTL, the error matches ErrNotWaiting. A client that has just come has no place until it has waited for
// half of its TTL. After any error the release is like any other.
//
// It is also like any other if the successor gives up before. If the successor dies before, the lock is
// blocked for one TTL, as after the death of a holder.
func (l *Lease) NameSuccessor(ctx context.Context, owner string) error {
	c := l.c
	if l.o.mode != Exclusive {
		return fmt.Errorf("lock %q: others may still read it after a release, so it has no successor: %w", l.name, ErrRefused)
	}
	limited, stop := limit(ctx, c.rt, c.cfg.TTL, errRequestTimeout)
	defer stop()
	l.setSuccessor("")
	l.change(func(e *edit) { e.recalled = owner })
	for tries := 1; ; tries++ {
		id, asked, err := l.seeWaiter(limited, owner)
		over := l.over()
		if over == nil && id != "" {
			l.setSuccessor(id)
			return nil
		}
		if over == nil && c.rt.Sleep(limited, between(c.cfg.PollEvery>>max(0, 5-tries), c.rt.Uint64())) == nil {
			continue
		}
		l.change(func(e *edit) { e.recalled = "" })
		switch {
		case over != nil:
			err = over
		case asked && ctx.Err() == nil:
			err = ErrNotWaiting
		default:
			err = errors.Join(err, CauseOf(limited))
		}
		return fmt.Errorf("lock %q: %q does not succeed the holder: %w", l.name, owner, err)
	}
}

// seeWaiter removes the places of a client from the queue, if that has not been done, or looks for a new one. asked
// reports that the old ones are gone, and id is the new place.
func (l *Lease) seeWaiter(ctx context.Context, owner string) (id string, asked bool, err error) {
	l.mu.Lock()
	asked = l.edit == nil || l.edit.recalled == ""
	before := l.v
	l.mu.Unlock()
	if !asked {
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

// handedOn returns the record after the release, free, with the next holder if there is one: the successor that
// was named, or the first in the queue if it has just come.
func (l *Lease) handedOn(v *view, free *state) *state {
	l.mu.Lock()
	named := slices.IndexFunc(free.queue, func(w waiter) bool { return w.id == l.successor })
	l.mu.Unlock()
	if named >= 0 {
		first := *free
		first.queue = slices.Concat(free.queue[named:named+1], free.queue[:named], free.queue[named+1:])
		return l.c.rules.successor(&first)
	}
	if v.fresh(l.c.rt.Now()) && !l.c.isClosed() { // or the first may be an Acquire that Close has canceled
		return l.c.rules.successor(free)
	}
	return free
}
