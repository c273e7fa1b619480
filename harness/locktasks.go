package harness

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// lockTasks counts the running tasks and the calls in progress of one locker. It records a leak if
// tasks are still running when the locker is closed and has no call left. Its fields are guarded by
// client.mu.
type lockTasks struct {
	c              *client
	running, calls int
	isClosed       bool
	leaked         bool // a leak was recorded
	process        int  // that closed the lock
}

// open opens a lock for the client and counts its tasks.
func (c *client) open() (subjects.Locker, error) {
	n := &lockTasks{c: c}
	c.mu.Lock()
	c.lockTasks = n
	c.mu.Unlock()
	env := c.env
	env.Runtime = countingTasks(env.Runtime, n)
	if c.run.subject.Program != nil {
		return c.m.launch(env)
	}
	return c.run.subject.New(env)
}

// called counts an acquire or inspect. c.mu must be held.
func (n *lockTasks) called() *lockTasks {
	n.calls++
	return n
}

// during counts f, which is a call on a lease.
func (n *lockTasks) during(f func() error) error {
	n.change(func() { n.calls++ })
	defer n.returned()
	return f()
}

func (n *lockTasks) returned() { n.change(func() { n.calls-- }) }

func (n *lockTasks) closed(process int) { n.change(func() { n.isClosed, n.process = true, process }) }

func (n *lockTasks) change(f func()) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	f()
	left := n.isClosed && n.calls == 0 && n.running > 0
	if left == n.leaked {
		return
	}
	n.leaked = left
	e := history.Event{Client: n.c.index, Process: n.process, Op: history.OpTasks, Phase: history.OK}
	if left {
		e.Phase = history.Invoke
	}
	if !n.c.dead {
		n.c.run.rec.add(e)
	}
}

// taskRuntime is a runtime that counts its tasks.
type taskRuntime struct {
	lock.Runtime
	n *lockTasks
}

// Go implements lock.Runtime.
func (r taskRuntime) Go(f func()) (join func()) {
	r.n.change(func() { r.n.running++ })
	return r.Runtime.Go(func() {
		defer r.n.change(func() { r.n.running-- })
		f()
	})
}

// timeouter is the optional part of a lock.Runtime.
type timeouter interface {
	WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
}

type taskTimeouts struct {
	taskRuntime
	timeouter
}

// simTasks is a simulated runtime that counts its tasks. One that may start later counts from now.
type simTasks struct{ taskTimeouts }

func (r simTasks) GoWithin(d time.Duration, f func()) (stop func() bool) {
	ended := func() { r.n.change(func() { r.n.running-- }) }
	r.n.change(func() { r.n.running++ })
	cancel := r.Runtime.(*sim.Runtime).GoWithin(d, func() {
		defer ended()
		f()
	})
	return func() bool {
		stopped := cancel()
		if stopped {
			ended()
		}
		return stopped
	}
}

func countingTasks(rt lock.Runtime, n *lockTasks) lock.Runtime {
	if s, ok := rt.(*sim.Runtime); ok {
		return simTasks{taskTimeouts{taskRuntime{rt, n}, s}}
	}
	if t, ok := rt.(timeouter); ok {
		return taskTimeouts{taskRuntime{rt, n}, t}
	}
	return taskRuntime{rt, n}
}
