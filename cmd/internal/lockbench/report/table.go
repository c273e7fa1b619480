package report

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// table is the figures of a result as text, for the terminal and the page.
type table struct {
	Columns []column
	Rows    []row
	// Legend explains the columns that are not obvious.
	Legend []string
	cells  []result.Cell // one for each row
	// letters says which subject each letter stands for, if the rows have letters in place of names.
	letters []string
}

type column struct {
	Name   string
	Number bool
	// Optional columns are left out where the table would be too wide.
	Optional bool
	legend   string
}

type row struct {
	Cells []string
	// Advised marks the advised setting, and Broken a measurement in which mutual exclusion was violated.
	Advised, Broken bool
}

// none stands for a figure that is missing.
const none = "-"

const twoHolders = "two holders"

const latencyLegend = "latency: each way, so a request takes twice that longer."

// newTable returns the table of r.
func newTable(r *result.Result) table {
	if isGrid(r) {
		return gridTable(r)
	}
	t := table{cells: r.Cells}
	for _, c := range r.Cells {
		t.Rows = append(t.Rows, row{Advised: c.Remark == result.Advised, Broken: c.Overlaps > 0})
	}
	for _, key := range labelKeys(r.Cells) {
		if varies(r.Cells, key) || leads(r.Kind, key) {
			t.add(column{Name: key}, func(c result.Cell) string { return label(c, key) })
		}
	}
	if varies(r.Cells, "latency") {
		t.Legend = append(t.Legend, latencyLegend)
	}
	switch {
	case r.Kind == result.Tune:
		t.addTuneColumns()
	case rated(r):
		t.addRatingColumns(r)
	default:
		t.addTimeColumns(r)
	}
	return t
}

// leads reports whether a label has a column even if it is the same in every row.
func leads(k result.Kind, key string) bool {
	return key == result.CaseLabel || key == result.FailureLabel || k == result.Tune && (key == result.TTLLabel || key == result.RenewLabel)
}

// add adds a column and its legend, unless it would be empty.
func (t *table) add(c column, text func(result.Cell) string) {
	if !slices.ContainsFunc(t.cells, func(c result.Cell) bool { return text(c) != none && text(c) != "" }) {
		return
	}
	t.Columns = append(t.Columns, c)
	for i, cell := range t.cells {
		t.Rows[i].Cells = append(t.Rows[i].Cells, text(cell))
	}
	if c.legend != "" {
		t.Legend = append(t.Legend, c.Name+": "+c.legend+".")
	}
}

func (t *table) addTimeColumns(r *result.Result) {
	distribution := func(text func(result.Distribution) string) func(result.Cell) string {
		return func(c result.Cell) string {
			if len(c.Distributions) == 0 {
				return none
			}
			return text(c.Distributions[0])
		}
	}
	t.add(column{Name: "samples", Number: true, Optional: true}, distribution(func(d result.Distribution) string { return humanize.Count(d.Count) }))
	missing := false
	for _, fraction := range []float64{0.5, 0.99} {
		t.add(column{Name: percentileName(fraction), Number: true}, distribution(func(d result.Distribution) string {
			q, ok := d.Quantile(fraction)
			missing = missing || !ok
			if !ok {
				return none
			}
			return duration(float64(q.Value))
		}))
	}
	t.add(column{Name: "slowest", Number: true, Optional: true}, distribution(func(d result.Distribution) string { return duration(float64(d.Max)) }))
	t.add(column{Name: "ratio", Number: true, legend: "p50 over that of " + r.Subject}, metric(result.ReferenceRatioName))
	t.addCostColumns()
	t.addHealthyColumns()
	t.add(column{Name: "requests", Number: true, Optional: true, legend: "of one acquire"}, metric(result.RequestsName))
	t.add(column{Name: "/CAS", Number: true, Optional: true, legend: "p50 over that of one raw conditional write"},
		metric(result.BaselineRatioName))
	if slices.ContainsFunc(r.Cells, func(c result.Cell) bool { return c.Distribution().Name == result.StoreOutageName }) {
		t.Legend = append(t.Legend, "store-failover: the times are those until the store grants a lock again.")
	}
	if missing && r.Kind != result.Peers {
		t.Legend = append(t.Legend, "A p50 needs 6 samples, and a p99 needs 368.")
	}
	t.add(column{}, remark)
}

func (t *table) addTuneColumns() {
	t.add(column{Name: "failover", Number: true}, metric(result.SlowestName))
	t.Legend = append(t.Legend, "failover: the slowest after the holder's machine vanished.")
	var outages []string
	for _, c := range t.cells {
		for _, m := range c.Metrics {
			if effect, ok := strings.CutPrefix(m.Name, result.OutageName("")); ok && !slices.Contains(outages, effect) {
				outages = append(outages, effect)
				t.add(column{Name: effect, Number: true}, metric(m.Name))
			}
		}
	}
	if len(outages) > 0 {
		t.Legend = append(t.Legend, strings.Join(outages, ", ")+": the longest survived in one try, to within ttl/27. A try can be lucky.")
	}
	const skewLegend = "the difference between wall clocks that breaks mutual exclusion"
	t.add(column{Name: "skew", Number: true, Optional: true, legend: skewLegend}, func(c result.Cell) string {
		if m, ok := c.Metric(result.SkewToleratedName); ok {
			return ">" + duration(m.Value)
		}
		return metric(result.SkewBreaksName)(c)
	})
	t.add(requestsColumn, metric(result.RequestRateName))
	t.add(column{}, remark)
	for _, c := range t.cells {
		if slices.ContainsFunc(c.Metrics, func(m result.Metric) bool { return m.Overlaps > 0 }) {
			t.Legend = append(t.Legend, "*: a longer one led to "+twoHolders+" at once.")
			break
		}
	}
}

