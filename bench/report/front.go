package report

import (
	"math"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/bench/result"
)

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
	d := chartData{Kind: "front", Lines: lines, AxisLabels: [2]string{nameFailover, nameFalse}}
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
		Note: "Further left and lower is better, and a smaller bubble is cheaper (" + nameRequests +
			"). The line is the Pareto front. Hollow is predicted, filled is measured. Both axes are logarithmic; a rate of 0 is drawn on the lowest line.",
		Summary: altText("Lease settings. ", cells, chartKeys(r.Cells), func(c result.Cell) []string {
			var words []string
			for _, name := range []string{nameFailover, nameFalse, nameRequests} {
				m, _ := c.Metric(name)
				words = append(words, name+" "+quantity(m.Value, m.Unit))
			}
			if m, _ := c.Metric(nameFront); m.Value == 1 {
				words = append(words, nameFront)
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
	rest := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return k == labelTTL || k == labelRenew || k == labelSource })
	var lines []frontLine
	var cells []result.Cell
	for _, c := range r.Cells {
		x, okX := c.Metric(nameFailover)
		y, okY := c.Metric(nameFalse)
		if !okX || !okY || x.Value <= 0 || y.Value < 0 || math.IsInf(x.Value+y.Value, 0) || math.IsNaN(x.Value+y.Value) {
			continue
		}
		size, _ := c.Metric(nameRequests)
		front, _ := c.Metric(nameFront)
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
			Front: front.Value == 1, Hollow: c.Label(labelSource) == predicted})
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
