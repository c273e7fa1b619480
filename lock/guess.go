package lock

import (
	"sync"
	"sync/atomic"
)

// guess returns a version of the lock's record that is likely to be current, or nil. A call without
// Config.Fair writes on it without reading first, which saves a round trip.
func (a *call) guess() *view {
	// The record of a name that is new to the client may not exist. If it does, and the conflict tells
	// its version, the guess has taken no longer than a read. Otherwise it must be likely to be right.
	cheap := CapabilitiesOf(a.c.link.store).ConflictReturnsCurrent
	if !a.past.used && (cheap || a.o.deleteOnRelease || a.c.past.created.Load()) {
		return &view{}
	}
	if left := a.past.left; left != nil && (left.revision == "" || a.rt.Now() < left.seenAt+a.cfg.TTL/2) {
		return left // table.write has the reason why an old one will not do
	}
	return nil
}

// maxPastGrants is the number of locks of which a client is certain to remember the last grant.
const maxPastGrants = 1024

// pastGrants remembers a client's last exclusive grant of each lock. Safety does not depend on it.
type pastGrants struct {
	mu     sync.Mutex
	byName cache[pastGrant]
	// created is whether the record had to be created for the last name that was new to the client.
	created atomic.Bool
}

type pastGrant struct {
	used  bool // the client has asked for the lock before
	token uint64
	// left is the version that the release has left, if no other client seems to use the lock. The
	// next call writes on it without reading first.
	left *view
}

// take returns the last grant of a lock. Only one call gets its version, which is old after that.
func (p *pastGrants) take(name string) pastGrant {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.byName.get(name)
	p.byName.set(name, pastGrant{used: true, token: g.token}, maxPastGrants)
	return g
}

func (p *pastGrants) set(name string, g pastGrant) {
	p.mu.Lock()
	defer p.mu.Unlock()
	g.used = true
	p.byName.set(name, g, maxPastGrants)
}
