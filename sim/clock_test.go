package sim

import (
	"math/big"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault/drift"
)

// skewedClock draws a clock that has gone through several rates, and returns it with the true time
// of its last change.
func skewedClock(t *rapid.T) (clock, time.Duration) {
	c := newClock(time.Duration(rapid.Int64Range(0, int64(maxUptime)).Draw(t, "boot")))
	at := time.Duration(0)
	for range rapid.IntRange(0, 5).Draw(t, "changes") {
		at += time.Duration(rapid.Int64Range(0, int64(100*time.Hour)).Draw(t, "for"))
		c.addRate(at, rapid.OneOf(rapid.Int64Range(-990_000, 10_000_000), rapid.Int64Range(-200, 200)).Draw(t, "ppm"))
	}
	return c, at
}

func TestClockElapsedIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, at := skewedClock(t)
		d := rapid.Int64Range(0, int64(1000*time.Hour)).Draw(t, "d")
		want := new(big.Int).Mul(big.NewInt(d), new(big.Int).SetUint64(c.Rate))
		want.Div(want, big.NewInt(drift.Million)).Add(want, big.NewInt(int64(c.Base)))
		if got := c.Elapsed(at + time.Duration(d)); want.Cmp(big.NewInt(int64(got))) != 0 {
			t.Fatalf("elapsed %d, want %v", got, want)
		}
	})
}

func TestClockRateChangeIsContinuous(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, at := skewedClock(t)
		before := c.Elapsed(at)
		c.addRate(at, rapid.Int64Range(-990_000, 10_000_000).Draw(t, "ppm"))
		if after := c.Elapsed(at); after != before {
			t.Fatalf("a change of rate stepped the clock from %d to %d", before, after)
		}
		a := at + time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "a"))
		b := a + time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "b"))
		if c.Elapsed(b) < c.Elapsed(a) {
			t.Fatalf("went back from %d to %d", c.Elapsed(a), c.Elapsed(b))
		}
	})
}

func TestClockFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, _ := skewedClock(t)
		x := c.Base + time.Duration(rapid.Int64Range(-1000, int64(1000*time.Hour)).Draw(t, "ahead"))
		at := c.First(x)
		if got := c.Elapsed(at); got < x {
			if at == never {
				return // a nearly stopped clock never gets there
			}
			t.Fatalf("at %d elapsed is %d, under %d", at, got, x)
		}
		if at > c.Since && c.Elapsed(at-1) >= x {
			t.Fatalf("one nanosecond before %d elapsed is %d already, not under %d", at, c.Elapsed(at-1), x)
		}
	})
}

func TestClockSaturatesInsteadOfOverflowing(t *testing.T) {
	c := newClock(0)
	c.addRate(time.Hour, 10_000_000)
	if got := c.Elapsed(never); got != never {
		t.Errorf("elapsed(never) = %v", got)
	}
	c.addRate(time.Hour, -20_000_000)
	if got := c.First(never - 1); got != never {
		t.Errorf("a nearly stopped clock reaches %v at %v", never-1, got)
	}
}

func TestClockSuspendStopsOnlyMonotonic(t *testing.T) {
	c := newClock(5 * time.Second)
	c.suspend(10 * time.Second)
	if now, mono := c.now(14*time.Second), c.monotonic(14*time.Second); now != 19*time.Second || mono != 15*time.Second {
		t.Errorf("suspended: Now %v, Monotonic %v", now, mono)
	}
	c.addRate(15*time.Second, 1_000_000) // twice as fast, still asleep
	c.resume(16 * time.Second)
	if now, mono := c.now(17*time.Second), c.monotonic(17*time.Second); now != 24*time.Second || mono != 17*time.Second {
		t.Errorf("resumed: Now %v, Monotonic %v", now, mono)
	}
}

func TestClockReachedBeforeRateChange(t *testing.T) {
	c := newClock(0)
	c.addRate(10, drift.Million) // twice as fast
	c.addStop(20, +1)
	c.addStop(50, -1)
	for reading, want := range map[time.Duration]time.Duration{0: 0, 7: 7, 10: 10, 20: 15, 30: 20, 40: 55} {
		if got := c.Reached(reading); got != want {
			t.Errorf("reached(%d) = %d, want %d", reading, got, want)
		}
	}
}
