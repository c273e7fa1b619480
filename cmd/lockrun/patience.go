package main

import (
	"context"
	"errors"
	"time"
)

const (
	// A store that hangs may delay lockrun beyond --wait by a sixth of the ttl, at most maxOvertime.
	// That is also the library's limit.
	overtimeDivisor = 6
	maxOvertime     = 5 * time.Second
	// exitShare is the part of the overtime that is kept for starting and ending the process.
	exitShare = 5
	// minPatience is enough to connect to a distant store, however short --wait and --ttl are.
	minPatience = 3 * time.Second
)

var errSilent = errors.New("the store does not answer")

// patience ends the attempt to connect and to acquire the lock if --wait is over and the store is silent.
// A store that answers may keep lockrun for longer, because it takes a lease to tell that a holder is dead.
type patience struct {
	waitEnds time.Time
	silence  time.Duration // how long the next answer may take, once the wait is over
	timer    *time.Timer   // nil if the wait has no limit
}

// newPatience limits a wait that began at the given time. The context is canceled with errSilent. The
// caller must call stop.
func newPatience(parent context.Context, o options, began time.Time) (ctx context.Context, p *patience, stop func()) {
	if o.wait >= noLimit {
		return parent, &patience{waitEnds: began.Add(noLimit)}, func() {}
	}
	overtime := min(o.ttl/overtimeDivisor, maxOvertime)
	overtime -= overtime / exitShare
	ctx, cancel := context.WithCancelCause(parent)
	p = &patience{waitEnds: began.Add(o.wait), silence: max(overtime, minPatience)}
	p.timer = time.AfterFunc(max(o.wait+overtime, minPatience)-time.Since(began), func() { cancel(errSilent) })
	return ctx, p, func() {
		p.timer.Stop()
		cancel(nil)
	}
}

// left returns what is left of --wait.
func (p *patience) left() time.Duration { return time.Until(p.waitEnds) }

// answered notes an answer of the store, and that the next one is not due before pause has passed.
func (p *patience) answered(pause time.Duration) {
	if p.left() <= 0 {
		p.timer.Reset(pause + p.silence)
	}
}
