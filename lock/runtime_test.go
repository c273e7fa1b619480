package lock

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Timers stop while the machine is suspended, so a long sleep looks at the clock in between.
func TestASleepLooksAtTheClockFourTimesASecond(t *testing.T) {
	const look = 250 * time.Millisecond
	for left, want := range map[time.Duration]time.Duration{-1: 0, 0: 0, 1: 1, look - 1: look - 1, look: look, look + 1: look, time.Hour: look} {
		if got := timerSlice(left); got != want {
			t.Errorf("with %s left it looks after %s, want %s", left, got, want)
		}
	}
}

// A task that begins within a second runs once, whether or not somebody waits for it before.
func TestATaskThatBeginsLaterRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, joinedAfter := range []time.Duration{0, 10 * time.Second} {
			var runs atomic.Int64
			join := SystemRuntime{}.GoWithin(time.Second, func() { runs.Add(1) })
			time.Sleep(joinedAfter)
			if began := runs.Load() > 0; began != (joinedAfter > 0) {
				t.Errorf("after %s the task has begun: %v", joinedAfter, began)
			}
			join()
			join()
			time.Sleep(10 * time.Second)
			if runs.Load() != 1 {
				t.Errorf("joined after %s, the task ran %d times", joinedAfter, runs.Load())
			}
		}
	})
}
