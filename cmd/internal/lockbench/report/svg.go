package report

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"unicode/utf8"
)

// A chart is as narrow as a phone, and scaled up on larger screens. Sizes are in points.
const (
	chartWidth, chartHeight = 360, 250
	rowHeight               = 20
	fontSize                = 11
	// letterWidth is more than the mean width of a letter in common sans-serif fonts.
	letterWidth = 0.6 * fontSize
	padding     = 6
)

const (
	blue, orange, green, red = "#2f6fc4", "#c8641b", "#1a7f45", "#b3261e"
	purple, teal             = "#7b4bb7", "#00838f"
	black, dim, gray         = "#000", "#95a1b2", "#dde0e6"
)

// drawing is a chart in the making. It has a caption once it shows something.
type drawing struct {
	x, y    axis
	marks   []mark
	caption string
	height  float64
	// minLeft is the least width of the ticks of the y axis, by which two plots are aligned.
	minLeft float64
	// below is a second plot under this one, or nil.
	below *drawing
}

type point struct{ x, y float64 }

type axis struct {
	min, max    float64
	logarithmic bool
	ticks       []tick
	label       string
}

type tick struct {
	value float64
	label string
}

// fraction returns where v is on the axis, from 0 to 1.
func (a *axis) fraction(v float64) float64 {
	if a.logarithmic {
		return math.Log(v/a.min) / math.Log(a.max/a.min)
	}
	return (v - a.min) / (a.max - a.min)
}

// style is a set of ways to draw points.
type style int

const (
	solid style = 1 << iota
	dashed
	dots
	rings
)

// mark is a series of points. It is in the legend if it has a name.
type mark struct {
	name, ink string
	style     style
	points    []point
}

func (d *drawing) add(marks ...mark) { d.marks = append(d.marks, marks...) }

// svg returns the drawing as an SVG document.
func (d *drawing) svg() []byte {
	var c canvas
	height := 0.0
	for plot := d; plot != nil; plot = plot.below {
		height += plot.height
	}
	fmt.Fprintf(&c, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %.0f" font-family="sans-serif" font-size="%d">`+
		`<rect width="100%%" height="100%%" fill="#fff"/>`+"\n", chartWidth, height, fontSize)
	for plot, at := d, 0.0; plot != nil; plot, at = plot.below, at+plot.height {
		plot.paint(&c, at)
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

// paint draws the plot on c, downwards from the given height.
func (d *drawing) paint(c *canvas, at float64) {
	left, right, top, bottom := d.minLeft, float64(chartWidth-rowHeight), at+padding, at+d.height-rowHeight
	for _, m := range d.marks {
		if m.name != "" {
			y := top + fontSize/2
			c.draw(m, point{padding, y}, point{padding + rowHeight, y})
			c.text(point{2*padding + rowHeight, y}, "start", m.name)
			top += fontSize + padding
		}
	}
	if d.y.label != "" {
		c.text(point{padding, top + fontSize}, "start", d.y.label)
		top += rowHeight + padding
	}
	for _, t := range d.y.ticks {
		left = max(left, letterWidth*float64(utf8.RuneCountInString(t.label))+2*padding)
	}
	if d.x.label != "" {
		c.text(point{(left + right) / 2, at + d.height - fontSize}, "middle", d.x.label)
		bottom -= rowHeight
	}
	x := func(v float64) float64 { return left + d.x.fraction(v)*(right-left) }
	y := func(v float64) float64 { return bottom - d.y.fraction(v)*(bottom-top) }
	for _, t := range d.x.ticks {
		c.draw(mark{ink: gray, style: solid}, point{x(t.value), top}, point{x(t.value), bottom})
		c.text(point{x(t.value), bottom + fontSize}, "middle", t.label)
	}
	for _, t := range d.y.ticks {
		c.draw(mark{ink: gray, style: solid}, point{left, y(t.value)}, point{right, y(t.value)})
		c.text(point{left - padding, y(t.value)}, "end", t.label)
	}
	for _, m := range d.marks {
		var placed []point
		for _, p := range m.points {
			placed = append(placed, point{x(p.x), y(p.y)})
		}
		c.draw(m, placed...)
	}
}

// canvas collects SVG elements.
type canvas struct{ bytes.Buffer }

// text writes s, centered vertically at p. anchor is its part that is at p.
func (c *canvas) text(p point, anchor, s string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" dy="0.35em" text-anchor="%s">%s</text>`+"\n", p.x, p.y, anchor, html.EscapeString(s))
}

// draw draws points in the ink and style of m.
func (c *canvas) draw(m mark, points ...point) {
	fmt.Fprintf(c, `<g stroke="%s" stroke-width="1.5" fill="none">`, m.ink)
	path := ""
	for _, p := range points {
		path += fmt.Sprintf("%.1f,%.1f ", p.x, p.y)
		if m.style&dots != 0 {
			fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3" fill="%s"/>`, p.x, p.y, m.ink)
		}
		if m.style&rings != 0 {
			fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="6"/>`, p.x, p.y)
		}
	}
	if m.style&solid != 0 {
		fmt.Fprintf(c, `<polyline points="%s"/>`, path)
	}
	if m.style&dashed != 0 {
		fmt.Fprintf(c, `<polyline points="%s" stroke-width="1" stroke-dasharray="4 3"/>`, path)
	}
	c.WriteString("</g>\n")
}