// remark returns the words beside the figures of a cell.
func remark(c result.Cell) string {
	switch {
	case c.Overlaps > 0:
		return strings.ToUpper(twoHolders)
	case c.Overloaded && slices.Contains([]string{result.NotCompared, result.Nearest, result.Refuted}, c.Remark): // both would make the row too wide
		return "overloaded"
	case c.Overloaded:
		return strings.TrimPrefix(c.Remark+", overloaded", ", ")
	}
	return c.Remark
}

// metric returns the function that formats a metric of a cell.
func metric(name string) func(result.Cell) string {
	return func(c result.Cell) string {
		m, ok := c.Metric(name)
		if !ok {
			return none
		}
		if m.Overlaps > 0 {
			return "*" + quantity(m.Value, m.Unit)
		}
		return quantity(m.Value, m.Unit)
	}
}

const unitRatio = "x"

func quantity(v float64, unit string) string {
	if unit == "ns" {
		return duration(v)
	}
	return humanize.Number(v)
}

func duration(ns float64) string {
	if ns == 0 {
		return "0"
	}
	return humanize.Duration(time.Duration(ns))
}

func percentileName(fraction float64) string {
	return "p" + strconv.FormatFloat(math.Round(fraction*1e8)/1e6, 'f', -1, 64)
}

// label returns the value of a label, rounded to three digits if it is a duration.
func label(c result.Cell, key string) string {
	if d, err := time.ParseDuration(c.Label(key)); err == nil {
		return duration(float64(d))
	}
	return c.Label(key)
}

// labelKeys returns the keys of all labels. A key that only some cells have follows the one before it there.
func labelKeys(cells []result.Cell) (keys []string) {
	for _, c := range cells {
		at := 0
		for _, l := range c.Labels {
			if i := slices.Index(keys, l.Key); i >= 0 {
				at = i + 1
			} else {
				keys, at = slices.Insert(keys, at, l.Key), at+1
			}
		}
	}
	return keys
}

// varies reports whether a label differs between cells.
func varies(cells []result.Cell, key string) bool {
	return slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Label(key) != cells[0].Label(key) })
}

// setup says what was measured: the lock, the server, and the labels that have no column.
func setup(r *result.Result) string {
	words := []string{strings.TrimSuffix(strings.TrimPrefix(subjectsOf(r)+" on "+r.Server, " on "), " on ")}
	for _, key := range labelKeys(r.Cells) {
		if !varies(r.Cells, key) && !leads(r.Kind, key) {
			words = append(words, key+" "+label(r.Cells[0], key))
		}
	}
	return strings.Join(slices.DeleteFunc(words, func(s string) bool { return s == "" }), "; ")
}

// fact is a circumstance of a run.
type fact struct{ Name, Value string }

func facts(r *result.Result) []fact {
	all := []fact{{"command", r.Command}, {"commit", r.Commit}}
	if r.Machine != (result.Machine{}) {
		all = append(all, fact{"machine", r.Machine.String()})
	}
	if !r.Date.IsZero() {
		all = append(all, fact{"date", r.Date.UTC().Format("2006-01-02 15:04 UTC")})
	}
	return slices.DeleteFunc(all, func(f fact) bool { return f.Value == "" })
}

// sanitized returns a copy of r whose text is safe for a terminal. A result file is untrusted.
func sanitized(r *result.Result) *result.Result {
	clean := func(texts ...*string) {
		for _, s := range texts {
			*s = humanize.Line(*s)
		}
	}
	cleanAll := func(texts *[]string) {
		*texts = slices.Clone(*texts)
		for i := range *texts {
			clean(&(*texts)[i])
		}
	}
	c := *r
	clean(&c.Answer, &c.Subject, &c.Server, &c.Command, &c.Commit, &c.Machine.OS, &c.Machine.Arch, &c.Machine.CPU, &c.Machine.Go)
	cleanAll(&c.Settings)
	cleanAll(&c.Notes)
	c.Cells = slices.Clone(r.Cells)
	for i := range c.Cells {
		one := &c.Cells[i]
		clean(&one.Name, &one.Remark)
		one.Labels, one.Distributions = slices.Clone(one.Labels), slices.Clone(one.Distributions)
		for j := range one.Labels {
			clean(&one.Labels[j].Key, &one.Labels[j].Value)
		}
		for j := range one.Distributions {
			clean(&one.Distributions[j].Name)
		}
	}
	return &c
}
