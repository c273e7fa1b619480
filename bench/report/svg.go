package report

import (
	"bytes"
	"fmt"
	"html"
	"html/template"
	"image/color"
	"io"
	"math"
	"strconv"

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
