package search

import (
	"math/bits"
	"time"

	"github.com/lockproof/lockproof/linearizability"
)

// Latencies are the durations of a Coverage, of any number of runs. They take the same space for a thousand
// runs as for a million.
type Latencies struct {
	Uncontended   Histogram `json:"uncontended"`
	Calm          Histogram `json:"calm"`
	ContendedWait Histogram `json:"contended_wait"`
	Failover      Histogram `json:"failover"`
	Handoff       Histogram `json:"handoff"`
}

// LatenciesOf returns the durations of one run.
func LatenciesOf(c *linearizability.Coverage) Latencies {
	var l Latencies
	for _, one := range []struct {
		to   *Histogram
		from []time.Duration
	}{{&l.Uncontended, c.Uncontended}, {&l.Calm, c.Calm}, {&l.ContendedWait, c.ContendedWait}, {&l.Failover, c.Failover}, {&l.Handoff, c.Handoff}} {
		for _, d := range one.from {
			one.to.add(d)
		}
	}
	return l
}

// merge adds the durations of other runs.
func (l *Latencies) merge(o *Latencies) {
	l.Uncontended.merge(o.Uncontended)
	l.Calm.merge(o.Calm)
	l.ContendedWait.merge(o.ContendedWait)
	l.Failover.merge(o.Failover)
	l.Handoff.merge(o.Handoff)
}

// counts returns c without its durations.
func counts(c linearizability.Coverage) linearizability.Coverage {
	c.Uncontended, c.Calm, c.ContendedWait, c.Failover, c.Handoff = nil, nil, nil, nil, nil
	return c
}

// Histogram counts durations. Those that agree in their first three digits are counted together.
type Histogram struct {
	// Max is the longest, to the nanosecond.
	Max time.Duration `json:"max,omitempty"`
	// Counts says how often each came. The keys are rounded down to durationDigits binary digits.
	Counts map[time.Duration]int `json:"counts,omitempty"`
}

// durationDigits is how many binary digits of a duration are kept: as many as package report shows, whose
// quantiles are exact to three decimal ones.
const durationDigits = 11

func (d *Histogram) add(t time.Duration) {
	if d.Counts == nil {
		d.Counts = map[time.Duration]int{}
	}
	t = max(t, 0)
	d.Max = max(d.Max, t)
	rest := max(bits.Len64(uint64(t))-durationDigits, 0)
	d.Counts[t>>rest<<rest]++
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

// Count returns how many there are.
func (d Histogram) Count() int {
	n := 0
	for _, times := range d.Counts {
		n += times
	}
	return n
}
