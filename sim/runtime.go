package sim

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// lateAfterSuspend is how late a Sleep may end after its host was suspended. Timers stop during a
// suspend, so the real runtime checks the suspend-proof clock at this interval, and wakes its
// sleepers if that has jumped. The interval that a suspend interrupts is finished after it.
const lateAfterSuspend = 250 * time.Millisecond

// nodeRuntime is the lock.Runtime of one incarnation of a node's process.
type nodeRuntime struct {
	node        *Node
	incarnation uint64
}

var _ lock.Runtime = (*nodeRuntime)(nil)

// Now implements lock.Runtime. It keeps counting during suspends and crashes.
func (r *nodeRuntime) Now() time.Duration {
	n := r.node
	if n.w.config.PreemptEvery > 0 {
		return n.preemptibleNow()
	}
	return n.clock.now(n.w.now)
}

// Sleep implements lock.Runtime. It ends at the first true time at which Now has advanced by d and
// the process is running, or up to 250 ms later if the host was suspended meanwhile. If d <= 0 it
// lets other tasks run and returns.
func (r *nodeRuntime) Sleep(ctx context.Context, d time.Duration) error {
	n := r.node
	w := n.w
	t := n.running(ctx, "Sleep")
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if d <= 0 {
		t.state = taskReady
		w.enqueue(t)
		t.worker.yield(struct{}{})
		if t.killed {
			panic(unwinding{})
		}
		return nil
	}
	ev := w.newEvent(evWake, n)
	ev.task, t.timer = t, ev
	e := n.clock.Elapsed(w.now)
	n.setTimer(ev, e+min(d, never-e))
	w.park(t, ctx)
	if t.ended {
		return context.Cause(ctx)
	}
	return nil
}

// Go implements lock.Runtime.
func (r *nodeRuntime) Go(f func()) (join func()) {
	if r.incarnation != r.node.incarnation {
		return r.node.joinNothing
	}
	return r.node.Go(f)
}

// Uint64 implements lock.Runtime.
func (r *nodeRuntime) Uint64() uint64 {
	w := r.node.w
	high := w.choose(r.node.ids, 1<<32)
	return high<<32 | w.choose(r.node.ids, 1<<32)
}

// stop stops the process; its ready tasks have to wait.
func (n *Node) stop() {
	n.stopped++
	if n.stopped > 1 {
		return
	}
	w := n.w
	kept := w.ready[:0]
	for _, t := range w.ready {
		if t.node == n {
			n.deferred = append(n.deferred, t)
		} else {
			kept = append(kept, t)
		}
	}
	w.ready = kept
}

// run undoes one stop. After the last, tasks run at once and held requests depart.
func (n *Node) run() {
	n.stopped--
	if n.stopped > 0 {
		return
	}
	w := n.w
	w.ready = append(w.ready, n.deferred...)
	n.deferred = n.deferred[:0]
	for _, ev := range n.undeparted {
		w.queue.push(w.now+w.departureDelay(), ev)
	}
	n.undeparted = n.undeparted[:0]
	for _, f := range n.late {
		// Before the tasks of this instant, or after them.
		w.At(w.now+time.Duration(w.choose(w.timingOut, 2))*lateTimer, f)
	}
	n.late = n.late[:0]
}

// lateTimer is how long after the replies a process may handle its timers when it resumes from a
// pause.
const lateTimer = 50 * time.Microsecond

func (n *Node) suspend() {
	n.stop()
	n.suspended++
	if n.suspended == 1 {
		n.clock.suspend(n.w.now)
	}
}

func (n *Node) resume() {
	n.suspended--
	if n.suspended == 0 {
		n.delaySleepers()
		n.clock.resume(n.w.now)
	}
	n.run()
}

// delaySleepers reschedules the sleeps that a suspend interrupted. What was left of the
// interval between two checks when the suspend began, at most 250 ms, is slept now:
//
//	        suspend                 resume
//	----------|========================|------s-----|
//	interval ...                     ... interval   wake, if now past the target
func (n *Node) delaySleepers() {
	w := n.w
	now := n.clock.Elapsed(w.now)
	for _, ev := range n.timers {
		if ev.kind != evWake {
			continue
		}
		if ev.target-now < lateAfterSuspend {
			left := min(lateAfterSuspend, max(0, ev.target-n.clock.suspendedAt))
			ev.notBefore = w.now + time.Duration(w.choose(w.waking, uint64(left)+1))
		}
		if ev.pos >= 0 {
			w.queue.move(ev, n.due(ev))
		} else {
			w.queue.push(n.due(ev), ev)
		}
	}
}

// crash kills the process: its alarms are cancelled and its tasks unwound. Requests that have
// departed stay in flight.
func (n *Node) crash() {
	n.crashed++
	if n.crashed > 1 {
		return
	}
	w := n.w
	n.incarnation++
	n.link.broken = true
	w.counters.Crashes++
	for _, ev := range slices.Clone(n.timers) {
		if ev.kind == evAlarm {
			w.dropTimer(ev)
		}
	}
	clear(n.late)
	n.late = n.late[:0]
	for _, f := range n.crashes {
		w.observe(f)
	}
	w.kill(n)
}

// restart starts a new incarnation of the process.
func (n *Node) restart() {
	n.crashed--
	if n.crashed > 0 {
		return
	}
	n.w.counters.Restarts++
	n.runtime = &nodeRuntime{node: n, incarnation: n.incarnation}
	for _, f := range n.starts {
		n.Go(f)
	}
}

// MaxPreempt is the maximum duration of a preemption (Config.PreemptEvery).
const MaxPreempt = 500 * time.Microsecond

// drawPreemption draws the number of calls of Now until the next preemption.
func (w *World) drawPreemption() {
	if every := uint64(w.config.PreemptEvery); every > 0 {
		w.untilPreempt = 1 + w.choose(w.preempting, 2*every)
	}
}

// preemptibleNow is Now with preemption. Half of the preemptions come after the clock is read, so
// that the task continues with a stale reading.
func (n *Node) preemptibleNow() time.Duration {
	w := n.w
	now := n.clock.now(w.now)
	t := w.current
	if t == nil || t.node != n || t.killed {
		return now // an observer, or a process that is being unwound
	}
	w.untilPreempt--
	if w.untilPreempt > 0 {
		return now
	}
	w.drawPreemption()
	w.counters.Preemptions++
	read := w.choose(w.preempting, 2) == 0
	d := time.Duration(w.choose(w.preempting, 3)) * MaxPreempt / 2
	if d > 0 {
		d = time.Duration(w.choose(w.preempting, uint64(d)+1))
	}
	_ = n.runtime.Sleep(context.Background(), d)
	if read {
		return now
	}
	return n.clock.now(w.now)
}

// WithTimeoutCause returns a context that is canceled once Now has advanced by d. It saves the lock
// a task for each request. If the process is stopped at that time, the timeout and any replies are
// handled when it continues, and the Chooser decides which comes first: a call may return its reply
// although its context has ended, or time out although its reply has arrived.
func (r *nodeRuntime) WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	n := r.node
	ctx, cancel := context.WithCancelCause(ctx)
	var timeout alarm
	if r.incarnation == n.incarnation {
		timeout = n.setAlarm(n.Local()+d, func() {
			if n.stopped == 0 {
				cancel(cause)
				return
			}
			n.w.counters.LateTimeouts++
			n.late = append(n.late, func() { cancel(cause) })
		})
	}
	return ctx, func() {
		timeout.stop()
		cancel(nil)
	}
}
