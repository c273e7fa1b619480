package bench

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/sim"
)

func TestKeptLead(t *testing.T) {
	// Each character is a second: the leader works (w) or exits (x), or the standby works (s).
	for timeline, want := range map[string]bool{
		"wwwwwwww":   true,
		"ww..wwww":   true,
		"ww...www":   false, // it may have lost its lock, and taken it again
		"wwwww...":   false,
		"wwwxwwww":   false,
		"wwwwwsww":   false,
		"wwwwwwww.x": true, // the run is over
	} {
		var h history.Events
		for i, c := range timeline {
			e, ok := map[rune]history.Event{'w': {Op: history.OpWork}, 'x': {Op: history.OpExit}, 's': {Op: history.OpWork, Client: 1}}[c]
			if e.At = int64(i) * int64(time.Second); ok {
				h = append(h, e)
			}
		}
		if got := keptLead(h, time.Second, 8*time.Second, 3*time.Second); got != want {
			t.Errorf("%s: got %v", timeline, got)
		}
	}
}

func TestWorkOfCutOffLeaderDoesNotShortenFailover(t *testing.T) {
	r := &executor.Result{Params: history.Params{Profile: &history.Profile{}}, Firings: []sim.Firing{{At: time.Second}}}
	for second, client := range []int{0, 0, 0, 0, 1} {
		r.History = append(r.History, history.Event{At: int64(second) * int64(time.Second), Client: client, Op: history.OpWork})
	}
	var got tally
	if got.addTakeover(r); len(got.samples) != 1 || got.samples[0] != 3*time.Second {
		t.Errorf("the samples are %v, want 3s", got.samples)
	}
}
