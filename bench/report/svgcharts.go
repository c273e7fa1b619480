package report

import (
	"cmp"
	"image/color"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/lockproof/lockproof/internal/humanize"
)

// cdf draws cumulative distributions.
func (d *drawing) cdf(v view) error {
	d.plot.Title.Text = v.Name
	var values []float64
	for _, s := range v.Series {
		var points plotter.XYs
		for _, p := range s.Points {
			points = append(points, plotter.XY{X: math.Log10(p[0]), Y: p[1]})
			values = append(values, p[0])
		}
		line, err := plotter.NewLine(points)
		if err != nil {
			return err
		}
		line.Color, line.Width = seriesColor(s.Color), 1.75
		if s.Color >= 8 {
			line.Dashes = []vg.Length{5, 3}
		}
		d.plot.Add(line)
		d.entry(s.Name, line)
	}
	setLogAxis(&d.plot.X, values, formatNanoseconds)
	d.plot.Y.Tick.Marker = percentTicks()
	d.plot.Y.Min, d.plot.Y.Max = 0, 1.02
	return nil
}

// stackedBars draws stacked bars overlaid with quantiles and their intervals.
func (d *drawing) stackedBars(data chartData) error {
	at := d.rows(data.Rows)
	d.plot.Title.Text += "\n(error bars: 95 % confidence)"
	d.plot.X.Min, d.plot.X.Tick.Marker = 0, roundTicks{formatNanoseconds}
	var below *plotter.BarChart
	for i, p := range data.Segments {
		values := make(plotter.Values, len(data.Rows))
		for row, v := range p.Values {
			values[len(values)-1-row] = v
		}
		bars, err := plotter.NewBarChart(values, 15)
		if err != nil {
			return err
		}
		bars.Horizontal, bars.Color, bars.LineStyle.Width = true, seriesColor(i), 0
		if below != nil {
			bars.StackOn(below)
		}
		below = bars
		d.plot.Add(bars)
		d.entry(p.Name+", mean", bars)
	}
	return d.markers(data.Markers, " of the "+data.Whole, at, len(data.Segments))
}

// quantiles draws the quantiles of one distribution per row.
func (d *drawing) quantiles(data chartData) error {
	return d.markers(d.scaled(data.Markers, "ns"), "", d.rows(data.Rows), 0)
}

// metrics draws one metric of all cells, with its samples in gray.
func (d *drawing) metrics(v view) error {
	d.plot.Title.Text = v.Name
	at := d.rows(v.Rows)
	markers := d.scaled(v.Markers, v.Unit)
	var rounds plotter.XYs
	for _, s := range markers {
		for _, x := range s.Samples {
			rounds = append(rounds, plotter.XY{X: x, Y: at(s.Row)})
		}
	}
	if len(rounds) > 0 {
		dots, err := plotter.NewScatter(rounds)
		if err != nil {
			return err
		}
		dots.GlyphStyle = draw.GlyphStyle{Color: gray(0xb0), Radius: 2, Shape: draw.CircleGlyph{}}
		d.plot.Add(dots)
	}
	return d.markers(markers, "", at, 0)
}

// scaled configures the x axis and returns the markers in its coordinates. The axis is
// logarithmic if all values are positive.
func (d *drawing) scaled(markers []marker, unit string) []marker {
	var values []float64
	for _, s := range markers {
		values = append(append(values, s.Value), s.Samples...)
		if s.Low != 0 || s.High != 0 {
			values = append(values, s.Low, s.High)
		}
	}
	write := func(v float64) string { return quantity(v, unit) }
	if len(values) == 0 || slices.Min(values) <= 0 { // no values: too few samples for a quantile
		d.plot.X.Min, d.plot.X.Tick.Marker = 0, roundTicks{write}
		return markers
	}
	setLogAxis(&d.plot.X, values, write)
	all := slices.Clone(markers)
	for i, s := range all {
		all[i].Value, all[i].Samples = math.Log10(s.Value), nil
		if s.Low != 0 || s.High != 0 {
			all[i].Low, all[i].High = math.Log10(s.Low), math.Log10(s.High)
		}
		for _, x := range s.Samples {
			all[i].Samples = append(all[i].Samples, math.Log10(x))
		}
	}
	return all
}

