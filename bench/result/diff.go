package result

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/perf/benchmath"
)

// DefaultAlpha is the default significance level of Diff.
const DefaultAlpha = 0.05

// Verdict is the outcome of comparing one metric.
type Verdict string

const (
	// Same means no significant change. There may be one too small to detect.
	Same Verdict = "same"
	// Improved is a significant change in the metric's better direction.
	Improved Verdict = "improved"
	// Regressed is a significant change in the other direction.
	Regressed Verdict = "regressed"
	// Changed is a significant change in an informational metric.
	Changed Verdict = "changed"
	// Inconclusive means that the metric could not be tested; see Change.Reason.
	Inconclusive Verdict = "inconclusive"
)

// Comparison is the result of Diff.
type Comparison struct {
	// Changes has one entry for each metric that both results have, in the
	// order of the new result.
	Changes []Change
	// OnlyOld and OnlyNew list the cells, or "cell metric" pairs, that only one result
	// has.
	OnlyOld []string
	OnlyNew []string
	// Warnings describe differences in the conditions of the two runs.
	Warnings []string
}

// Change is one metric of one cell in both results.
type Change struct {
	Cell   string
	Metric string
	Unit   string
	Better Direction
	// Old and New are the medians of the samples, or the values where there are
	// none.
	Old float64
	New float64
	// Ratio is New/Old, or 0 unless both are positive.
	Ratio float64
	// P is the p-value of a two-sided Mann-Whitney U test, or 1 if Inconclusive.
	P       float64
	Verdict Verdict
	Reason  string
}

// Diff compares two results of the same kind. It matches cells by name and metrics by name
// and unit, and applies the Mann-Whitney U test to their samples. Distributions have no
// per-round samples and are not compared.
//
// alpha is the significance level, between 0 and 1; 0 means DefaultAlpha. A test needs at
// least 4 samples on each side at 0.05, and 5 at 0.01.
//
// There is no correction for multiple comparisons: a fraction alpha of unchanged metrics
// is reported as changed. Use Gate's threshold to ignore these.
func Diff(old, current *Result, alpha float64) (*Comparison, error) {
	if old == nil || current == nil {
		return nil, errors.New("two results are required")
	}
	alpha = cmp.Or(alpha, DefaultAlpha)
	if math.IsNaN(alpha) || alpha < 0 || alpha >= 1 {
		return nil, fmt.Errorf("alpha %v must be between 0 and 1", alpha)
	}
	if err := cmp.Or(old.Validate(), current.Validate()); err != nil {
		return nil, err
	}
	if old.Kind != current.Kind {
		return nil, fmt.Errorf("cannot compare results of kinds %q and %q", old.Kind, current.Kind)
	}
	c := &Comparison{Warnings: warnings(old, current)}
	for _, cell := range current.Cells {
		i := slices.IndexFunc(old.Cells, func(x Cell) bool { return x.Name == cell.Name })
		if i < 0 {
			c.OnlyNew = append(c.OnlyNew, cell.Name)
			continue
		}
		c.cell(old.Cells[i], cell, alpha)
	}
	for _, cell := range old.Cells {
		if !slices.ContainsFunc(current.Cells, func(x Cell) bool { return x.Name == cell.Name }) {
			c.OnlyOld = append(c.OnlyOld, cell.Name)
		}
	}
	return c, nil
}

// cell compares two cells of the same name.
func (c *Comparison) cell(old, current Cell, alpha float64) {
	other := ""
	if !slices.Equal(old.Labels, current.Labels) {
		other = fmt.Sprintf("the labels differ: %v, was %v", current.Labels, old.Labels)
	}
	if old.Overloaded || current.Overloaded {
		other = "the host was overloaded"
	}
	for _, m := range current.Metrics {
		before, ok := matchingMetric(old, m)
		if !ok {
			c.OnlyNew = append(c.OnlyNew, current.Name+" "+m.Name)
			continue
		}
		change := compareMetric(before, m, alpha)
		change.Cell = current.Name
		if other != "" {
			change = change.inconclusive(other)
		}
		c.Changes = append(c.Changes, change)
	}
	for _, m := range old.Metrics {
		if _, ok := matchingMetric(current, m); !ok {
			c.OnlyOld = append(c.OnlyOld, old.Name+" "+m.Name)
		}
	}
}

