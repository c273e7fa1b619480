package history

import "testing"

func TestStallHidesOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		second  int // the client of the unit in the middle
		stalled Stall
		want    bool
	}{
		"two hand-offs":     {1, Stall{From: 100, To: 240}, false},
		"a stall":           {1, Stall{From: 100, To: 250}, true},
		"nobody in between": {0, Stall{From: 100, To: 300}, false},
	} {
		p := &Params{TTL: 100, Profile: new(Profile), Stalls: []Stall{c.stalled}}
		h := Events{{At: 100, Op: OpWork}, {At: 200, Op: OpWork, Client: c.second}, {At: 300, Op: OpWork}}
		if got := StallHidesOverlap(p, h); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
