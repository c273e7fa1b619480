package bench

import (
	"sync"
	"time"
)

// lockTracker tracks the holders and waiters of one lock, to classify its grants.
type lockTracker struct {
	mu      sync.Mutex
	waiting int
	holders int
	// The last release that had waiters. releasedAt is zero if there was none or the lock
	// has been granted since.
	releasedAt time.Time
	releaser   int
	next       chan struct{} // closed at the next grant; created on demand
}

// grantKind classifies a grant by what preceded it.
type grantKind int

const (
	// noWaiter means that the last release had no waiters.
	noWaiter grantKind = iota
	// handedOff means that the lock passed from its releaser to another client.
	handedOff
	// reacquired means that the releaser got the lock back ahead of the waiters.
	reacquired
	// overlapped means that another client still holds the lock.
	overlapped
)

// reset forgets the last release of the previous round, whose waiters are gone.
func (b *lockTracker) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releasedAt = time.Time{}
}

func (b *lockTracker) enter() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting++
}

func (b *lockTracker) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting--
}

// granted records a grant and returns its kind and the time since the release.
func (b *lockTracker) granted(client int, at time.Time) (how grantKind, after time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting--
	b.holders++
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
	if b.holders > 1 {
		return overlapped, 0
	}
	if b.releasedAt.IsZero() {
		return noWaiter, 0
	}
	after = at.Sub(b.releasedAt)
	b.releasedAt = time.Time{}
	if client == b.releaser {
		return reacquired, after
	}
	return handedOff, after
}

// releasing records a release. It returns a channel that is closed at the next grant, or
// nil if there are no waiters.
func (b *lockTracker) releasing(client int, at time.Time) (next <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holders--
	if b.waiting == 0 {
		return nil
	}
	b.releasedAt, b.releaser = at, client
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}
