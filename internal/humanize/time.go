package humanize

import (
	"math"
	"strconv"
)

// Time formats a time or a length in nanoseconds with at most three decimals, in s, ms,
// µs or ns: "38.999s". Times in one sentence can be compared, which the three
// significant digits of Duration do not allow.
func Time(ns int64) string {
	if ns < 0 {
		return "-" + Time(-max(ns, -math.MaxInt64))
	}
	for _, unit := range []int64{1_000_000_000, 1_000_000, 1_000} {
		step := unit / 1000
		if rounded := (min(ns, math.MaxInt64-step/2) + step/2) / step * step; rounded >= unit {
			return Exact(rounded)
		}
	}
	return Exact(ns)
}

// Exact is Time with every digit, for errors that compare two times.
func Exact(ns int64) string {
	switch {
	case ns < 0:
		return "-" + Exact(-max(ns, -math.MaxInt64))
	case ns == 0:
		return "0s"
	case ns < 1_000:
		return strconv.FormatInt(ns, 10) + "ns"
	case ns < 1_000_000:
		return Decimals(ns, 1_000) + "µs"
	case ns < 1_000_000_000:
		return Decimals(ns, 1_000_000) + "ms"
	}
	return Decimals(ns, 1_000_000_000) + "s"
}
