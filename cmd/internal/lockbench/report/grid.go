package report

// This file shows a grid, which is a result of lockbench failover with several ttls. The result has a cell for each
// failure. Here the cells with the same ttl and faults are one row, and the rows with the same faults are one line.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func isGrid(r *result.Result) bool {
	return r.Kind == result.Failover && varies(r.Cells, result.TTLLabel)
}

// gridRows joins the cells that differ only in their failure. A row has their metrics, and their failovers as
// distributions that are named after the failure. The second result lists those failures.
func gridRows(cells []result.Cell) (rows []result.Cell, failures []string) {
	for _, c := range cells {
		failure := c.Label(result.FailureLabel)
		labels := slices.DeleteFunc(slices.Clone(c.Labels), func(l result.Label) bool { return l.Key == result.FailureLabel })
		i := slices.IndexFunc(rows, func(row result.Cell) bool { return slices.Equal(row.Labels, labels) })
		if i < 0 {
			i, rows = len(rows), append(rows, result.Cell{Labels: labels})
		}
		row := &rows[i]
		row.Metrics = append(row.Metrics, c.Metrics...)
		row.Overlaps += c.Overlaps
		row.Overloaded = row.Overloaded || c.Overloaded
		// The remark on healthy holders only repeats their rate, unless something went wrong.
		if _, watched := c.Metric(result.FalseFailoversName); !watched {
			row.Remark = cmp.Or(row.Remark, c.Remark)
		} else if strings.HasSuffix(c.Remark, result.Partial) {
			row.Remark = result.Partial
		}
		if c.Remark == result.Unchecked {
			row.Remark = c.Remark
		}
		if d := c.Distribution(); d.Name == result.FailoverName {
			d.Name = failure
			row.Distributions = append(row.Distributions, d)
			if !slices.Contains(failures, failure) {
				failures = append(failures, failure)
			}
		}
	}
	return rows, failures
}

// medianAfter returns the median failover of a row after a failure.
func medianAfter(row result.Cell, failure string) (ns float64, ok bool) {
	for _, d := range row.Distributions {
		if q, ok := d.Quantile(0.5); ok && d.Name == failure {
			return float64(q.Value), true
		}
	}
	return 0, false
}

// faultKeys returns the labels other than the lease's in which the rows differ.
func faultKeys(rows []result.Cell) []string {
	return slices.DeleteFunc(labelKeys(rows), func(key string) bool {
		return key == result.TTLLabel || key == result.RenewLabel || !varies(rows, key)
	})
}

func gridTable(r *result.Result) table {
	rows, failures := gridRows(r.Cells)
	t := table{cells: rows}
	for _, c := range rows {
		t.Rows = append(t.Rows, row{Broken: c.Overlaps > 0})
	}
	for _, key := range append([]string{result.TTLLabel}, faultKeys(rows)...) {
		heading := column{Name: key}
		if key == string(fault.Partition) { // which is also the name of a failure's column
			heading = column{Name: "cut off", legend: "the length of the recurring partitions (--partition)"}
		}
		t.add(heading, func(c result.Cell) string { return label(c, key) })
	}
	if varies(rows, "latency") {
		t.Legend = append(t.Legend, latencyLegend)
	}
	for _, failure := range failures {
		t.add(column{Name: failure, Number: true}, func(c result.Cell) string {
			if ns, ok := medianAfter(c, failure); ok {
				return duration(ns)
			}
			return none
		})
	}
	if len(failures) > 0 {
		t.Legend = append(t.Legend, strings.Join(failures, ", ")+": the median failover after that failure of the holder.")
	}
	t.add(column{Name: "slowest", Number: true, Optional: true}, func(c result.Cell) string {
		if len(c.Distributions) == 0 {
			return none
		}
		return duration(float64(slices.MaxFunc(c.Distributions, func(a, b result.Distribution) int { return cmp.Compare(a.Max, b.Max) }).Max))
	})
	t.addHealthyColumns()
	t.add(column{}, func(c result.Cell) string {
		if c.Overloaded {
			c.Remark = "" // the host may be its cause, and both would make the row too wide
		}
		return remark(c)
	})
	return t
}

var requestsColumn = column{Name: "req/h", Number: true, legend: "of a holder and one waiter"}

// addHealthyColumns adds the figures of holders that were not made to fail.
func (t *table) addHealthyColumns() {
	t.add(column{Name: "lost/h", Number: true, legend: "leases that a healthy holder loses; after a 0, its bound at 95%"}, func(c result.Cell) string {
		if m, ok := c.Metric(result.FalseFailoversName); ok && m.Value == 0 && m.High > 0 {
			return "0 (<" + humanize.Number(m.High) + ")"
		}
		return metric(result.FalseFailoversName)(c)
	})
	t.add(requestsColumn, metric(result.RequestRateName))
	t.add(column{Name: "store", Number: true, legend: "failovers of the store that cost a healthy holder its lease"}, func(c result.Cell) string {
		if n := c.Value(result.StoreFailoversName); n > 0 {
			return fmt.Sprintf("%.0f of %.0f", c.Value(result.StoreLossesName), n)
		}
		return none
	})
}

// lineInks has a color for each line of a grid. More lines could not be told apart.
var lineInks = []string{blue, orange, green, purple, teal, black}

