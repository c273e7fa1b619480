package sim_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

var (
	_ fault.Chooser = (*sim.Random)(nil)
)

func draws(c *sim.Random, stream string, n uint64, times int) []uint64 {
	var out []uint64
	for range times {
		out = append(out, c.Choose(stream, n))
	}
	return out
}

// These numbers must never change: every reported seed depends on them.
func TestRandomIsStable(t *testing.T) {
	r := sim.NewRandom(42)
	got := fmt.Sprint(draws(r, "schedule", 1000, 5), draws(r, "latency", 1<<40, 2))
	const want = "[421 942 949 394 562] [77854246457 611901975912]"
	if got != want {
		t.Errorf("seed 42 draws %s, want %s", got, want)
	}
}

func TestRandomStreamsAreIndependent(t *testing.T) {
	alone := draws(sim.NewRandom(7), "latency", 1000, 100)
	r := sim.NewRandom(7)
	var among []uint64
	for i := range 100 {
		r.Choose("a new fault", 10)
		among = append(among, r.Choose("latency", 1000))
		r.Choose(fmt.Sprint("another", i), 10)
	}
	if !slices.Equal(alone, among) {
		t.Error("a draw depends on draws from other streams")
	}
}

func TestRandomIsUniform(t *testing.T) {
	r := sim.NewRandom(1)
	var seen [10]int
	for range 100_000 {
		seen[r.Choose("x", 10)]++
	}
	for v, n := range seen {
		if n < 9_500 || n > 10_500 {
			t.Errorf("%d was drawn %d times of 100,000", v, n)
		}
	}
	if v := r.Choose("x", 1); v != 0 {
		t.Errorf("Choose of 1 = %d", v)
	}
	if v := r.Choose("x", 0); v != 0 {
		t.Errorf("Choose of 0 = %d", v)
	}
}
