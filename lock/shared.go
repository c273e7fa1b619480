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
// An id leaves the list only after such a write. A read that finds no key would not do, because a
// stale read can miss a key that exists.

import (
	"context"
	"errors"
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
			a.raiseToken(r)
			// A writer that cannot wait must not keep new readers out in vain.
			if a.rt.Now() >= a.deadline {
				if err := a.passReaders(ctx, r); err != nil {
					return err
				}
			}
			if len(r.Readers) == 0 {
				complete(r)
			}
			return nil
		}
		return h.acquire(ctx, c)
	})
	if err != nil {
		return nil, grant{}, err
	}
	if v, _ := h.latest(); len(v.Readers) > 0 {
		if err := a.outlastReaders(ctx, h, v.clone()); err != nil {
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

// raiseToken makes sure that r's token is at least Config.FirstToken once 1 has been added to it.
func (a *call) raiseToken(r *record) { r.Token = max(r.Token+1, a.cfg.FirstToken) - 1 }

// outlastReaders evicts the readers of r, and renews the writer's hold h meanwhile. It watches all of
// them at once, so that any number of dead readers costs one ttl.
func (a *call) outlastReaders(ctx context.Context, h *hold, r *record) error {
	beat := a.startHeartbeat(h, nil)
	if err := a.passReaders(ctx, r); err != nil {
		return err
	}
	err := parallel(a.rt, len(r.Readers), func(i int) error {
		return a.evict(ctx, r.Readers[i], func(reader *view) error {
			return a.checkWait(a.heldBy(reader, r.ReadToken))
		})
	})
	if err != nil {
		return err
	}
	return beat.finish(ctx, a.rt)
}

// passReaders drops the readers that have left from r. If others remain, it calls noteObstacle.
func (a *call) passReaders(ctx context.Context, r *record) error {
	live, err := a.dropReaders(ctx, r)
	if err != nil || live == nil {
		return err
	}
	return a.noteObstacle(a.heldBy(live, r.ReadToken))
}

// dropEvery is the number of tokens after which a reader drops those that have left from the list,
// which would otherwise grow until a writer comes.
const dropEvery = 16

// enterAsReader returns a hold on the reader's own key, whose id the lock's record lists.
func (a *call) enterAsReader(ctx context.Context) (*hold, grant, error) {
	// The key must exist before its id appears anywhere. Otherwise a writer could evict it first.
	h, beat, err := a.createKey(ctx, a.readerKey(a.id), a.cfg.TTL)
	if err != nil {
		return nil, grant{}, err
	}
	var listed *view
	err = a.inTurn(ctx, func(c claim, company []string) (err error) {
		check := c.check
		c.check = func(v *view) error {
			if slices.Contains(v.Readers, a.id) { // by an earlier write, or by another reader
				return errUnchanged
			}
			return check(v)
		}
		c.edit = func(r *record) error {
			a.raiseToken(r)
			r.Token++
			if r.Token%dropEvery == 0 {
				_, _ = a.dropReaders(ctx, r) // after an error, they only stay on the list
			}
			if len(r.Readers) == 0 || r.ReadToken < a.cfg.FirstToken {
				r.ReadToken = r.Token
			}
			ids := slices.Concat(r.Readers, company, []string{a.id})
			slices.Sort(ids)
			r.Readers = slices.Compact(ids)
			a.mayBeListed = true
			return nil
		}
		listed, err = a.vacate(ctx, a.name, c)
		return err
	})
	if err != nil {
		return nil, grant{}, err
	}
	return h, grant{listed.ReadToken, contentOf(&listed.record)}, beat.finish(ctx, a.rt)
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

// evict waits until the lease of a reader has ended, and makes sure of that by a write. It calls live
// with each version that it would have to wait for; an error of live ends the wait.
func (s *session) evict(ctx context.Context, id string, live func(*view) error) error {
	key := s.readerKey(id)
	v, err := s.vacate(ctx, key, claim{check: func(v *view) error {
		if s.isOpen(v) {
			return nil
		}
		return live(v)
	}})
	if err == nil {
		s.c.cleanUp(ctx, s.cfg.answerLimit(), func(ctx context.Context) error {
			_, _ = s.write(ctx, key, v, nil) // if the key stays, Prune removes it
			return nil
		})
	}
	return err
}

// dropReaders evicts the readers for which it need not wait, and drops them from r. It returns the key
// of one that remains, or nil.
func (s *session) dropReaders(ctx context.Context, r *record) (live *view, err error) {
	errLive := errors.New("the reader's lease has not ended")
	evicted := make([]bool, len(r.Readers))
	keys := make([]*view, len(r.Readers))
	err = parallel(s.rt, len(r.Readers), func(i int) error {
		err := s.evict(ctx, r.Readers[i], func(v *view) error {
			keys[i] = v
			return errLive
		})
		evicted[i] = err == nil
		if keys[i] != nil {
			return nil
		}
		return err
	})
	var remain []string
	for i, id := range r.Readers {
		if !evicted[i] {
			remain = append(remain, id)
		}
		if keys[i] != nil {
			live = keys[i]
		}
	}
	r.Readers = remain
	return live, err
}

// evictExpired lets a waiter evict the readers whose keys it has seen expire. The writers that get the
// record may all give up before they have watched a dead reader for a ttl.
//
// It writes each key at most once, and only at the version that has expired. A writer must write the key
// again to drop the reader from the list, and then deletes it. Any further write of a waiter could make
// the writer's conflict.
func (s *session) evictExpired(ctx context.Context, keys []*view) error {
	expired := slices.DeleteFunc(slices.Clone(keys), func(v *view) bool { return !s.isOpen(v) })
	return parallel(s.rt, len(expired), func(i int) error {
		v := expired[i]
		key := s.readerKey(v.Holder.ID)
		_, err := s.write(ctx, key, v, v.withoutHolder())
		_, err = s.afterConflict(key, err)
		return err
	})
}

// holders returns the keys of those that hold the lock in v, and their token. A writer that has not
// cleared the list of readers holds nothing.
func (s *session) holders(ctx context.Context, v *view) (keys []*view, token uint64, err error) {
	if v.Holder != nil && len(v.Readers) == 0 {
		return []*view{v}, v.Token, nil
	}
	keys = make([]*view, len(v.Readers))
	err = parallel(s.rt, len(keys), func(i int) (err error) {
		keys[i], err = s.read(ctx, s.readerKey(v.Readers[i]))
		return err
	})
	keys = slices.DeleteFunc(keys, func(key *view) bool { return key == nil || key.Holder == nil })
	if len(keys) == 0 {
		return nil, v.Token, err
	}
	return keys, v.ReadToken, err
}
