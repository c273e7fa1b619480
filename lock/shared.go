package lock

// Shared mode needs no rule beyond the four of the core.
//
// A reader first acquires a key of its own. It holds the lock once its id is in the list of readers
// in the lock's record, to which anybody may add while the record is open. From then on it renews
// and releases only its own key, so readers never race to renew.
//
// A writer acquires the lock's record, which keeps new readers out. Then it evicts each reader on
// the list: it waits until that reader's key is open, and writes it. By the rules of the core, the
// reader's lease has ended then. The writer holds the lock once it has cleared the list.
//
// An id leaves the list only after such a write, by any client. A read that finds the key without a
// holder proves that write, because nobody writes it so before the reader has acquired it. A read that
// finds no key proves nothing, because a stale read can miss a key that exists. evict.go has that work.

import (
	"context"
	"slices"
)

// Mode is the mode in which a lock is held.
type Mode string

// The modes. Shared holders (readers) exclude exclusive ones (writers), but not each other.
const (
	Exclusive Mode = "exclusive"
	Shared    Mode = "shared"
)

// A grant is what the lock's record gives to a new holder.
type grant struct {
	token uint64
	content
}

// enterAsWriter returns a hold on the lock's record in which no reader is left.
func (a *call) enterAsWriter(ctx context.Context) (*hold, grant, error) {
	h := a.newHold(a.caller, a.name, a.id, a.cfg.TTL)
	a.pending = append(a.pending, h)
	complete := func(r *record) {
		r.Readers = nil
		r.ReadToken = 0
		if a.o.data != nil {
			content{data: *a.o.data, attributes: r.Attributes}.store(r)
		}
	}
	err := a.inTurn(ctx, func(c claim, _ []string) error {
		c.edit = func(r *record) error {
			a.raiseToken(r, a.leastTokens().writer)
			if len(r.Readers) == 0 {
				complete(r)
			}
			return a.awaitReaders(ctx, r)
		}
		return h.acquire(ctx, c)
	})
	if err != nil {
		return nil, grant{}, err
	}
	if v, _ := h.latest(); len(v.Readers) > 0 {
		if err := a.outlastReaders(ctx, h, v); err != nil {
			return nil, grant{}, err
		}
		if err := h.renew(ctx, complete); h.remaining() == 0 {
			return nil, grant{}, errRestart
		} else if err != nil {
			return nil, grant{}, err
		}
	}
	h.singleUse = a.o.deleteOnRelease // no earlier, or giving up would delete the list of readers
	v, _ := h.latest()
	return h, grant{v.Token, contentOf(&v.record)}, nil
}

// awaitReaders keeps a writer that has no time left from taking the record, and keeping new readers out, in vain.
// Near its deadline, it polls a sample of the readers of r until they have left, or returns a *HeldError.
func (a *call) awaitReaders(ctx context.Context, r *record) error {
	for polls := a.newBackoff(0); a.nearsDeadline(); {
		keys, err := a.readerKeys(ctx, sample(r.Readers))
		live := a.notOpen(keys)
		if len(live) == 0 {
			return err
		}
		a.noteObstacle(a.heldBy(live[0], r.ReadToken))
		if err := a.checkWait(a.obstacle); err != nil {
			return err
		}
		if _, err := polls.pause(ctx, a.deadline); err != nil {
			return err
		}
	}
	return nil
}

// enterAsReader returns a hold on the reader's own key, whose id the lock's record lists.
func (a *call) enterAsReader(ctx context.Context) (*hold, grant, error) {
	// The key must exist before its id appears anywhere. Otherwise a writer could evict it first.
	h, beat, err := a.createKey(ctx, a.readerKey(a.id), a.cfg.TTL)
	if err != nil {
		return nil, grant{}, err
	}
	if a.cfg.Fair { // another reader may list it while it waits
		var stopWaiting func()
		ctx, stopWaiting = a.untilDeadline(ctx)
		defer stopWaiting()
	}
	var listed *view
	err = a.inTurn(ctx, func(c claim, company []string) (err error) {
		listed, err = a.list(ctx, c, append(company, a.id))
		return err
	})
	if err != nil {
		return nil, grant{}, err
	}
	return h, grant{listed.ReadToken, contentOf(&listed.record)}, beat.finish(ctx, a.rt)
}

// list adds ids, which include the call's own, to the readers in the lock's record once that is open. It
// returns a version that lists the call.
func (a *call) list(ctx context.Context, c claim, ids []string) (*view, error) {
	var before []string // the list as the call has found it
	var base Revision   // that its last write was to replace
	queued := a.mayBeListed
	listed, err := a.update(ctx, a.name, c.guess, func(v *view) (*record, error) {
		before = v.Readers
		least := a.leastTokens()
		if slices.Contains(v.Readers, a.id) { // by an earlier write, or by another reader
			if v.ReadToken >= least.reader {
				a.reset = nil // the write that listed it may not have been its own
				return nil, errUnchanged
			} else if !a.isOpen(v) {
				return nil, errRestart // to raise the token it would wait for a writer that waits for it
			}
		} else if v.revision != base { // that write can no longer be applied
			a.mayBeListed = queued
		}
		r, err := a.recordIfOpen(v, c)
		if err != nil {
			return nil, err
		}
		a.raiseToken(r, least.writer)
		r.Token++
		if len(r.Readers) == 0 || r.ReadToken < least.reader {
			r.ReadToken = r.Token
		}
		r.Readers = slices.Concat(r.Readers, without(ids, r.Readers))
		a.mayBeListed = true
		base = v.revision
		return r, nil
	})
	if err == nil && needsTidying(len(before), len(listed.Readers)) {
		a.tidyLater(a.caller, before)
	}
	return listed, err
}

// renewReader renews a reader's key, and meanwhile reads whether the lock's record still lists it.
// By the rules it always does. But if the record was deleted or restored from a backup, no writer
// knows of this reader, and nothing else would ever end its lease.
func (s *session) renewReader(ctx context.Context, h *hold, token uint64) error {
	return parallel(s.rt, 2, func(i int) error {
		if i == 0 {
			return h.renew(ctx, noEdit)
		}
		ctx, stop := h.whileHeld(ctx)
		defer stop()
		// A read that hangs must leave time for the next renewal.
		ctx, stopTimeout := withTimeout(ctx, s.rt, h.remaining(), errUnanswered)
		defer stopTimeout()
		switch v, err := s.read(ctx, s.name); {
		case err != nil || slices.Contains(v.Readers, h.holder.ID):
			return err
		case v.Token < token:
			h.end(&LostError{Reason: LostReset})
		default:
			h.end(&LostError{Reason: LostTaken})
		}
		return nil
	})
}

func (s *session) readerKey(id string) string { return s.dir(readersPrefix) + id }

// holders returns the keys of those that hold the lock in v, and their token. A writer that has not
// cleared the list of readers holds nothing.
func (s *session) holders(ctx context.Context, v *view) (keys []*view, token uint64, err error) {
	if v.Holder != nil && len(v.Readers) == 0 {
		return []*view{v}, v.Token, nil
	}
	keys, err = s.readerKeys(ctx, v.Readers)
	keys = withHolders(keys)
	if len(keys) == 0 {
		return nil, v.Token, err
	}
	return keys, v.ReadToken, err
}
