package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/lock"
)

const (
	// A store that hangs may delay lockrun beyond --wait by a sixth of the ttl, at most maxOvertime.
	// That is also the library's limit.
	overtimeDivisor = 6
	maxOvertime     = 5 * time.Second
	// exitShare is the part of the overtime that is kept for starting and ending the process.
	exitShare = 5
	// minSilence is enough to connect to a distant store, however short --wait and --ttl are.
	minSilence = 3 * time.Second
)

var errSilent = errors.New("the store does not answer")

// A waitTimer ends the attempt to connect and to acquire the lock if --wait is over and the store is silent.
// A store that answers may keep lockrun for longer, because it takes a lease to tell that a holder is dead.
type waitTimer struct {
	waitEnds time.Time
	silence  time.Duration // how long the next answer may take, once the wait is over
	timer    *time.Timer   // nil if the wait has no limit

	// trying is set for the try that ends the wait. A wait may end with what it has seen long before.
	trying atomic.Bool

	mu  sync.Mutex
	due time.Time // of the next answer, once the wait is over
}

// newWaitTimer limits a wait that began at the given time. The context is canceled with errSilent. The
// caller must call stop.
func newWaitTimer(parent context.Context, o options, began time.Time) (ctx context.Context, w *waitTimer, stop func()) {
	if o.wait >= noLimit {
		return parent, &waitTimer{waitEnds: began.Add(noLimit)}, func() {}
	}
	overtime := min(o.ttl/overtimeDivisor, maxOvertime)
	overtime -= overtime / exitShare
	ctx, cancel := context.WithCancelCause(parent)
	w = &waitTimer{waitEnds: began.Add(o.wait), silence: max(overtime, minSilence)}
	w.timer = time.AfterFunc(max(o.wait+overtime, minSilence)-time.Since(began), func() { cancel(errSilent) })
	return ctx, w, func() {
		w.timer.Stop()
		cancel(nil)
	}
}

// left returns what is left of --wait.
func (w *waitTimer) left() time.Duration { return time.Until(w.waitEnds) }

// answered notes an answer of the store, and that the next one is not due before pause has passed.
func (w *waitTimer) answered(pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if due := time.Now().Add(pause + w.silence); w.left() <= 0 && due.After(w.due) {
		w.due = due
		w.timer.Reset(time.Until(due))
	}
}

// hooks returns the hooks by which a client tells w of the store's answers.
func (w *waitTimer) hooks() lock.Hooks {
	return lock.Hooks{
		Waiting: func(held *lock.HeldError) { w.answered(held.FreeIn) },
		Waited: func(_ string, _ time.Duration, err error) {
			if w.trying.Load() && errors.Is(err, lock.ErrHeld) {
				w.answered(0)
			}
		},
	}
}
