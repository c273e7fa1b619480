// Package stats has the statistics that every report shares: the median, and the rule for how many samples a
// percentile needs.
package stats

import (
	"math"
	"slices"
)

// TailProbability is the probability that the true value lies below a 95% confidence interval, and
// likewise the probability that it lies above.
const TailProbability = 0.025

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

// Supports reports whether n independent samples are enough to state a quantile, such as 0.5 for the median.
// They are if the least and the greatest of them bound it with 95% confidence: it must be unlikely that all lie
// on one side of it. That takes 6 samples for the median, 36 for p90 and 368 for p99.
func Supports(n int, fraction float64) bool {
	return math.Pow(max(fraction, 1-fraction), float64(n)) <= TailProbability
}
