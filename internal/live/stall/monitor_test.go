package stall

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A stall covers the whole wait for a late tick.
func TestStallsAreMeasured(t *testing.T) {
	const ms = time.Millisecond
	var w Monitor
	w.recordTick(0, 5*ms)
	w.recordTick(5*ms, 12*ms) // ordinary lateness
	w.recordTick(100*ms, 20100*ms)
	w.recordTick(98*ms, 20098*ms) // another goroutine's
	w.recordTick(30000*ms, 30050*ms)
	stalls, lateness := w.Result()
	want := []history.Stall{{From: 98 * ms, To: 20100 * ms}, {From: 30000 * ms, To: 30050 * ms}}
	if !slices.Equal(stalls, want) || lateness != 2*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 2ms", stalls, lateness, want)
	}
	w.recordThreadWait(40000*ms, 40005*ms, 3*ms) // an ordinary wait
	w.recordThreadWait(41000*ms, 41005*ms, 700*ms)
	w.recordThreadWait(2*ms, 7*ms, 30*ms) // it began before the run
	stalls, lateness = w.Result()
	want = append(append([]history.Stall{{From: 0, To: 7 * ms}}, want...), history.Stall{From: 40300 * ms, To: 41005 * ms})
	if !slices.Equal(stalls, want) || lateness != 3*ms {
		t.Errorf("stalls %v, lateness %s, want %v, 3ms", stalls, lateness, want)
	}
	if got := w.Since(10100 * ms); got != 10755*ms {
		t.Errorf("lost %s since 10.1s, want 10.755s", got)
	}
}

// Runs share the watchers, and each gets a stall in its own time, even one that no watcher has
// recorded yet.
func TestHostStallReachesEveryRun(t *testing.T) {
	h := hostWatch{origins: map[*Monitor]time.Time{}, threads: threadsOf(os.Getpid())}
	defer h.threads.close()
	var early, late Monitor
	began := time.Now()
	h.origins[&early], h.origins[&late] = began.Add(-3*time.Hour), began.Add(-2*time.Hour)
	h.asleep = []time.Time{began.Add(-time.Hour)}
	for w, want := range map[*Monitor]time.Duration{&early: 2 * time.Hour, &late: time.Hour} {
		w.addSource(h.catchUp)
		if stalls, _ := w.Result(); len(stalls) != 1 || stalls[0].From != want || stalls[0].To < want+time.Hour {
			t.Errorf("stalls %v, want one of an hour from %s", stalls, want)
		}
	}
}

func TestHostIsWatchedUntilLastRunEnds(t *testing.T) {
	var h hostWatch
	began := time.Now()
	now := func() time.Duration { return time.Since(began) }
	for range 2 { // it can be started again
		second := New(began)
		leaveFirst, leaveSecond := h.join(New(began)), h.join(second)
		leaveFirst()
		second.mu.Lock()
		second.stalls, second.lateness = nil, 0
		second.mu.Unlock()
		for stalls, lateness := second.Result(); len(stalls) == 0 && lateness == 0; stalls, lateness = second.Result() {
			if time.Sleep(time.Millisecond); now() > time.Minute {
				t.Fatal("no tick was measured")
			}
		}
		leaveSecond()
	}
}
