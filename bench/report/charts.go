package report

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/bench/result"
)

// chart is one chart of a report.
type chart struct {
	ID, Title, Note string
	// Summary is the chart's alt text.
	Summary string
	Data    chartData
	// Images has one entry per Data.Views, or a single one.
	Images []chartImage
}

// chartImage is a rendered view of a chart.
type chartImage struct {
	Name string
	SVG  template.HTML
}

// chartData is the content of a chart. Kind determines which fields are used.
type chartData struct {
	Kind       string
	Views      []view
	Rows       []string
	Segments   []segment
	Whole      string // the distribution that the markers on stacked bars belong to
	Markers    []marker
	Lines      []frontLine
	ZeroLevel  float64
	AxisLabels [2]string  // axis labels
	Size       [2]float64 // range of the values that bubble sizes represent
}

// view is one of several images of a chart.
type view struct {
	Name string
	Unit string
	// Series are the lines of a CDF.
	Series []series
	// Rows and Markers are the content of a metrics chart.
	Rows    []string
	Markers []marker
}

type series struct {
	Name   string
	Color  int // the cell's index, so that its color is the same in all views
	Points [][2]float64
}

// segment is one segment of a stacked bar, with a value per row.
type segment struct {
	Name   string
	Values []float64
}

// marker is a value in a row, with its confidence interval and samples.
type marker struct {
	Row       int
	Name      string
	Value     float64
	Low, High float64
	Samples   []float64
}

// charts returns all charts that r has data for.
func charts(r *result.Result, id string) []chart {
	var all []chart
	for _, build := range []func(*result.Result) (chart, bool){frontChart, failoverChart, handOffChart, cdfChart, metricsChart} {
		if c, ok := build(r); ok {
			c.ID = fmt.Sprintf("%s-%s", id, c.Data.Kind)
			all = append(all, c)
		}
	}
	return all
}

// finite returns v, or 0 if v is NaN or infinite.
func finite(v float64) float64 {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return 0
	}
	return v
}

// curve returns the points of d's CDF, clamped to positive values for a log axis.
func curve(d result.Distribution) [][2]float64 {
	points := d.Curve
	if len(points) == 0 {
		points = append(points, result.Point{Value: d.Min})
		for _, q := range d.Quantiles {
			points = append(points, result.Point{Value: q.Value, Fraction: q.Fraction})
		}
		points = append(points, result.Point{Value: d.Max, Fraction: 1})
	}
	var all [][2]float64
	for _, p := range points {
		all = append(all, [2]float64{math.Max(float64(p.Value), 1), min(max(finite(p.Fraction), 0), 1)})
	}
	return all
}

