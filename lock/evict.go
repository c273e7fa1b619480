package lock

// This file takes readers off the list in a lock's record; see shared.go for why that needs a write.
//
// Clients that evict the same reader make each other's writes conflict. So the list has one owner: the
// writer that has the record, or else the reader whose write has made the list too long. Others read a
// few keys at most.

import (
	"context"
	"errors"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// shortList is the number of readers up to which a list is cheap to go through.
const shortList = 16

// outlastReaders evicts the readers of v for the writer h, and renews h meanwhile. Each renewal drops
// those that are done, so that other callers need not look for them.
func (a *call) outlastReaders(ctx context.Context, h *hold, v *view) error {
	ctx, stopWaiting := a.untilDeadline(ctx)
	defer stopWaiting()
	evicted := a.evicted
	renew := func(ctx context.Context) error { return h.renew(ctx, evicted.dropFrom) }
	beat := a.keepAlive(h, evicted.dropFrom)
	// A writer that gives up soon should not pay for a long list, so it first waits for a sample alone.
	if headStart := min(time.Duration(len(v.Readers)/shortList)*a.cfg.instant(), a.cfg.PollEvery); headStart > 0 {
		briefly, stop := withTimeout(ctx, a.rt, headStart, errHeadStartOver)
		err := a.evictAll(briefly, sample(v.Readers), v.ReadToken, renew)
		stop()
		if err != nil && !errors.Is(err, errHeadStartOver) {
			return err
		}
	}
	if err := a.evictAll(ctx, evicted.remaining(v.Readers), v.ReadToken, renew); err != nil {
		return err
	}
	return beat.finish(ctx, a.rt)
}

var errHeadStartOver = errors.New("the first readers have not left yet")

// evictAll evicts the readers ids, whose token is given. It waits for all of them at once, so that any
// number of dead readers costs one ttl. If many have left and others have not, it calls renew as soon
// as the former are evicted.
func (a *call) evictAll(ctx context.Context, ids []string, token uint64, renew func(context.Context) error) error {
	keys, err := a.readerKeys(ctx, ids)
	if err != nil {
		return err
	}
	live := a.notOpen(keys)
	if len(live) > 0 {
		a.noteObstacle(a.heldBy(live[0], token))
	}
	var leaving atomic.Int64
	leaving.Store(int64(len(ids) - len(live)))
	shorten := len(live) > 0 && leaving.Load() >= shortList
	t := a.behind(len(live) - 1)
	return parallel(a.rt, len(ids), func(i int) error {
		check := a.evictionCheck(token, len(live) > 0)
		if err := a.evict(ctx, t, ids[i], claim{guess: keys[i], check: check}); err != nil {
			return err
		}
		a.evicted.add(ids[i])
		if shorten && leaving.Add(-1) == 0 && !a.nearsDeadline() {
			_ = renew(ctx) // a lost lease shows in the next check
		}
		return nil
	})
}

// evictionCheck returns the claim.check for one reader's key. At the wait limit the call no longer
// waits for the reader. If another reader is known to hold the lock, it then does not repeat a write
// either, because it needs the time to give the record back.
func (a *call) evictionCheck(token uint64, held bool) func(*view) error {
	written := false
	var reader *HeldError
	return func(v *view) error {
		switch {
		case !a.isOpen(v):
			reader = a.heldBy(v, token)
			return a.checkWait(reader)
		case written && held:
			return a.checkWait(a.obstacle)
		}
		a.waitsFor.CompareAndSwap(reader, nil) // unless the call has waited for another reader since
		written = true
		return nil
	}
}

// evict waits until the key of a reader is open, and makes sure that it has been written without a
// holder, by this client or by another. Then it deletes the key in the background. It paces its
// requests as t does.
func (s *session) evict(ctx context.Context, t *table, id string, c claim) error {
	key := s.readerKey(id)
	written := false // or at least sent
	v, err := t.update(ctx, key, c.guess, func(v *view) (*record, error) {
		if v.revision != "" && v.Holder == nil {
			return nil, errUnchanged
		}
		r, err := t.recordIfOpen(v, c)
		written = written || err == nil
		return r, err
	})
	if err != nil && !written {
		return err
	}
	s.c.cleanUp(ctx, s.cfg.answerLimit(), func(ctx context.Context) error {
		if err != nil {
			// The write that has failed may still create the key, after any delete. It cannot while the
			// key exists, and it is unlikely to take longer than two more writes.
			v, _ = s.update(ctx, key, &view{}, createIfAbsent)
		}
		if v != nil && v.Holder == nil {
			_, _ = s.write(ctx, key, v, nil) // if the key stays, Prune removes it
		}
		return nil
	})
	return err
}

func createIfAbsent(v *view) (*record, error) {
	if v.revision != "" {
		return nil, errUnchanged
	}
	return v.clone(), nil
}

// evictOpen evicts those of the readers ids whose keys are open, and returns their ids. keys has a
// version of each key, or nil if it has to be read.
func (s *session) evictOpen(ctx context.Context, ids []string, keys []*view) (*idSet, error) {
	evicted := new(idSet)
	return evicted, parallel(s.rt, len(ids), func(i int) error {
		err := s.evict(ctx, s.table, ids[i], claim{guess: keys[i], check: func(v *view) error {
			if !s.isOpen(v) {
				return ErrHeld
			}
			return nil
		}})
		if err == nil {
			evicted.add(ids[i])
		} else if !errors.Is(err, ErrHeld) {
			return err
		}
		return nil
	})
}

// needsTidying reports whether a list of readers that has grown from one length to another has reached
// a power of two, and is not short. So each reader pays for a few requests, however many others stay.
func needsTidying(from, to int) bool {
	return to >= shortList && bits.Len(uint(to)) > bits.Len(uint(from))
}

// tidyLater drops those of the readers ids that have left from the list, which would otherwise grow until
// a writer comes. It does so only if they are at least half, or the list would soon need it again.
func (s *session) tidyLater(ctx context.Context, ids []string) {
	s.c.cleanUp(ctx, s.cfg.pace(), func(ctx context.Context) error {
		if keys, _ := s.readerKeys(ctx, ids); 2*len(s.notOpen(keys)) <= len(ids) {
			_, _ = s.tidy(ctx, ids, keys)
		}
		return nil
	})
}

// makeRoom is called when the store has refused a write of the lock's record. Its list of readers may
// have become too long before its turn to be tidied. makeRoom returns errRestart if it has shortened the
// list, and otherwise the error for the caller.
func (a *call) makeRoom(ctx context.Context, refusal error) error {
	if len(a.readers) == 0 {
		return refusal
	}
	v, err := a.tidy(ctx, a.readers, make([]*view, len(a.readers)))
	switch {
	case err == nil && len(without(a.readers, v.Readers)) > 0:
		return errRestart
	case err != nil && !Definite(err): // a write may still be on its way
		return err
	}
	return refusal
}

// tidy evicts those of the readers ids that have left, as evictOpen does, and takes them off the list
// unless a writer has the record. It returns the record as it leaves it. Readers that it fails to evict
// in time stay listed.
func (s *session) tidy(ctx context.Context, ids []string, keys []*view) (*view, error) {
	evicting, stop := withTimeout(ctx, s.rt, s.cfg.answerLimit(), errOutOfTime)
	evicted, _ := s.evictOpen(evicting, ids, keys)
	stop()
	return s.update(ctx, s.name, nil, func(v *view) (*record, error) {
		r := v.withoutHolder()
		evicted.dropFrom(r)
		if !s.isOpen(v) || len(r.Readers) == len(v.Readers) {
			return nil, errUnchanged
		}
		return r, nil
	})
}

// evictExpired lets a waiter evict the readers whose keys it has seen expire. The writers that get the
// record may all give up before they have watched a dead reader for a ttl.
//
// It writes each key at most once, and only at the version that has expired. The owner of the list
// does the rest.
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

// readerKeys reads the keys of the readers ids. After an error, some of them are nil.
func (s *session) readerKeys(ctx context.Context, ids []string) ([]*view, error) {
	keys := make([]*view, len(ids))
	return keys, parallel(s.rt, len(ids), func(i int) (err error) {
		keys[i], err = s.read(ctx, s.readerKey(ids[i]))
		return err
	})
}

// notOpen returns those of keys whose leases may still last.
func (s *session) notOpen(keys []*view) []*view {
	return slices.DeleteFunc(withHolders(keys), s.isOpen)
}

// sample returns the readers of a list that are worth a glance: all of a few. Of more, it returns the
// likeliest to be there still, which are the last to come, and the first, who has outstayed those that
// were dropped.
func sample(ids []string) []string {
	if len(ids) <= shortList/2 {
		return ids
	}
	return []string{ids[len(ids)-1], ids[0]}
}

// An idSet has the ids of readers. It is safe for concurrent use.
type idSet struct{ ids sync.Map }

func (s *idSet) add(id string) { s.ids.Store(id, true) }

// remaining returns those of ids that are not in s.
func (s *idSet) remaining(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		_, found := s.ids.Load(id)
		return found
	})
}

// dropFrom takes the readers in s, which must have been evicted, off the list in r.
func (s *idSet) dropFrom(r *record) {
	r.Readers = s.remaining(r.Readers)
	if len(r.Readers) == 0 {
		r.ReadToken = 0
	}
}

// without returns those of ids that are not among others.
func without(ids, others []string) []string {
	var set idSet
	for _, id := range others {
		set.add(id)
	}
	return set.remaining(ids)
}
