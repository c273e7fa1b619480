package humanize

import (
	"math"
	"testing"
)

func TestTimeAndExact(t *testing.T) {
	for _, c := range []struct {
		ns          int64
		time, exact string
	}{
		{0, "0s", "0s"},
		{1, "1ns", "1ns"},
		{-1500, "-1.5µs", "-1.5µs"},
		{999_999, "1ms", "999.999µs"},
		{999_999_999, "1s", "999.999999ms"},
		{12_000_000, "12ms", "12ms"},
		{38_999_122_721, "38.999s", "38.999122721s"},
		{600_000_000_001, "600s", "600.000000001s"},
		{math.MinInt64, "-9223372036.854s", "-9223372036.854775807s"},
	} {
		if got := Time(c.ns); got != c.time {
			t.Errorf("Time(%d) = %q, want %q", c.ns, got, c.time)
		}
		if got := Exact(c.ns); got != c.exact {
			t.Errorf("Exact(%d) = %q, want %q", c.ns, got, c.exact)
		}
	}
}
