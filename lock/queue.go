package lock

// With Config.Fair, waiters take tickets as in Lamport's bakery algorithm.
//
// A ticket is a lease on a key of its own, numbered above all the tickets that its waiter has seen.
// No two waiters write the same key, so none can lose a race to join, however distant it is. Each
// waiter watches only one ticket at a time.
//
// If A's ticket is stored before B calls, then every scan of B finds it, and B's ticket comes after
// it. So B does not go for the lock until A's ticket is gone. Two waiters that arrive together may
// both find that they are first. That does no harm, because the lock's record decides.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// A ticket is a place in the queue. Its key ends in NUMBER-ID-MODE, so keys sort in the order of the queue.
type ticket struct {
	*view
	key    string
	number uint64
	mode   Mode
}

func isTicket(key string) bool { return strings.HasPrefix(key, queuePrefix) }

// An entrance is the write that gets a call into the lock's record, once the queue allows that. For a
// writer it acquires the record. For a reader it lists the reader, and with it the other readers whose
// ids are in company. The queue steers it through c.
type entrance func(c claim, company []string) error

// errOutrun means that other clients have written the lock's record first.
var errOutrun = errors.New("other clients were faster")

// inTurn calls enter when no ticket is in the way of the call.
func (a *call) inTurn(ctx context.Context, enter entrance) error {
	if !a.cfg.Fair {
		return enter(claim{guess: a.guess(), check: func(v *view) error { return a.check(ctx, v) }}, nil)
	}
	v, queue, err := a.survey(ctx)
	if err != nil {
		return err
	}
	if others := a.inTheWay(queue); len(others) > 0 {
		err = a.blockedBy(ctx, v, others[len(others)-1].view)
	} else if err = a.enterFirst(ctx, enter, v, queue, true); err == nil {
		return nil
	}
	if err != nil && !errors.Is(err, errOutrun) {
		return err
	}
	return a.waitInQueue(ctx, enter, queue)
}

// waitInQueue takes a ticket behind those of queue, and calls enter when it is the call's turn.
func (a *call) waitInQueue(ctx context.Context, enter entrance, queue []ticket) error {
	var last uint64
	if len(queue) > 0 {
		last = queue[len(queue)-1].number
	}
	key := fmt.Sprintf("%s%020d-%s-%s", a.dir(queuePrefix), last+1, a.id, a.o.mode)
	a.mayBeListed = true
	own, _, err := a.createKey(ctx, key, a.cfg.pace())
	if err != nil {
		return err
	}
	for scans, before := a.newBackoff(0), math.MaxInt; ; {
		v, queue, err := a.survey(ctx)
		if err != nil {
			return err
		}
		place, _ := slices.BinarySearchFunc(queue, key, func(t ticket, key string) int { return strings.Compare(t.key, key) })
		others := a.inTheWay(queue[:place])
		// A reader that another has listed must not wait, because a writer may be waiting for it.
		if len(others) == 0 || slices.Contains(v.Readers, a.id) {
			defer a.giveBack(own)
			return a.enterFirst(ctx, enter, v, queue, false)
		}
		err = a.blockedBy(ctx, v, others[len(others)-1].view)
		if err == nil && len(others) >= before {
			err = scans.retry(ctx)
		}
		before = min(before, len(others))
		if err == nil {
			err = a.outlast(ctx, others)
			a.waitsFor.Store(nil)
		}
		if err != nil && !errors.Is(err, errLookAgain) {
			return err
		}
	}
}

// enterFirst calls enter for a call that has no ticket in its way. A call without a ticket of its own
// has only one chance, at the version v. It gets errOutrun if it would have to wait or to write again.
func (a *call) enterFirst(ctx context.Context, enter entrance, v *view, queue []ticket, oneChance bool) error {
	company, err := a.company(ctx, queue)
	if err != nil {
		return err
	}
	return enter(claim{guess: v, check: func(current *view) error {
		err := a.check(ctx, current)
		if err == nil && oneChance && (current != v || !a.isOpen(v)) {
			return errOutrun
		}
		return err
	}}, company)
}

// company returns the ids of the other readers at the front of the queue. A reader lists them along
// with itself, so that a distant reader need not win a race against near ones.
//
// A scan is not a snapshot, and may show a new reader but miss the writer just before it. A second
// scan cannot miss that writer, so only readers that lead in both count.
func (a *call) company(ctx context.Context, queue []ticket) ([]string, error) {
	first := a.leadingReaders(queue)
	if a.o.mode != Shared || len(first) == 0 {
		return nil, nil
	}
	queue, err := a.liveTickets(ctx)
	return slices.DeleteFunc(a.leadingReaders(queue), func(id string) bool { return !slices.Contains(first, id) }), err
}

func (a *call) leadingReaders(queue []ticket) (ids []string) {
	for _, t := range queue {
		if t.mode != Shared {
			break
		}
		if t.Holder.ID != a.id && !a.isOpen(t.view) {
			ids = append(ids, t.Holder.ID)
		}
	}
	return ids
}

