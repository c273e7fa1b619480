package tune

import "slices"

// paretoFront returns, in order, the indices of the points that no other point dominates.
// Smaller is better, and equal points do not dominate each other.
func paretoFront(points [][]float64) []int {
	var kept []int
	for i, p := range points {
		if !slices.ContainsFunc(points, func(other []float64) bool { return dominates(other, p) }) {
			kept = append(kept, i)
		}
	}
	return kept
}

// dominates reports whether a is at most b in every coordinate and less in one.
func dominates(a, b []float64) bool {
	better := false
	for i := range a {
		if a[i] > b[i] {
			return false
		}
		better = better || a[i] < b[i]
	}
	return better
}
