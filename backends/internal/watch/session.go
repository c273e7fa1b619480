package watch

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Session is the life of one source of changes. Its one goroutine is started by
// the Hub with the first wait, stops when the Session ends, and is waited for by
// Hub.Close. The methods may be called from any goroutine.
type Session[V any] struct {
	hub   *Hub[V]
	key   string
	ready chan struct{} // closed when changes are followed
	// life ends with the Session; its cause says why. It is no caller's context:
	// the Session outlives the wait that started it.
	life context.Context
	end  context.CancelCauseFunc // called with hub.mu held

	// Guarded by hub.mu.
	isReady bool
	waiting int
	unheard int // changes since the last wait
	topics  map[string]*topic[V]
	linger  *time.Timer // ends a Session without waits
}

// newSession is called with hub.mu held.
func newSession[V any](h *Hub[V], key string) *Session[V] {
	s := &Session[V]{hub: h, key: key, ready: make(chan struct{}), topics: make(map[string]*topic[V])}
	s.life, s.end = context.WithCancelCause(context.Background())
	s.linger = time.AfterFunc(linger, func() { h.endIdle(s) })
	return s
}

func (s *Session[V]) run() {
	defer s.End(errEnded) // for a Follow that gives no reason
	s.hub.config.Follow(s)
}

// Key returns the only key that the Session is about, or "" if it is about all.
func (s *Session[V]) Key() string { return s.key }

// Context ends with the Session.
func (s *Session[V]) Context() context.Context { return s.life }

// Ready says that every change from now on will be delivered. Until then waits
// look at nothing. It may be called more than once.
func (s *Session[V]) Ready() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if !s.isReady {
		s.isReady = true
		close(s.ready)
	}
}

// Deliver takes a version of key. The versions of one key must come in the order
// in which they were written; some may be left out, but not the last. A message
// that a user without write access to the record could have sent must go to Wake.
func (s *Session[V]) Deliver(key string, v V) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if t := s.topics[key]; t != nil {
		t.tell(&v)
	}
	s.delivered()
}

// DeliverAll takes the current versions of all keys at once, as from a list.
func (s *Session[V]) DeliverAll(current func(key string) V) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for key, t := range s.topics {
		v := current(key)
		t.tell(&v)
	}
}

// Wake says that key has changed in a way that only the store can tell. Its waits
// ask the store.
func (s *Session[V]) Wake(key string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if t := s.topics[key]; t != nil {
		t.tell(nil)
	}
	s.delivered()
}

// delivered ends a Session that goes on without a wait. It is called with hub.mu held.
func (s *Session[V]) delivered() {
	if s.waiting > 0 {
		return
	}
	if s.unheard++; s.unheard > unheard {
		s.hub.end(s, errIdle)
	}
}

// WakeAll is Wake for all keys, when it is not known which one has changed.
func (s *Session[V]) WakeAll() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for _, t := range s.topics {
		t.tell(nil)
	}
}

// End ends the Session, and its waits with the error why. Only the first reason
// counts.
func (s *Session[V]) End(why error) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.hub.end(s, why)
}

// started waits until changes are followed.
func (s *Session[V]) started(ctx context.Context) error {
	select {
	case <-s.ready:
		return nil
	case <-s.life.Done():
		return context.Cause(s.life)
	case <-ctx.Done():
		return lock.CauseOf(ctx)
	}
}
