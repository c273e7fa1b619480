package bench

// This file collects the samples of a measurement (type tally), and decides when there are enough
// samples (type window). It also turns the samples into a cell of the result, and into words for
// the result's answer.

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A tally collects the samples of one cell of the result. It may be updated concurrently through
// its methods. Its fields may be read directly once the measurement has ended.
type tally struct {
	mu sync.Mutex
	// samples has the measured times, in the order in which they were added.
	samples []time.Duration
	// stuck counts the operations, such as acquires, for which the benchmark gave up waiting. They
	// gave no sample. They were also the slowest operations, so quantiles of the remaining samples
	// would be too low. A cell with any stuck operation therefore reports no quantiles.
	stuck int
	// stuckAfter is how long the benchmark waited for a stuck operation before it gave up. If several
	// were stuck, it is the limit of the one that was recorded last.
	stuckAfter time.Duration
	// overlaps counts the times that two clients held a lock at once.
	overlaps int
	// unchecked is the reason why mutual exclusion could not be checked, or "" if it could.
	unchecked string
	// piped is set if the subject is a program that does not time its own calls. Lockproof sends each
	// call to the program through a pipe, and must then time the call from its own end. So the samples
	// include the time that messages spend in that pipe.
	piped bool
	// metrics has further figures for the cell, such as the number of requests.
	metrics []result.Metric
	// cost, if not nil, collects the round trips and the requests for each grant. They take the place
	// of the requests of one acquire, and of the comparison with a raw write.
	cost *cost
	// remark becomes the cell's Remark, unless addCell has a more important one, such as that an
	// operation was stuck.
	remark string
	// elapsed is how long the measurement took.
	elapsed time.Duration
	// stalled is the part of that time in which the host did not run the benchmark or its clients.
	stalled time.Duration
}

// maxStalledShare is the fraction of a measurement's time for which the host may stall. Beyond that
// fraction, the host counts as overloaded.
const maxStalledShare = 0.1

// overloaded reports whether the host stalled so much that the samples say more about the host than
// about the lock.
func (t *tally) overloaded() bool { return float64(t.stalled) > maxStalledShare*float64(t.elapsed) }

// update calls f with t.mu held.
func (t *tally) update(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *tally) add(d time.Duration) { t.update(func() { t.samples = append(t.samples, d) }) }

// addStuck records an operation that did not end within limit.
func (t *tally) addStuck(limit time.Duration) {
	t.update(func() {
		t.stuck++
		t.stuckAfter = limit
	})
}

// count returns the number of samples plus the number of stuck operations.
func (t *tally) count() (n int) {
	t.update(func() { n = len(t.samples) + t.stuck })
	return n
}

// checkExclusion tests the history of the given locks for mutual exclusion, and records the outcome
// in t. It returns the number of overlaps that it found. No client may still hold or wait for any
// of the locks.
func (t *tally) checkExclusion(s *session, locks ...string) (overlaps int) {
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

// A window says when to stop taking samples for a cell. Its times count from the start of the run,
// like session.Now.
type window struct {
	target int           // stop at this number of samples
	least  time.Duration // do not stop before this time, even with enough samples
	most   time.Duration // stop at this time, even with too few samples
}

// newWindow returns the window for a measurement that begins now, under the background faults f. The
// target argument is the number of samples to take, and "duration" is the time limit.
func (s *session) newWindow(target int, duration time.Duration, f fault.Plan) window {
	// A partition in f recurs, once in PartitionPeriod times its duration. Measure for at least that
	// long, because otherwise all samples could fall between two partitions. If f has no partition,
	// size returns 0.
	least := s.Now() + PartitionPeriod*size(f, fault.Partition)
	return window{target, least, max(least, s.Now()+duration)}
}

// open reports whether to go on taking samples for t under the window w.
func (s *session) open(w window, t *tally) bool {
	return s.Err() == nil && s.Now() < w.most && (t.count() < w.target || s.Now() < w.least)
}

// rounds is the number of consecutive parts into which a cell's samples are split. The median of
// each part is saved for benchstat, the Go tool that compares benchmark results.
//
// benchstat assumes that its values are independent of each other. Single samples are not, because a
// slow moment of the host lengthens many of them in a row. Such a moment usually falls within one
// part, so the medians of the parts are nearly independent.
const rounds = 10

// roundMedians splits the samples into consecutive parts (see rounds), and returns the median of
// each part. The result is nil if there are fewer samples than parts.
func roundMedians(samples []time.Duration) (medians []float64) {
	for i := range rounds {
		round := samples[i*len(samples)/rounds : (i+1)*len(samples)/rounds]
		if len(round) == 0 {
			return nil
		}
		medians = append(medians, stats.Median(round))
	}
	return medians
}

// addCell adds a cell with the contents of t to the result. The name parameter says what was
// timed, such as result.AcquireName. It is "" for a cell that has no times, such as one that only
// counts lost locks. If partial is true, the measurement was cut short.
func (b *benchmark) addCell(t *tally, name string, partial bool, labels ...result.Label) {
	// Leave out a cell that was cut short before it had anything to show.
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
		// The cell should have a median, but it has too few samples or a stuck operation.
		b.Incomplete = true
	}
	c.Metrics = slices.Concat(c.Metrics, t.metrics, t.cost.metrics())
	switch {
	case t.unchecked != "":
		c.Remark = result.Unchecked
		b.Incomplete = true
		b.Notef("Mutual exclusion could not be checked: %s.", t.unchecked)
	case t.stuck > 0:
		c.Remark = fmt.Sprintf("%d of %d took over %s", t.stuck, t.count(), humanize.Duration(t.stuckAfter))
	case partial:
		c.Remark = strings.TrimPrefix(c.Remark+", "+result.Partial, ", ")
	}
	if t.piped {
		b.Notef("The program does not time its own calls (started_ns), so the times include the pipe to it.")
	}
	b.Cells = append(b.Cells, c)
}

