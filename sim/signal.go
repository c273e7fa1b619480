package sim

import (
	"context"
	"time"
)

// Signal wakes a task that waits in Node.Await. Its zero value is ready for use. It belongs
// to one node, and at most one task waits for it at a time.
type Signal struct{ task *task }

// Wake wakes the task waiting on s, if any. It may be called from tasks and observers. A wake-up is
// not remembered, so a task must check its condition before it waits; nothing can run in between.
func (s *Signal) Wake() {
	t := s.task
	if t == nil {
		return
	}
	w := t.node.w
	w.detach(t)
	w.wake(t)
}

// Await blocks the calling task until s wakes it or Monotonic has advanced by d, and reports
// whether it was woken. A negative d means no timeout. Like an operating system's timers, and
// unlike Runtime.Sleep, it does not count time spent suspended.
func (n *Node) Await(s *Signal, d time.Duration) (woken bool) {
	t := n.running(context.Background(), "Await")
	if s.task != nil {
		panic("sim: two tasks wait for one Signal")
	}
	s.task, t.signal = t, s
	if d >= 0 {
		ev := n.w.newEvent(evTick, n)
		ev.task, t.timer = t, ev
		e := n.clock.elapsed(n.w.now)
		n.setTimer(ev, e+min(d, never-e))
	}
	n.w.park(t, nil)
	woken = t.signal == nil
	if !woken {
		s.task, t.signal = nil, nil
	}
	return woken
}
