package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// maxChartRows keeps the rows of a range chart on one screen.
const maxChartRows = 20

// newChart returns the one picture of r, which supports its answer, or nil if r has nothing to draw.
func newChart(r *result.Result) *drawing {
	d := &drawing{height: chartHeight}
	switch key, cells := curveOf(r); {
	case r.Kind == result.Tune:
		d.tune(r)
	case isGrid(r):
		d.grid(r)
	case key != "":
		d.curve(key, cells)
	default:
		d.ranges(r)
	}
	if d.caption == "" {
		return nil
	}
	return d
}

// PlotSamples returns an SVG document that shows the distribution of d: a dot for each sample, at its time and at
// the share of the samples that took at most that long. It returns nil if d has no samples.
func PlotSamples(d result.Distribution) []byte {
	if len(d.Samples) == 0 {
		return nil
	}
	var points []point
	for i, sample := range slices.Sorted(slices.Values(d.Samples)) {
		points = append(points, point{max(1, float64(sample)), 100 * float64(i+1) / float64(len(d.Samples))})
	}
	plot := &drawing{height: chartHeight}
	plot.add(mark{"", blue, dots, points})
	linearAxis(&plot.y, 0, 100, func(v float64) string { return humanize.Number(v) + "%" })
	plot.y.label = "share of " + humanize.Counted(len(points), "sample") + " that took at most this long"
	plot.x.label = d.Name
	if timeAxis(&plot.x, points[0].x, points[len(points)-1].x) {
		plot.x.label += ", on a logarithmic scale"
	}
	return plot.svg()
}

// linearAxis makes an axis run from 0, or from low if that is negative, to a little beyond high.
func linearAxis(a *axis, low, high float64, format func(float64) string) {
	a.min, a.max = min(0, low), max(1.08*high, 1)
	// The step is 1, 2 or 5 times a power of ten, and gives at most six ticks.
	step := math.Pow(10, math.Floor(math.Log10((a.max-a.min)/6)))
	for _, factor := range []float64{2, 2.5, 2} {
		if (a.max-a.min)/step >= 6 {
			step *= factor
		}
	}
	for i := math.Ceil(a.min / step); i*step <= a.max; i++ {
		a.ticks = append(a.ticks, tick{i * step, format(i * step)})
	}
}

// maxLinearRatio is the ratio of two times beyond which the shorter would vanish on a linear axis.
const maxLinearRatio = 30

// timeAxis sets up an axis for durations, and reports whether it is logarithmic.
func timeAxis(a *axis, low, high float64) (logarithmic bool) {
	if high <= maxLinearRatio*low {
		linearAxis(a, 0, high, duration)
		return false
	}
	a.logarithmic, a.min, a.max = true, low/2, high*2
	for v := math.Pow(10, math.Ceil(math.Log10(a.min))); v <= a.max; v *= 10 {
		a.ticks = append(a.ticks, tick{v, duration(v)})
	}
	return true
}

// spread returns the p50 of a cell, and its p99 or else its slowest sample.
func spread(c result.Cell) (p50, tail float64, isP99, ok bool) {
	median, ok := c.Distribution().Quantile(0.5)
	p99, isP99 := c.Distribution().Quantile(0.99)
	if !isP99 {
		p99.Value = c.Distribution().Max
	}
	return max(1, float64(median.Value)), max(1, float64(p99.Value)), isP99, ok
}

// drawable returns the cells that have a p50, and what to call the upper end of their spread.
func drawable(all []result.Cell) (cells []result.Cell, tail string) {
	var names []string
	for _, c := range all {
		if _, _, isP99, ok := spread(c); ok {
			cells, names = append(cells, c), append(names, map[bool]string{true: "p99", false: "slowest"}[isP99])
		}
	}
	slices.Sort(names)
	return cells, strings.Join(slices.Compact(names), ", or with too few samples the ")
}

