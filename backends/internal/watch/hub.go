// Package watch lets all waits of a store share what tells the store of changes,
// such as a consumer, a change stream, or a list and watch.
//
// A store describes how it follows changes (Config.Follow) and gives its waits to
// a Hub. The Hub starts a Session with the first wait and ends it five seconds
// after the last. Whatever a Session cannot mend ends it, and its waits with it:
// the lock then looks at the record itself and waits again, so that no wait
// sleeps through a change.
//
// # What it promises
//
// A wait returns soon after the Session delivered a version other than the one to
// wait beyond. If the Session misses a change without noticing, the wait returns
// within 7 seconds all the same, because a wait that hears nothing for 5 seconds
// asks the store itself.
//
// # Compatibility
//
// The stores with an SDK are modules of their own, and a user may combine a store
// of one release with this package of a later one. So what is exported here may be
// added to, but not changed or removed; api_test.go is code of such a store.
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
	// linger is how long a Session stays after its last wait. A client that waits
	// again and again then starts it once, not each time.
	linger = 5 * time.Second
	// unheard is how many changes a Session then delivers at most. It would be told of
	// more than that for nothing where a lock changes hands all the time.
	unheard = 4
	// idleKeys is how many keys without a wait a Session remembers.
	idleKeys = 1024
	// everyKey is the key of a Session that is about all keys.
	everyKey = ""
)

var (
	errClosed = fmt.Errorf("%w: the store was closed", lock.ErrRefused)
	errIdle   = errors.New("nobody waited any more")
	errEnded  = fmt.Errorf("%w: the watch ended", lock.ErrUnavailable)
)

// Config says how a store follows changes. V is a version of a record.
type Config[V any] struct {
	// Follow delivers changes to the Session until its context ends, or until it
	// has ended the Session. It runs in a goroutine of its own. Required.
	Follow func(s *Session[V])
	// OwnSessions is for how many keys at once there may be a Session about that
	// key alone. Waits for more keys share one that is about all of them.
	OwnSessions int
}

// Hub shares Sessions among the waits of one store.
type Hub[V any] struct {
	config Config[V]

	mu       sync.Mutex
	closed   bool
	current  map[string]*Session[V] // those that have not ended, by their key
	sessions sync.WaitGroup
}

// NewHub returns a Hub without any Session.
func NewHub[V any](config Config[V]) *Hub[V] {
	return &Hub[V]{config: config, current: make(map[string]*Session[V])}
}

// Close ends all waits with lock.ErrRefused, and later ones too, and returns when
// every Follow has returned. It may be called more than once.
func (h *Hub[V]) Close() {
	h.mu.Lock()
	h.closed = true
	for _, s := range h.current {
		h.end(s, errClosed)
	}
	h.mu.Unlock()
	h.sessions.Wait()
}

// topic is what a Session knows of one key.
type topic[V any] struct {
	waiters map[*waiter[V]]struct{}
	seen    *V // the last version delivered; nil: none, or the store must be asked
}

// waiter is one wait. Its Session never changes.
type waiter[V any] struct {
	key     string
	session *Session[V]
	topic   *topic[V]
	news    chan struct{} // holds a sign that topic.seen may have changed
}

// join registers a waiter for key. The caller must give it to leave.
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
	w := &waiter[V]{key: key, session: s, topic: t, news: make(chan struct{}, 1)}
	t.waiters[w] = struct{}{}
	s.waiting++
	s.unheard = 0
	s.linger.Stop()
	return w, nil
}

// sessionFor returns the Session that a wait for key joins. It is called with h.mu
// held.
func (h *Hub[V]) sessionFor(key string) *Session[V] {
	if s := h.current[key]; s != nil {
		return s
	}
	own := len(h.current)
	if h.current[everyKey] != nil {
		own--
	}
	if own >= h.config.OwnSessions {
		key = everyKey
	}
	s := h.current[key]
	if s == nil {
		s = newSession(h, key)
		h.current[key] = s
		h.sessions.Go(s.run)
	}
	return s
}

// leave keeps the topic, so that the next wait for its key knows how far the
// Session has come, unless there are too many of them.
func (h *Hub[V]) leave(w *waiter[V]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := w.session
	delete(w.topic.waiters, w)
	s.waiting--
	if len(s.topics) > s.waiting+idleKeys {
		maps.DeleteFunc(s.topics, func(_ string, t *topic[V]) bool { return len(t.waiters) == 0 })
	}
	if s.waiting == 0 && s.life.Err() == nil {
		s.linger.Reset(linger)
	}
}

// seen returns the last version that was delivered for the waiter's key, or nil.
func (h *Hub[V]) seen(w *waiter[V]) *V {
	h.mu.Lock()
	defer h.mu.Unlock()
	return w.topic.seen
}

// tell replaces what is known of a topic and wakes its waiters. It is called with
// h.mu held.
func (t *topic[V]) tell(seen *V) {
	t.seen = seen
	for w := range t.waiters {
		select {
		case w.news <- struct{}{}:
		default: // it has not looked since the last sign
		}
	}
}

// end ends a Session for good; only the first reason counts. It is called with
// h.mu held.
func (h *Hub[V]) end(s *Session[V], why error) {
	s.end(why)
	s.linger.Stop()
	if h.current[s.key] == s {
		delete(h.current, s.key)
	}
}

// endIdle ends a Session that still has no waits.
func (h *Hub[V]) endIdle(s *Session[V]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.waiting == 0 {
		h.end(s, errIdle)
	}
}
