package result

// This file says how much a figure of one lock differs from that of another.

import (
	"fmt"
	"math"

	"github.com/lockproof/lockproof/internal/humanize"
)

// A Change compares a metric with the same metric of the first lock in a Peers result.
type Change struct {
	// Ratio is the median, over all rounds, of this lock's value divided by the first lock's value in the
	// same round.
	Ratio float64 `json:"ratio"`
	// Low and High bound the confidence interval of Ratio, whose level is Result.Confidence. Both are 0 if
	// there are too few rounds for an interval.
	Low  float64 `json:"low,omitempty"`
	High float64 `json:"high,omitempty"`
}

// NewChange returns the change that the ratios of independent rounds show, with an interval at the given level of
// confidence. There must be at least one ratio.
func NewChange(ratios []float64, confidence float64) Change {
	median, low, high := summarize(ratios, confidence)
	return Change{median, low, high}
}

// String returns the change in percent, such as "+54%", or as a factor if it is large, such as "15.3x".
func (c Change) String() string {
	format, unit := c.notation()
	return format(c.Ratio) + unit
}

// Interval returns the confidence interval in the notation of String, such as "+48..+60%", or "" if there is none.
func (c Change) Interval() string {
	if c.High == 0 {
		return ""
	}
	format, unit := c.notation()
	return format(c.Low) + ".." + format(c.High) + unit
}

func (c Change) notation() (format func(ratio float64) string, unit string) {
	if c.Ratio >= 2 {
		return humanize.Number, "x"
	}
	return percent, "%"
}

func percent(ratio float64) string {
	if p := math.Round(100 * (ratio - 1)); p != 0 {
		return fmt.Sprintf("%+.0f", p)
	}
	return "0"
}
