package harness

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A stall covers the whole wait for a late tick.
func TestStallsAreMeasured(t *testing.T) {
	const ms = time.Millisecond
	var w stallMonitor
	w.recordTick(0, 5*ms)
	w.recordTick(5*ms, 12*ms) // ordinary lateness
	w.recordTick(100*ms, 20100*ms)
	w.recordTick(98*ms, 20098*ms) // another goroutine's
	w.recordTick(30000*ms, 30050*ms)
	stalls, lateness := w.result()
	want := []history.Stall{{From: 98 * ms, To: 20100 * ms}, {From: 30000 * ms, To: 30050 * ms}}
	if !slices.Equal(stalls, want) || lateness != 2*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 2ms", stalls, lateness, want)
	}
	w.recordThreadWait(40000*ms, 40005*ms, 3*ms) // an ordinary wait
	w.recordThreadWait(41000*ms, 41005*ms, 700*ms)
	w.recordThreadWait(2*ms, 7*ms, 30*ms) // it began before the run
	stalls, lateness = w.result()
	want = append(append([]history.Stall{{From: 0, To: 7 * ms}}, want...), history.Stall{From: 40300 * ms, To: 41005 * ms})
	if !slices.Equal(stalls, want) || lateness != 3*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 3ms", stalls, lateness, want)
	}
	if got := w.stalledSince(10100 * ms); got != 10755*ms {
		t.Errorf("lost %s since 10.1s, want 10.755s", got)
	}
}
