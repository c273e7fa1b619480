package lock

import (
	"maps"
	"runtime"
	"slices"
	"sync"
)

// Limits that tests refer to.
const (
	MaxRememberedFree = maxRememberedFree
	MaxQueue          = maxQueue
)

// ErrLeftBehind is the error of Close for an Acquire that could not leave the record.
var ErrLeftBehind = errLeftBehind

// MutexesFree reports whether every mutex of c becomes free. A Store or Runtime
// calls it during a request: a mutex that its caller holds never becomes free.
func (c *Client) MutexesFree() bool {
	if !getsFree(&c.mu) || !getsFree(&c.locals.mu) || !getsFree(&c.busy.mu) {
		return false
	}
	var all []*sync.Mutex
	c.mu.Lock()
	for l := range maps.Keys(c.leases) {
		all = append(all, &l.mu, &l.calls.mu)
	}
	c.mu.Unlock()
	c.locals.mu.Lock()
	for _, k := range c.locals.used {
		all = append(all, &k.waiting.mu, &k.writing.mu, &k.queueing.mu)
	}
	c.locals.mu.Unlock()
	return !slices.ContainsFunc(all, func(mu *sync.Mutex) bool { return !getsFree(mu) })
}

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

// Usage counts what a client keeps for work in progress.
type Usage struct{ Leases, Calls, Cleanups, Tasks, Locks int }

// Usage returns the zero Usage if c is idle.
func (c *Client) Usage() Usage {
	for _, mu := range []*sync.Mutex{&c.mu, &c.busy.mu, &c.locals.mu} {
		mu.Lock()
		defer mu.Unlock()
	}
	return Usage{len(c.leases), len(c.calls), len(c.cleanups), c.busy.n, len(c.locals.used)}
}

// Remembered returns the number of unused locks whose record c remembers.
func (c *Client) Remembered() int {
	c.locals.mu.Lock()
	defer c.locals.mu.Unlock()
	return len(c.locals.free) + len(c.locals.held)
}

// WritesKept returns the number of writes that the lease remembers.
func (l *Lease) WritesKept() int { return len(l.claim.sent) }
