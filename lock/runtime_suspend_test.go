package lock

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A laptop has a clock that also counts its suspends, which the timers of a synctest bubble do not.
type laptop struct {
	suspendWatch
	suspended atomic.Int64
	readings  atomic.Int64 // every wake-up reads the clock
}

func onLaptop(t *testing.T, f func(*testing.T, *laptop)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, booted := new(laptop), time.Now()
		l.now = func() time.Duration {
			l.readings.Add(1)
			return time.Since(booted) + time.Duration(l.suspended.Load())
		}
		f(t, l)
	})
}

func (l *laptop) suspend(d time.Duration) { l.suspended.Add(int64(d)) }

// start starts a sleep. The channel receives the time by the laptop's clock at which it has ended.
func (l *laptop) start(ctx context.Context, d time.Duration) <-chan time.Duration {
	ended := make(chan time.Duration, 1)
	go func() {
		_ = l.sleep(ctx, d)
		ended <- l.now()
	}()
	synctest.Wait()
	return ended
}

// readingsIn returns how often the clock is read in the next d.
func (l *laptop) readingsIn(d time.Duration) int64 {
	synctest.Wait()
	before := l.readings.Load()
	time.Sleep(d)
	synctest.Wait()
	return l.readings.Load() - before
}

func TestIdleSleepersShareOneCheck(t *testing.T) {
	onLaptop(t, func(t *testing.T, l *laptop) {
		const checks = int64(time.Minute / checkEvery)
		ctx, cancel := context.WithCancel(t.Context())
		for range 100 {
			l.start(ctx, never)
		}
		if n := l.readingsIn(time.Minute); n != checks {
			t.Errorf("%d readings of the clock, want %d", n, checks)
		}
		l.suspend(time.Hour)
		time.Sleep(checkEvery)
		if n := l.readingsIn(time.Minute); n != checks {
			t.Errorf("after a suspend: %d readings of the clock, want %d", n, checks)
		}
		cancel()
		if n := l.readingsIn(time.Minute); n != 0 {
			t.Errorf("%d readings of the clock while nobody sleeps", n)
		}
	})
}

func TestSleepEndsSoonAfterSuspend(t *testing.T) {
	onLaptop(t, func(t *testing.T, l *laptop) {
		// The watch stops after each round, and must start again.
		for _, awake := range []time.Duration{0, 1, checkEvery, time.Second + checkEvery/2} {
			all := []<-chan time.Duration{l.start(t.Context(), time.Minute), l.start(t.Context(), time.Hour)}
			time.Sleep(awake)
			l.suspend(time.Hour)
			resumedAt := l.now()
			for _, ended := range all {
				if late := <-ended - resumedAt; late > checkEvery {
					t.Errorf("suspended after %s: %s late", awake, late)
				}
			}
		}
	})
}

func TestSleepThatOutlastsSuspendsEndsOnTime(t *testing.T) {
	for _, each := range []time.Duration{0, leastSuspend / 4, time.Minute} {
		onLaptop(t, func(t *testing.T, l *laptop) {
			ended := l.start(t.Context(), time.Hour)
			for range 8 {
				l.suspend(each)
				time.Sleep(time.Second)
			}
			if at := <-ended; at != time.Hour {
				t.Errorf("with suspends of %s, it ended at %s", each, at)
			}
		})
	}
}

// It is a fatal error to use a timer or a channel of a bubble from outside of it.
func TestSystemSleepInsideAndOutsideBubbles(t *testing.T) {
	var rt SystemRuntime
	var outside sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			if hostWatch() == processWatch {
				t.Fatal("a bubble uses the watch of the process")
			}
			limited, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			if rt.Sleep(limited, time.Hour) == nil {
				t.Error("it has slept for an hour")
			}
		})
		outside.Go(func() { _ = rt.Sleep(ctx, time.Hour) })
	}
	if hostWatch() != processWatch {
		t.Error("a sleep outside of a bubble has a watch of its own")
	}
	cancel()
	outside.Wait()
}
