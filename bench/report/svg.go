package report

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"html/template"
	"image/color"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

// svgChart names a chart that is also written as a standalone SVG file.
type svgChart string

const (
	// svgCDF is the CDF of one distribution, for every cell.
	svgCDF svgChart = "cdf"
	// svgFailover stacks the phases of a failover and marks its quantiles.
	svgFailover svgChart = "failover"
	// svgPareto plots failover time against false failovers.
	svgPareto svgChart = "pareto"
)

func allSVGCharts() []svgChart { return []svgChart{svgCDF, svgFailover, svgPareto} }

func (p svgChart) file() string { return string(p) + ".svg" }

// chart returns the chart for r. ok is false if r has no data for it.
func (p svgChart) chart(r *result.Result) (c chart, ok bool) {
	switch p {
	case svgCDF:
		return cdfChart(r)
	case svgFailover:
		return failoverChart(r)
	case svgPareto:
		return frontChart(r)
	}
	return chart{}, false
}

// svgChartsOf returns the standalone charts that r has data for.
func svgChartsOf(r *result.Result) []svgChart {
	var all []svgChart
	for _, p := range allSVGCharts() {
		if _, ok := p.chart(r); ok {
			all = append(all, p)
		}
	}
	return all
}

// writeSVG writes one chart as a standalone SVG with a white background and alt text. It
// fails if r has no data for the chart.
func writeSVG(w io.Writer, r *result.Result, p svgChart) error {
	c, ok := p.chart(sanitized(r))
	if !ok {
		return fmt.Errorf("report: the result has no data for chart %q", p)
	}
	text, err := c.svg(0)
	if err != nil {
		return err
	}
	if _, err := w.Write(withAltText(text, c.Title, c.Summary)); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

// draw renders the chart's images for embedding in HTML.
func (c *chart) draw() error {
	names := []string{""}
	if len(c.Data.Views) > 0 {
		names = nil
		for _, v := range c.Data.Views {
			names = append(names, v.Name)
		}
	}
	for i, name := range names {
		text, err := c.svg(i)
		if err != nil {
			return err
		}
		text = text[max(0, bytes.Index(text, []byte("<svg"))):] // strip the XML prolog
		c.Images = append(c.Images, chartImage{name, template.HTML(text)})
	}
	return nil
}

// svg renders view i of a chart, or the whole chart if it has no views.
func (c chart) svg(i int) ([]byte, error) {
	d := newDrawing(c.Title)
	var err error
	switch c.Data.Kind {
	case "cdf":
		err = d.cdf(c.Data.Views[i])
	case "parts":
		err = d.stackedBars(c.Data)
	case "front":
		err = d.front(c.Data)
	case "spread":
		err = d.quantiles(c.Data)
	case "figures":
		err = d.metrics(c.Data.Views[i])
	}
	if err != nil {
		return nil, fmt.Errorf("report: chart %q: %w", c.Title, err)
	}
	return d.render()
}

// drawing is a plot with its legend below it.
type drawing struct {
	plot   *plot.Plot
	legend plot.Legend
	lines  int // legend entries
	height vg.Length
}

const imageWidth = 720 // points

func newDrawing(title string) *drawing {
	d := &drawing{plot: plot.New(), legend: plot.NewLegend(), height: 330}
	sans := func(size vg.Length) font.Font {
		return font.From(font.Font{Typeface: "Liberation", Variant: "Sans"}, size)
	}
	p := d.plot
	p.Title.Text = title
	p.Title.Padding = 10
	p.Title.TextStyle.Font = sans(14)
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		axis.Label.TextStyle.Font, axis.Tick.Label.Font = sans(11), sans(11)
		axis.LineStyle.Color, axis.Tick.LineStyle.Color = gray(0xb0), gray(0xb0)
	}
	grid := plotter.NewGrid()
	grid.Horizontal.Color, grid.Vertical.Color = gray(0xe2), gray(0xe2)
	p.Add(grid)
	d.legend.TextStyle.Font = sans(11)
	d.legend.Left, d.legend.Top, d.legend.Padding = true, true, 4
	return d
}

func gray(level uint8) color.Color { return color.RGBA{R: level, G: level, B: level, A: 0xff} }

// seriesColor returns the color of series i, from the page's light theme.
func seriesColor(i int) color.RGBA {
	all := []color.RGBA{
		{0x2f, 0x6f, 0xc4, 0xff}, {0xc8, 0x64, 0x1b, 0xff}, {0x1f, 0x8f, 0x6b, 0xff}, {0x8a, 0x4f, 0xbf, 0xff},
		{0xb3, 0x89, 0x2b, 0xff}, {0xc0, 0x3a, 0x5b, 0xff}, {0x3a, 0x94, 0xad, 0xff}, {0x6b, 0x76, 0x86, 0xff},
	}
	return all[i%len(all)]
}

