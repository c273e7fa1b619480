package report

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
)

// coverageFacts formats the coverage counts, most important first.
func coverageFacts(c *linearizability.Coverage) []fact {
	return []fact{
		{"acquires", humanize.Count(c.Acquires)}, {"grants", humanize.Count(c.Grants)},
		{"contended", humanize.Count(c.Contended)}, {"not granted", humanize.Count(c.Failed)},
		{"expired", humanize.Count(c.Expired)}, {"takeovers", humanize.Count(c.Takeovers)},
		{"lost leases", humanize.Count(c.Lost)}, {"indefinite", humanize.Count(c.Indefinite)},
		{"crashes", humanize.Count(c.Crashes)}, {"hand-offs", humanize.Count(c.Handoffs)},
		{"renewals", humanize.Count(c.Renews)}, {"releases", humanize.Count(c.Releases)},
		{"accesses", humanize.Count(c.Accesses)}, {"rejected", humanize.Count(c.Rejected)},
	}
}

// faults returns how many faults of each kind a run had.
func (v *view) faults() map[fault.Effect]int {
	if v.seeds > 0 || v.sample == nil || len(v.sample.Scenario.Plan) == 0 {
		return nil
	}
	n := map[fault.Effect]int{}
	for _, f := range v.sample.Scenario.Plan {
		n[f.Effect]++
	}
	return n
}

func faultFacts(n map[fault.Effect]int) []fact {
	var facts []fact
	for _, k := range fault.Effects() {
		if n[k] > 0 {
			facts = append(facts, fact{string(k), humanize.Count(n[k])})
		}
	}
	return facts
}

// The latency rows that a summary shows.
const (
	rowAcquire  = "acquire, uncontended"
	rowHandOff  = "hand-off"
	rowFailover = "failover"
)

// latencyRows returns the quantiles of each latency that has samples. Failover is also
// given in multiples of the ttl.
func latencyRows(l *search.Latencies, ttl time.Duration) []quantileRow {
	var rows []quantileRow
	add := func(name string, q quantiles, write func(time.Duration) string) {
		if q.Count > 0 {
			rows = append(rows, quantileRow{name, []string{humanize.Count(q.Count), write(q.P50), write(q.P90), write(q.P99), write(q.Max)}})
		}
	}
	add("acquire, uncontended, healed", quantilesOf(l.Calm), humanize.Duration)
	add(rowAcquire, quantilesOf(l.Uncontended), humanize.Duration)
	add("acquire, contended", quantilesOf(l.ContendedWait), humanize.Duration)
	add(rowHandOff, quantilesOf(l.Handoff), humanize.Duration)
	failover := quantilesOf(l.Failover)
	add(rowFailover, failover, humanize.Duration)
	if ttl > 0 {
		add("failover / ttl", failover, func(d time.Duration) string { return ratio(d, ttl) })
	}
	return rows
}

// ratio formats d/ttl with two decimals.
func ratio(d, ttl time.Duration) string {
	hundredths := int64(d/ttl)*100 + (int64(d%ttl)*100+int64(ttl)/2)/int64(ttl)
	return fmt.Sprintf("%s.%02d", humanize.Count(hundredths/100), hundredths%100)
}

// quantiles summarizes a set of durations. Percentiles have three significant digits; Max is exact.
type quantiles struct {
	Count int           `json:"count"`
	P50   time.Duration `json:"p50_ns"`
	P90   time.Duration `json:"p90_ns"`
	P99   time.Duration `json:"p99_ns"`
	Max   time.Duration `json:"max_ns"`
}

// maxSample is the upper limit of a histogram; longer samples are clamped to it.
const maxSample = int64(30 * 24 * time.Hour)

// quantilesOf returns the quantiles of samples, or zeros if there are none.
func quantilesOf(samples search.Histogram) quantiles {
	if len(samples.Counts) == 0 {
		return quantiles{}
	}
	h := hdrhistogram.New(1, maxSample, 3)
	q := quantiles{Count: samples.Count(), Max: samples.Max}
	for d, n := range samples.Counts {
		// It cannot fail: the value is in the range of the histogram.
		_ = h.RecordValues(min(int64(d), maxSample), int64(n))
	}
	at := func(p float64) time.Duration { return min(time.Duration(h.ValueAtQuantile(p)), q.Max) }
	q.P50, q.P90, q.P99 = at(50), at(90), at(99)
	return q
}