// markers draws the markers in one style per name. suffix is appended to their legend
// entries.
func (d *drawing) markers(markers []marker, suffix string, at func(int) float64, color int) error {
	var names []string
	for _, s := range markers {
		if !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	for i, name := range names {
		if err := d.namedMarkers(markers, name, name+suffix, at, seriesColor(color+i), i); err != nil {
			return err
		}
	}
	return nil
}

// errorBars are points with their distances to the ends of their intervals.
type errorBars struct {
	plotter.XYs
	plotter.XErrors
}

// namedMarkers draws the markers with the given name.
func (d *drawing) namedMarkers(markers []marker, name, entry string, at func(int) float64, c color.Color, shape int) error {
	var all plotter.XYs
	var known errorBars
	for _, s := range markers {
		if s.Name != name {
			continue
		}
		point := plotter.XY{X: s.Value, Y: at(s.Row)}
		all = append(all, point)
		if s.Low != 0 || s.High != 0 {
			known.XYs = append(known.XYs, point)
			known.XErrors = append(known.XErrors, struct{ Low, High float64 }{s.Value - s.Low, s.High - s.Value})
		}
	}
	if len(known.XYs) > 0 {
		bars, err := plotter.NewXErrorBars(known)
		if err != nil {
			return err
		}
		bars.LineStyle.Color, bars.LineStyle.Width = c, 1.5
		d.plot.Add(bars)
	}
	scatter, err := plotter.NewScatter(all)
	if err != nil {
		return err
	}
	scatter.GlyphStyle = draw.GlyphStyle{Color: c, Radius: 4, Shape: []draw.GlyphDrawer{draw.CircleGlyph{}, draw.BoxGlyph{}}[shape%2]}
	d.plot.Add(scatter)
	d.entry(entry, scatter)
	return nil
}

// roundTicks puts about six ticks at round values on a linear axis.
type roundTicks struct{ write func(float64) string }

// Ticks implements plot.Ticker.
func (r roundTicks) Ticks(low, high float64) []plot.Tick {
	raw := (high - low) / 6
	if !(raw > 1e-3) || math.IsInf(raw, 0) {
		return []plot.Tick{{Value: low, Label: r.write(low)}}
	}
	power := math.Pow(10, math.Floor(math.Log10(raw)))
	step := 10 * power
	for _, s := range []float64{1, 2, 5} {
		if s*power >= raw {
			step = s * power
			break
		}
	}
	var ticks []plot.Tick
	for v := math.Ceil(low/step) * step; v <= high; v += step {
		name := "0"
		if v != 0 {
			name = r.write(v)
		}
		ticks = append(ticks, plot.Tick{Value: v, Label: name})
	}
	return ticks
}

// front draws lease settings as bubbles and joins those on the front.
func (d *drawing) front(data chartData) error {
	var xs []float64
	ys := []float64{data.ZeroLevel}
	y := func(p point) float64 { return math.Log10(max(p.Y, data.ZeroLevel)) }
	for i, line := range data.Lines {
		var joined plotter.XYs
		var named plotter.XYLabels
		for _, p := range line.Points {
			xs, ys = append(xs, p.X), append(ys, max(p.Y, data.ZeroLevel))
			if p.Front {
				at := plotter.XY{X: math.Log10(p.X), Y: y(p)}
				joined = append(joined, at)
				short := strings.NewReplacer(labelTTL+" ", "", labelRenew+" ", "", ", ", " / ").Replace(p.Name)
				named.XYs, named.Labels = append(named.XYs, at), append(named.Labels, truncateLabel(short))
			}
		}
		slices.SortFunc(joined, func(a, b plotter.XY) int { return cmp.Or(cmp.Compare(a.X, b.X), cmp.Compare(b.Y, a.Y)) })
		if len(joined) > 0 {
			l, err := plotter.NewLine(joined)
			if err != nil {
				return err
			}
			l.Color, l.Width = seriesColor(i), 1.25
			d.plot.Add(l)
		}
		if err := d.bubbles(line, data.Size, y, seriesColor(i)); err != nil {
			return err
		}
		if len(joined) > 0 {
			labels, err := plotter.NewLabels(named)
			if err != nil {
				return err
			}
			for j := range labels.TextStyle {
				labels.TextStyle[j].Font = d.legend.TextStyle.Font
				labels.TextStyle[j].Font.Size, labels.TextStyle[j].Color = 9, gray(0x50)
			}
			labels.Offset = vg.Point{X: 11, Y: -3}
			d.plot.Add(labels)
		}
	}
	d.height = 430
	d.plot.Title.Text += "\n(larger: more requests; ring: predicted; line: Pareto front)"
	setLogAxis(&d.plot.X, xs, formatNanoseconds)
	setLogAxis(&d.plot.Y, ys, func(v float64) string {
		if v <= data.ZeroLevel*1.01 {
			return "0"
		}
		return humanize.Number(v)
	})
	d.plot.X.Label.Text, d.plot.Y.Label.Text = data.AxisLabels[0], data.AxisLabels[1]
	return nil
}

// bubbles draws settings, sized by their request rate.
func (d *drawing) bubbles(line frontLine, size [2]float64, y func(point) float64, c color.RGBA) error {
	var at plotter.XYs
	for _, p := range line.Points {
		at = append(at, plotter.XY{X: math.Log10(p.X), Y: y(p)})
	}
	scatter, err := plotter.NewScatter(at)
	if err != nil {
		return err
	}
	scatter.GlyphStyle = draw.GlyphStyle{Color: c, Radius: 4, Shape: draw.CircleGlyph{}}
	scatter.GlyphStyleFunc = func(i int) draw.GlyphStyle {
		p, style := line.Points[i], scatter.GlyphStyle
		if size[1] > size[0] {
			style.Radius = vg.Length(3 + 9*math.Sqrt((p.Size-size[0])/(size[1]-size[0])))
		}
		if p.Hollow {
			style.Shape = draw.RingGlyph{}
		}
		return style
	}
	d.plot.Add(scatter)
	d.entry(cmp.Or(line.Name, "settings"), scatter)
	return nil
}
