package explore

import (
	"slices"
)

// filter returns a new slice with the elements of all of which keep is true.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// distinct returns a new slice with the first occurrence of each element of all.
func distinct[T comparable](all []T) []T {
	seen := map[T]bool{}
	return filter(all, func(x T) bool {
		repeated := seen[x]
		seen[x] = true
		return !repeated
	})
}

// rank returns 0 for false and 1 for true, so that a condition can be part of a sort key.
func rank(b bool) int {
	if b {
		return 1
	}
	return 0
}

// least returns the first element of all whose key is the least.
func least[T any](all []T, key func(T) []int) T {
	return slices.MinFunc(all, func(a, b T) int { return slices.Compare(key(a), key(b)) })
}
