// Package humanize formats durations, counts and untrusted text for people. Machines get the exact
// numbers. Begin with [Duration] for numbers, and with [Line] for text.
package humanize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Duration formats a duration with about three significant digits: "1.24ms", "10s",
// "3m20s".
func Duration(d time.Duration) string {
	if d < 0 {
		return "-" + Duration(-max(d, -math.MaxInt64))
	}
	switch {
	case d < time.Microsecond:
		return strconv.FormatInt(int64(d), 10) + "ns"
	case d < time.Millisecond:
		return threeDigits(int64(d), 1_000) + "µs"
	case d < time.Second:
		return threeDigits(int64(d), 1_000_000) + "ms"
	case d < 100*time.Second:
		return threeDigits(int64(d), 1_000_000_000) + "s"
	case d < 48*time.Hour:
		text := d.Round(time.Second).String()
		if strings.HasSuffix(text, "m0s") {
			text = strings.TrimSuffix(text, "0s")
		}
		if strings.HasSuffix(text, "h0m") {
			text = strings.TrimSuffix(text, "0m")
		}
		return text
	}
	return threeDigits(int64(d/time.Second), 86_400) + "d"
}

// threeDigits formats n/unit with three significant digits, rounded half up.
func threeDigits(n, unit int64) string {
	scale := int64(1)
	switch {
	case n < 10*unit:
		scale = 100
	case n < 100*unit:
		scale = 10
	}
	return Decimals(n/unit*scale+(n%unit*scale+unit/2)/unit, scale)
}

// Decimals formats scaled/scale without trailing zeros. scale is a power of ten.
func Decimals(scaled, scale int64) string {
	whole := strconv.FormatInt(scaled/scale, 10)
	fraction := strings.TrimRight(strconv.FormatInt(scaled%scale+scale, 10)[1:], "0")
	if fraction == "" {
		return whole
	}
	return whole + "." + fraction
}

// Count formats a count with a comma between thousands.
func Count[N int | int64](n N) string {
	if n < 0 {
		return "-" + Count(-max(int64(n), -math.MaxInt64))
	}
	digits := strconv.FormatInt(int64(n), 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// Counted formats a count with its noun: "1 seed", "3 seeds".
func Counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Count(n) + " " + noun + "s"
}

// Number formats a number with three significant digits: "1.05", "12,346", "0.00042".
// NaN and infinities are "-".
func Number(v float64) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "-"
	case math.Abs(v) >= 1e15 || v != 0 && math.Abs(v) < 1e-4:
		return strconv.FormatFloat(v, 'g', 3, 64)
	case math.Abs(v) >= 99.95:
		return Count(int64(math.Round(v)))
	}
	decimals := 2
	switch a := math.Abs(v); {
	case a >= 9.995:
		decimals = 1
	case a > 0 && a < 0.9995:
		decimals = 2 - int(math.Floor(math.Log10(a*1.0005)))
	}
	text := strconv.FormatFloat(v, 'f', decimals, 64)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return text
}

// TimeLeft formats a time that is left, rounded up so that its digits do not flicker: "4s", "35s",
// "1m20s", "12m".
func TimeLeft(d time.Duration) string {
	unit := time.Minute
	switch {
	case d < 10*time.Second:
		unit = time.Second
	case d < time.Minute:
		unit = 5 * time.Second
	case d < 5*time.Minute:
		unit = 10 * time.Second
	}
	d = (d + unit - 1).Truncate(unit)
	if d%time.Minute == 0 {
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return d.String()
}
