package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// AcquireAny acquires whichever of the named locks is free first. With N names it is
// a semaphore with N permits; each permit is a lock with its own name and fencing
// tokens. The error joins those of all locks, and is a *HeldError or Definite only if none
// was acquired.
//
// Callers that have the least of their names in common wait in one queue, and are served in
// order. Only the first of them watches the locks; any extra lease that it wins is released at
// once. The others take only a lock that it leaves unused. They are in no order with callers that
// do not wait, or that Acquire one of the locks.
func (c *Client) AcquireAny(ctx context.Context, names []string, opts ...Option) (*Lease, error) {
	switch len(names) {
	case 0:
		return nil, fmt.Errorf("acquire any lock: no names: %w", ErrRefused)
	case 1:
		return c.Acquire(ctx, names[0], opts...)
	}
	s := &anyCall{c: c, names: names, opts: opts, began: c.rt.Now(), limit: parseOptions(opts).waitLimit}
	if s.limit == 0 {
		return s.tryEach(ctx)
	}
	// The queue is that of a further lock, the gate. Whoever holds it is first.
	gate := gatePrefix + slices.Min(names)
	k, info := c.locals.open(slices.Min(names)), Info{}
	defer c.locals.close(k)
	_, gateErr := c.queueRequest(ctx, k, &k.readTimeouts, func(ctx context.Context) (_ Record, err error) {
		info, err = c.inspect(ctx, gate)
		return Record{}, err
	})
	if gateErr != nil || seemsUnused(info, c.cfg.WallClock()) {
		if l, err := s.tryEach(ctx); l != nil || errors.Is(err, ErrRefused) {
			return l, err
		}
	}
	if gateErr != nil {
		return s.awaitEach(ctx)
	}
	defer s.leave(ctx)
	if l := s.enter(ctx, gate); l != nil {
		return l, nil
	}
	if s.waited {
		if l, err := s.tryEach(ctx); l != nil || errors.Is(err, ErrRefused) {
			return l, err
		}
	}
	return s.awaitEach(ctx)
}

// seemsUnused reports whether nobody waits at a gate, if the wall clocks can be trusted.
func seemsUnused(gate Info, wall time.Time) bool {
	if gate.Held() {
		return wall.Sub(gate.Holders[0].Renewed) > gate.Holders[0].TTL
	}
	return len(gate.Queue) == 0
}

// anyCall is one AcquireAny in progress.
type anyCall struct {
	c            *Client
	names        []string
	opts         []Option
	began, limit time.Duration
	inDoubt      []error // of the tries that may have acquired a lock
	gate         *Lease  // or nil
	waited       bool    // for the gate, so the locks may have changed
}

// waitLimit returns the option for what is left of the call's wait limit.
func (s *anyCall) waitLimit() Option {
	return func(o *options) {
		if s.limit < never {
			o.waitLimit = max(1, s.limit-(s.c.rt.Now()-s.began))
		}
	}
}

// unqueued is the option for the locks of a call that has a queue of its own.
func unqueued(o *options) { o.unqueued = true }

// enter waits for the gate. The caller who has it may be dead, or want other locks. So enter also looks at
// the locks at growing intervals, and returns the lease of one that has been left unused for a turn.
func (s *anyCall) enter(ctx context.Context, gate string) *Lease {
	c := s.c
	for _, name := range s.names { // so that the client remembers since when each is free
		defer c.locals.close(c.locals.open(name))
	}
	entering, stop := context.WithCancel(ctx)
	defer c.rt.Go(func() {
		s.acquireGate(entering, gate)
		stop()
	})()
	defer stop()
	for d := 2 * c.turn(); c.rt.Sleep(entering, d) == nil; d = min(2*d, c.cfg.waiterTTL()) {
		if l, _ := s.tryEach(ctx, func(o *options) { o.yieldsAlways = true }); l != nil {
			return l
		}
	}
	return nil
}

// acquireGate sets s.gate and s.waited. The gate is only advice, so after an error the call goes on without it.
func (s *anyCall) acquireGate(ctx context.Context, gate string) {
	quiet := *s.c
	quiet.cfg.Hooks = Hooks{Waiting: func(*HeldError) { s.waited = true }}
	quiet.cfg.LockDelay, quiet.cfg.FirstToken = 0, 0
	given := parseOptions(s.opts)
	l, err := quiet.Acquire(ctx, gate, s.waitLimit(), WithOwner(given.owner), WithDeleteOnRelease(), func(o *options) {
		o.gate, o.ttl = true, min(s.c.cfg.waiterTTL(), cmp.Or(given.ttl, maxWaiterTTL))
	})
	if errors.Is(err, ErrRefused) {
		s.c.warnOfQueue(slices.Min(s.names), gate, err)
	}
	s.gate, s.waited = l, s.waited || err != nil
}

// leave releases the gate in the background.
func (s *anyCall) leave(ctx context.Context) {
	if s.gate != nil {
		s.gate.stop()
		s.c.cleanUp(ctx, s.gate.claim.serial, func(ctx context.Context) error {
			_ = s.gate.free(ctx) // a gate that is left behind is nothing for Close to report
			return nil
		})
	}
}

// tryEach tries the locks until one is granted or the store fails.
func (s *anyCall) tryEach(ctx context.Context, extra ...Option) (*Lease, error) {
	c, opts := s.c, slices.Concat(s.opts, extra, []Option{WithWaitLimit(0), unqueued})
	if s.limit > 0 && s.limit < never {
		limited, stop := c.withWaitLimit(ctx, max(1, s.limit-(c.rt.Now()-s.began)))
		defer stop()
		ctx = limited
	}
	var errs []error
	first := int(c.rt.Uint64() % uint64(len(s.names))) // spread clients over the locks
	for i := range s.names {
		l, err := c.Acquire(ctx, s.names[(first+i)%len(s.names)], opts...)
		if err == nil {
			return l, nil
		}
		errs = append(errs, err)
		if !provesFailure(err) {
			s.inDoubt = append(s.inDoubt, &indefiniteError{err}) // only the wait can reach the limit
		}
		if !errors.Is(err, ErrHeld) {
			break
		}
	}
	return nil, joinErrors(errs)
}

// awaitEach waits for all the locks, until one is granted.
func (s *anyCall) awaitEach(ctx context.Context) (*Lease, error) {
	race, stop := context.WithCancel(ctx)
	defer stop()
	var winner atomic.Pointer[Lease]
	errs, opts := make([]error, len(s.names)), slices.Concat(s.opts, []Option{s.waitLimit(), unqueued})
	parallel(s.c.rt, len(s.names), func(i int) {
		switch l, err := s.c.Acquire(race, s.names[i], opts...); {
		case err != nil:
			errs[i] = err
		case winner.CompareAndSwap(nil, l):
			stop()
		default:
			_ = l.Release(race) // race is done, so this skips WithMinHold; on failure the lease expires
		}
	})
	if l := winner.Load(); l != nil {
		return l, nil
	}
	return nil, joinErrors(append(s.inDoubt, errs...))
}
