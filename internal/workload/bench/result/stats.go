package result

// This file computes medians, quantiles and their 95% confidence intervals. The intervals of
// quantiles assume only that the samples are independent. They do not assume a normal distribution,
// because latencies are far from normally distributed.

import (
	"math"
	"slices"
	"sort"
	"time"

	"golang.org/x/perf/benchmath"
	"gonum.org/v1/gonum/mathext"

	"github.com/lockproof/lockproof/internal/stats"
)

// reportedQuantiles returns the quantiles that a Distribution has if there are enough samples.
func reportedQuantiles() []float64 { return []float64{0.5, 0.75, 0.9, 0.95, 0.99, 0.999} }

// summarize returns the median of the independent values xs, which must not be empty, and its confidence interval at
// the given level. The bounds are 0 if there are too few values for that level.
func summarize(xs []float64, confidence float64) (median, low, high float64) {
	s := benchmath.AssumeNothing.Summary(benchmath.NewSample(slices.Clone(xs), &benchmath.DefaultThresholds), confidence)
	if math.IsInf(s.Lo, 0) || math.IsInf(s.Hi, 0) {
		return s.Center, 0, 0
	}
	return s.Center, s.Lo, s.Hi
}

// rankInterval says which two of n independent samples bound a quantile with at least 95%
// confidence. The quantile is given as a fraction, such as 0.5 for the median. The results are
// ranks, which are positions among the sorted samples, counted from 1. ok is false if n is so small
// that even the least and the greatest sample do not bound the quantile.
func rankInterval(n int64, fraction float64) (low, high int64, ok bool) {
	if !stats.Supports(int(n), fraction) {
		return 0, 0, false
	}
	// Each sample lies below the true quantile with the probability "fraction". So the number of
	// samples below it has a binomial distribution. The sample of rank "low" is too high to be a
	// lower bound only if that number is less than "low". The sample of rank "high" is too low to be
	// an upper bound only if that number is "high" or more. Choose the ranks as close together as
	// possible while each of these errors has a probability of at most 2.5%.
	//
	// cdf returns the probability that at most k samples are less than the true quantile. It uses the
	// regularized incomplete beta function.
	cdf := func(k int) float64 { return mathext.RegIncBeta(float64(n)-float64(k), float64(k+1), 1-fraction) }
	low = int64(sort.Search(int(n), func(k int) bool { return cdf(k) > stats.TailProbability }))
	high = int64(sort.Search(int(n), func(k int) bool { return cdf(k) >= 1-stats.TailProbability })) + 1
	return low, high, true
}

// PoissonInterval returns a 95% confidence interval for the expected number of independent random
// events, given that k events were observed. It uses Garwood's exact method for the Poisson
// distribution, which also works for k = 0.
func PoissonInterval(k int64) (low, high float64) {
	if k > 0 {
		low = mathext.GammaIncRegInv(float64(k), stats.TailProbability)
	}
	return low, mathext.GammaIncRegInv(float64(k+1), 1-stats.TailProbability)
}

// NewDistribution summarizes the samples as a Distribution with the given name. ok is false if
// there are no samples. With few samples, some quantiles and confidence intervals are left out, as
// [Distribution] and [Quantile] describe.
func NewDistribution(name string, samples []time.Duration) (d Distribution, ok bool) {
	n := int64(len(samples))
	if n == 0 {
		return Distribution{}, false
	}
	sorted := slices.Sorted(slices.Values(samples))
	at := func(rank int64) int64 { return int64(sorted[rank-1]) }
	d = Distribution{Name: name, Count: n, Min: at(1), Max: at(n), Samples: samples}
	sum := 0.0
	for _, s := range samples {
		sum += float64(s)
	}
	d.Mean = sum / float64(n)
	for _, fraction := range reportedQuantiles() {
		low, high, ok := rankInterval(n, fraction)
		if !ok {
			continue
		}
		q := Quantile{Fraction: fraction, Value: at(rankOf(n, fraction))}
		if low > 1 || high < n {
			q.Low, q.High = at(low), at(high)
		}
		d.Quantiles = append(d.Quantiles, q)
	}
	return d, true
}

// rankOf returns the position, counted from 1, of a quantile among n sorted samples. The position
// is fraction*n rounded up (the nearest-rank method). A tiny amount is subtracted first, so that a
// floating-point error cannot round a whole number up to the next.
func rankOf(n int64, fraction float64) int64 {
	return min(max(int64(math.Ceil(fraction*float64(n)-1e-9)), 1), n)
}

// MedianMetric returns a metric whose value is the median of samples, and for which lower is
// better. The metric has a confidence interval if there are at least 6 samples. samples must not be
// empty.
func MedianMetric(name, unit string, samples []float64) Metric {
	median, low, high := summarize(samples, 1-2*stats.TailProbability)
	return Metric{
		Name: name, Unit: unit, Value: median, Low: low, High: high, Better: LowerIsBetter, Samples: samples,
	}
}
