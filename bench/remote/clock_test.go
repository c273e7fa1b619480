package remote

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// twoClocks are readings of an agent's clock, and what it really showed: agent[i] when the coordinator's
// showed here[i].
type twoClocks struct {
	readings    []Reading
	agent, here []time.Duration
}

// drawClocks draws clocks whose rates differ by less than is allowed for, and requests that take their time.
func drawClocks(t *rapid.T) twoClocks {
	length := func(name string, least, most time.Duration) time.Duration {
		return time.Duration(rapid.Int64Range(int64(least), int64(most)).Draw(t, name))
	}
	var c twoClocks
	here, agent := length("here", 0, time.Hour), length("agent", -1000*time.Hour, 1000*time.Hour)
	pass := func(d time.Duration) {
		here += d
		ppm := time.Duration(rapid.IntRange(-driftPPM+2, driftPPM-2).Draw(t, "ppm"))
		agent += d + d*ppm/1_000_000
		c.agent, c.here = append(c.agent, agent), append(c.here, here)
	}
	for range rapid.IntRange(1, 20).Draw(t, "readings") {
		pass(length("pause", 0, 10*time.Second))
		sent := here
		pass(length("there", 0, 50*time.Millisecond))
		r := Reading{At: agent}
		pass(length("back", 0, 50*time.Millisecond))
		r.Here = Span{sent, here}
		c.readings = append(c.readings, r)
	}
	return c
}

func TestTheTruthLiesWithinTheBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		clock, err := NewClock(c.readings)
		if err != nil {
			t.Fatalf("a sound clock is accused: %v", err)
		}
		for i, at := range c.agent {
			if got := clock.Here(at); c.here[i] < got.From || c.here[i] > got.To {
				t.Fatalf("at %d it was %d, which is not in %v", at, c.here[i], got)
			}
			took := between(clock.Here(c.agent[0]), clock.Here(at))
			if truth := c.here[i] - c.here[0]; truth < took.From || truth > took.To {
				t.Fatalf("%d passed, which is not in %v", truth, took)
			}
		}
	})
}

func TestEachReadingBoundsEachInstant(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		clock, err := NewClock(c.readings)
		if err != nil {
			t.Fatal(err)
		}
		// The drift is rounded up in each step from one reading to the next.
		rounding := time.Duration(len(c.readings)+1) * driftPPM
		for _, at := range c.agent {
			got := clock.Offset(at)
			for _, r := range c.readings {
				if alone := r.offset().wider(drift((at - r.At).Abs()) + rounding); got.From < alone.From || got.To > alone.To {
					t.Fatalf("at %d the offset is %v, and a reading at %d alone says %v", at, got, r.At, alone)
				}
			}
		}
	})
}

func TestAJumpIsNoticedIfItIsLongerThanTheDoubt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		n := len(c.readings)
		c.readings = append(c.readings, c.readings[n-1]) // so that there is one before the jump
		from := rapid.IntRange(1, n).Draw(t, "from")
		// The widest doubt: two requests of 100 ms, and the drift of all the time.
		doubt := 200*time.Millisecond + drift(c.agent[len(c.agent)-1]-c.agent[0]) + time.Duration(n+1)*driftPPM
		least := doubt + doubt/100
		jump := time.Duration(rapid.Int64Range(int64(least), int64(1000*time.Hour)).Draw(t, "jump"))
		if rapid.Bool().Draw(t, "back") {
			jump = -jump
		}
		for i := from; i <= n; i++ {
			c.readings[i].At += jump
		}
		_, err := NewClock(c.readings)
		var jumped *JumpError
		if !errors.As(err, &jumped) {
			t.Fatalf("a jump by %s was not noticed: %v", jump, err)
		}
		if jumped.Before != c.readings[from-1].At || jumped.Least < 0 != (jump < 0) {
			t.Errorf("a jump by %s after reading %d is reported as %v after %d", jump, from, jumped, jumped.Before)
		}
	})
}

func TestASpanSaysHowFarOffItMayBe(t *testing.T) {
	s := Span{10, 21}
	if s.Middle() != 15 || s.Error() != 6 {
		t.Errorf("middle %d, error %d", s.Middle(), s.Error())
	}
	if got := between(Span{10, 20}, Span{40, 41}); got != (Span{20, 31}) {
		t.Errorf("%v", got)
	}
}

func TestAClockThatGoesBackHasJumpedHoweverLittle(t *testing.T) {
	wide := Span{0, time.Minute}
	var jumped *JumpError
	if _, err := NewClock([]Reading{{10, wide}, {9, wide}}); !errors.As(err, &jumped) || jumped.Least != -1 {
		t.Errorf("back by a nanosecond: %v", err)
	}
}
