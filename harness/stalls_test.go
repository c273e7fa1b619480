package harness

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A stall is all of the time in which a tick was due and did not come.
func TestStallsAreMeasured(t *testing.T) {
	const ms = time.Millisecond
	var w stallWatch
	w.tick(0, 5*ms)
	w.tick(5*ms, 12*ms) // late, as timers are
	w.tick(100*ms, 20100*ms)
	w.tick(98*ms, 20098*ms) // another goroutine's
	w.tick(30000*ms, 30050*ms)
	stalls, lateness := w.found()
	want := []history.Stall{{From: 98 * ms, To: 20100 * ms}, {From: 30000 * ms, To: 30050 * ms}}
	if !slices.Equal(stalls, want) || lateness != 2*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 2ms", stalls, lateness, want)
	}
	w.starved(40000*ms, 40005*ms, 3*ms) // as any thread waits
	w.starved(41000*ms, 41005*ms, 700*ms)
	w.starved(2*ms, 7*ms, 30*ms) // it began before the run
	stalls, lateness = w.found()
	want = append(append([]history.Stall{{From: 0, To: 7 * ms}}, want...), history.Stall{From: 40300 * ms, To: 41005 * ms})
	if !slices.Equal(stalls, want) || lateness != 3*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 3ms", stalls, lateness, want)
	}
	if got := w.lost(10100 * ms); got != 10755*ms {
		t.Errorf("lost %s since 10.1s, want 10.755s", got)
	}
}