// cellName joins labels into the name of a cell, such as "case=burst/clients=8".
func cellName(labels []result.Label) string {
	var parts []string
	for _, l := range labels {
		parts = append(parts, l.Key+"="+l.Value)
	}
	return strings.Join(parts, "/")
}

// duration formats a number of nanoseconds for people to read.
func duration[N ~int64 | float64](ns N) string { return humanize.Duration(time.Duration(ns)) }

// summary returns the main figures of a cell as text, such as "p50 1.2s, p99 2s", or the reason why
// the cell has none.
func summary(c result.Cell) string {
	p50, ok := c.Distribution().Quantile(0.5)
	switch p99, enough := c.Distribution().Quantile(0.99); {
	case c.Overloaded:
		return "unknown (overloaded host)"
	case enough:
		return fmt.Sprintf("p50 %s, p99 %s", duration(p50.Value), duration(p99.Value))
	case ok:
		return fmt.Sprintf("p50 %s, slowest %s", duration(p50.Value), duration(c.Distributions[0].Max))
	case c.Remark != "" && c.Remark != result.Partial:
		return c.Remark
	}
	return "too few samples"
}

// summarizeSeries sums up a series of cells, such as one case at several latencies. The series
// consists of the cells with the label key=value, such as case=burst, and must not be empty. The
// text gives the figures of the first cell and of the worst other cell, as in "p50 1.69s, p99 2.02s.
// With latency 100ms: p50 2.1s, p99 2.72s".
func summarizeSeries(cells []result.Cell, key, value string) string {
	cells = slices.DeleteFunc(slices.Clone(cells), func(c result.Cell) bool { return c.Label(key) != value })
	first, last := cells[0], cells[len(cells)-1]
	// Find the worst cell other than the first.
	for _, c := range cells[1:] {
		if slices.Compare(badness(c), badness(last)) > 0 {
			last = c
		}
	}
	// differences(c) returns, as words, the labels of c whose values differ between the two chosen
	// cells, such as "latency 100ms". It leaves out a label that means no fault, such as "latency
	// 0s".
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

// badness returns keys that rank a cell by how bad its result is, for use with slices.Compare. The
// first key is whether two clients held a lock at once. The second is the rate at which healthy
// holders lost their locks (false failovers), and the third is the slowest sample. A cell without a
// distribution counts as infinitely slow.
func badness(c result.Cell) []float64 {
	slowest := math.Inf(1)
	if len(c.Distributions) > 0 {
		slowest = float64(c.Distributions[0].Max)
	}
	return []float64{min(1, float64(c.Overlaps)), c.Value(result.FalseFailoversName), slowest}
}

// leaseLabels returns the labels for the ttl and the renewal interval that the lock is asked to
// use.
func leaseLabels(t Target) []result.Label {
	s := t.scenario(1)
	return []result.Label{
		{Key: result.TTLLabel, Value: s.TTL.String()},
		{Key: result.RenewLabel, Value: s.RenewEvery.D().Round(time.Millisecond).String()},
	}
}
