package kubernetes

import (
	"slices"
	"time"
)

const (
	// The cache keeps at least minHistory changes, and older ones for historyTTL. The
	// real server starts with that capacity and grows it while the oldest change is
	// younger than that.
	minHistory = 100
	historyTTL = 75 * time.Second
)

// change is a create, update or delete of an object.
type change struct {
	revision      uint64
	key           string
	before, after *object
	due           time.Duration // when the change reaches the cache
}

// cache is the watch cache. It serves watches and reads that may be stale.
type cache struct {
	objects  state
	revision uint64 // of the last change in objects
	oldest   uint64 // changes up to this revision were discarded
	changes  []change
	applied  int // how many changes have been applied to objects
	waiting  []Waiter
}

// add appends a change. Changes reach the cache in order.
func (c *cache) add(next change) {
	if n := len(c.changes); n > 0 {
		next.due = max(next.due, c.changes[n-1].due)
	}
	c.changes = append(c.changes, next)
	for _, w := range c.waiting {
		w.Wake()
	}
	c.waiting = nil
}

// advance applies the changes that are due and discards old ones.
func (c *cache) advance(now time.Duration) {
	for ; c.applied < len(c.changes) && c.changes[c.applied].due <= now; c.applied++ {
		next := c.changes[c.applied]
		c.revision = next.revision
		if next.after == nil {
			delete(c.objects, next.key)
		} else {
			c.objects[next.key] = next.after
		}
	}
	old := 0
	for ; old < c.applied-minHistory && c.changes[old].due < now-historyTTL; old++ {
		c.oldest = c.changes[old].revision
	}
	c.changes = slices.Delete(c.changes, 0, old)
	c.applied -= old
}

// after returns the applied changes after a revision.
func (c *cache) after(revision uint64) []change {
	known := c.changes[:c.applied]
	first, _ := slices.BinarySearchFunc(known, revision+1, func(c change, revision uint64) int {
		return int(int64(c.revision) - int64(revision))
	})
	return slices.Clone(known[first:])
}

// next returns when the next pending change is due, if there is one.
func (c *cache) next() (at time.Duration, found bool) {
	if c.applied == len(c.changes) {
		return 0, false
	}
	return c.changes[c.applied].due, true
}
