package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

var burst = result.Label{Key: result.CaseLabel, Value: string(Burst)}

// uniform returns a tally of n samples, spread evenly from low to high milliseconds.
func uniform(n, low, high time.Duration) *tally {
	t := &tally{elapsed: time.Second}
	for i := range n {
		t.add((low*n + (high-low)*i) * time.Millisecond / n)
	}
	return t
}

// stalled marks t as measured on a host that stalled for half of the time.
func stalled(t *tally) *tally {
	t.stalled = t.elapsed / 2
	return t
}

func TestRoundTripsAreTheLongestChain(t *testing.T) {
	const granted = 10
	for name, c := range map[string]struct {
		requests []wire.Request
		want     int
	}{
		"in sequence":           {[]wire.Request{{Sent: 1, Replied: 2}, {Sent: 3, Replied: 4}}, 2},
		"together":              {[]wire.Request{{Sent: 1, Replied: 3}, {Sent: 2, Replied: 4}}, 1},
		"two beside a slow one": {[]wire.Request{{Sent: 1, Replied: 9}, {Sent: 2, Replied: 3}, {Sent: 4, Replied: 5}}, 2},
		"not waited for":        {[]wire.Request{{Sent: 1, Replied: 2}, {Sent: 3}, {Sent: 4, Replied: 11}}, 1},
	} {
		if got := roundTrips(c.requests, granted); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestOverloadedFiguresAreNotTheAnswer(t *testing.T) {
	b := newBenchmark(result.Acquire, Target{})
	b.addCell(stalled(uniform(200, 90, 110)), result.AcquireName, false, burst)
	if got, want := acquireAnswer(b.Cells), "Acquire in a burst: unknown (overloaded host)."; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got := failoverAnswer(b.Cells); !strings.Contains(got, "overloaded") {
		t.Error(got)
	}
}

func TestOverloadedTrialConfirmsNothing(t *testing.T) {
	slow.Test(t)
	for name, overload := range map[string]func(*tuner){
		"":                func(*tuner) {},
		"the search":      func(t *tuner) { t.measured[0].undisturbed.stalled = 24 * time.Hour },
		"the final trial": func(t *tuner) { t.lastRound = tally{elapsed: time.Second, stalled: time.Second} },
	} {
		c := TuneConfig{Subject: reference.Subject(), Backend: "sim", Needs: result.Needs{Survive: time.Second / 2}}
		tuner := &tuner{benchmark: newBenchmark(result.Tune, c.Target), c: c}
		tuner.Needs = c.Needs
		if _, err := tuner.measure(t.Context(), c.with(3*time.Second, Renewal{Divisor: defaultDivisor})); err != nil {
			t.Fatal(err)
		}
		overload(tuner)
		answer, err := tuner.advise(t.Context())
		if calm := name == ""; err != nil || strings.Contains(answer, "confirmed") != calm || tuner.Incomplete == calm {
			t.Errorf("overloaded in %q: %s, %v", name, answer, err)
		}
	}
}

func TestOverloadedTrialRefutesNothing(t *testing.T) {
	for stalled, unknown := range map[time.Duration]bool{0: false, time.Second: true} {
		tuner := tuner{benchmark: newBenchmark(result.Tune, Target{}), lastRound: tally{elapsed: 2 * time.Second, stalled: stalled}}
		if answer := tuner.reject("No advice."); tuner.Incomplete != unknown || tuner.Failed == unknown {
			t.Errorf("stalled for %v: %q, incomplete %v, failed %v", stalled, answer, tuner.Incomplete, tuner.Failed)
		}
	}
}
