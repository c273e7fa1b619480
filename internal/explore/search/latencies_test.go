package search

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/linearizability"
)

func TestLatenciesHaveBoundedSize(t *testing.T) {
	var all, once Latencies
	for run := range 1000 {
		var c linearizability.Coverage
		for n := range 100 {
			c.Handoff = append(c.Handoff, time.Duration(run*100+n+1)*time.Millisecond)
		}
		one := LatenciesOf(&c)
		all.merge(&one)
	}
	if n := all.Handoff.Count(); n != 100_000 || all.Handoff.Max != 100*time.Second {
		t.Errorf("%d durations of up to %s", n, all.Handoff.Max)
	}
	const octaves = 17 // from a millisecond to 100 s
	if kept := len(all.Handoff.Counts); kept > octaves<<(significantBits-1) {
		t.Errorf("100,000 durations take %d entries", kept)
	}
	if once.merge(&all); cmp.Diff(all, once) != "" {
		t.Error("merging into empty Latencies changed them")
	}
}

func TestHistogramPrecision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		length := time.Duration(rapid.Int64Range(0, int64(30*24*time.Hour)).Draw(t, "length"))
		d := histogramOf([]time.Duration{length})
		for kept, n := range d.Counts {
			if n != 1 || kept > length || length-kept > length/1000 {
				t.Errorf("%d ns are kept as %d ns, %d times", length, kept, n)
			}
		}
	})
}
