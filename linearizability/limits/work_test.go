package limits

import (
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestStallHidesOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		second  int // the client of the unit in the middle
		stalled history.Stall
		want    bool
	}{
		"two hand-offs":     {1, history.Stall{From: 100, To: 240}, false},
		"a stall":           {1, history.Stall{From: 100, To: 250}, true},
		"nobody in between": {0, history.Stall{From: 100, To: 300}, false},
	} {
		p := &history.Params{TTL: 100, Profile: new(history.Profile), Stalls: []history.Stall{c.stalled}}
		h := history.Events{{At: 100, Op: history.OpWork}, {At: 200, Op: history.OpWork, Client: c.second}, {At: 300, Op: history.OpWork}}
		if got := StallHidesOverlap(p, h); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
