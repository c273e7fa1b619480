package intervals

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestDuringFindsWhatAScanFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() hull { return hull{time.Duration(random.IntN(30)), time.Duration(random.IntN(30))} }
	for n := range 40 {
		var all []hull
		for range n {
			all = append(all, draw())
		}
		x := New(all, func(h hull) (from, to time.Duration) { return h.from, h.to })
		for range 50 {
			q := draw()
			want := slices.DeleteFunc(slices.Clone(all), func(h hull) bool { return h.from > q.to || h.to < q.from })
			if got := slices.Collect(x.During(q.from, q.to)); !slices.Equal(got, want) {
				t.Fatalf("%v during %v: got %v, want %v", all, q, got, want)
			}
			if got := x.Any(q.from, q.to, func(hull) bool { return true }); got != (len(want) > 0) {
				t.Fatalf("%v during %v: Any is %v", all, q, got)
			}
		}
	}
}
