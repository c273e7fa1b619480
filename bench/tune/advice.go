package tune

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// formatNumber formats f with two or three significant digits and thousands separators.
func formatNumber(f float64) string {
	if f < 99.5 {
		return strconv.FormatFloat(roundSignificant(f, 2), 'f', -1, 64)
	}
	digits := strconv.FormatFloat(roundSignificant(f, 3), 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func roundSignificant(f float64, digits int) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', digits, 64), 64) // cannot fail
	return rounded
}

// formatDuration formats d for prose, with at least two significant digits.
func formatDuration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return formatNumber(float64(d)/float64(time.Microsecond)) + " µs"
	case d < time.Second:
		return formatNumber(float64(d)/float64(time.Millisecond)) + " ms"
	}
	return strconv.FormatFloat(roundSignificant(d.Seconds(), 3), 'f', -1, 64) + " s"
}

// option is a lease setting with its predicted costs.
type option struct {
	ttl, renew time.Duration
	failover   time.Duration // p99
	requests   float64       // per hour
	// False failovers under the profile, and with its episodes doubled in frequency or
	// length.
	falseFailovers, twiceAsOften, twiceAsLong rateEstimate
}

func (o option) String() string {
	return fmt.Sprintf("ttl %s, renew %s", formatDuration(o.ttl), formatDuration(o.renew))
}

// Failover times within 2% of each other count as equal, as do request and false failover
// rates within 1%. Such differences are noise.
const (
	failoverTolerance = 1.02
	rateTolerance     = 1.01
)

// mergeTies replaces each cluster of values within factor of its minimum by that minimum.
func mergeTies(values []float64, factor float64) []float64 {
	sorted := slices.Sorted(slices.Values(values))
	least := make(map[float64]float64)
	for i, v := range sorted {
		least[v] = v
		if i > 0 {
			if first := least[sorted[i-1]]; v <= first*factor {
				least[v] = first
			}
		}
	}
	all := make([]float64, len(values))
	for i, v := range values {
		all[i] = least[v]
	}
	return all
}

// frontIndices returns the indices of the options on the Pareto front of p99 failover,
// false failovers and requests, after merging ties. They are sorted by failover, then by
// requests.
func frontIndices(options []option) []int {
	var failovers, falseRates, requests []float64
	for _, o := range options {
		failovers, requests = append(failovers, float64(o.failover)), append(requests, o.requests)
		falseRates = append(falseRates, float64(o.falseFailovers.Rate))
	}
	failovers, falseRates, requests = mergeTies(failovers, failoverTolerance), mergeTies(falseRates, rateTolerance), mergeTies(requests, rateTolerance)
	points := make([][]float64, len(options))
	for i := range options {
		points[i] = []float64{failovers[i], falseRates[i], requests[i]}
	}
	kept := paretoFront(points)
	slices.SortStableFunc(kept, func(a, b int) int {
		return cmp.Or(cmp.Compare(failovers[a], failovers[b]), cmp.Compare(requests[a], requests[b]), cmp.Compare(falseRates[a], falseRates[b]))
	})
	return kept
}

// choose returns the index of the first option whose false failovers are within budget
// with 95% confidence, or -1.
func choose(front []option, budget Frequency) int {
	return slices.IndexFunc(front, func(o option) bool { return o.falseFailovers.High <= budget })
}

// frontOptions returns the options that frontIndices selects.
func frontOptions(options []option) []option {
	var all []option
	for _, i := range frontIndices(options) {
		all = append(all, options[i])
	}
	return all
}

// advise describes the recommended option, the trade-offs of its neighbors on the front,
// and its sensitivity to the profile. If no option is within budget, it says whether more
// episodes could change that.
func advise(options []option, budget Frequency) string {
	all := frontOptions(options)
	if len(all) == 0 {
		return "no results to choose from"
	}
	chosen := choose(all, budget)
	if chosen < 0 {
		return noAdvice(all, budget)
	}
	o := all[chosen]
	parts := []string{fmt.Sprintf("%s: p99 failover %s, %s, %s requests an hour", o, formatDuration(o.failover), describeFalseFailovers(o), formatNumber(o.requests))}
	if i := neighborIndex(all, chosen, -1); i >= 0 {
		parts = append(parts, describeTradeoff(o, all[i]))
	}
	if i := neighborIndex(all, chosen, +1); i < len(all) {
		parts = append(parts, describeTradeoff(o, all[i]))
	}
	return strings.Join(parts, "; ") + sensitivity(options, o, budget)
}