// inTheWay returns those of the tickets that the call must wait for.
func (a *call) inTheWay(ahead []ticket) []ticket {
	if a.o.mode == Shared {
		return writersAmong(ahead)
	}
	return ahead
}

func writersAmong(tickets []ticket) []ticket {
	return slices.DeleteFunc(slices.Clone(tickets), func(t ticket) bool { return t.mode == Shared })
}

// outlast waits until the last of the tickets is gone. With a watch, that costs nothing meanwhile.
//
// A waiter that polls must be quick at the front, but a crowd must not be. So it waits for the ticket
// that is halfway to the front, at a pace that suits that distance, and then does the same for the rest.
func (a *call) outlast(ctx context.Context, others []ticket) error {
	ahead, last := others[:len(others)-1], others[len(others)-1]
	if a.c.watcher != nil {
		ahead = nil
	}
	turns := append(writersAmong(ahead), last) // readers pass together, and take little time
	for guess := turns[(len(turns)-1)/2].view; len(turns) > 0; guess = nil {
		half := (len(turns) - 1) / 2
		if err := a.awaitRemoval(ctx, a.behind(half), turns[half], guess); err != nil {
			return err
		}
		turns = turns[half+1:]
	}
	return nil
}

// errLookAgain ends the wait for a ticket that is still there.
var errLookAgain = errors.New("a ticket has expired, or the waiter has been listed")

// awaitRemoval waits until another ticket is gone. At each renewal of the ticket, a reader finds out
// whether it has been listed.
func (a *call) awaitRemoval(ctx context.Context, t *table, other ticket, guess *view) error {
	seen := other.revision
	_, err := t.update(ctx, other.key, guess, func(v *view) (*record, error) {
		switch {
		case v.Holder == nil:
			return nil, errUnchanged
		case a.isOpen(v):
			return nil, errLookAgain
		case a.o.mode == Shared && v.revision != seen:
			seen = v.revision
			if lock, err := a.read(ctx, a.name); err != nil || slices.Contains(lock.Readers, a.id) {
				return nil, cmp.Or(err, errLookAgain)
			}
		}
		return nil, cmp.Or(a.checkWait(a.obstacle), errWait)
	})
	return err
}

// survey reads the lock's record and its queue in one round trip.
func (a *call) survey(ctx context.Context) (v *view, queue []ticket, err error) {
	err = parallel(a.rt, 2, func(i int) (err error) {
		if i == 0 {
			v, err = a.read(ctx, a.name)
		} else {
			queue, err = a.liveTickets(ctx)
		}
		return err
	})
	return v, queue, err
}

// liveTickets returns the queue after deleting its expired tickets. Such a ticket may have been renewed
// since the scan, so it counts as gone only when a compare-and-swap has deleted it.
//
// If many waiters have died, many others notice it at once. Only the one that deletes the first ticket
// goes on to the rest.
func (a *call) liveTickets(ctx context.Context) ([]ticket, error) {
	queue, err := a.tickets(ctx)
	var expired []*ticket
	for i := range queue {
		if a.isOpen(queue[i].view) {
			expired = append(expired, &queue[i])
		}
	}
	won := false
	if len(expired) > 0 {
		won, err = a.deleteExpired(ctx, expired[0])
	}
	if won {
		err = parallel(a.rt, len(expired)-1, func(i int) error {
			_, err := a.deleteExpired(ctx, expired[1+i])
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(queue, func(t ticket) bool { return t.Holder == nil }), nil
}

// deleteExpired deletes t unless it is gone or has been renewed, and updates t.view. It reports false
// after an error, or if another client was faster.
func (a *call) deleteExpired(ctx context.Context, t *ticket) (won bool, err error) {
	t.view, err = a.update(ctx, t.key, t.view, func(v *view) (*record, error) {
		won = v.revision != ""
		if !won || !a.isOpen(v) {
			return nil, errUnchanged
		}
		return nil, nil // deletes the ticket
	})
	return won && err == nil, err
}

// tickets returns the stored tickets in the order of the queue.
func (s *session) tickets(ctx context.Context) ([]ticket, error) {
	dir := s.dir(queuePrefix)
	found, err := s.repeater.scan(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("read the queue: %w", err)
	}
	queue := make([]ticket, 0, len(found))
	for _, key := range slices.Sorted(maps.Keys(found)) {
		t := ticket{key: key, mode: Mode(key[strings.LastIndex(key, "-")+1:])}
		if _, err := fmt.Sscanf(strings.TrimPrefix(key, dir), "%20d-", &t.number); err != nil {
			return nil, &FormatError{Name: key, Detail: "its key has no ticket number"}
		}
		if t.view, err = s.decode(key, found[key]); err != nil {
			return nil, err
		}
		queue = append(queue, t)
	}
	return queue, nil
}
