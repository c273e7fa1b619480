package limiter

import (
	"testing"
	"time"
)

func TestWindowFollowsTheOutcomes(t *testing.T) {
	answeredIn := func(ms time.Duration) Outcome {
		return Outcome{Smooth: true, Latency: ms * time.Millisecond, Tolerance: 10 * time.Millisecond}
	}
	for name, c := range map[string]struct {
		blind    bool
		outcomes []Outcome // each comes many times in a row
		want     int
	}{
		"open at first":          {want: MaxRunning},
		"small at first":         {blind: true, want: 2},
		"grows":                  {blind: true, outcomes: []Outcome{{Smooth: true}}, want: MaxRunning},
		"no sign":                {blind: true, outcomes: []Outcome{{}}, want: 2},
		"starved":                {outcomes: []Outcome{{Starved: true}}, want: 2},
		"distant server":         {outcomes: []Outcome{answeredIn(50), answeredIn(60)}, want: MaxRunning},
		"requests queue up":      {outcomes: []Outcome{answeredIn(50), answeredIn(61)}, want: 2},
		"the congestion is over": {outcomes: []Outcome{answeredIn(50), answeredIn(61), answeredIn(60)}, want: MaxRunning},
	} {
		w := newWindow(1, c.blind)
		for _, o := range c.outcomes {
			for range 4 * MaxRunning {
				w.adjust(o)
			}
		}
		if !w.hasRoom(c.want-1) || w.hasRoom(c.want) {
			t.Errorf("%s: the window has %v places, want %d", name, w.size, c.want)
		}
	}
}
