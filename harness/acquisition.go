package harness

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Acquisition is one acquire of a Script, and the lease that it is granted. After an error the client
// acquires again, as an application would. It is safe for concurrent use.
type Acquisition struct {
	d      *Driver
	client int
	name   string

	mu       sync.Mutex
	times    Times
	err      error  // of the last attempt that failed
	task     *task  // nil until the acquire begins
	giveUp   func() // cancels the current attempt
	canceled bool
	returned bool   // no further attempt is made
	grant    *grant // nil unless it was granted
}

// Times are the true times of an Acquisition's calls. Each is 0 until it has happened.
type Times struct {
	// Asked is the start of the first attempt to acquire, and Granted the end of the last.
	Asked, Granted time.Duration
	// Releasing and Released are the start and the end of the release.
	Releasing, Released time.Duration
	// Piped reports that the lock is a program that does not time its calls, so that the times include the
	// pipe to it.
	Piped bool
}

// Acquire makes a client begin to acquire the lock called name, and returns at once.
func (d *Driver) Acquire(client int, name string) *Acquisition {
	a := &Acquisition{d: d, client: client, name: name}
	d.run.dispatcher.submit(client, a.acquire)
	return a
}

func (a *Acquisition) update(f func()) {
	a.mu.Lock()
	f()
	a.mu.Unlock()
	a.d.changed.notify()
}

// acquire runs on a task of the client.
func (a *Acquisition) acquire(ctx context.Context, c *client) {
	defer a.update(func() { a.returned = true })
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t, o := c.newTask(), subjects.Options{}
	for asked := time.Duration(0); ; {
		call := t.beginNamedAcquire(ctx, a.name, &o, false)
		a.mu.Lock()
		a.task, a.giveUp = t, func() { call.giveUp(); cancel() }
		canceled := a.canceled
		a.mu.Unlock()
		if canceled {
			call.giveUp()
			cancel()
		}
		start := a.d.Now()
		lease, err := call.locker.Acquire(call.ctx, a.name, o)
		end := a.d.Now()
		g := call.returned(lease, err)
		call.tasks.returned()
		call.cleanup()
		if g != nil {
			times := Times{Asked: start, Granted: end}
			if timed, ok := lease.(subjects.Timed); ok {
				times.Piped = !c.ownTimes(timed.AcquireTimes(), &times.Asked, &times.Granted)
			}
			if asked != 0 {
				times.Asked = asked
			}
			a.update(func() { a.grant, a.times = g, times })
			return
		}
		if asked == 0 {
			asked = start
		}
		if ctx.Err() != nil {
			return
		}
		a.update(func() { a.err = err })
		if c.rt.Sleep(ctx, c.env.Settings.PollEvery) != nil {
			return
		}
	}
}

// ownTimes replaces start and end with the times that the client's program has reported, and reports whether
// it has reported both.
func (c *client) ownTimes(own subjects.CallTimes, start, end *time.Duration) bool {
	if own.Start != 0 {
		*start = c.m.trueAt(own.Start)
	}
	if own.End != 0 {
		*end = c.m.trueAt(own.End)
	}
	return own.Start != 0 && own.End != 0
}

// Times returns the times of the calls so far.
func (a *Acquisition) Times() Times {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.times
}

// Err returns the error of the last attempt that failed, or nil.
func (a *Acquisition) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Granted reports whether the lock was granted. The lease may have ended since.
func (a *Acquisition) Granted() bool { return a.granted() != nil }

func (a *Acquisition) granted() *grant {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.grant
}

// Wait waits for the grant for at most limit, and reports whether it came.
func (a *Acquisition) Wait(limit time.Duration) bool { return a.d.Until(limit, a.Granted) }

// Valid reports whether the lease was granted and has neither expired nor been reported lost. For a program
// that is as of its last message.
func (a *Acquisition) Valid() bool {
	g := a.granted()
	if g == nil || g.lease.Lost().Err() != nil || g.c.crashed() {
		return false
	}
	until, bounded := g.lease.ValidUntil()
	if !bounded {
		return true
	}
	if node := g.c.env.Node; node != nil { // only the node's own tasks may use its runtime
		return node.Local() < until
	}
	return g.c.rt.Now() < until
}

// HasDeadline reports whether the lease was granted, and tells its holder when it ends.
func (a *Acquisition) HasDeadline() bool {
	g := a.granted()
	if g == nil {
		return false
	}
	_, bounded := g.lease.ValidUntil()
	return bounded
}

// Check is like Valid, but first asks the holder, which may send requests. It returns false if there is no
// answer within limit.
func (a *Acquisition) Check(limit time.Duration) bool {
	g := a.granted()
	return g != nil && a.onHolder(limit, g, g.refresh) && a.Valid()
}

// onHolder runs f on a task of the process that holds g, and reports whether f returned within limit.
func (a *Acquisition) onHolder(limit time.Duration, g *grant, f func(context.Context)) bool {
	done := false // guarded by a.mu
	a.d.run.dispatcher.submit(a.client, func(ctx context.Context, c *client) {
		if c == g.c {
			f(ctx)
		}
		a.update(func() { done = true })
	})
	return a.d.Until(limit, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return done || g.c.crashed()
	})
}

var errNoReturn = errors.New("the call did not return in time")

// Release cancels the acquire, or releases the lease if it was granted. It returns the error of the release,
// or an error if a call does not return within limit. It must not be called twice.
func (a *Acquisition) Release(limit time.Duration) error {
	a.mu.Lock()
	a.canceled = true
	giveUp, waiting := a.giveUp, a.grant == nil
	a.mu.Unlock()
	if waiting && giveUp != nil {
		giveUp()
	}
	if !a.d.Until(limit, a.hasReturned) {
		return errNoReturn
	}
	g := a.granted()
	if g == nil {
		return nil
	}
	err := lock.ErrLost // guarded by a.mu
	returned := a.onHolder(limit, g, func(ctx context.Context) {
		var start, end time.Duration
		failed := a.task.releaseWith(ctx, g, func(ctx context.Context) error {
			start = a.d.Now()
			defer func() { end = a.d.Now() }()
			return g.lease.Release(ctx)
		})
		if timed, ok := g.lease.(subjects.Timed); ok {
			g.c.ownTimes(timed.ReleaseTimes(), &start, &end)
		}
		a.update(func() { a.times.Releasing, a.times.Released, err = start, end, failed })
	})
	if !returned {
		return errNoReturn
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return err
}

func (a *Acquisition) hasReturned() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.returned || a.grant != nil
}
