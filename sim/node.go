package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Node is a simulated host: its clocks, its link to the store, and its process, which may crash and
// restart.
type Node struct {
	w           *World
	index       int
	incarnation uint64 // of the process
	crashed     int    // active crash faults
	suspended   int
	stopped     int // pauses and suspends: no task runs while it is not 0
	clock       clock
	link        link
	runtime     *nodeRuntime
	client      *clientStore
	ids         *stream
	starts      []func()
	crashes     []func()

	deferred   []*task        // ready, but the node is stopped
	undeparted []*event       // requests that wait for the node to run
	armed      []*activeFault // that wait for its requests
	late       []func()       // timeouts that were due while the node was stopped
	tasks      []*task        // live, in the order of their start
	cancelable []*task        // blocked with a context that can end the wait, in the order of blocking
	timers     []*event       // on the node's clock, in the order in which they were set
}

// maxUptime bounds how long before the run a host was booted.
const maxUptime = 1_000_000 * time.Second

func newNode(w *World, index int) *Node {
	n := &Node{w: w, index: index}
	boot := w.choose(w.config.Chooser.stream(fmt.Sprint("boot/", index)), uint64(maxUptime))
	n.clock = newClock(time.Second + time.Duration(boot))
	n.ids = w.config.Chooser.stream(fmt.Sprint("ids/", index))
	n.link = link{w: w}
	if index < len(w.config.Latency.Distances) {
		n.link.distance = w.config.Latency.Distances[index]
	}
	n.runtime = &nodeRuntime{node: n}
	n.client = &clientStore{node: n}
	return n
}

// String returns "n0", "n1" and so on, and "observer" for nil.
func (n *Node) String() string {
	if n == nil {
		return "observer"
	}
	return fmt.Sprintf("n%d", n.index)
}

// World returns the world that the node is part of.
func (n *Node) World() *World { return n.w }

// Index returns the client's index.
func (n *Node) Index() int { return n.index }

// Incarnation returns how often the process has crashed.
func (n *Node) Incarnation() uint64 { return n.incarnation }

// Go starts a task in the node's process. The returned function waits until f
// has returned; it may be called from tasks only. If the process is down, f
// never runs, and join has nothing to wait for.
func (n *Node) Go(f func()) (join func()) {
	if n.crashed > 0 || n.w.closed {
		return n.joinNothing
	}
	t := n.w.spawn(n, f)
	return func() { n.join(t) }
}

// joinNothing is the join function of a task that was never started.
func (n *Node) joinNothing() {
	if t := n.w.current; t != nil && t.killed {
		panic(unwinding{})
	}
}

func (n *Node) join(t *task) {
	if t.state == taskDone {
		n.joinNothing()
		return
	}
	self := n.running(context.Background(), "join")
	t.joiners = append(t.joiners, self)
	n.w.park(self, nil)
}

// Runtime returns the lock.Runtime of the current incarnation of the process. Its Now keeps counting
// during suspends and crashes. Its Sleep ends once Now has advanced far enough and the process is
// running, or up to 250 ms later if the host was suspended meanwhile.
func (n *Node) Runtime() lock.Runtime { return n.runtime }

// Wall returns the wall clock's reading, since Epoch before the run's start.
func (n *Node) Wall() time.Duration { return n.clock.wallTime(n.w.now) }

// Local returns the same reading as Runtime.Now, but never preempts a task.
func (n *Node) Local() time.Duration { return n.clock.now(n.w.now) }

// TrueAt returns the true time at which Local last reached a reading, or the current time if it has not yet.
func (n *Node) TrueAt(local time.Duration) time.Duration {
	return min(n.clock.Reached(local-n.clock.boot), n.w.now)
}

// Monotonic returns the reading of a clock like Runtime.Now that stops while the host is suspended,
// as CLOCK_MONOTONIC and Go's time do on Linux.
func (n *Node) Monotonic() time.Duration { return n.clock.monotonic(n.w.now) }