// distributionNames returns the names of all distributions in order of appearance, except
// that the outage is first.
func distributionNames(cells []result.Cell) []string {
	var all []string
	for _, c := range cells {
		for _, d := range c.Distributions {
			if !slices.Contains(all, d.Name) {
				all = append(all, d.Name)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b string) int { return outageRank(b) - outageRank(a) })
	return all
}

func outageRank(name string) int {
	if name == result.OutageName {
		return 1
	}
	return 0
}

// cdfChart plots the CDFs of all cells, one view per distribution name.
func cdfChart(r *result.Result) (chart, bool) {
	keys := chartKeys(r.Cells)
	var views []view
	for _, name := range distributionNames(r.Cells) {
		v := view{Name: name}
		for i, c := range r.Cells {
			if d, ok := c.Distribution(name); ok {
				v.Series = append(v.Series, series{Name: shortName(c, keys), Color: i, Points: curve(d)})
			}
		}
		views = append(views, v)
	}
	if len(views) == 0 {
		return chart{}, false
	}
	return chart{
		Title: "Latency distribution",
		Note:  "Cumulative distribution (CDF). Further left is faster, and steeper is more consistent.",
		Summary: altText("Cumulative distributions. ", r.Cells, keys, func(c result.Cell) []string {
			var words []string
			for _, d := range c.Distributions {
				words = append(words, d.Name+" "+describeQuantiles(d))
			}
			return words
		}),
		Data: chartData{Kind: "cdf", Views: views},
	}, true
}

// describeQuantiles formats a distribution for alt text.
func describeQuantiles(d result.Distribution) string {
	var words []string
	for _, q := range d.Quantiles {
		words = append(words, percentileName(q.Fraction)+" "+ns(q.Value))
	}
	return strings.Join(append(words, "at most "+ns(d.Max)), ", ")
}

// altText describes each cell with say.
func altText(head string, cells []result.Cell, keys []string, describe func(result.Cell) []string) string {
	var all []string
	for _, c := range cells {
		if words := describe(c); len(words) > 0 {
			all = append(all, shortName(c, keys)+": "+strings.Join(words, "; ")+".")
		}
	}
	return head + strings.Join(all, " ")
}

// quantileMarkers returns markers for those of the given quantiles that d has.
func quantileMarkers(row int, d result.Distribution, fractions ...float64) []marker {
	var all []marker
	for _, fraction := range fractions {
		if q, ok := d.Quantile(fraction); ok {
			all = append(all, marker{Row: row, Name: percentileName(fraction), Value: float64(q.Value), Low: float64(q.Low), High: float64(q.High)})
		}
	}
	return all
}

// failoverChart stacks the phases of a failover. It uses means because they add up and
// quantiles do not. The markers show the failover rather than the outage where possible: a
// partitioned holder keeps working until its lease expires, so its outage is a small part
// of the bar.
func failoverChart(r *result.Result) (chart, bool) {
	keys := chartKeys(r.Cells)
	d := chartData{Kind: "parts", Whole: result.OutageName}
	if slices.ContainsFunc(r.Cells, func(c result.Cell) bool { _, ok := c.Distribution(result.FailoverName); return ok }) {
		d.Whole = result.FailoverName
	}
	for _, name := range []string{result.DetectName, result.AcquireName, result.ResumeName} {
		d.Segments = append(d.Segments, segment{Name: name})
	}
	var cells []result.Cell
	for _, c := range r.Cells {
		whole, ok := c.Distribution(d.Whole)
		if _, both := c.Distribution(result.OutageName); !ok || !both {
			continue
		}
		cells = append(cells, c)
		for i := range d.Segments {
			one, _ := c.Distribution(d.Segments[i].Name)
			d.Segments[i].Values = append(d.Segments[i].Values, max(finite(one.Mean), 0))
		}
		d.Markers = append(d.Markers, quantileMarkers(len(d.Rows), whole, 0.5, 0.99)...)
		d.Rows = append(d.Rows, shortName(c, keys))
	}
	note := "Bars are means. Markers are the p50 and p99 of the outage, with 95 % confidence intervals."
	if d.Whole == result.FailoverName {
		note = "Bars are means. Markers are the p50 and, given enough trials, the p99 of detect plus acquire, with 95 % confidence intervals. " +
			"A partitioned holder keeps working until its lease expires, so its outage (see the table) is shorter than its bar."
	}
	return chart{
		Title: "Failover phases",
		Note:  note,
		Summary: altText("Stacked bars. ", cells, keys, func(c result.Cell) []string {
			var words []string
			for _, p := range d.Segments {
				if one, ok := c.Distribution(p.Name); ok {
					words = append(words, p.Name+" "+quantity(one.Mean, "ns")+" on average")
				}
			}
			whole, _ := c.Distribution(d.Whole)
			words = append(words, d.Whole+" "+describeQuantiles(whole))
			if outage, _ := c.Distribution(result.OutageName); d.Whole != result.OutageName {
				words = append(words, result.OutageName+" "+describeQuantiles(outage))
			}
			return words
		}),
		Data: d,
	}, len(cells) > 0
}

// handOffChart plots the quantiles of hand-off latency.
func handOffChart(r *result.Result) (chart, bool) {
	keys := chartKeys(r.Cells)
	d := chartData{Kind: "spread"}
	var cells []result.Cell
	for _, c := range r.Cells {
		if one, ok := c.Distribution(result.HandOffName); ok {
			cells = append(cells, c)
			d.Markers = append(d.Markers, quantileMarkers(len(d.Rows), one, 0.5, 0.9, 0.99)...)
			d.Rows = append(d.Rows, shortName(c, keys))
		}
	}
	return chart{
		Title: "Hand-off: from a release to the grant to another client",
		Note:  "Quantiles with 95 % confidence intervals.",
		Summary: altText("Quantiles. ", cells, keys, func(c result.Cell) []string {
			one, _ := c.Distribution(result.HandOffName)
			return []string{describeQuantiles(one)}
		}),
		Data: d,
	}, len(cells) > 0
}

// metricsChart plots the metrics that have an interval or samples, ratios first.
func metricsChart(r *result.Result) (chart, bool) {
	keys := chartKeys(r.Cells)
	var ratios, others []view
	for _, k := range distinctMetrics(r.Cells) {
		v := view{Name: k.Name, Unit: k.Unit}
		for _, c := range r.Cells {
			m, ok := c.Metric(k.Name)
			if !ok || m.Unit != k.Unit || math.IsNaN(m.Value) || math.IsInf(m.Value, 0) {
				continue
			}
			if m.Low == 0 && m.High == 0 && len(m.Samples) == 0 {
				continue
			}
			one := marker{Row: len(v.Rows), Name: m.Name, Value: m.Value, Low: finite(m.Low), High: finite(m.High)}
			for _, sample := range m.Samples {
				one.Samples = append(one.Samples, finite(sample))
			}
			v.Markers = append(v.Markers, one)
			v.Rows = append(v.Rows, shortName(c, keys))
		}
		switch {
		case len(v.Rows) == 0:
		case k.Unit == unitRatio:
			ratios = append(ratios, v)
		default:
			others = append(others, v)
		}
	}
	views := slices.Concat(ratios, others)
	return chart{
		Title: "Metrics with confidence intervals",
		Note:  "Markers are values, lines are 95 % confidence intervals, and gray dots are single rounds.",
		Summary: altText("Metrics. ", r.Cells, keys, func(c result.Cell) []string {
			var words []string
			for _, m := range c.Metrics {
				if e := metricEntry(m); e.Range != "" {
					words = append(words, fmt.Sprintf("%s %s (%s)", m.Name, e.Text, e.Range))
				}
			}
			return words
		}),
		Data: chartData{Kind: "figures", Views: views},
	}, len(views) > 0
}

// frontLine is a group of lease settings that share a Pareto front.
type frontLine struct {
	Name   string
	Points []point
}

type point struct {
	Name   string
	X      float64
	Y      float64
	Size   float64
	Front  bool
	Hollow bool // predicted, not measured
}

// frontChart plots each lease setting's failover time against its false failover rate, and
// joins the settings on each Pareto front.
func frontChart(r *result.Result) (chart, bool) {
	lines, cells := fronts(r)
	if len(cells) == 0 {
		return chart{}, false
	}
	d := chartData{Kind: "front", Lines: lines, AxisLabels: [2]string{result.FailoverP99Name, result.FalseFailoversName}}
	minY, minSize, largest := math.Inf(1), math.Inf(1), 0.0
	for _, line := range lines {
		for _, p := range line.Points {
			if p.Y > 0 {
				minY = min(minY, p.Y)
			}
			minSize, largest = min(minSize, p.Size), max(largest, p.Size)
		}
	}
	d.ZeroLevel, d.Size = zeroLevel(minY), [2]float64{minSize, largest}
	return chart{
		Title: "Lease setting trade-offs",
		Note: "Further left and lower is better, and a smaller bubble is cheaper (" + result.RequestsName +
			"). The line is the Pareto front. Hollow is predicted, filled is measured. Both axes are logarithmic; a rate of 0 is drawn on the lowest line.",
		Summary: altText("Lease settings. ", cells, chartKeys(r.Cells), func(c result.Cell) []string {
			var words []string
			for _, name := range []string{result.FailoverP99Name, result.FalseFailoversName, result.RequestsName} {
				m, _ := c.Metric(name)
				words = append(words, name+" "+quantity(m.Value, m.Unit))
			}
			if m, _ := c.Metric(result.OnFrontName); m.Value == 1 {
				words = append(words, result.OnFrontName)
			}
			return words
		}),
		Data: d,
	}, true
}

// zeroLevel returns the position of a zero rate on a log axis, below the smallest positive
// rate.
func zeroLevel(minY float64) float64 {
	if math.IsInf(minY, 0) {
		return 0.1
	}
	return math.Pow(10, math.Floor(math.Log10(minY))-1)
}

// fronts returns the plottable settings, grouped by all labels but ttl, renew and source.
func fronts(r *result.Result) ([]frontLine, []result.Cell) {
	keys := settingKeys(r.Cells)
	rest := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k == labelTTL || k == labelRenew || k == result.SourceLabel })
	var lines []frontLine
	var cells []result.Cell
	for _, c := range r.Cells {
		x, okX := c.Metric(result.FailoverP99Name)
		y, okY := c.Metric(result.FalseFailoversName)
		if !okX || !okY || x.Value <= 0 || y.Value < 0 || math.IsInf(x.Value+y.Value, 0) || math.IsNaN(x.Value+y.Value) {
			continue
		}
		size, _ := c.Metric(result.RequestsName)
		front, _ := c.Metric(result.OnFrontName)
		name := ""
		if len(rest) > 0 {
			name = shortName(c, rest)
		}
		i := slices.IndexFunc(lines, func(s frontLine) bool { return s.Name == name })
		if i < 0 {
			i = len(lines)
			lines = append(lines, frontLine{Name: name})
		}
		lines[i].Points = append(lines[i].Points, point{Name: settingName(c), X: x.Value, Y: y.Value, Size: max(finite(size.Value), 0),
			Front: front.Value == 1, Hollow: c.Label(result.SourceLabel) == result.SourcePredicted})
		cells = append(cells, c)
	}
	return lines, cells
}

// settingName returns "ttl 10s, renew 3.3s", or the cell's name if it lacks those labels.
func settingName(c result.Cell) string {
	var words []string
	for _, key := range []string{labelTTL, labelRenew} {
		if v := c.Label(key); v != "" {
			words = append(words, key+" "+v)
		}
	}
	if len(words) == 0 {
		return c.Name
	}
	return strings.Join(words, ", ")
}
