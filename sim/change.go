package sim

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Change lets the store compute the next value of key with change, which gets the store's time and
// the current value, nil if there is none, and returns the next value, or nil to leave the record as
// it is. If seen is false, the new value is the store's own bookkeeping, for example of a lease: the
// record keeps its revision, and nobody who waits for a change is told. Change returns the record
// that it leaves.
//
// The store calls change whenever the request arrives, which may be late or twice, so it must depend
// on nothing else.
func (s *ClientStore) Change(ctx context.Context, key string, change func(now time.Duration, current []byte) (next []byte, seen bool)) (lock.Record, error) {
	return s.do(ctx, opChange, key, "", nil, procedure{change: change})
}

// procedure is what the store calls for a request, if anything.
type procedure struct {
	holds  func(current []byte) bool
	change func(now time.Duration, current []byte) (next []byte, seen bool)
}

// change executes the request of a Change.
func (s *server) change(c *call, e *entry) (lock.Record, error) {
	next, seen := c.change(s.w.now, e.record.Value)
	switch {
	case next == nil:
	case seen || !e.exists:
		s.write(e, next)
		s.wrote(c)
	default:
		e.record.Value = next
		s.setExpiry(e)
		s.wrote(c)
	}
	return e.read()
}

// due returns when the store must look at an existing key again, because it or a part of it expires
// then. 0: never.
func (s *server) due(e *entry) time.Duration {
	cfg := &s.w.config.Store
	switch {
	case cfg.Expire != nil:
		_, due := cfg.Expire(s.w.now, e.record.Value)
		return due
	case cfg.BucketTTL > 0:
		return e.writtenAt + cfg.BucketTTL
	}
	return 0
}

// setExpiry is called after a write. There is only one event per key, which reschedules
// itself if the key has been written since.
func (s *server) setExpiry(e *entry) {
	due := s.due(e)
	if due == 0 {
		return
	}
	due = max(due, s.w.now)
	switch {
	case e.expiry == nil:
		e.expiry = s.w.newEvent(evExpire, nil)
		e.expiry.entry = e
		s.w.queue.push(due, e.expiry)
	case s.w.config.Store.Expire != nil:
		s.w.queue.move(e.expiry, due)
	}
}

// expire removes e if its last write is as old as the bucket's TTL, or the parts of it that have
// expired.
func (s *server) expire(e *entry) {
	ev := e.expiry
	if e.exists {
		if due := s.due(e); due > s.w.now {
			s.w.queue.push(due, ev)
			return
		}
	}
	e.expiry = nil
	s.w.freeEvent(ev)
	if !e.exists {
		return
	}
	if s.w.config.Store.Expire == nil {
		s.remove(e)
	} else if next, _ := s.w.config.Store.Expire(s.w.now, e.record.Value); next != nil {
		s.write(e, next)
	} else {
		return
	}
	s.w.counters.Expired++
	if s.w.onWrite != nil {
		s.w.onWrite(Write{At: s.w.now, Client: -1, Key: e.key, Kind: Removal})
	}
}
