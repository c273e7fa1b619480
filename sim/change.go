package sim

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Change atomically applies change to the value of key and returns the resulting record. change
// receives the store's time and the current value (nil if there is none), and returns the next
// value, or nil to leave the record unchanged. If notify is false, the new value is the store's own
// bookkeeping, such as a lease renewal: the record keeps its revision and watchers are not woken.
//
// The store may call change late or twice, so it must be a pure function.
func (s *ClientStore) Change(ctx context.Context, key string, change func(now time.Duration, current []byte) (next []byte, notify bool)) (lock.Record, error) {
	return s.do(ctx, opChange, key, "", nil, procedure{change: change})
}

// procedure is the callback of a PutIf or Change request.
type procedure struct {
	cond   func(current []byte) bool
	change func(now time.Duration, current []byte) (next []byte, notify bool)
}

// change executes the request of a Change.
func (s *server) change(c *call, e *entry) (lock.Record, error) {
	next, notify := c.change(s.w.now, e.record.Value)
	switch {
	case next == nil:
	case notify || !e.exists:
		s.write(e, next)
		s.wrote(c)
	default:
		e.record.Value = next
		s.setExpiry(e)
		s.wrote(c)
	}
	return e.read()
}

// due returns when an existing key, or a part of it, next expires. 0 means never.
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
