package result

import (
	"math"
	"slices"
	"sort"
	"time"

	"gonum.org/v1/gonum/mathext"
)

// tail is the probability on each side of a 95% confidence interval.
const tail = 0.025

// reportedQuantiles returns the quantiles that a Distribution has, given enough samples.
func reportedQuantiles() []float64 { return []float64{0.5, 0.75, 0.9, 0.95, 0.99, 0.999} }

// Median returns the median of xs, or NaN if xs is empty.
func Median[N ~int64 | float64](xs []N) float64 {
	if len(xs) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(xs))
	if n := len(s); n%2 == 0 {
		return (float64(s[n/2-1]) + float64(s[n/2])) / 2
	}
	return float64(s[len(s)/2])
}

// medianInterval returns a distribution-free 95% confidence interval for the median of
// independent samples. It returns zeros for fewer than 9 samples: with 6 to 8 the interval
// would merely be their range.
func medianInterval(xs []float64) (low, high float64) {
	n := int64(len(xs))
	l, h, ok := rankInterval(n, 0.5)
	if !ok || l == 1 && h == n {
		return 0, 0
	}
	s := slices.Sorted(slices.Values(xs))
	return s[l-1], s[h-1]
}

// rankInterval returns the 1-based ranks of the order statistics that bound a quantile of
// n independent samples with at least 95% confidence. The number of samples below the
// quantile is binomially distributed. ok is false if even the minimum and maximum do not
// bound it.
func rankInterval(n int64, fraction float64) (low, high int64, ok bool) {
	if n < 1 {
		return 0, 0, false
	}
	// below is the binomial distribution function: at most k samples are below the quantile.
	below := func(k int) float64 { return mathext.RegIncBeta(float64(n)-float64(k), float64(k+1), 1-fraction) }
	low = int64(sort.Search(int(n), func(k int) bool { return below(k) > tail }))
	high = int64(sort.Search(int(n), func(k int) bool { return below(k) >= 1-tail })) + 1
	return low, high, low >= 1 && high <= n
}

// PoissonInterval returns Garwood's exact 95% confidence interval for the mean of a
// Poisson variable observed to be k.
func PoissonInterval(k int64) (low, high float64) {
	if k > 0 {
		low = mathext.GammaIncRegInv(float64(k), tail)
	}
	return low, mathext.GammaIncRegInv(float64(k+1), 1-tail)
}

// NewDistribution summarizes samples. ok is false if there are none. See Distribution and Quantile for what
// it omits.
func NewDistribution(name string, samples []time.Duration) (d Distribution, ok bool) {
	n := int64(len(samples))
	if n == 0 {
		return Distribution{}, false
	}
	sorted := slices.Sorted(slices.Values(samples))
	at := func(rank int64) int64 { return int64(sorted[rank-1]) }
	d = Distribution{Name: name, Count: n, Min: at(1), Max: at(n)}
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

// rankOf returns the rank of a quantile of n samples, by the nearest-rank method.
func rankOf(n int64, fraction float64) int64 {
	return min(max(int64(math.Ceil(fraction*float64(n)-1e-9)), 1), n)
}

// MedianMetric returns a lower-is-better metric: the median of samples, with a confidence
// interval if there are enough of them. There must be at least one.
func MedianMetric(name, unit string, samples []float64) Metric {
	low, high := medianInterval(samples)
	return Metric{
		Name: name, Unit: unit, Value: Median(samples), Low: low, High: high, Better: LowerIsBetter, Samples: samples,
	}
}
