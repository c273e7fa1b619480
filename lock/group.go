package lock

import (
	"context"
	"errors"
	"sync"
	"time"
)

// never is a duration, or a time on the Runtime's clock, that is not reached.
const never = time.Duration(1 << 61)

// A group counts calls or tasks in progress. Unlike a sync.WaitGroup it blocks only in
// Runtime.Sleep, so it works in a simulator, and a context can end the wait.
type group struct {
	mu      sync.Mutex
	n       int
	waiters []context.CancelFunc
}

func (g *group) add() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n++
}

func (g *group) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n--
	if g.n == 0 {
		for _, wake := range g.waiters {
			wake()
		}
		g.waiters = nil
	}
}

// start runs f in a task that g counts.
func (g *group) start(rt Runtime, f func()) {
	g.add()
	rt.Go(func() {
		defer g.done()
		f()
	})
}

// wait waits until the count is zero, unless ctx is done or d passes first, and reports whether it is.
func (g *group) wait(ctx context.Context, rt Runtime, d time.Duration) bool {
	woken, wake := context.WithCancel(ctx)
	defer wake()
	if g.idleOrNotify(wake) {
		return true
	}
	_ = rt.Sleep(woken, d)
	return woken.Err() != nil && ctx.Err() == nil
}

// idleOrNotify reports whether the count is zero. Otherwise it has wake called when it is.
func (g *group) idleOrNotify(wake context.CancelFunc) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.n > 0 {
		g.waiters = append(g.waiters, wake)
	}
	return g.n == 0
}

// parallel calls f(0) to f(n-1) concurrently, and returns their errors, joined.
func parallel(rt Runtime, n int, f func(i int) error) error {
	errs := make([]error, n)
	joins := make([]func(), n)
	for i := range n {
		joins[i] = rt.Go(func() { errs[i] = f(i) })
	}
	for _, join := range joins {
		join()
	}
	return errors.Join(errs...)
}