// number returns the value of a label on an axis, and how to write such values.
func number(value string) (v float64, format func(float64) string, ok bool) {
	if d, err := time.ParseDuration(value); err == nil {
		return float64(d), duration, true
	}
	digits, unit := strings.CutSuffix(value, "%")
	v, err := strconv.ParseFloat(digits, 64)
	return v, func(v float64) string {
		return strconv.FormatFloat(v, 'g', 4, 64) + map[bool]string{true: "%"}[unit]
	}, err == nil && math.Abs(v) < 1e9
}

// curveOf returns the cells of the first case or failure, if they differ in exactly one number: its label is key.
func curveOf(r *result.Result) (key string, cells []result.Cell) {
	if len(r.Cells) == 0 || len(r.Cells[0].Labels) == 0 || r.Kind != result.Acquire && r.Kind != result.Failover {
		return "", nil
	}
	first := r.Cells[0].Labels[0]
	cells, _ = drawable(slices.DeleteFunc(slices.Clone(r.Cells), func(c result.Cell) bool { return c.Label(first.Key) != first.Value }))
	keys := slices.DeleteFunc(labelKeys(cells), func(key string) bool { return !varies(cells, key) })
	if len(keys) != 1 || slices.ContainsFunc(cells, func(c result.Cell) bool { _, _, ok := number(c.Label(keys[0])); return !ok }) {
		return "", nil
	}
	return keys[0], cells
}

// curve draws the time of one case against a fault.
func (d *drawing) curve(key string, cells []result.Cell) {
	var medians, tails, broken []point
	var format func(float64) string
	for _, c := range cells {
		var x float64
		x, format, _ = number(c.Label(key))
		p50, tail, _, _ := spread(c)
		medians, tails = append(medians, point{x, p50}), append(tails, point{x, tail})
		if c.Overlaps > 0 {
			broken = append(broken, point{x, p50}, point{x, tail})
		}
	}
	for _, points := range [][]point{medians, tails} {
		slices.SortFunc(points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
	}
	_, tail := drawable(cells)
	d.add(mark{tail, orange, solid | dots, tails}, mark{"p50", blue, solid | dots, medians})
	if len(broken) > 0 {
		d.add(mark{twoHolders, red, rings, broken})
	}
	highest := slices.MaxFunc(tails, func(a, b point) int { return cmp.Compare(a.y, b.y) })
	linearAxis(&d.x, tails[0].x, tails[len(tails)-1].x, format)
	linearAxis(&d.y, 0, highest.y, duration)
	name, which := cells[0].Distribution().Name, cells[0].Labels[0]
	d.x.label, d.y.label = key, name
	d.caption = fmt.Sprintf("Time of the %s against %s (%s: %s).", name, key, which.Key, which.Value)
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overloaded }) {
		d.caption += " The host was overloaded for some points: see the table."
	}
}

// ranges draws one row for each cell, from its p50 to its p99.
func (d *drawing) ranges(r *result.Result) {
	cells, tail := drawable(r.Cells)
	cells = cells[:min(len(cells), maxChartRows)]
	if len(cells) == 0 {
		return
	}
	keys := slices.DeleteFunc(labelKeys(cells), func(key string) bool { return !varies(cells, key) && !leads(r.Kind, key) })
	letters := d.explainLetters(r, keys)
	low, high := math.Inf(1), 0.0
	for i, c := range cells {
		p50, end, _, _ := spread(c)
		low, high = min(low, p50), max(high, end)
		y, ink := -float64(i), blue
		switch {
		case c.Overlaps > 0:
			ink = red
		case c.Overloaded:
			ink = dim
		case r.Kind == result.Peers && c.Label(result.SubjectLabel) != r.Cells[0].Label(result.SubjectLabel):
			ink = orange
		}
		d.add(mark{"", ink, solid, []point{{p50, y}, {end, y}}}, mark{"", ink, dots, []point{{p50, y}}})
		d.y.ticks = append(d.y.ticks, tick{y, humanize.Shorten(rowName(c, keys, letters), maxRowName)})
	}
	d.y.min, d.y.max = 0.5-float64(len(cells)), 0.5
	d.height += float64(len(cells)+2) * rowHeight
	d.caption = "Each dot is the p50, and its line ends at the " + tail + "."
	if ttl, err := time.ParseDuration(cells[0].Label(result.TTLLabel)); err == nil && ttl > 0 && r.Kind == result.Failover {
		d.add(mark{"", black, dashed, []point{{float64(ttl), d.y.min}, {float64(ttl), d.y.max}}})
		d.caption, high = d.caption+" The dashed line is the ttl.", max(high, float64(ttl))
	}
	if timeAxis(&d.x, low, high) {
		d.caption += " The scale is logarithmic."
	}
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overlaps > 0 }) {
		d.caption += " Red: " + twoHolders + " at once."
	}
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overloaded }) {
		d.caption += " Gray: the host was overloaded."
	}
}

