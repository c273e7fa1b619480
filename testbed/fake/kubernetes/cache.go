package kubernetes

import (
	"slices"
	"time"
)

const (
	// keptChanges is how many changes the cache remembers at least, and keptFor how long those before them: the
	// real server starts with room for as many, and makes more if the oldest is younger than that.
	keptChanges = 100
	keptFor     = 75 * time.Second
)

// change is a new version of an object, or its end.
type change struct {
	revision      uint64
	key           string
	before, after *object
	known         time.Duration // when the cache learns of it
}

// cache is what answers watches, and reads that may be old.
type cache struct {
	objects  state
	revision uint64 // of the last change in objects
	floor    uint64 // changes up to this one are forgotten
	changes  []change
	seen     int // how many of changes are in objects
	waiting  []Waiter
}

// add appends a change. The cache learns of changes in order.
func (c *cache) add(next change) {
	if n := len(c.changes); n > 0 {
		next.known = max(next.known, c.changes[n-1].known)
	}
	c.changes = append(c.changes, next)
	for _, w := range c.waiting {
		w.Wake()
	}
	c.waiting = nil
}

// advance takes in what is known by now.
func (c *cache) advance(now time.Duration) {
	for ; c.seen < len(c.changes) && c.changes[c.seen].known <= now; c.seen++ {
		next := c.changes[c.seen]
		c.revision = next.revision
		if next.after == nil {
			delete(c.objects, next.key)
		} else {
			c.objects[next.key] = next.after
		}
	}
	old := 0
	for ; old < c.seen-keptChanges && c.changes[old].known < now-keptFor; old++ {
		c.floor = c.changes[old].revision
	}
	c.changes = slices.Delete(c.changes, 0, old)
	c.seen -= old
}

// after returns the changes after a revision that are known.
func (c *cache) after(revision uint64) []change {
	known := c.changes[:c.seen]
	first, _ := slices.BinarySearchFunc(known, revision+1, func(c change, revision uint64) int {
		return int(int64(c.revision) - int64(revision))
	})
	return slices.Clone(known[first:])
}

// next returns when the cache learns of something, if it will.
func (c *cache) next() (at time.Duration, found bool) {
	if c.seen == len(c.changes) {
		return 0, false
	}
	return c.changes[c.seen].known, true
}
