package remote

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// twoClocks are samples of an agent's clock and the ground truth: it read agent[i] when
// the coordinator's read coordinator[i].
type twoClocks struct {
	samples            []clockSample
	agent, coordinator []time.Duration
}

// drawClocks generates clocks within the drift bound, sampled with random latency.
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
		c.agent, c.coordinator = append(c.agent, agent), append(c.coordinator, here)
	}
	for range rapid.IntRange(1, 20).Draw(t, "readings") {
		pass(length("pause", 0, 10*time.Second))
		sent := here
		pass(length("there", 0, 50*time.Millisecond))
		r := clockSample{At: agent}
		pass(length("back", 0, 50*time.Millisecond))
		r.Coordinator = interval{sent, here}
		c.samples = append(c.samples, r)
	}
	return c
}

func TestClockBoundsContainTrueTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		clock, err := newAgentClock(c.samples)
		if err != nil {
			t.Fatalf("false jump: %v", err)
		}
		for i, at := range c.agent {
			if got := clock.toCoordinator(at); c.coordinator[i] < got.From || c.coordinator[i] > got.To {
				t.Fatalf("at %d it was %d, which is not in %v", at, c.coordinator[i], got)
			}
			took := elapsed(clock.toCoordinator(c.agent[0]), clock.toCoordinator(at))
			if truth := c.coordinator[i] - c.coordinator[0]; truth < took.From || truth > took.To {
				t.Fatalf("%d passed, which is not in %v", truth, took)
			}
		}
	})
}

func TestClockUsesEverySample(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		clock, err := newAgentClock(c.samples)
		if err != nil {
			t.Fatal(err)
		}
		// The drift is rounded up between each pair of samples.
		rounding := time.Duration(len(c.samples)+1) * driftPPM
		for _, at := range c.agent {
			got := clock.offset(at)
			for _, r := range c.samples {
				if alone := r.offset().widen(drift((at - r.At).Abs()) + rounding); got.From < alone.From || got.To > alone.To {
					t.Fatalf("at %d the offset is %v, and the sample at %d alone gives %v", at, got, r.At, alone)
				}
			}
		}
	})
}

func TestClockDetectsJump(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawClocks(t)
		n := len(c.samples)
		c.samples = append(c.samples, c.samples[n-1]) // ensure a sample before the jump
		from := rapid.IntRange(1, n).Draw(t, "from")
		// The largest uncertainty: two 100ms round trips plus the total drift.
		uncertainty := 200*time.Millisecond + drift(c.agent[len(c.agent)-1]-c.agent[0]) + time.Duration(n+1)*driftPPM
		least := uncertainty + uncertainty/100
		jump := time.Duration(rapid.Int64Range(int64(least), int64(1000*time.Hour)).Draw(t, "jump"))
		if rapid.Bool().Draw(t, "back") {
			jump = -jump
		}
		for i := from; i <= n; i++ {
			c.samples[i].At += jump
		}
		_, err := newAgentClock(c.samples)
		var jumped *jumpError
		if !errors.As(err, &jumped) {
			t.Fatalf("a jump by %s was not noticed: %v", jump, err)
		}
		if jumped.Before != c.samples[from-1].At || jumped.Min < 0 != (jump < 0) {
			t.Errorf("a jump by %s after reading %d is reported as %v after %d", jump, from, jumped, jumped.Before)
		}
	})
}

func TestInterval(t *testing.T) {
	s := interval{10, 21}
	if s.mid() != 15 || s.halfWidth() != 6 {
		t.Errorf("middle %d, error %d", s.mid(), s.halfWidth())
	}
	if got := elapsed(interval{10, 20}, interval{40, 41}); got != (interval{20, 31}) {
		t.Errorf("%v", got)
	}
}

func TestClockDetectsAnyBackwardStep(t *testing.T) {
	wide := interval{0, time.Minute}
	var jumped *jumpError
	if _, err := newAgentClock([]clockSample{{10, wide}, {9, wide}}); !errors.As(err, &jumped) || jumped.Min != -1 {
		t.Errorf("back by a nanosecond: %v", err)
	}
}
