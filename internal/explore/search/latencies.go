package search

import (
	"math/bits"
	"time"

	"github.com/lockproof/lockproof/linearizability"
)

// Latencies has histograms of the durations in the Coverage of any number of runs. Its size does not
// grow with the number of runs.
type Latencies struct {
	Uncontended   Histogram `json:"uncontended"`
	Calm          Histogram `json:"calm"`
	ContendedWait Histogram `json:"contended_wait"`
	Failover      Histogram `json:"failover"`
	Handoff       Histogram `json:"handoff"`
}

// LatenciesOf returns the durations of one run.
func LatenciesOf(c *linearizability.Coverage) Latencies {
	return Latencies{
		Uncontended: histogramOf(c.Uncontended), Calm: histogramOf(c.Calm), ContendedWait: histogramOf(c.ContendedWait),
		Failover: histogramOf(c.Failover), Handoff: histogramOf(c.Handoff),
	}
}

// merge adds the durations of other runs.
func (l *Latencies) merge(o *Latencies) {
	l.Uncontended.merge(o.Uncontended)
	l.Calm.merge(o.Calm)
	l.ContendedWait.merge(o.ContendedWait)
	l.Failover.merge(o.Failover)
	l.Handoff.merge(o.Handoff)
}

// withoutDurations returns c without its durations.
func withoutDurations(c linearizability.Coverage) linearizability.Coverage {
	c.Uncontended, c.Calm, c.ContendedWait, c.Failover, c.Handoff = nil, nil, nil, nil, nil
	return c
}

// Histogram counts durations, with a precision of three decimal digits.
type Histogram struct {
	// Max is the exact maximum.
	Max time.Duration `json:"max,omitempty"`
	// Counts maps the lower bound of each bucket to the number of durations in it.
	Counts map[time.Duration]int `json:"counts,omitempty"`
}

// significantBits is the precision of a Histogram. It is enough for the three decimal digits that
// package report prints.
const significantBits = 11

func histogramOf(durations []time.Duration) Histogram {
	d := Histogram{Counts: map[time.Duration]int{}}
	for _, t := range durations {
		t = max(t, 0)
		d.Max = max(d.Max, t)
		rest := max(bits.Len64(uint64(t))-significantBits, 0)
		d.Counts[t>>rest<<rest]++
	}
	return d
}

func (d *Histogram) merge(o Histogram) {
	if d.Counts == nil && len(o.Counts) > 0 {
		d.Counts = make(map[time.Duration]int, len(o.Counts))
	}
	d.Max = max(d.Max, o.Max)
	for t, n := range o.Counts {
		d.Counts[t] += n
	}
}

// Count returns the number of durations.
func (d Histogram) Count() int {
	n := 0
	for _, times := range d.Counts {
		n += times
	}
	return n
}
