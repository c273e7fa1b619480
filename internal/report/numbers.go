package report

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// randomData has what random runs measured.
type randomData struct {
	Promised            string                   `json:"promised,omitempty"`
	Seed                uint64                   `json:"seed"`
	Seeds               int                      `json:"seeds"`
	Wanted              int                      `json:"seeds_wanted,omitempty"`
	Failed              int                      `json:"failed"`
	Undecided           int                      `json:"undecided"`
	Replays             []string                 `json:"replays,omitempty"`
	Vacuous             string                   `json:"vacuous,omitempty"`
	StoreContractBroken bool                     `json:"store_contract_broken,omitempty"`
	Properties          []verdict.Property       `json:"properties"`
	Coverage            linearizability.Coverage `json:"coverage"`
	Throughput          map[string]float64       `json:"throughput"`
	Latency             map[string]quantiles     `json:"latency"`
}

func newRandomData(s *search.Summary) *randomData {
	c, l := s.Counters, s.Latencies
	ops, virtual, wall, cpu := float64(c.StoreOps), c.Virtual.Seconds(), c.Wall.Seconds(), c.CPUTime.Seconds()
	d := &randomData{
		Seed: s.Base.Seed, Seeds: s.Seeds, Wanted: s.Requested, Failed: s.Failed, Undecided: s.UndecidedCount,
		Vacuous: s.Vacuous, StoreContractBroken: storeBroken(s), Coverage: s.Coverage,
		Throughput: map[string]float64{
			"store_ops": ops, "unanswered_requests": float64(c.Indefinite), "events": float64(c.Events),
			"virtual_seconds": rounded(virtual), "store_ops_per_second": rounded(ops / wall), "x_real_time": rounded(virtual / wall),
			"core_seconds": rounded(cpu), "store_ops_per_core_second": rounded(ops / cpu), "x_real_time_per_core": rounded(virtual / cpu),
		},
		Latency: map[string]quantiles{
			"uncontended_healed": quantilesOf(l.Calm), "uncontended": quantilesOf(l.Uncontended), "contended": quantilesOf(l.ContendedWait),
			"hand_off": quantilesOf(l.Handoff), "failover": quantilesOf(l.Failover),
		},
	}
	if s.Sample != nil {
		d.Promised = s.Sample.Params.Promises.String()
	}
	return d
}

func storeBroken(s *search.Summary) bool {
	return slices.ContainsFunc(append(slices.Concat(s.Failures, s.Undecided), s.Sample), func(r *executor.Result) bool {
		return r != nil && r.Verdict.StoreContractBroken
	})
}

// tables returns the counts that give an ok its meaning, and the latencies.
func (d *randomData) tables(s *search.Summary, traceHash string) []table {
	c, counted := s.Coverage, humanize.Counted[int]
	counts := []string{
		counted(c.Grants, "grant"), counted(c.Contended, "contended acquire"), counted(c.Takeovers, "takeover"),
		counted(c.Expired, "expired lease"), counted(c.Lost, "lost lease"),
	}
	if s.Counters.StoreOps > 0 && !s.Base.Processes { // or else they were not observed
		counts = append(counts, humanize.Counted(s.Counters.Indefinite, "unanswered request"))
	}
	covered, more := table{Title: "covered"}, table{Title: "details", detail: true}
	if c.Acquires > 0 {
		covered.add(strings.Join(counts, ", "))
	}
	more.add("promised", clauses(when(s.Base.TTL > 0, "ttl "+s.Base.TTL.String()), d.Promised))
	more.add("counts", fmt.Sprintf("acquires %d, not granted %d, renewals %d, releases %d, hand-offs %d, unknown outcomes %d, "+
		"crashes %d, accesses %d, rejected %d", c.Acquires, c.Failed, c.Renews, c.Releases, c.Handoffs, c.Indefinite, c.Crashes, c.Accesses, c.Rejected))
	var faults []string
	for _, e := range slices.Sorted(maps.Keys(c.Faults)) {
		faults = append(faults, fmt.Sprintf("%s %d", e, c.Faults[e]))
	}
	if len(faults) > 0 {
		more.add("faults", strings.Join(faults, ", "))
	}
	if s.Counters.StoreOps > 0 {
		more.add("throughput", d.speed(s))
	}
	if traceHash != "" {
		more.add("trace hash", traceHash)
	}
	return []table{covered, d.latencies(s.Base.TTL.D()), more}
}

func (d *randomData) speed(s *search.Summary) string {
	number := func(name string) string { return humanize.Count(int64(d.Throughput[name])) }
	text := number("store_ops") + " store operations in " + humanize.Duration(s.Counters.Wall)
	if s.Counters.CPUTime > 0 && scenario.Simulated(s.Base.Backend) {
		return text + ": " + number("store_ops_per_core_second") + "/s and " + number("x_real_time_per_core") + " x real time on one core"
	}
	return text + ": " + number("store_ops_per_second") + "/s"
}

func (d *randomData) latencies(ttl time.Duration) table {
	t := table{Title: "latency, faults included", Header: []string{"", "count", "p50", "p90", "p99", "max"}, detail: true}
	add := func(name, key string, show func(time.Duration) string) {
		percentile := func(p *time.Duration) string {
			if p == nil {
				return "-"
			}
			return show(*p)
		}
		if q := d.Latency[key]; q.Count > 0 {
			t.add(name, humanize.Count(q.Count), percentile(q.P50), percentile(q.P90), percentile(q.P99), show(q.Max))
		}
	}
	add("acquire, uncontended", "uncontended", humanize.Duration)
	add("acquire, contended", "contended", humanize.Duration)
	add("hand-off", "hand_off", humanize.Duration)
	add("failover", "failover", humanize.Duration)
	if ttl > 0 {
		add("failover / ttl", "failover", func(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d)/float64(ttl)) })
	}
	return t
}

// quantiles summarizes a set of durations. Percentiles have three significant digits; Max is exact.
// A percentile is nil if the samples are too few for it.
type quantiles struct {
	Count int            `json:"count"`
	P50   *time.Duration `json:"p50_ns,omitempty"`
	P90   *time.Duration `json:"p90_ns,omitempty"`
	P99   *time.Duration `json:"p99_ns,omitempty"`
	Max   time.Duration  `json:"max_ns"`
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
	at := func(percent float64) *time.Duration {
		if !stats.Supports(q.Count, percent/100) {
			return nil
		}
		return new(min(time.Duration(h.ValueAtQuantile(percent)), q.Max))
	}
	q.P50, q.P90, q.P99 = at(50), at(90), at(99)
	return q
}

// rounded rounds a measurement to six significant digits. It returns 0 for the result of a division by 0.
func rounded(f float64) float64 {
	if f == 0 || math.IsNaN(f) || math.IsInf(f, 0) {
		return 0
	}
	scale := math.Pow(10, 5-math.Floor(math.Log10(math.Abs(f))))
	return math.Round(f*scale) / scale
}
