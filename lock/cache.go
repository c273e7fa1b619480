package lock

import "time"

// viewCacheSize bounds how many locks a client caches. Acquiring an evicted lock
// costs one more read, and taking it over from a dead holder one more TTL.
const viewCacheSize = 4096

// cacheEntry is what a client knows of a lock between attempts.
type cacheEntry struct {
	*view
	waited   bool          // an attempt has waited for the lock
	waitedAt time.Duration // when the last one began to wait
	changed  bool          // the last attempt found the record changed by another client
}

// viewCache holds what is known of each lock and evicts the oldest name first. The
// zero value is ready to use.
type viewCache struct {
	byName map[string]cacheEntry
	order  []string // a ring once it is full
	next   int
}

func (c *viewCache) get(name string) *view { return c.byName[name].view }

func (c *viewCache) put(name string, v *view) {
	if c.byName == nil {
		c.byName = map[string]cacheEntry{}
	}
	m, known := c.byName[name]
	if !known {
		if len(c.order) < viewCacheSize {
			c.order = append(c.order, name)
		} else {
			delete(c.byName, c.order[c.next])
			c.order[c.next] = name
			c.next = (c.next + 1) % viewCacheSize
		}
	}
	m.view = v
	c.byName[name] = m
}

func (c *Client) cachedView(name string) *view {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.views.get(name)
}

func (c *Client) cacheView(name string, v *view) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.views.put(name, v)
}

// setWaiting records that an attempt is waiting for the lock.
func (c *Client) setWaiting(name string, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m, known := c.views.byName[name]; known {
		m.waited, m.waitedAt = true, now
		c.views.byName[name] = m
	}
}

// contended reports whether this client has waited for the lock recently. If so,
// others are likely to wait for it soon, and the store's watch of the record is still
// open.
func (c *Client) contended(name string) bool {
	c.mu.Lock()
	m := c.views.byName[name]
	c.mu.Unlock()
	return m.waited && c.rt.Now()-m.waitedAt < watchLinger
}

// watchLinger is how long a store is assumed to keep an idle watch open. A wrong
// guess costs extra work for the store, or a conflict on release.
const watchLinger = 5 * time.Second

// setChanged records whether another client changed the record between two attempts.
func (c *Client) setChanged(name string, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m, known := c.views.byName[name]; known {
		m.changed = changed
		c.views.byName[name] = m
	}
}

// expectsChange reports whether the record has probably changed since the last
// attempt, so that a write based on the cached view would conflict.
func (c *Client) expectsChange(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.views.byName[name].changed
}
