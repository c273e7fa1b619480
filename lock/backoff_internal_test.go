package lock

import (
	"testing"
	"time"
)

func TestBackoffAfterErrors(t *testing.T) {
	for n, d := range map[int]time.Duration{1: 100, 2: 200, 4: 800, 5: 1600, 1000: 1600} {
		if low, high := errorBackoff(n, 1600, 0), errorBackoff(n, 1600, uint64(d/2)); low != d*3/4 || high != d*5/4 {
			t.Errorf("%d failures: %d to %d, want %d ± 25 %%", n, low, high, d)
		}
	}
}
