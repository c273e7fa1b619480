package report

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/lockproof/lockproof/harness"
)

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
func quantilesOf(samples harness.Histogram) quantiles {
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
