package report

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"image/color"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/lockproof/lockproof/bench/result"
)

// chart is the one picture of a result, which supports its answer.
type chart struct {
	caption string
	svg     []byte
}

// A chart is as narrow as a phone, and scaled up on larger screens. Sizes are in points.
const (
	chartWidth, chartHeight = 360, 250
	rowHeight               = 20
	fontSize                = 11
	// maxChartRows keeps the rows of a range chart on one screen.
	maxChartRows = 20
)

var (
	blue   = color.RGBA{0x2f, 0x6f, 0xc4, 0xff}
	orange = color.RGBA{0xc8, 0x64, 0x1b, 0xff}
	green  = color.RGBA{0x1a, 0x7f, 0x45, 0xff}
	red    = color.RGBA{0xb3, 0x26, 0x1e, 0xff}
	dim    = color.RGBA{0x95, 0xa1, 0xb2, 0xff}
	gray   = color.RGBA{0xdd, 0xe0, 0xe6, 0xff}
)

// newChart returns the chart of r, or nil if r has nothing to draw.
func newChart(r *result.Result) (*chart, error) {
	d := newDrawing()
	switch key, cells := curveOf(r); {
	case r.Kind == result.Tune:
		d.tune(r)
	case key != "":
		d.curve(key, cells)
	default:
		d.ranges(r)
	}
	if d.caption == "" {
		return nil, nil
	}
	canvas := vgsvg.New(chartWidth, d.height)
	area := draw.Crop(draw.New(canvas), 4, -12, 4, -6)
	if d.hasLegend { // above the plot, where it covers nothing
		d.legend.Draw(area)
		area = draw.Crop(area, 0, 0, 0, -d.legend.Rectangle(area).Size().Y-8)
	}
	d.Draw(area)
	var b bytes.Buffer
	if _, err := canvas.WriteTo(&b); err != nil {
		return nil, fmt.Errorf("report: chart: %w", err)
	}
	return &chart{d.caption, fixTextWidths(b.Bytes(), d.legend.TextStyle)}, nil
}

var svgText = regexp.MustCompile(`<text ([^>]*>([^<]*))`)

// fixTextWidths gives each text the width for which the chart was laid out. A viewer that lacks the font
// substitutes another, and a wider one would run across the axis.
func fixTextWidths(svg []byte, style text.Style) []byte {
	return svgText.ReplaceAllFunc(svg, func(element []byte) []byte {
		m := svgText.FindSubmatch(element)
		width := style.Width(html.UnescapeString(string(m[2])))
		return fmt.Appendf(nil, `<text textLength="%.1f" lengthAdjust="spacingAndGlyphs" %s`, width, m[1])
	})
}

// drawing is a chart in the making. It has a caption once it shows something.
type drawing struct {
	*plot.Plot
	caption   string
	height    vg.Length
	legend    plot.Legend
	hasLegend bool
}

func newDrawing() *drawing {
	d := &drawing{Plot: plot.New(), height: chartHeight, legend: plot.NewLegend()}
	d.legend.Top, d.legend.Left, d.legend.Padding = true, true, 4
	for _, style := range []*text.Style{&d.X.Label.TextStyle, &d.Y.Label.TextStyle, &d.X.Tick.Label, &d.Y.Tick.Label, &d.legend.TextStyle} {
		style.Font = font.Font{Typeface: "Liberation", Variant: "Sans", Size: fontSize}
	}
	grid := plotter.NewGrid()
	grid.Vertical.Color, grid.Horizontal.Color = gray, gray
	d.Add(grid)
	return d
}

func (d *drawing) line(c color.Color, dashed bool, points ...plotter.XY) *plotter.Line {
	l := &plotter.Line{XYs: points, LineStyle: draw.LineStyle{Color: c, Width: 1.5}}
	if dashed {
		l.Dashes, l.Width = []vg.Length{4, 3}, 1
	}
	d.Add(l)
	return l
}

func (d *drawing) dots(c color.Color, shape draw.GlyphDrawer, points ...plotter.XY) *plotter.Scatter {
	s := &plotter.Scatter{XYs: points, GlyphStyle: draw.GlyphStyle{Color: c, Radius: 3.5, Shape: shape}}
	d.Add(s)
	return s
}