// sensitivity describes what would be chosen if episodes were twice as frequent or twice
// as long.
func sensitivity(options []option, o option, budget Frequency) string {
	if o.twiceAsOften == o.falseFailovers && o.twiceAsLong == o.falseFailovers {
		return "" // the profile has no episodes
	}
	var parts []string
	for _, other := range []struct {
		what string
		of   func(option) rateEstimate
	}{
		{"came twice as often", func(o option) rateEstimate { return o.twiceAsOften }},
		{"lasted twice as long", func(o option) rateEstimate { return o.twiceAsLong }},
	} {
		changed := slices.Clone(options)
		for i := range changed {
			changed[i].falseFailovers = other.of(changed[i])
		}
		all := frontOptions(changed)
		then := fmt.Sprintf("no setting of these (this one would have %s)", other.of(o).Rate.falseFailovers())
		if i := choose(all, budget); i >= 0 && (all[i].ttl != o.ttl || all[i].renew != o.renew) {
			then = all[i].String()
		} else if i >= 0 {
			then = "the same"
		}
		parts = append(parts, other.what+": "+then)
	}
	return ". If the episodes " + strings.Join(parts, "; if they ")
}

// neighborIndex returns the nearest option in direction step that has a different TTL, or
// else the adjacent index, which may be out of range.
func neighborIndex(all []option, chosen, step int) int {
	for i := chosen + step; i >= 0 && i < len(all); i += step {
		if all[i].ttl != all[chosen].ttl {
			return i
		}
	}
	return chosen + step
}

// describeFalseFailovers formats the false failover rate with its confidence interval.
func describeFalseFailovers(o option) string {
	e := o.falseFailovers
	hours := e.Rate.period().hours
	in := func(r Frequency) string {
		return strconv.FormatFloat(roundSignificant(float64(r)*hours, 3), 'f', -1, 64)
	}
	switch {
	case e.High == 0:
		return "no false failovers"
	case float64(e.Rate)*hours < minYearlyRate:
		return fmt.Sprintf("no false failovers seen (with 95 %% confidence at most %s)", e.High)
	}
	return fmt.Sprintf("%s (95 %% confidence: %s to %s)", e.Rate.falseFailovers(), in(e.Low), in(e.High))
}

// noAdvice names the option with the fewest false failovers.
func noAdvice(all []option, budget Frequency) string {
	best := slices.MinFunc(all, func(a, b option) int {
		return cmp.Or(cmp.Compare(a.falseFailovers.High, b.falseFailovers.High), cmp.Compare(a.failover, b.failover))
	})
	text := fmt.Sprintf("no setting was shown to stay below %s: the best is %s with %s and a p99 failover of %s",
		budget.falseFailovers(), best, describeFalseFailovers(best), formatDuration(best.failover))
	if best.falseFailovers.Low >= budget {
		return text + "; try a longer ttl, more frequent renewals or a better network"
	}
	return text + "; more episodes may settle it"
}

// describeTradeoff describes what other would save and cost compared with o.
func describeTradeoff(o, other option) string {
	var gains, costs []string
	note := func(better bool, text string) {
		if better {
			gains = append(gains, text)
		} else {
			costs = append(costs, text)
		}
	}
	if d := other.failover - o.failover; d != 0 {
		note(d < 0, formatDuration(d.Abs()))
	}
	if d := other.falseFailovers.Rate - o.falseFailovers.Rate; d != 0 {
		note(d < 0, Frequency(math.Abs(float64(d))).falseFailovers())
	}
	if d := other.requests - o.requests; math.Abs(d) >= 0.5 {
		note(d < 0, formatNumber(math.Abs(d))+" requests an hour")
	}
	text := other.String() + " would "
	if len(gains) > 0 {
		text += "save " + joinWithAnd(gains)
		if len(costs) > 0 {
			text += " and "
		}
	}
	if len(costs) > 0 {
		text += "cost " + joinWithAnd(costs)
	}
	if len(gains)+len(costs) == 0 {
		text += "be as good"
	}
	return text
}

// joinWithAnd returns "a, b and c".
func joinWithAnd(parts []string) string {
	last := len(parts) - 1
	if last < 1 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:last], ", ") + " and " + parts[last]
}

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
