package lock

import (
	"runtime"
	"slices"
	"sync"
)

// MutexesFree reports whether every mutex of c becomes free. A Store or Runtime
// calls it during a request: a mutex that its caller holds never becomes free.
func (c *Client) MutexesFree() bool {
	return allGetFree(&c.mu, &c.link.mu, &c.seen.mu, &c.past.mu, &c.tokens.mu, &c.calls.mu, &c.tasks.mu, &c.callbacks.mu, &c.onClose.mu, &c.onGiveUp.mu)
}

// MutexesFree is like Client.MutexesFree.
func (l *Lease) MutexesFree() bool { return allGetFree(&l.mu, &l.h.mu) }

func allGetFree(all ...*sync.Mutex) bool {
	return !slices.ContainsFunc(all, func(mu *sync.Mutex) bool { return !getsFree(mu) })
}

// Usage counts what a client keeps for work in progress.
type Usage struct{ Calls, Tasks, Callbacks, Stops int }

// Usage returns the zero Usage if c is idle.
func (c *Client) Usage() Usage {
	for _, mu := range []*sync.Mutex{&c.calls.mu, &c.tasks.mu, &c.callbacks.mu, &c.onClose.mu, &c.onGiveUp.mu} {
		mu.Lock()
		defer mu.Unlock()
	}
	return Usage{c.calls.n, c.tasks.n, c.callbacks.n, len(c.onClose.stops) + len(c.onGiveUp.stops)}
}

// MaxPastGrants is the number of locks of which a client is certain to remember the last grant.
const MaxPastGrants = maxPastGrants

// getsFree retries for a while, because the goroutine that holds mu may have been
// preempted.
func getsFree(mu *sync.Mutex) bool {
	for range 300_000 {
		if mu.TryLock() {
			mu.Unlock()
			return true
		}
		runtime.Gosched()
	}
	return false
}