// matchingMetric returns c's metric with the name and unit of m.
func matchingMetric(c Cell, m Metric) (Metric, bool) {
	found, ok := c.Metric(m.Name)
	return found, ok && found.Unit == m.Unit
}

func (c Change) inconclusive(why string) Change {
	c.Verdict, c.Reason, c.P = Inconclusive, why, 1
	return c
}

func compareMetric(old, current Metric, alpha float64) Change {
	c := Change{
		Metric: current.Name, Unit: current.Unit, Better: current.Better,
		Old: old.Value, New: current.Value,
	}
	if len(old.Samples) == 0 || len(current.Samples) == 0 {
		c.Ratio = ratio(c.Old, c.New)
		return c.inconclusive("no samples")
	}
	if slices.ContainsFunc(slices.Concat(old.Samples, current.Samples), notFinite) {
		return c.inconclusive("a sample is not a number")
	}
	thresholds := benchmath.Thresholds{CompareAlpha: alpha}
	before := benchmath.NewSample(slices.Clone(old.Samples), &thresholds)
	after := benchmath.NewSample(slices.Clone(current.Samples), &thresholds)
	c.Old, c.New = Median(before.Values), Median(after.Values)
	c.Ratio = ratio(c.Old, c.New)
	if least := minP(len(old.Samples), len(current.Samples)); least > alpha {
		return c.inconclusive(fmt.Sprintf("%d and %d samples: too few for significance level %v",
			len(old.Samples), len(current.Samples), alpha))
	}
	c.P = benchmath.AssumeNothing.Compare(before, after).P // 1 if all samples are equal
	c.Verdict = Same
	if c.P <= alpha && c.New != c.Old {
		c.Verdict = changeVerdict(current.Better, c.New > c.Old)
	}
	return c
}

func notFinite(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }

// changeVerdict classifies a significant change.
func changeVerdict(better Direction, rose bool) Verdict {
	switch better {
	case LowerIsBetter, HigherIsBetter:
		if rose == (better == HigherIsBetter) {
			return Improved
		}
		return Regressed
	}
	return Changed
}

// minP returns the smallest p-value that the U test can give for m and n samples, that of
// disjoint sets: 2 / (m+n choose m).
func minP(m, n int) float64 {
	p := 2.0
	for i := 1; i <= m; i++ {
		p *= float64(i) / float64(n+i)
	}
	return min(p, 1)
}

func ratio(old, current float64) float64 {
	if notFinite(old) || notFinite(current) || old <= 0 || current <= 0 {
		return 0
	}
	return current / old
}

// warnings describes how the conditions of two runs differ.
func warnings(old, current *Result) []string {
	var all []string
	if old.Machine != current.Machine {
		all = append(all, fmt.Sprintf("the machine or Go version differs: %v, was %v; only ratios are comparable",
			current.Machine, old.Machine))
	}
	for _, r := range []struct {
		which string
		*Result
	}{{"old", old}, {"new", current}} {
		if r.Incomplete {
			all = append(all, "the "+r.which+" result is incomplete")
		}
	}
	for _, note := range current.Notes {
		if !slices.Contains(old.Notes, note) {
			all = append(all, "only the new result says: "+note)
		}
	}
	for _, note := range old.Notes {
		if !slices.Contains(current.Notes, note) {
			all = append(all, "only the old result says: "+note)
		}
	}
	return all
}

// Gate returns the significant regressions that exceed threshold. A threshold of 0.1
// allows a latency to rise by 10% and a rate to fall to 1/1.1. Any significant regression
// from or to 0 exceeds it. Inconclusive metrics never fail, so an empty result is a pass
// only if Gated is positive.
func (c *Comparison) Gate(threshold float64) []Change {
	var found []Change
	for _, change := range c.Changes {
		if change.Verdict == Regressed && change.regressionFactor() > 1+threshold {
			found = append(found, change)
		}
	}
	return found
}

// Gated returns the number of metrics that Gate checks: those with a Direction and a
// conclusive verdict.
func (c *Comparison) Gated() int {
	n := 0
	for _, change := range c.Changes {
		if change.Verdict != Inconclusive && (change.Better == LowerIsBetter || change.Better == HigherIsBetter) {
			n++
		}
	}
	return n
}

// regressionFactor returns the factor by which a regressed metric got worse.
func (c Change) regressionFactor() float64 {
	switch {
	case c.Ratio == 0:
		return math.Inf(1)
	case c.Better == HigherIsBetter:
		return 1 / c.Ratio
	}
	return c.Ratio
}
