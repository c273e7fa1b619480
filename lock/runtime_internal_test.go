package lock

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSystemGoWithinRunsUnlessStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, stopAfter := range []time.Duration{0, sleepSlice + 1} {
			var ran atomic.Bool
			stop := SystemRuntime{}.GoWithin(time.Second, func() { ran.Store(true) })
			time.Sleep(stopAfter)
			stopped := stop()
			time.Sleep(10 * time.Second)
			if stopped != (stopAfter == 0) || ran.Load() == stopped {
				t.Errorf("after %s: stopped %t, ran %t", stopAfter, stopped, ran.Load())
			}
		}
	})
}

// sleepSlice bounds how late a sleep returns after a suspend, and canceling its
// context ends a sleep at any time.
func TestSystemSleepSpansSlices(t *testing.T) {
	var rt SystemRuntime
	began := rt.Now()
	if err := rt.Sleep(t.Context(), sleepSlice+sleepSlice/2); err != nil {
		t.Fatal(err)
	}
	if slept := rt.Now() - began; slept < sleepSlice+sleepSlice/2 {
		t.Errorf("slept %s", slept)
	}
	why := errors.New("why")
	ctx, cancel := context.WithCancelCause(t.Context())
	time.AfterFunc(20*time.Millisecond, func() { cancel(why) })
	if err := rt.Sleep(ctx, time.Hour); !errors.Is(err, why) {
		t.Errorf("a sleep whose context ended: %v", err)
	}
}
