package sim

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"
)

// ErrStuck is wrapped by Run's error if a task blocked outside of the simulation or
// looped without letting time pass. The world can then no longer be used.
var ErrStuck = errors.New("sim: stuck")

// Phases of a world.
const (
	phaseIdle uint32 = iota
	phaseRunning
	phaseAbandoned
)

// Run runs the simulation up to and including true time until, which must not be
// negative. Time advances to until even if nothing is left to happen.
//
// It returns an error that wraps ErrStuck if a task is stuck, and one with the node and the
// stack if a task or observer panics. After an error every further Run returns the same one.
//
// The loop runs in its own goroutine so that Run can return even if a task does not. Run
// waits for that goroutine, unless it is stuck: then it is abandoned.
func (w *World) Run(until time.Duration) error {
	if w.stuck != nil {
		return w.stuck // the stuck goroutine may still use the world
	}
	if w.closed {
		return errors.New("sim: Run after Close")
	}
	if w.err != nil {
		return w.err
	}
	w.stopped = false
	w.phase.Store(phaseRunning)
	done := make(chan struct{})
	go w.runLoop(until, done)
	return w.watch(done)
}

func (w *World) runLoop(until time.Duration, done chan<- struct{}) {
	returned := false
	defer func() {
		if !returned {
			w.failOnAbort(recover())
		}
		if !w.phase.CompareAndSwap(phaseRunning, phaseIdle) {
			w.unwind()
		}
		close(done)
	}()
	w.loop(until)
	returned = true
}

// failOnAbort records the error for a loop that panicked or called runtime.Goexit.
func (w *World) failOnAbort(panicked any) {
	n := (*Node)(nil)
	if w.current != nil {
		n = w.current.node
		w.current = nil
	}
	if panicked == nil {
		w.fail(fmt.Errorf("sim: %s called runtime.Goexit (FailNow of a test?)", n))
		return
	}
	w.fail(panicError(n, panicked, debug.Stack()))
}

func (w *World) watch(done <-chan struct{}) error {
	const checks = 4
	ticker := time.NewTicker(max(w.config.StuckAfter/checks, time.Millisecond))
	defer ticker.Stop()
	last, stalled := w.pulse.Load(), 0
	for {
		select {
		case <-done:
			return w.err
		case <-ticker.C:
		}
		if p := w.pulse.Load(); p != last {
			last, stalled = p, 0
			continue
		}
		stalled++
		if stalled < checks {
			continue
		}
		stacks := stuckStacks()
		if !w.phase.CompareAndSwap(phaseRunning, phaseAbandoned) {
			<-done // the step finished just now
			return w.err
		}
		w.stuck = fmt.Errorf("%w: %s made no progress for %v: it is blocked outside Store and Runtime\n%s",
			ErrStuck, pulseName(last), w.config.StuckAfter, stacks)
		return w.stuck
	}
}

// fail stops the world. The first error wins.
func (w *World) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

func panicError(n *Node, panicked any, stack []byte) error {
	if err, ok := panicked.(error); ok {
		return fmt.Errorf("sim: %s panicked: %w\n%s", n, err, stack)
	}
	return fmt.Errorf("sim: %s panicked: %v\n%s", n, panicked, stack)
}

// heartbeat tells the watchdog that a step of n, or of an observer if n is nil, is starting.
func (w *World) heartbeat(n *Node) {
	w.steps++
	node := uint64(0)
	if n != nil {
		node = uint64(n.index) + 1
	}
	w.pulse.Store(w.steps<<16 | node)
}

func pulseName(pulse uint64) string {
	if node := pulse & 0xffff; node != 0 {
		return fmt.Sprintf("a task of node %d", node-1)
	}
	return "an observer"
}

// stuckStacks returns the stacks of the goroutines of this package that run or
// block, other than the coroutines that merely wait for their turn.
func stuckStacks() []byte {
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	var out []byte
	for g := range bytes.SplitSeq(buf, []byte("\n\n")) {
		head, _, _ := bytes.Cut(g, []byte("\n"))
		if bytes.Contains(head, []byte("[coroutine")) || !bytes.Contains(g, []byte("sim.(*worker).run")) {
			continue
		}
		out = append(append(out, g...), "\n\n"...)
	}
	if len(out) == 0 {
		return buf
	}
	return out
}
