package lock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// The types in this file block only in Runtime.Sleep. Their counterparts in package sync
// would block a simulator.

// signal wakes one sleeping task.
type signal struct {
	sent bool
	wake context.CancelFunc
}

// signals is a FIFO queue of sleeping tasks.
type signals []*signal

// await adds the caller to q, and sleeps until it is signaled, ctx is done or d has passed.
// It reports whether it was signaled. mu guards q, and is held except during the sleep.
func (q *signals) await(ctx context.Context, rt Runtime, d time.Duration, mu *sync.Mutex) bool {
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	s := &signal{wake: wake}
	*q = append(*q, s)
	mu.Unlock()
	func() {
		defer mu.Lock() // also if a simulator unwinds the task
		_ = rt.Sleep(ctx, d)
	}()
	if !s.sent {
		*q = slices.DeleteFunc(*q, func(other *signal) bool { return other == s })
	}
	return s.sent
}

// wakeFirst signals the task that has slept longest, and reports whether there was one.
func (q *signals) wakeFirst() bool {
	if len(*q) == 0 {
		return false
	}
	s := (*q)[0]
	*q, s.sent = (*q)[1:], true
	s.wake()
	return true
}

// mutex is a FIFO mutex. The zero value is unlocked.
type mutex struct {
	mu      sync.Mutex
	locked  bool
	waiters signals
}

// tryLock locks m if it is free, and reports whether it did.
func (m *mutex) tryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := !m.locked
	m.locked = true
	return free
}

// lockWithin locks m, unless ctx is done or d passes first, and reports whether it did.
func (m *mutex) lockWithin(ctx context.Context, rt Runtime, d time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked {
		return m.waiters.await(ctx, rt, d, &m.mu)
	}
	m.locked = true
	return true
}

// lock locks m, or returns the cause of ctx.
func (m *mutex) lock(ctx context.Context, rt Runtime) error {
	if m.lockWithin(ctx, rt, never) {
		return nil
	}
	return cmp.Or(CauseOf(ctx), ErrClosed) // or the Runtime has stopped
}

func (m *mutex) unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.locked = m.waiters.wakeFirst()
}

// waitGroup counts calls and tasks in progress.
type waitGroup struct {
	mu      sync.Mutex
	n       int
	waiters signals
}

func (g *waitGroup) add() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n++
}

func (g *waitGroup) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n--
	for g.n == 0 && g.waiters.wakeFirst() {
	}
}

// spawnWithin runs f in a task that g counts, up to d later. cancel keeps f from starting, if
// it has not yet.
func (g *waitGroup) spawnWithin(rt Runtime, d time.Duration, f func()) (cancel func()) {
	g.add()
	task := func() {
		defer g.done()
		f()
	}
	s, ok := rt.(starter)
	if !ok || d <= 0 {
		rt.Go(task)
		return func() {}
	}
	stop := s.GoWithin(d, task)
	return func() {
		if stop() {
			g.done()
		}
	}
}

// wait waits until the count is zero, unless ctx is done or d passes first, and reports
// whether it is.
func (g *waitGroup) wait(ctx context.Context, rt Runtime, d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.n == 0 || g.waiters.await(ctx, rt, d, &g.mu)
}

// parallel calls f(0) to f(n-1) concurrently, and waits for them.
func parallel(rt Runtime, n int, f func(i int)) {
	for i := range n {
		defer rt.Go(func() { f(i) })()
	}
}
