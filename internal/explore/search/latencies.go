package search

import (
	"math/bits"
	"time"

	"github.com/lockproof/lockproof/linearizability"
)

// Latencies has histograms of the durations that were measured in any number of runs. Each field
// summarizes the list of the same name in [linearizability.Coverage]. A campaign keeps histograms
// instead of those lists, because the lists would grow with every run.
type Latencies struct {
	// Uncontended has the durations of the acquires that found no holder and no waiter.
	Uncontended Histogram `json:"uncontended"`
	// Calm has the durations of the uncontended acquires that began after all faults had ended.
	Calm Histogram `json:"calm"`
	// ContendedWait has the durations of the successful acquires that were not uncontended.
	ContendedWait Histogram `json:"contended_wait"`
	// Failover has the times from the last sign of life of a holder that never released its lock
	// until the grant to another client.
	Failover Histogram `json:"failover"`
	// Handoff has the times from a release until the grant to a client that was already waiting.
	Handoff Histogram `json:"handoff"`
}

// LatenciesOf returns histograms of the durations in c, the coverage of one run.
func LatenciesOf(c *linearizability.Coverage) Latencies {
	return Latencies{
		Uncontended:   histogramOf(c.Uncontended),
		Calm:          histogramOf(c.Calm),
		ContendedWait: histogramOf(c.ContendedWait),
		Failover:      histogramOf(c.Failover),
		Handoff:       histogramOf(c.Handoff),
	}
}

// merge adds the durations in o to l.
func (l *Latencies) merge(o *Latencies) {
	l.Uncontended.merge(o.Uncontended)
	l.Calm.merge(o.Calm)
	l.ContendedWait.merge(o.ContendedWait)
	l.Failover.merge(o.Failover)
	l.Handoff.merge(o.Handoff)
}

// withoutDurations returns a copy of c that has its counts, but not its lists of durations.
func withoutDurations(c linearizability.Coverage) linearizability.Coverage {
	c.Uncontended = nil
	c.Calm = nil
	c.ContendedWait = nil
	c.Failover = nil
	c.Handoff = nil
	return c
}

// A Histogram counts durations in buckets. The durations in one bucket differ by less than one part
// in a thousand. The zero value is an empty histogram.
type Histogram struct {
	// Max is the longest duration, without rounding.
	Max time.Duration `json:"max,omitempty"`
	// Counts maps the lower bound of each bucket to the number of durations in it.
	Counts map[time.Duration]int `json:"counts,omitempty"`
}

// significantBits is the number of leading bits of a duration that select its bucket. Eleven bits
// are enough for the three significant digits that package report prints.
const significantBits = 11

// histogramOf returns a histogram of the durations. A negative duration counts as 0.
func histogramOf(durations []time.Duration) Histogram {
	d := Histogram{Counts: map[time.Duration]int{}}
	for _, t := range durations {
		t = max(t, 0)
		d.Max = max(d.Max, t)
		// Clear all bits below the significant ones, which gives the lower bound of the bucket.
		rest := max(bits.Len64(uint64(t))-significantBits, 0)
		d.Counts[t>>rest<<rest]++
	}
	return d
}

// merge adds the durations in o to d.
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
