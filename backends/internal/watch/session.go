package watch

import (
	"context"
	"strings"
	"time"

	"fmt"

	"github.com/lockproof/lockproof/lock"
)

// Session is one subscription to a source of change events. The Hub starts its
// goroutine for the first wait; the goroutine stops when the Session ends, and
// Hub.Close waits for it. A Session is safe for concurrent use.
type Session[V any] struct {
	hub   *Hub[V]
	key   string
	ready chan struct{} // closed by Ready
	// ctx is canceled, with the cause, when the Session ends. It is not derived from
	// a caller's context, because the Session outlives the wait that started it.
	ctx    context.Context
	cancel context.CancelCauseFunc // called with hub.mu held

	// Guarded by hub.mu.
	isReady    bool
	waiting    int
	idleEvents int // events since the last waiter left
	idleSince  time.Time
	topics     map[string]*topic[V]
	linger     *time.Timer // ends a Session without waiters
}

// newSession returns a Session for key. The caller must hold h.mu.
func newSession[V any](h *Hub[V], key string) *Session[V] {
	s := &Session[V]{hub: h, key: key, ready: make(chan struct{}), topics: make(map[string]*topic[V])}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.linger = time.AfterFunc(linger, func() { h.endIdle(s) })
	return s
}

func (s *Session[V]) run() {
	defer s.End(errEnded) // in case Run returns without calling End
	s.hub.config.Run(s)
}

// Key returns the key that the Session watches, or "" if it watches all keys.
func (s *Session[V]) Key() string { return s.key }

// Context returns a context that is canceled when the Session ends.
func (s *Session[V]) Context() context.Context { return s.ctx }

// Ready declares that every change from now on will be delivered. Waits block until
// then. It is idempotent.
func (s *Session[V]) Ready() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if !s.isReady {
		s.isReady = true
		close(s.ready)
	}
}

// Deliver publishes a version of key. Versions of one key must be delivered in
// write order; any but the last may be skipped. A message that a user without write
// access to the record could have sent must go to Wake instead.
func (s *Session[V]) Deliver(key string, v V) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if t := s.topics[key]; t != nil {
		t.publish(&v)
	}
	s.countEvent()
}

// DeliverAll publishes the current version of every key, as after a list request.
func (s *Session[V]) DeliverAll(current func(key string) V) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for key, t := range s.topics {
		v := current(key)
		t.publish(&v)
	}
}

// Wake signals that key has changed to an unknown version. Its waiters read the
// store.
func (s *Session[V]) Wake(key string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if t := s.topics[key]; t != nil {
		t.publish(nil)
	}
	s.countEvent()
}

// WakePrefix is like Wake for all keys that begin with prefix.
func (s *Session[V]) WakePrefix(prefix string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for key, t := range s.topics {
		if strings.HasPrefix(key, prefix) {
			t.publish(nil)
		}
	}
	s.countEvent()
}

// countEvent ends a Session that keeps receiving events without waiters. The caller
// must hold hub.mu.
func (s *Session[V]) countEvent() {
	if s.waiting > 0 || s.key == allKeys && time.Since(s.idleSince) < minLinger {
		return
	}
	s.idleEvents++
	if s.idleEvents > maxIdleEvents {
		s.hub.end(s, errIdle)
	}
}

// WakeAll is like Wake for all keys. Use it if the changed key is unknown.
func (s *Session[V]) WakeAll() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for _, t := range s.topics {
		t.publish(nil)
	}
}

// End ends the Session and fails its waits with cause. Only the first cause is
// kept.
func (s *Session[V]) End(cause error) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.hub.end(s, cause)
}

// Fail is End for a transient error, after which the lock reads the record and waits again.
func (s *Session[V]) Fail(cause error) { s.End(fmt.Errorf("%w: %w", errEnded, cause)) }

// awaitReady blocks until Ready is called.
func (s *Session[V]) awaitReady(ctx context.Context) error {
	select {
	case <-s.ready:
		return nil
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	case <-ctx.Done():
		return lock.CauseOf(ctx)
	}
}
