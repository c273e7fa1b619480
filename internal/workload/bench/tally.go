package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tally collects the samples of one cell. Its methods are safe for concurrent use; its fields may be read once
// the measurement has ended.
type tally struct {
	mu      sync.Mutex
	samples []time.Duration // in the order of taking
	// stuck counts the samples that did not end within limit. They would bias every quantile, so there is none.
	stuck int
	limit time.Duration
	// overlaps counts the violations of mutual exclusion. unchecked is why it could not be checked, if so.
	overlaps  int
	unchecked string
	piped     bool // see executor.Times.Piped
	metrics   []result.Metric
	remark    string
	// timed is the duration of the measurement, and stalled the part of it in which the host stalled.
	timed, stalled time.Duration
}

// maxStalledShare is the share of a measurement for which the host may stall before it counts as overloaded.
const maxStalledShare = 0.1

func (t *tally) overloaded() bool { return float64(t.stalled) > maxStalledShare*float64(t.timed) }

func (t *tally) update(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *tally) add(d time.Duration) { t.update(func() { t.samples = append(t.samples, d) }) }

func (t *tally) addStuck(limit time.Duration) {
	t.update(func() { t.stuck, t.limit = t.stuck+1, limit })
}

// count returns the number of samples, including those that are stuck.
func (t *tally) count() (n int) {
	t.update(func() { n = len(t.samples) + t.stuck })
	return n
}

// check checks the history of the given locks, and returns the number of violations.
func (t *tally) check(s *session, locks ...string) (overlaps int) {
	p := s.CheckExclusion(locks...)
	t.update(func() {
		switch p.Verdict {
		case verdict.Violation:
			overlaps = max(1, p.Count)
			t.overlaps += overlaps
		case verdict.Unknown:
			t.unchecked = p.Detail
		default:
		}
	})
	return overlaps
}

// window is when a cell ends: once it has target samples, but not before least and not after most.
type window struct {
	target      int
	least, most time.Duration
}

// newWindow returns the window of a cell that begins now. It spans at least one period of the partitions.
func (s *session) newWindow(target int, duration time.Duration, f fault.Plan) window {
	least := s.Now() + PartitionPeriod*size(f, fault.Partition)
	return window{target, least, max(least, s.Now()+duration)}
}

func (s *session) open(w window, t *tally) bool {
	return s.Err() == nil && s.Now() < w.most && (t.count() < w.target || s.Now() < w.least)
}

// rounds is the number of consecutive parts into which samples are split for benchstat, whose test needs
// values that are nearly independent.
const rounds = 10

// roundMedians returns the median of each round, or nil if there are too few samples.
func roundMedians(samples []time.Duration) (medians []float64) {
	for i := range rounds {
		round := samples[i*len(samples)/rounds : (i+1)*len(samples)/rounds]
		if len(round) == 0 {
			return nil
		}
		medians = append(medians, result.Median(round))
	}
	return medians
}

const partialRemark = "partial"

// addCell adds a cell with the samples of t as the distribution called name. partial says that the measurement
// was cut short; the cell is then left out if it has nothing to show.
func (b *benchmark) addCell(t *tally, name string, partial bool, labels ...result.Label) {
	if partial && t.count() == 0 && t.overlaps == 0 && t.remark == "" {
		return
	}
	c := result.Cell{Name: cellName(labels), Labels: labels, Overlaps: t.overlaps, Remark: t.remark}
	c.Overloaded = t.overloaded()
	if t.stuck == 0 {
		c.AddDistribution(result.NewDistribution(name, t.samples))
	}
	if p50, ok := c.Distribution().Quantile(0.5); ok {
		c.Metrics = append(c.Metrics, result.Metric{
			Name: result.MedianName, Unit: "ns", Value: float64(p50.Value), Low: float64(p50.Low), High: float64(p50.High),
			Better: result.LowerIsBetter, Samples: roundMedians(t.samples),
		})
	} else if name != "" {
		b.Incomplete = true
	}
	c.Metrics = append(c.Metrics, t.metrics...)
	switch {
	case t.unchecked != "":
		c.Remark, b.Incomplete = "exclusion not checked", true
		b.Notef("Mutual exclusion could not be checked: %s.", t.unchecked)
	case t.stuck > 0:
		c.Remark = fmt.Sprintf("%d of %d took over %s", t.stuck, t.count(), humanize.Duration(t.limit))
	case partial:
		c.Remark = strings.TrimPrefix(c.Remark+", "+partialRemark, ", ")
	}
	if t.piped {
		b.Notef("The program does not time its own calls (started_ns), so the times include the pipe to it.")
	}
	b.Cells = append(b.Cells, c)
}

func cellName(labels []result.Label) string {
	var parts []string
	for _, l := range labels {
		parts = append(parts, l.Key+"="+l.Value)
	}
	return strings.Join(parts, "/")
}

func duration[N ~int64 | float64](ns N) string { return humanize.Duration(time.Duration(ns)) }

// summary returns the figures of a cell as words: "p50 1.2s, p99 2s".
func summary(c result.Cell) string {
	p50, ok := c.Distribution().Quantile(0.5)
	switch p99, enough := c.Distribution().Quantile(0.99); {
	case c.Overloaded:
		return "unknown (overloaded host)"
	case enough:
		return fmt.Sprintf("p50 %s, p99 %s", duration(p50.Value), duration(p99.Value))
	case ok:
		return fmt.Sprintf("p50 %s, slowest %s", duration(p50.Value), duration(c.Distributions[0].Max))
	case c.Remark != "" && c.Remark != partialRemark:
		return c.Remark
	}
	return "too few samples"
}

// curve summarizes the first and the worst of the cells that have a label, which differ in their conditions.
func curve(cells []result.Cell, key, value string) string {
	cells = slices.DeleteFunc(slices.Clone(cells), func(c result.Cell) bool { return c.Label(key) != value })
	first, last := cells[0], cells[len(cells)-1]
	for _, c := range cells[1:] {
		if slices.Compare(badness(c), badness(last)) > 0 {
			last = c
		}
	}
	// differences returns what sets c apart, but for the faults that it does not have.
	differences := func(c result.Cell) (words []string) {
		for _, l := range c.Labels {
			if first.Label(l.Key) != last.Label(l.Key) && l.Value != "0s" && l.Value != "0%" {
				words = append(words, l.Key+" "+l.Value)
			}
		}
		return words
	}
	text := summary(first)
	if words := differences(first); len(words) > 0 {
		text += " with " + list(words)
	}
	if words := differences(last); len(words) > 0 {
		text += ". With " + list(words) + ": " + summary(last)
	}
	return text
}

// badness returns keys by which a cell with a worse result sorts later.
func badness(c result.Cell) []float64 {
	slowest := math.Inf(1)
	if len(c.Distributions) > 0 {
		slowest = float64(c.Distributions[0].Max)
	}
	return []float64{min(1, float64(c.Overlaps)), c.Value(result.FalseFailoversName), slowest}
}

// leaseLabels returns the settings that the lock is asked for.
func leaseLabels(t Target) []result.Label {
	s := t.scenario(1)
	return []result.Label{{Key: result.TTLLabel, Value: s.TTL.String()},
		{Key: result.RenewLabel, Value: s.RenewEvery.D().Round(time.Millisecond).String()}}
}