// truncateLabel shortens s to leave room for the plot.
func truncateLabel(s string) string {
	const largest = 44
	if humanize.Columns(s) <= largest {
		return s
	}
	short := ""
	for _, r := range s {
		if humanize.Columns(short)+humanize.Columns(string(r)) >= largest {
			break
		}
		short += string(r)
	}
	return short + "…"
}

func (d *drawing) entry(name string, t ...plot.Thumbnailer) {
	d.legend.Add(truncateLabel(name), t...)
	d.lines++
}

func (d *drawing) render() ([]byte, error) {
	row := d.legend.TextStyle.FontExtents().Height + d.legend.Padding
	below := vg.Length(d.lines)*row + 18
	canvas := vgsvg.New(imageWidth, d.height+below)
	area := draw.New(canvas)
	area.SetColor(color.White)
	area.Fill(area.Path())
	d.plot.Draw(draw.Crop(area, 8, -16, below, -8))
	d.legend.Draw(draw.Crop(area, 60, 0, 0, below-8-area.Max.Y))
	var b bytes.Buffer
	if _, err := canvas.WriteTo(&b); err != nil {
		return nil, fmt.Errorf("report: render chart: %w", err)
	}
	// Add metric-compatible fallback fonts.
	return bytes.ReplaceAll(b.Bytes(), []byte("font-family:Liberation Sans;"), []byte("font-family:Liberation Sans,Arial,Helvetica,sans-serif;")), nil
}

// withAltText adds a title and a description to an SVG.
func withAltText(svg []byte, title, summary string) []byte {
	head := bytes.Index(svg, []byte("<svg"))
	if head < 0 {
		return svg
	}
	at := head + bytes.IndexByte(svg[head:], '>') + 1
	words := "\n<title>" + html.EscapeString(title) + "</title>\n<desc>" + html.EscapeString(summary) + "</desc>"
	return bytes.Join([][]byte{svg[:at], []byte(words), svg[at:]}, nil)
}

// logTicks returns ticks for a log10 axis at 1, 2 and 5 times each power of ten, or only
// at the powers if it spans more than five.
func logTicks(low, high float64, write func(v float64) string) plot.ConstantTicks {
	var ticks plot.ConstantTicks
	steps := []float64{1, 2, 5}
	if high-low > 5 {
		steps = []float64{1}
	}
	for e := math.Floor(low); e <= math.Ceil(high); e++ {
		for _, s := range steps {
			at := e + math.Log10(s)
			if at >= low-1e-9 && at <= high+1e-9 {
				ticks = append(ticks, plot.Tick{Value: at, Label: write(s * math.Pow(10, e))})
			}
		}
	}
	return ticks
}

func formatNanoseconds(v float64) string { return quantity(v, "ns") }

// setLogAxis fits a log10 axis to the values, which must be positive.
func setLogAxis(axis *plot.Axis, values []float64, write func(v float64) string) {
	low, high := math.Inf(1), math.Inf(-1)
	for _, v := range values {
		low, high = min(low, math.Log10(v)), max(high, math.Log10(v))
	}
	pad := max(0.04*(high-low), 0.1)
	axis.Min, axis.Max = low-pad, high+pad
	axis.Tick.Marker = logTicks(axis.Min, axis.Max, write)
}

// rows labels the rows of a plot from the top, and returns a function giving a row's y
// coordinate.
func (d *drawing) rows(names []string) func(row int) float64 {
	at := func(row int) float64 { return float64(len(names) - 1 - row) }
	var ticks plot.ConstantTicks
	for i, name := range names {
		ticks = append(ticks, plot.Tick{Value: at(i), Label: truncateLabel(name)})
	}
	d.plot.Y.Tick.Marker, d.plot.Y.Tick.Length = ticks, 0
	d.plot.Y.Min, d.plot.Y.Max = -0.6, float64(len(names))-0.4
	d.height = vg.Length(90 + 34*len(names))
	return at
}

func percentTicks() plot.ConstantTicks {
	var ticks plot.ConstantTicks
	for _, v := range []float64{0, 0.25, 0.5, 0.75, 1} {
		ticks = append(ticks, plot.Tick{Value: v, Label: strconv.Itoa(int(v*100)) + "%"})
	}
	return ticks
}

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
