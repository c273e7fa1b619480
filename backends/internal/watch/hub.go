// Package watch lets all Wait calls of a store share one source of change events,
// such as a JetStream consumer, a change stream, or a Kubernetes list and watch.
//
// A store supplies the function that receives events (Config.Run) and passes its
// waits to a Hub. The Hub starts a Session for the first wait and ends it five
// seconds after the last. An error that a Session cannot recover from ends it and
// fails its waits. The lock then reads the record and waits again, so no change is
// missed.
//
// # Guarantees
//
// A wait returns soon after the Session delivers a version other than Wait.After.
// If the Session silently misses a change, the wait still returns within 7 seconds,
// because it reads the store after 5 seconds without an event.
package watch

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

const (
	// linger is how long a Session outlives its last wait, so that a client that
	// waits repeatedly starts it only once.
	linger = 5 * time.Second
	// maxIdleEvents is how many events a lingering Session receives before it ends
	// early. On a busy lock, more would be wasted traffic.
	maxIdleEvents = 4
	// minLinger is how long the events of a Session that watches all keys do not count.
	// In a busy table, they would end it during the write between two waits.
	minLinger = time.Second
	// maxIdleKeys is how many keys without waiters a Session caches.
	maxIdleKeys = 1024
	// allKeys is the key of a Session that watches all keys.
	allKeys = ""
)

var (
	errClosed = fmt.Errorf("%w: the store was closed", lock.ErrRefused)
	errIdle   = errors.New("no waiters left")
	errEnded  = fmt.Errorf("%w: the watch ended", lock.ErrUnavailable)
)

// Config configures a Hub. V is a version of a record.
type Config[V any] struct {
	// Run delivers changes to the Session until the Session's context is done or Run
	// calls End. It runs in its own goroutine. Required.
	Run func(s *Session[V])
	// MaxKeySessions limits the number of concurrent single-key Sessions. Waits for
	// further keys share one Session that watches all keys.
	MaxKeySessions int
}

// Hub shares Sessions among the waits of one store.
type Hub[V any] struct {
	config Config[V]

	mu       sync.Mutex
	closed   bool
	current  map[string]*Session[V] // live Sessions by key
	sessions sync.WaitGroup
}

// NewHub returns a Hub. No Session starts until the first wait.
func NewHub[V any](config Config[V]) *Hub[V] {
	return &Hub[V]{config: config, current: make(map[string]*Session[V])}
}

// Close fails current and future waits with lock.ErrRefused and waits for every
// call of Config.Run to return. It is idempotent.
func (h *Hub[V]) Close() {
	h.mu.Lock()
	h.closed = true
	for _, s := range h.current {
		h.end(s, errClosed)
	}
	h.mu.Unlock()
	h.sessions.Wait()
}

// topic is a Session's state for one key.
type topic[V any] struct {
	waiters map[*waiter[V]]struct{}
	seen    *V  // the last version delivered; nil if the store must be read
	events  int // how often seen was set
	read    *V  // the result of a read that began after the last event, or nil
}

// waiter is one call of Wait. Its Session never changes.
type waiter[V any] struct {
	key     string
	session *Session[V]
	topic   *topic[V]
	changed chan struct{} // signaled when topic.seen may have changed
}

// join registers a waiter for key. The caller must call leave.
func (h *Hub[V]) join(key string) (*waiter[V], error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, errClosed
	}
	s := h.sessionFor(key)
	t := s.topics[key]
	if t == nil {
		t = &topic[V]{waiters: make(map[*waiter[V]]struct{})}
		s.topics[key] = t
	}
	w := &waiter[V]{key: key, session: s, topic: t, changed: make(chan struct{}, 1)}
	t.waiters[w] = struct{}{}
	s.waiting++
	s.idleEvents = 0
	s.linger.Stop()
	return w, nil
}

// sessionFor returns the Session for key, starting one if needed. The caller must
// hold h.mu.
func (h *Hub[V]) sessionFor(key string) *Session[V] {
	if s := h.current[key]; s != nil {
		return s
	}
	keySessions := len(h.current)
	if h.current[allKeys] != nil {
		keySessions--
	}
	if keySessions >= h.config.MaxKeySessions {
		key = allKeys
	}
	s := h.current[key]
	if s == nil {
		s = newSession(h, key)
		h.current[key] = s
		h.sessions.Go(s.run)
	}
	return s
}

// leave unregisters w. Up to maxIdleKeys topics stay cached, so that the next wait
// for a key knows the last version delivered.
func (h *Hub[V]) leave(w *waiter[V]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := w.session
	delete(w.topic.waiters, w)
	s.waiting--
	if len(s.topics) > s.waiting+maxIdleKeys {
		maps.DeleteFunc(s.topics, func(_ string, t *topic[V]) bool { return len(t.waiters) == 0 })
	}
	if s.waiting == 0 && s.ctx.Err() == nil {
		s.linger.Reset(linger)
		s.idleSince = time.Now()
	}
}

// seen returns the last version that was delivered for the waiter's key, or nil.
func (h *Hub[V]) seen(w *waiter[V]) *V {
	h.mu.Lock()
	defer h.mu.Unlock()
	return w.topic.seen
}

// lastRead returns the result of a read that began after the last event for the waiter's key, or
// nil, and a function that records the result of a read that begins now.
func (h *Hub[V]) lastRead(w *waiter[V]) (last *V, record func(*V)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t, events := w.topic, w.topic.events
	return t.read, func(v *V) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if t.events == events {
			t.read = v
		}
	}
}

// publish sets t.seen and wakes the waiters. The caller must hold h.mu.
func (t *topic[V]) publish(seen *V) {
	t.seen, t.read = seen, nil
	t.events++
	for w := range t.waiters {
		select {
		case w.changed <- struct{}{}:
		default: // already signaled
		}
	}
}

// end ends s. Only the first cause is kept. The caller must hold h.mu.
func (h *Hub[V]) end(s *Session[V], cause error) {
	s.cancel(cause)
	s.linger.Stop()
	if h.current[s.key] == s {
		delete(h.current, s.key)
	}
}

// endIdle ends s if it still has no waiters.
func (h *Hub[V]) endIdle(s *Session[V]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.waiting == 0 {
		h.end(s, errIdle)
	}
}
