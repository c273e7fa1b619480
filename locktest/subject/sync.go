package subject

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Mutex is a FIFO mutex for the goroutines of one client. Unlike a sync.Mutex, which would block the
// simulator, it may be held across Sleep or a request to the store, for example to keep a release
// from overtaking a renewal.
type Mutex struct {
	rt lock.Runtime

	mu      sync.Mutex // never held across a call of rt
	locked  bool
	waiters []*waiter // FIFO
}

// waiter is a goroutine blocked in Lock.
type waiter struct {
	granted bool
	wake    context.CancelFunc
}

// NewMutex returns an unlocked Mutex.
func NewMutex(rt lock.Runtime) *Mutex { return &Mutex{rt: rt} }

// Lock locks m, waiting if necessary. If ctx is done first, it returns the cause.
func (m *Mutex) Lock(ctx context.Context) error {
	m.mu.Lock()
	if !m.locked {
		m.locked = true
		m.mu.Unlock()
		return nil
	}
	asleep, wake := context.WithCancel(ctx)
	defer wake()
	t := &waiter{wake: wake}
	m.waiters = append(m.waiters, t)
	m.mu.Unlock()
	for {
		err := m.rt.Sleep(asleep, time.Hour)
		m.mu.Lock()
		granted := t.granted
		if err != nil && !granted {
			m.waiters = slices.DeleteFunc(m.waiters, func(other *waiter) bool { return other == t })
		}
		m.mu.Unlock()
		switch {
		case granted:
			return nil
		case err != nil:
			return err
		}
	}
}

// Unlock unlocks m, or hands it to the goroutine that has waited longest.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.waiters) == 0 {
		m.locked = false
		return
	}
	next := m.waiters[0]
	m.waiters = m.waiters[1:]
	next.granted = true
	next.wake()
}

// Ticker ticks at regular intervals on the clock of a Runtime, for example to renew a
// lease. It is for use by a single goroutine, and need not be stopped.
type Ticker struct {
	rt    lock.Runtime
	every time.Duration
	next  time.Duration
}

// NewTicker returns a Ticker whose first tick is after every, which must be positive.
func NewTicker(rt lock.Runtime, every time.Duration) *Ticker {
	return &Ticker{rt: rt, every: every, next: rt.Now() + every}
}

// Wait blocks until the next tick, or returns the cause of ctx if that is done first. It returns
// immediately if a tick was missed; several missed ticks count as one.
func (t *Ticker) Wait(ctx context.Context) error {
	now := t.rt.Now()
	if err := t.rt.Sleep(ctx, max(0, t.next-now)); err != nil {
		return err
	}
	if late := now - t.next; late > 0 {
		t.next += late / t.every * t.every
	}
	t.next += t.every
	return nil
}

// WithTimeout returns a context that is canceled after d on rt's clock. Every request to a store
// needs a timeout, because a call whose request or reply is lost blocks until its context is done.
// context.WithTimeout does not work in the simulator, since it uses the system clock.
//
// The caller must call stop, which waits for the timer goroutine to exit.
func WithTimeout(ctx context.Context, rt lock.Runtime, d time.Duration) (limited context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	join := rt.Go(func() {
		if rt.Sleep(ctx, d) == nil {
			cancel()
		}
	})
	return ctx, func() {
		cancel()
		join()
	}
}