// A gridLine is the rows of a grid that have the same faults.
type gridLine struct {
	name string
	rows []result.Cell
}

func gridLines(rows []result.Cell) (lines []gridLine) {
	keys := faultKeys(rows)
	for _, row := range rows {
		var words []string
		for _, key := range keys {
			words = append(words, key+" "+label(row, key))
		}
		name := strings.Join(words, ", ")
		i := slices.IndexFunc(lines, func(l gridLine) bool { return l.name == name })
		if i < 0 {
			i, lines = len(lines), append(lines, gridLine{name: name})
		}
		lines[i].rows = append(lines[i].rows, row)
	}
	return lines
}

func ttlOf(row result.Cell) float64 {
	ttl, _, _ := number(row.Label(result.TTLLabel))
	return ttl
}

// grid draws the failover and the lost leases against the ttl, one plot above the other.
func (d *drawing) grid(r *result.Result) {
	rows, failures := gridRows(r.Cells)
	all := gridLines(rows)
	lines := all[:min(len(all), len(lineInks))]
	var plots []*drawing
	var captions []string
	if len(failures) > 0 {
		plots = append(plots, gridPlot(lines, "failover", duration, func(row result.Cell) (y, low, high float64, ok bool) {
			for _, x := range row.Distributions {
				if median, has := medianAfter(row, x.Name); has && median >= y {
					y, low, high, ok = median, float64(x.Min), float64(x.Max), true
				}
			}
			return y, low, high, ok
		}))
		captions = append(captions, "Failover: the median, with dashes from the fastest to the slowest, after the failure that takes longest ("+
			strings.Join(failures, " or ")+").")
	}
	if slices.ContainsFunc(rows, func(c result.Cell) bool { _, ok := c.Metric(result.FalseFailoversName); return ok }) {
		count := func(v float64) string { return fmt.Sprintf("%.6g", v) }
		plots = append(plots, gridPlot(lines, "leases lost an hour by a healthy holder", count, func(row result.Cell) (y, low, high float64, ok bool) {
			m, ok := row.Metric(result.FalseFailoversName)
			return m.Value, m.Low, m.High, ok
		}))
		captions = append(captions, "Lost leases: the dashes are the 95% confidence interval.")
	}
	if len(plots) == 0 {
		return
	}
	*d = *plots[0]
	for i, line := range lines {
		if line.name != "" {
			d.add(mark{name: line.name, ink: lineInks[i], style: solid | dots})
			d.height += fontSize + padding
		}
	}
	if len(plots) > 1 {
		d.below = plots[1]
	}
	d.caption = strings.Join(append(captions, gridCaveats(rows, len(all)-len(lines))...), " ")
}

// gridCaveats returns the sentences that explain what the plots of the rows mark or leave out.
func gridCaveats(rows []result.Cell, omitted int) (sentences []string) {
	if slices.ContainsFunc(rows, func(c result.Cell) bool { return c.Value(result.StoreLossesName) > 0 }) {
		sentences = append(sentences, "The leases that were lost when the store failed over are only in the table.")
	}
	if slices.ContainsFunc(rows, func(c result.Cell) bool { return c.Overlaps > 0 }) {
		sentences = append(sentences, "Red ring: "+twoHolders+" at once.")
	}
	if slices.ContainsFunc(rows, func(c result.Cell) bool { return c.Overloaded }) {
		sentences = append(sentences, "Gray ring: the host was overloaded.")
	}
	if omitted > 0 {
		sentences = append(sentences, "The table has "+humanize.Counted(omitted, "further line")+".")
	}
	return sentences
}

// gridPlot returns a plot of one figure against the ttl. The figure of a row is a dot, with dashes from low to high.
func gridPlot(lines []gridLine, name string, format func(float64) string, figure func(result.Cell) (y, low, high float64, ok bool)) *drawing {
	// Lines often coincide, as all do at a rate of zero, so each is moved sideways by this share of the axis.
	const shift = 0.012
	d := &drawing{height: 0.8 * chartHeight, minLeft: 2 * rowHeight}
	var right, top float64
	for _, line := range lines {
		for _, row := range line.rows {
			right = max(right, ttlOf(row))
		}
	}
	for i, line := range lines {
		var points []point
		for _, row := range line.rows {
			y, low, high, ok := figure(row)
			if !ok {
				continue
			}
			p := point{ttlOf(row) + (float64(i)-float64(len(lines)-1)/2)*shift*right, y}
			points, top = append(points, p), max(top, y, high)
			d.add(mark{"", lineInks[i], dashed, []point{{p.x, low}, {p.x, high}}})
			if row.Overlaps > 0 {
				d.add(mark{"", red, rings, []point{p}})
			} else if row.Overloaded {
				d.add(mark{"", dim, rings, []point{p}})
			}
		}
		slices.SortFunc(points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
		d.add(mark{"", lineInks[i], solid | dots, points})
	}
	linearAxis(&d.x, 0, right, duration)
	linearAxis(&d.y, 0, min(top, maxPlotted), format)
	d.x.label, d.y.label = result.TTLLabel, name
	return d
}

// maxPlotted keeps the axis finite, whatever figures a result file has.
const maxPlotted = 1e18