func (d *drawing) explain(name string, marks ...plot.Thumbnailer) {
	d.legend.Add(name, marks...)
	d.hasLegend = true
}

// linearAxis makes an axis run from 0, or from low if that is negative, to a little beyond high.
func linearAxis(a *plot.Axis, low, high float64, format func(float64) string) {
	a.Min, a.Max = min(0, low), max(1.08*high, 1)
	// The step is 1, 2 or 5 times a power of ten, and gives at most six ticks.
	step := math.Pow(10, math.Floor(math.Log10((a.Max-a.Min)/6)))
	for _, factor := range []float64{2, 2.5, 2} {
		if (a.Max-a.Min)/step >= 6 {
			step *= factor
		}
	}
	var ticks plot.ConstantTicks
	for i := math.Ceil(a.Min / step); i*step <= a.Max; i++ {
		ticks = append(ticks, plot.Tick{Value: i * step, Label: format(i * step)})
	}
	a.Tick.Marker = ticks
}

// maxLinearRatio is the ratio of two times beyond which the shorter would vanish on a linear axis.
const maxLinearRatio = 30

// timeAxis sets up an axis for durations, and reports whether it is logarithmic.
func timeAxis(a *plot.Axis, low, high float64) (logarithmic bool) {
	if high <= maxLinearRatio*low {
		linearAxis(a, 0, high, duration)
		return false
	}
	a.Scale, a.Min, a.Max = plot.LogScale{}, low/2, high*2
	var ticks plot.ConstantTicks
	for v := math.Pow(10, math.Ceil(math.Log10(a.Min))); v <= a.Max; v *= 10 {
		ticks = append(ticks, plot.Tick{Value: v, Label: duration(v)})
	}
	a.Tick.Marker = ticks
	return true
}

// spread returns the p50 of a cell, and its p99 or else its slowest sample.
func spread(c result.Cell) (p50, tail float64, isP99, ok bool) {
	if len(c.Distributions) == 0 {
		return 0, 0, false, false
	}
	median, ok := c.Distributions[0].Quantile(0.5)
	p99, isP99 := c.Distributions[0].Quantile(0.99)
	if !isP99 {
		p99.Value = c.Distributions[0].Max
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
	var medians, tails, broken plotter.XYs
	var format func(float64) string
	for _, c := range cells {
		var x float64
		x, format, _ = number(c.Label(key))
		p50, tail, _, _ := spread(c)
		if medians, tails = append(medians, plotter.XY{X: x, Y: p50}), append(tails, plotter.XY{X: x, Y: tail}); c.Overlaps > 0 {
			broken = append(broken, plotter.XY{X: x, Y: p50}, plotter.XY{X: x, Y: tail})
		}
	}
	for _, points := range []plotter.XYs{medians, tails} {
		slices.SortFunc(points, func(a, b plotter.XY) int { return cmp.Compare(a.X, b.X) })
	}
	_, tail := drawable(cells)
	d.explain(tail, d.line(orange, false, tails...), d.dots(orange, draw.CircleGlyph{}, tails...))
	d.explain("p50", d.line(blue, false, medians...), d.dots(blue, draw.CircleGlyph{}, medians...))
	if len(broken) > 0 {
		marks := d.dots(red, draw.CrossGlyph{}, broken...)
		marks.Radius = 7
		d.explain(twoHolders, marks)
	}
	first, last, _, high := plotter.XYRange(tails)
	linearAxis(&d.X, first, last, format)
	linearAxis(&d.Y, 0, high, duration)
	name, which := cells[0].Distributions[0].Name, cells[0].Labels[0]
	d.X.Label.Text, d.Y.Label.Text = key, name
	d.caption = fmt.Sprintf("Time of the %s against %s (%s: %s).", name, key, which.Key, which.Value)
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overloaded }) {
		d.caption += " The host was overloaded for some points: see the table."
	}
}

