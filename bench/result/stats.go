package result

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"gonum.org/v1/gonum/stat/distuv"
)

// tail is the probability on each side of a 95% confidence interval.
const tail = 0.025

// reportedQuantiles returns the quantiles that a Distribution has, given enough samples.
func reportedQuantiles() []float64 { return []float64{0.5, 0.75, 0.9, 0.95, 0.99, 0.999} }

// Median returns the median of xs, or NaN if xs is empty.
func Median(xs []float64) float64 {
	if len(xs) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(xs))
	if n := len(s); n%2 == 0 {
		return (s[n/2-1] + s[n/2]) / 2
	}
	return s[len(s)/2]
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
	v := float64(n) * fraction * (1 - fraction)
	if v > 1000 { // normal approximation, with continuity correction
		d := 1.959964*math.Sqrt(v) + 0.5
		low, high = int64(math.Floor(float64(n)*fraction-d)), int64(math.Ceil(float64(n)*fraction+d))+1
		return low, high, low >= 1 && high <= n
	}
	below := distuv.Binomial{N: float64(n), P: fraction}
	low = int64(sort.Search(int(n), func(k int) bool { return below.CDF(float64(k)) > tail }))
	high = int64(sort.Search(int(n), func(k int) bool { return below.CDF(float64(k)) >= 1-tail })) + 1
	return low, high, low >= 1 && high <= n
}

// PoissonInterval returns Garwood's exact 95% confidence interval for the mean of a
// Poisson variable observed to be k.
func PoissonInterval(k int64) (low, high float64) {
	if k > 0 {
		low = distuv.Gamma{Alpha: float64(k), Beta: 1}.Quantile(tail)
	}
	return low, distuv.Gamma{Alpha: float64(k + 1), Beta: 1}.Quantile(1 - tail)
}

// Jain returns the fairness index of R. Jain, D. Chiu and W. Hawe (1984): 1 if all values
// are equal, 1/n if only one of n is nonzero, and NaN if none is.
func Jain(xs []float64) float64 {
	sum, squares := 0.0, 0.0
	for _, x := range xs {
		sum += x
		squares += x * x
	}
	if squares == 0 {
		return math.NaN()
	}
	return sum * sum / (float64(len(xs)) * squares)
}

// sortedSamples gives access to samples by rank.
type sortedSamples interface {
	count() int64
	at(rank int64) int64 // rank is 1-based
}

// curvePoints bounds the length of a Distribution's curve.
const curvePoints = 100

// describe summarizes at least one sample. See Distribution and Quantile for what it
// omits.
func describe(name string, r sortedSamples, mean float64) Distribution {
	n := r.count()
	d := Distribution{Name: name, Count: n, Min: r.at(1), Max: r.at(n), Mean: mean}
	for _, fraction := range reportedQuantiles() {
		low, high, ok := rankInterval(n, fraction)
		if !ok {
			continue
		}
		q := Quantile{Fraction: fraction, Value: r.at(rankOf(n, fraction))}
		if low > 1 || high < n {
			q.Low, q.High = r.at(low), r.at(high)
		}
		d.Quantiles = append(d.Quantiles, q)
	}
	points := min(n, curvePoints)
	for i := int64(1); i <= points; i++ {
		p := Point{Value: r.at(rankOf(n, float64(i)/float64(points))), Fraction: float64(i) / float64(points)}
		if last := len(d.Curve) - 1; last >= 0 && d.Curve[last].Value == p.Value {
			d.Curve[last].Fraction = p.Fraction
			continue
		}
		d.Curve = append(d.Curve, p)
	}
	return d
}

// rankOf returns the rank of a quantile of n samples, by the nearest-rank method.
func rankOf(n int64, fraction float64) int64 {
	return min(max(int64(math.Ceil(fraction*float64(n)-1e-9)), 1), n)
}

// sortedSlice implements sortedSamples exactly.
type sortedSlice []int64

func (e sortedSlice) count() int64        { return int64(len(e)) }
func (e sortedSlice) at(rank int64) int64 { return e[rank-1] }

// NewDistribution summarizes samples. ok is false if there are none.
func NewDistribution(name string, samples []time.Duration) (d Distribution, ok bool) {
	if len(samples) == 0 {
		return Distribution{}, false
	}
	sorted := make(sortedSlice, len(samples))
	sum := 0.0
	for i, s := range samples {
		sorted[i] = int64(s)
		sum += float64(s)
	}
	slices.Sort(sorted)
	return describe(name, sorted, sum/float64(len(samples))), true
}

// DistributionBetween summarizes durations that are only known to lie between low[i] and
// high[i]. Values are computed from the midpoints, and the confidence intervals are
// widened to cover the bounds. ok is false if there are no samples.
func DistributionBetween(name string, low, high []time.Duration) (d Distribution, ok bool) {
	middle := make([]time.Duration, len(low))
	for i := range low {
		middle[i] = low[i] + (high[i]-low[i])/2
	}
	if d, ok = NewDistribution(name, middle); !ok {
		return d, false
	}
	least, _ := NewDistribution(name, low)
	limit, _ := NewDistribution(name, high)
	for i := range d.Quantiles {
		if q := &d.Quantiles[i]; q.High != 0 {
			q.Low, q.High = least.Quantiles[i].Low, limit.Quantiles[i].High
		}
	}
	return d, true
}

// Histogram records durations from 1ns to one hour, to three significant digits, in
// constant space.
type Histogram struct{ *hdrhistogram.Histogram }

// NewHistogram returns an empty Histogram.
func NewHistogram() Histogram { return Histogram{hdrhistogram.New(1, int64(time.Hour), 3)} }

// Add records d, clamped to the histogram's range.
func (h Histogram) Add(d time.Duration) {
	_ = h.RecordValue(min(max(int64(d), 1), int64(time.Hour))) // cannot fail after clamping
}

func (h Histogram) count() int64 { return h.TotalCount() }

func (h Histogram) at(rank int64) int64 {
	switch rank {
	case 1:
		return h.Min()
	case h.TotalCount():
		return h.Max()
	}
	return h.ValueAtPercentile(100 * (float64(rank) - 0.5) / float64(h.TotalCount()))
}

// Distribution summarizes the samples. ok is false if there are none.
func (h Histogram) Distribution(name string) (d Distribution, ok bool) {
	if h.TotalCount() == 0 {
		return Distribution{}, false
	}
	return describe(name, h, h.Mean()), true
}

// MedianDuration returns the median of samples, in nanoseconds.
func MedianDuration(samples []time.Duration) float64 {
	xs := make([]float64, len(samples))
	for i, s := range samples {
		xs[i] = float64(s)
	}
	return Median(xs)
}

// MedianMetric returns a lower-is-better metric: the median of samples, with a confidence
// interval if there are enough of them.
func MedianMetric(name, unit string, samples []float64) Metric {
	m := Metric{Name: name, Unit: unit, Better: LowerIsBetter, Samples: samples}
	if len(samples) > 0 {
		m.Value = Median(samples)
		m.Low, m.High = medianInterval(samples)
	}
	return m
}
