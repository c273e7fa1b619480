package lock

import (
	"context"
	"errors"
	"sync"
	"time"
)

// compete calls enter without Config.Fair. A call that keeps losing races for the record pauses
// for a random time that grows. Otherwise every waiter would write at every release.
func (a *call) compete(ctx context.Context, enter entrance) error {
	const tries = 2 // the first conflict may only mean that the guess was old
	guess := a.past.left
	if a.o.deleteOnRelease && a.past.token == 0 {
		guess = &view{}
	}
	for window := time.Duration(0); ; guess = nil {
		written := 0
		err := enter(claim{guess: guess, check: func(v *view) error {
			if written == tries {
				return errOutrun
			}
			if a.isOpen(v) {
				written++
			}
			return a.check(ctx, v)
		}}, nil)
		if !errors.Is(err, errOutrun) {
			return err
		}
		roundTrip, _ := a.c.link.lastAnswer()
		window = min(max(2*window, 2*roundTrip, time.Microsecond), a.cfg.PollEvery)
		if a.rt.Sleep(ctx, jitter(a.rt, window)) != nil {
			return interrupted(ctx)
		}
	}
}

// maxPastGrants is the number of locks of which a client is certain to remember the last grant.
const maxPastGrants = 1024

// pastGrants remembers a client's last exclusive grant of each lock. Safety does not depend on it.
type pastGrants struct {
	mu     sync.Mutex
	byName cache[pastGrant]
}

type pastGrant struct {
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
	if g.left != nil {
		p.byName.set(name, pastGrant{token: g.token}, maxPastGrants)
	}
	return g
}

func (p *pastGrants) set(name string, g pastGrant) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byName.set(name, g, maxPastGrants)
}
