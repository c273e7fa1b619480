package bench

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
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
