package harness

import (
	"context"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// notifier wakes tasks that wait for a condition. It works in both worlds, because a task waits by
// sleeping on its runtime.
type notifier struct {
	mu   sync.Mutex
	next context.Context // canceled by the next notify; nil if nobody waits
	wake context.CancelFunc
}

func (n *notifier) notify() {
	n.mu.Lock()
	wake := n.wake
	n.next, n.wake = nil, nil
	n.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// wait sleeps until the next notify or for d, unless done returns true. It returns false if the
// runtime has ended.
func (n *notifier) wait(rt lock.Runtime, d time.Duration, done func() bool) bool {
	n.mu.Lock()
	if n.next == nil {
		n.next, n.wake = context.WithCancel(context.Background())
	}
	next := n.next
	n.mu.Unlock()
	return done() || rt.Sleep(next, d) == nil || next.Err() != nil
}

// dispatcher runs functions as tasks of a run's clients. It replaces the random workload in a Script.
type dispatcher struct {
	changed notifier

	mu      sync.Mutex
	clients map[int]*client // the latest incarnations
	queues  map[int][]func(context.Context, *client)
}

func newDispatcher() *dispatcher {
	return &dispatcher{clients: map[int]*client{}, queues: map[int][]func(context.Context, *client){}}
}

// submit runs f on a client, or on its next incarnation if it is down. The context ends with the
// incarnation.
func (d *dispatcher) submit(index int, f func(context.Context, *client)) {
	d.mu.Lock()
	d.queues[index] = append(d.queues[index], f)
	d.mu.Unlock()
	d.changed.notify()
}

// client returns the latest incarnation of a client, or nil before its first start.
func (d *dispatcher) client(index int) *client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clients[index]
}

// serve starts the functions that are submitted to c, until c ends.
func (d *dispatcher) serve(ctx context.Context, c *client) {
	d.mu.Lock()
	d.clients[c.index] = c
	d.mu.Unlock()
	startQueued := func() bool {
		if c.crashed() {
			return false
		}
		d.mu.Lock()
		queue := d.queues[c.index]
		delete(d.queues, c.index)
		d.mu.Unlock()
		for _, f := range queue {
			c.rt.Go(func() { f(ctx, c) })
		}
		return false
	}
	for d.changed.wait(c.rt, forever, startQueued) {
	}
}