// ranges draws one row for each cell, from its p50 to its p99.
func (d *drawing) ranges(r *result.Result) {
	cells, tail := drawable(r.Cells)
	if cells = cells[:min(len(cells), maxChartRows)]; len(cells) == 0 {
		return
	}
	keys := slices.DeleteFunc(labelKeys(cells), func(key string) bool { return !varies(cells, key) && !leads(r.Kind, key) })
	low, high := math.Inf(1), 0.0
	var rows plot.ConstantTicks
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
		d.line(ink, false, plotter.XY{X: p50, Y: y}, plotter.XY{X: end, Y: y})
		d.dots(ink, draw.CircleGlyph{}, plotter.XY{X: p50, Y: y})
		rows = append(rows, plot.Tick{Value: y, Label: rowName(c, keys)})
	}
	d.Y.Min, d.Y.Max, d.Y.Tick.Marker, d.Y.Tick.Length = 0.5-float64(len(cells)), 0.5, rows, 0
	d.height = vg.Length(len(cells))*rowHeight + 50
	d.caption = "Each dot is the p50, and its line ends at the " + tail + "."
	if ttl, err := time.ParseDuration(cells[0].Label(result.TTLLabel)); err == nil && ttl > 0 && r.Kind == result.Failover {
		d.line(color.Black, true, plotter.XY{X: float64(ttl), Y: d.Y.Min}, plotter.XY{X: float64(ttl), Y: d.Y.Max})
		d.caption, high = d.caption+" The dashed line is the ttl.", max(high, float64(ttl))
	}
	if timeAxis(&d.X, low, high) {
		d.caption += " The scale is logarithmic."
	}
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overlaps > 0 }) {
		d.caption += " Red: " + twoHolders + " at once."
	}
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overloaded }) {
		d.caption += " Gray: the host was overloaded."
	}
}

// rowName names a cell by some of its labels, briefly enough to leave room for the plot.
func rowName(c result.Cell, keys []string) string {
	const limit = 30
	var words []string
	for _, key := range keys {
		if _, _, isNumber := number(c.Label(key)); isNumber {
			words = append(words, key+" "+label(c, key))
		} else if c.Label(key) != "" {
			words = append(words, c.Label(key))
		}
	}
	name := []rune(cmp.Or(strings.Join(words, ", "), c.Name))
	if len(name) > limit {
		return string(name[:limit-1]) + "…"
	}
	return string(name)
}

// tune draws the failover and the outage that is survived against the ttl, with the needs and the advice.
func (d *drawing) tune(r *result.Result) {
	var right, top float64
	plotFigure := func(metric, bound string, ink color.Color, need time.Duration) {
		var points plotter.XYs
		for _, c := range r.Cells {
			m, measured := c.Metric(metric)
			ttl, _, isNumber := number(c.Label(result.TTLLabel))
			if measured && isNumber && math.Abs(m.Value) < math.MaxInt64 {
				points = append(points, plotter.XY{X: ttl, Y: m.Value})
				right, top = max(right, ttl), max(top, m.Value, float64(need))
			}
		}
		if len(points) == 0 {
			return
		}
		if need > 0 {
			metric += " (dashed: " + bound + " " + need.String() + ")"
			d.line(ink, true, plotter.XY{Y: float64(need)}, plotter.XY{X: 1.08 * right, Y: float64(need)})
		}
		d.explain(metric, d.dots(ink, draw.CircleGlyph{}, points...))
		d.caption = "The failover and the outage of each setting that was measured, with the margin."
	}
	plotFigure(result.FailsOverName, "at most", orange, r.Needs.MaxFailover)
	plotFigure(result.SurvivesName, "at least", blue, r.Needs.Survive)
	linearAxis(&d.X, 0, right, duration)
	linearAxis(&d.Y, 0, top, duration)
	d.X.Label.Text, d.height = "ttl", chartHeight+30
	for _, c := range r.Cells {
		if c.Remark == result.Advised {
			x, _, _ := number(c.Label(result.TTLLabel))
			line := d.line(green, false, plotter.XY{X: x}, plotter.XY{X: x, Y: d.Y.Max})
			d.explain("advised: ttl "+label(c, result.TTLLabel), line)
		}
	}
}
