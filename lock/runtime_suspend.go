package lock

import (
	"context"
	"sync"
	"time"
)

const (
	// checkEvery bounds how late a Sleep is after a suspend.
	checkEvery = 250 * time.Millisecond
	// leastSuspend keeps the time between the readings of two clocks from counting as a suspend.
	leastSuspend = time.Millisecond
)

// A suspendWatch sleeps on a clock that counts during a suspend, with timers that do not.
//
// Each sleeper sets one timer for its whole sleep, which is right unless the machine is suspended.
// A suspend shows as a change of the difference between the two clocks. The watch checks for that on
// behalf of all sleepers, as long as there are any, and then wakes them to set their timers again.
type suspendWatch struct {
	now func() time.Duration // counts during a suspend

	mu       sync.Mutex
	sleepers int
	timer    *time.Timer   // calls check; stopped while there are no sleepers
	lead     time.Duration // of now over the timers' clock, when resumed was made
	resumed  chan struct{} // closed and replaced after a suspend
}

// processWatch serves all sleeps on the host's clock.
var processWatch = &suspendWatch{now: bootTime}

// hostWatch returns the watch for a sleep on the host's clock. A goroutine in a testing/synctest
// bubble gets one of its own, because it cannot share timers or channels with those outside.
func hostWatch() *suspendWatch {
	if inBubble() {
		return &suspendWatch{now: bubbleTime}
	}
	return processWatch
}

// sleep is Runtime.Sleep on the clock w.now.
func (w *suspendWatch) sleep(ctx context.Context, d time.Duration) error {
	for until := w.now() + d; d > 0 && ctx.Err() == nil; {
		resumed := w.join()
		// The clock is read after joining, so a suspend either counts here or closes resumed.
		d = until - w.now()
		if d > 0 {
			select {
			case <-ctx.Done():
			case <-resumed:
			case <-time.After(d):
			}
		}
		w.leave()
	}
	return context.Cause(ctx)
}

// join adds a sleeper, and returns a channel that is closed after the next suspend.
func (w *suspendWatch) join() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sleepers++
	if w.sleepers == 1 {
		w.lead, w.resumed = w.measureLead(), make(chan struct{})
		w.timer = time.AfterFunc(checkEvery, w.check)
	}
	return w.resumed
}

// leave undoes join.
func (w *suspendWatch) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sleepers--
	if w.sleepers == 0 {
		w.timer.Stop()
	}
}

// check wakes the sleepers if the machine has been suspended.
func (w *suspendWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sleepers == 0 {
		return // the last one left after the timer had fired
	}
	if lead := w.measureLead(); (lead - w.lead).Abs() >= leastSuspend {
		close(w.resumed)
		w.lead, w.resumed = lead, make(chan struct{})
	}
	w.timer.Reset(checkEvery)
}

func (w *suspendWatch) measureLead() time.Duration { return w.now() - sinceStart() }
