//go:build sdk

package main

import "testing"

// While a fleet changes --semaphore, the greatest size limits the jobs of all sizes together.
func TestSemaphoreSizesSharePermits(t *testing.T) {
	for _, sizes := range [][]string{
		{"--semaphore=1", "--semaphore=2"},
		{"", "--semaphore=2"},
		{"--shared", "--semaphore=2"},
		{"--semaphore=2", "--semaphore=2"},
		{"--semaphore=1", "--semaphore=2", "--semaphore=3"},
	} {
		inBothOrders(t, func(f *fleet) {
			for _, size := range sizes {
				f.hold(size)
			}
			for _, size := range []string{"", "--semaphore=1", sizes[len(sizes)-1]} {
				f.refused(f.start("--try " + size))
			}
		})
	}
}