// Store returns the node's client of the store.
func (n *Node) Store() ClientStore { return n.client }

// Crashed reports whether the process is down.
func (n *Node) Crashed() bool { return n.crashed > 0 }

// OnStart runs f as a task now, and again whenever the process restarts.
func (n *Node) OnStart(f func()) {
	n.starts = append(n.starts, f)
	n.Go(f)
}

// OnCrash registers an observer that is called at each crash, before the tasks of the
// process are unwound.
func (n *Node) OnCrash(f func()) { n.crashes = append(n.crashes, f) }

// Crash crashes the process at this instant, once the calling task blocks, and restarts it after d.
func (n *Node) Crash(d time.Duration) {
	n.w.At(n.w.now, n.crash)
	n.w.At(n.w.now+max(0, d), n.restart)
}

// alarm is a pending call set up by AtLocal. The zero value is not pending.
type alarm struct {
	w  *World
	ev *event
	id uint64
}

// stop cancels the alarm and reports whether it was pending.
func (a alarm) stop() bool {
	if a.ev == nil || a.ev.id != a.id {
		return false
	}
	a.w.dropTimer(a.ev)
	return true
}

// AtLocal calls the observer f at the first true time at which the node's Runtime.Now
// reads local or more, even if the clock's rate changes until then. A pause does not
// delay it. A crash of the process cancels it, and while the process is down it has no
// effect. stop cancels the call, and reports whether it was still pending.
func (n *Node) AtLocal(local time.Duration, f func()) (stop func() bool) {
	return n.setAlarm(local, f).stop
}

// setAlarm is like AtLocal, but saves the allocation of the function that it would return.
func (n *Node) setAlarm(local time.Duration, f func()) alarm {
	if n.crashed > 0 || n.w.closed {
		return alarm{}
	}
	ev := n.w.newEvent(evAlarm, n)
	ev.f = f
	n.setTimer(ev, local-n.clock.boot)
	return alarm{w: n.w, ev: ev, id: ev.id}
}

// setTimer queues ev for the moment at which the node's oscillator reads target.
func (n *Node) setTimer(ev *event, target time.Duration) {
	ev.target = target
	n.timers = append(n.timers, ev)
	n.w.queue.push(n.due(ev), ev)
}

func (n *Node) due(ev *event) time.Duration {
	return max(n.clock.First(ev.target), ev.notBefore, n.w.now)
}

// dropTimer removes and frees a timer.
func (w *World) dropTimer(ev *event) {
	ev.node.timers = without(ev.node.timers, ev)
	w.queue.remove(ev)
	w.freeEvent(ev)
}

// setRate adds ppm to the error of the node's oscillator and reschedules its timers.
func (n *Node) setRate(ppm int64) {
	n.clock.addRate(n.w.now, ppm)
	for _, ev := range n.timers {
		if ev.pos >= 0 {
			n.w.queue.move(ev, n.due(ev))
		}
	}
}

// wakeSleeper ends a Sleep. On a suspended host it does nothing: the timer stays off the queue
// until the host resumes.
func (n *Node) wakeSleeper(ev *event) {
	if n.suspended > 0 {
		return
	}
	t := ev.task
	t.timer = nil
	n.w.dropTimer(ev)
	n.w.wake(t)
}

// running returns the calling task. It panics unless the task belongs to n and can block with ctx.
func (n *Node) running(ctx context.Context, what string) *task {
	t := n.w.current
	if t == nil {
		panic("sim: " + what + " called outside of a task")
	}
	if t.killed {
		panic(unwinding{})
	}
	if t.node != n {
		panic(fmt.Sprintf("sim: %s of %s called from a task of %s", what, n, t.node))
	}
	if _, ok := ctx.Deadline(); ok {
		panic("sim: " + what + " called with a deadline in wall-clock time: no run could be repeated")
	}
	return t
}
