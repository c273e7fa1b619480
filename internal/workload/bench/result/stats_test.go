package result

import (
	"math"
	"slices"
	"testing"
	"time"

	"gonum.org/v1/gonum/stat/distuv"

	"github.com/lockproof/lockproof/internal/stats"
)

func TestRankInterval(t *testing.T) {
	for _, c := range []struct {
		n         int64
		fraction  float64
		low, high int64
		ok        bool
	}{
		// From published tables of 95% confidence intervals for the median.
		{5, 0.5, 0, 0, false}, {6, 0.5, 1, 6, true}, {10, 0.5, 2, 9, true}, {20, 0.5, 6, 15, true},
		{30, 0.5, 10, 21, true}, {60, 0.5, 22, 39, true}, {100, 0.5, 40, 61, true},
		{0, 0.5, 0, 0, false}, {60, 0.99, 0, 0, false}, {367, 0.99, 0, 0, false}, {368, 0.99, 360, 368, true},
	} {
		low, high, ok := rankInterval(c.n, c.fraction)
		if ok != c.ok || ok && (low != c.low || high != c.high) {
			t.Errorf("rankInterval(%d, %g) = %d, %d, %v", c.n, c.fraction, low, high, ok)
		}
	}
}

func TestRankIntervalCoverage(t *testing.T) {
	for _, n := range []int64{6, 17, 60, 400, 3999, 4001, 100_000, 1_000_000} {
		for _, fraction := range []float64{0.5, 0.9, 0.99, 0.999} {
			low, high, ok := rankInterval(n, fraction)
			if !ok {
				continue
			}
			covered := 0.0
			for k := low; k < high; k++ {
				covered += distuv.Binomial{N: float64(n), P: fraction}.Prob(float64(k))
			}
			if covered < 0.95 || n > 1000 && covered > 0.99 {
				t.Errorf("ranks %d and %d of %d bound the quantile %g with %.4f", low, high, n, fraction, covered)
			}
		}
	}
}

func TestPoissonInterval(t *testing.T) {
	for _, c := range []struct {
		k         int64
		low, high float64
	}{{0, 0, 3.689}, {1, 0.0253, 5.572}, {2, 0.2422, 7.225}, {10, 4.795, 18.390}, {100, 81.364, 121.627}, {2000, 1913.3, 2089.6}} {
		low, high := PoissonInterval(c.k)
		if math.Abs(low-c.low) > 0.0005+c.low*1e-4 || math.Abs(high-c.high) > 0.0005+c.high*1e-4 {
			t.Errorf("PoissonInterval(%d) = %.4f, %.4f; want %.4f, %.4f", c.k, low, high, c.low, c.high)
		}
	}
}

func TestMedian(t *testing.T) {
	xs := []float64{9, 1, 8, 2, 7, 3, 6, 4, 5, 10}
	if m := stats.Median(xs); m != 5.5 {
		t.Errorf("median %g", m)
	}
	if _, low, high := summarize(xs, 0.95); low != 2 || high != 9 {
		t.Errorf("interval %g to %g", low, high)
	}
	for n := range MinSamples - 1 {
		if _, low, high := summarize(xs[:n+1], 0.95); low != 0 || high != 0 {
			t.Errorf("%d samples gave an interval of %g to %g", n+1, low, high)
		}
	}
	if xs[0] != 9 {
		t.Error("the samples were sorted in place")
	}
}

func TestDistributionOfFewSamples(t *testing.T) {
	if _, ok := NewDistribution("x", nil); ok {
		t.Error("got a distribution of no samples")
	}
	first, _ := NewDistribution("x", []time.Duration{7})
	if len(first.Quantiles) != 0 || first.Min != 7 {
		t.Errorf("one sample gave %+v", first)
	}
}

func TestDistributionOmitsUnboundedQuantiles(t *testing.T) {
	for n, want := range map[int][]float64{
		5: nil, 6: {0.5}, 35: {0.5, 0.75}, 36: {0.5, 0.75, 0.9}, 367: {0.5, 0.75, 0.9, 0.95}, 368: {0.5, 0.75, 0.9, 0.95, 0.99},
		3687: {0.5, 0.75, 0.9, 0.95, 0.99}, 3688: {0.5, 0.75, 0.9, 0.95, 0.99, 0.999},
	} {
		samples := make([]time.Duration, n)
		for i := range samples {
			samples[i] = time.Duration(i + 1)
		}
		d, _ := NewDistribution("x", samples)
		var got []float64
		for _, q := range d.Quantiles {
			got = append(got, q.Fraction)
			if q.Low == d.Min && q.High == d.Max {
				t.Errorf("%d samples: the interval of p%g is all of them", n, 100*q.Fraction)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d samples give the quantiles %v, want %v", n, got, want)
		}
	}
}
