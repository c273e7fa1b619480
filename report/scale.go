package report

import (
	"math/bits"
	"strconv"
)

// scale maps times to positions on the page. It uses integers, in tenths of a
// pixel, so that a page is the same on every machine.
type scale struct{ from, to int64 }

// tenths returns the position of t. Positions far outside the viewport are clamped, but stay outside.
func (s scale) tenths(t int64) int64 {
	length := s.to - s.from
	t = min(max(t, s.from-length), s.to+length)
	if t < s.from {
		return -scaled(s.from-t, length)
	}
	return scaled(t-s.from, length)
}

// scaled is d x plotWidth / length in tenths, for 0 <= d <= 2 x length.
func scaled(d, length int64) int64 {
	hi, lo := bits.Mul64(uint64(d), plotWidth*10)
	quotient, _ := bits.Div64(hi, lo, uint64(max(length, 1)))
	return int64(quotient)
}

func (s scale) x(t int64) string { return tenthsText(s.tenths(t)) }

// w returns the width of the interval from a to b, at least minWidth.
func (s scale) w(a, b, minWidth int64) string {
	return tenthsText(max(s.tenths(b)-s.tenths(a), minWidth))
}

func tenthsText(n int64) string { return strconv.FormatFloat(float64(n)/10, 'f', -1, 64) }

// tick is one label of a time axis.
type tick struct {
	X    string
	Text string
	// Edge is the side at which the label would be cut off, or "".
	Edge string
}

// ticks returns about eight ticks at round times.
func (s scale) ticks() []tick {
	step, decimals := tickStep(s.to - s.from)
	var all []tick
	for t := (s.from + step - 1) / step * step; t <= s.to; t += step {
		one := tick{X: s.x(t), Text: formatSeconds(t, decimals) + " s"}
		switch half, at := int64(len(one.Text))*32, s.tenths(t); {
		case at < half:
			one.Edge = "first"
		case at > plotWidth*10-half:
			one.Edge = "last"
		}
		all = append(all, one)
	}
	return all
}

// tickStep returns the smallest round step of which at most ten fit into length, and
// the number of decimals that its multiples need in seconds.
func tickStep(length int64) (step int64, decimals int) {
	decimals = 9
	for step = 1; ; step *= 10 {
		for _, m := range []int64{1, 2, 5} {
			if length/(step*m) <= 10 {
				return step * m, decimals
			}
		}
		decimals = max(0, decimals-1)
	}
}