// The greatest numbers of characters in the name of a row, which must leave room for the plot, and in a line of the legend.
const maxRowName, maxLegendLine = 30, 48

// explainLetters returns the letters of the subjects, if the table has them or a name would be cut off, and adds them to
// the legend. It sets the height to that of the legend.
func (d *drawing) explainLetters(r *result.Result, keys []string) map[string]string {
	d.height = 0
	cutOff := func(c result.Cell) bool { return humanize.Columns(rowName(c, keys, nil)) > maxRowName }
	if !slices.Contains(keys, result.SubjectLabel) || newTable(r).letters == nil && !slices.ContainsFunc(r.Cells, cutOff) {
		return nil
	}
	letters, key := lettersOf(r.Cells)
	for _, text := range key {
		for line := range slices.Chunk([]rune(text), maxLegendLine) {
			d.add(mark{name: string(line), ink: black})
			d.height += fontSize + padding
		}
	}
	return letters
}

// rowName names a cell by some of its labels, and its subject by a letter if it has one.
func rowName(c result.Cell, keys []string, letters map[string]string) string {
	var words []string
	for _, key := range keys {
		if letter := letters[c.Label(key)]; key == result.SubjectLabel && letter != "" {
			words = append(words, letter)
		} else if _, _, isNumber := number(c.Label(key)); isNumber {
			words = append(words, key+" "+label(c, key))
		} else if c.Label(key) != "" {
			words = append(words, c.Label(key))
		}
	}
	return cmp.Or(strings.Join(words, ", "), c.Name)
}

// tune draws the failover and the outage that is survived against the ttl, with the needs and the advice.
func (d *drawing) tune(r *result.Result) {
	var right, top float64
	plotFigure := func(metric, bound string, ink string, need time.Duration) {
		var points []point
		for _, c := range r.Cells {
			m, measured := c.Metric(metric)
			ttl, _, isNumber := number(c.Label(result.TTLLabel))
			if measured && isNumber && math.Abs(m.Value) < math.MaxInt64 {
				points = append(points, point{ttl, m.Value})
				right, top = max(right, ttl), max(top, m.Value, float64(need))
			}
		}
		if len(points) == 0 {
			return
		}
		if need > 0 {
			metric += " (dashed: " + bound + " " + need.String() + ")"
			d.add(mark{"", ink, dashed, []point{{0, float64(need)}, {1.08 * right, float64(need)}}})
		}
		d.add(mark{metric, ink, dots, points})
		d.caption = "The failover and the outage of each setting that was measured, with the margin."
	}
	plotFigure(result.FailsOverName, "at most", orange, r.Needs.MaxFailover)
	plotFigure(result.SurvivesName, "at least", blue, r.Needs.Survive)
	linearAxis(&d.x, 0, right, duration)
	linearAxis(&d.y, 0, top, duration)
	d.x.label, d.height = "ttl", chartHeight+30
	for _, c := range r.Cells {
		if c.Remark == result.Advised {
			x, _, _ := number(c.Label(result.TTLLabel))
			d.add(mark{"advised: ttl " + label(c, result.TTLLabel), green, solid, []point{{x, 0}, {x, d.y.max}}})
		}
	}
}
