package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

// none is the placeholder for a missing value.
const none = "-"

// unitRatio is the unit of a dimensionless ratio.
const unitRatio = "x"

// The labels of a lease setting.
const (
	labelTTL   = "ttl"
	labelRenew = "renew"
)

type fact struct{ Name, Value string }

// table is the content of a table, shared by the text and HTML reports.
type table struct {
	Title   string
	Columns []column
	Rows    [][]entry
}

type column struct {
	Name   string
	Number bool
}

// entry is a value and its 95% confidence interval, which is shown below it.
type entry struct{ Text, Range string }

// sanitized returns a copy of r whose strings have no newlines, control characters or
// bidirectional overrides.
func sanitized(r *result.Result) *result.Result {
	c := *r
	for _, s := range []*string{&c.Command, &c.Commit, &c.Advice, &c.Machine.OS, &c.Machine.Arch, &c.Machine.CPU, &c.Machine.Go} {
		*s = humanize.Line(*s)
	}
	c.Notes = sanitizeAll(r.Notes)
	c.Cells = slices.Clone(r.Cells)
	for i := range c.Cells {
		one := &c.Cells[i]
		one.Name, one.Notes = humanize.Line(one.Name), sanitizeAll(one.Notes)
		one.Labels, one.Metrics, one.Distributions = slices.Clone(one.Labels), slices.Clone(one.Metrics), slices.Clone(one.Distributions)
		for j := range one.Labels {
			one.Labels[j] = result.Label{Key: humanize.Line(one.Labels[j].Key), Value: roundDuration(humanize.Line(one.Labels[j].Value))}
		}
		for j := range one.Metrics {
			one.Metrics[j].Name, one.Metrics[j].Unit = humanize.Line(one.Metrics[j].Name), humanize.Line(one.Metrics[j].Unit)
		}
		for j := range one.Distributions {
			one.Distributions[j].Name = humanize.Line(one.Distributions[j].Name)
		}
	}
	return &c
}

// roundDuration rounds a label to three digits if it is a duration.
func roundDuration(label string) string {
	if d, err := time.ParseDuration(label); err == nil && d != 0 {
		return humanize.Duration(d)
	}
	return label
}

func sanitizeAll(texts []string) []string {
	var all []string
	for _, s := range texts {
		all = append(all, humanize.Line(s))
	}
	return all
}

func title(r *result.Result) string {
	switch r.Kind {
	case result.Acquire:
		return "Acquire latency"
	case result.Failover:
		return "Failover time"
	case result.Tune:
		return "Lease setting trade-offs"
	case result.Peers:
		return "Comparison with other lock libraries"
	case result.Machines:
		return "Hand-off and failover between machines"
	}
	return string(r.Kind)
}

// facts returns the header of a report: the labels that all cells share, and the details
// of the run.
func facts(r *result.Result) []fact {
	all := commonLabels(r.Cells)
	all = append(all, fact{"cells", humanize.Count(int64(len(r.Cells)))}, fact{"command", r.Command})
	if r.Commit != "" {
		all = append(all, fact{"commit", r.Commit})
	}
	all = append(all, fact{"machine", describeMachine(r.Machine)})
	if !r.Date.IsZero() {
		all = append(all, fact{"date", r.Date.UTC().Format("2006-01-02 15:04 UTC")})
	}
	return all
}

func describeMachine(m result.Machine) string {
	var words []string
	if m.CPU != "" {
		words = append(words, m.CPU)
	}
	if m.Cores > 0 {
		words = append(words, humanize.Counted(int64(m.Cores), "core"))
	}
	words = append(words, strings.Trim(m.OS+"/"+m.Arch, "/"), m.Go)
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), ", ")
}

// labelKeys returns the label keys of all cells, in order of appearance.
func labelKeys(cells []result.Cell) []string {
	var keys []string
	for _, c := range cells {
		for _, l := range c.Labels {
			if !slices.Contains(keys, l.Key) {
				keys = append(keys, l.Key)
			}
		}
	}
	return keys
}

// varies reports whether a label differs between cells.
func varies(cells []result.Cell, key string) bool {
	return slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Label(key) != cells[0].Label(key) })
}

func commonLabels(cells []result.Cell) []fact {
	var common []fact
	for _, key := range labelKeys(cells) {
		if !varies(cells, key) {
			common = append(common, fact{key, cells[0].Label(key)})
		}
	}
	return common
}

// settingKeys returns the labels that vary between cells, or nil if they do not identify
// each cell.
func settingKeys(cells []result.Cell) []string {
	keys := slices.DeleteFunc(labelKeys(cells), func(key string) bool { return !varies(cells, key) })
	seen := make(map[string]bool)
	for _, c := range cells {
		id := fmt.Sprintf("%q", labelValues(c, keys))
		if seen[id] {
			return nil
		}
		seen[id] = true
	}
	return keys
}

// chartKeys returns the shortest prefix of settingKeys that identifies each cell.
func chartKeys(cells []result.Cell) []string {
	keys := settingKeys(cells)
	for len(keys) > 1 {
		seen := make(map[string]bool)
		for _, c := range cells {
			seen[fmt.Sprintf("%q", labelValues(c, keys[:len(keys)-1]))] = true
		}
		if len(seen) < len(cells) {
			break
		}
		keys = keys[:len(keys)-1]
	}
	return keys
}

func labelValues(c result.Cell, keys []string) []string {
	var all []string
	for _, key := range keys {
		all = append(all, c.Label(key))
	}
	return all
}

// shortName names a cell by the given labels, for a legend.
func shortName(c result.Cell, keys []string) string {
	var words []string
	for _, key := range keys {
		if v := c.Label(key); v != "" {
			if strings.ContainsAny(v[:1], "0123456789.-+") {
				v = key + " " + v
			}
			words = append(words, v)
		}
	}
	return cmp.Or(strings.Join(words, ", "), c.Name)
}

// newTable returns a table with the columns that identify a cell.
func newTable(title string, keys []string) table {
	t := table{Title: title}
	for _, key := range keys {
		t.Columns = append(t.Columns, column{Name: key})
	}
	if len(keys) == 0 {
		t.Columns = []column{{Name: "cell"}}
	}
	return t
}

func rowLabels(c result.Cell, keys []string) []entry {
	if len(keys) == 0 {
		return []entry{{Text: c.Name}}
	}
	var row []entry
	for _, v := range labelValues(c, keys) {
		row = append(row, entry{Text: cmp.Or(v, none)})
	}
	return row
}

// tables returns all tables of a result.
func tables(r *result.Result) []table {
	if side := peerTables(r); side != nil {
		return side
	}
	keys := settingKeys(r.Cells)
	var all []table
	for _, t := range []table{metricTable(r, keys), latencyTable(r, keys)} {
		if len(t.Rows) > 0 {
			all = append(all, t)
		}
	}
	return all
}

// distinctMetrics returns the first metric of each name and unit.
func distinctMetrics(cells []result.Cell) []result.Metric {
	var all []result.Metric
	for _, c := range cells {
		for _, m := range c.Metrics {
			if !slices.ContainsFunc(all, func(k result.Metric) bool { return k.Name == m.Name && k.Unit == m.Unit }) {
				all = append(all, m)
			}
		}
	}
	return all
}

func metricTable(r *result.Result, keys []string) table {
	t := newTable("Metrics", keys)
	columns := distinctMetrics(r.Cells)
	for _, m := range columns {
		t.Columns = append(t.Columns, column{Name: heading(m), Number: true})
	}
	for _, c := range r.Cells {
		if len(c.Metrics) == 0 {
			continue
		}
		row := rowLabels(c, keys)
		for _, k := range columns {
			e := entry{Text: none}
			if m, ok := c.Metric(k.Name); ok && m.Unit == k.Unit {
				e = metricEntry(m)
			}
			row = append(row, e)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// heading returns a metric's name, unit and direction. It omits a unit that the name or
// the values already show.
func heading(m result.Metric) string {
	words := m.Name
	if m.Unit != "" && m.Unit != "ns" && m.Unit != unitRatio && !nameHasUnit(m) {
		words += " " + m.Unit
	}
	switch m.Better {
	case result.LowerIsBetter:
		words += " ↓"
	case result.HigherIsBetter:
		words += " ↑"
	}
	return words
}

func nameHasUnit(m result.Metric) bool {
	return strings.Contains(m.Name, m.Unit) || strings.HasPrefix(m.Unit, "1/") && strings.HasSuffix(m.Name, m.Unit[1:])
}

func metricEntry(m result.Metric) entry {
	if m.Name == result.OnFrontName && (m.Value == 0 || m.Value == 1) {
		return entry{Text: map[float64]string{0: "no", 1: "yes"}[m.Value]}
	}
	e := entry{Text: quantity(m.Value, m.Unit)}
	if m.Low != 0 || m.High != 0 {
		e.Range = quantity(m.Low, m.Unit) + "–" + quantity(m.High, m.Unit)
	}
	return e
}

// quantity formats a value in the given unit.
func quantity(v float64, unit string) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return none
	case unit == "ns":
		return humanize.Duration(time.Duration(math.Round(min(max(v, -1<<62), 1<<62))))
	case unit == unitRatio:
		return humanize.Number(v) + "x"
	}
	return humanize.Number(v)
}

func ns(v int64) string { return humanize.Duration(time.Duration(v)) }

// quantileFractions returns the quantiles that occur in any distribution, in ascending
// order.
func quantileFractions(cells []result.Cell) []float64 {
	var all []float64
	for _, c := range cells {
		for _, d := range c.Distributions {
			for _, q := range d.Quantiles {
				all = append(all, q.Fraction)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// percentileName returns "p50" for 0.5 and "p99.9" for 0.999.
func percentileName(fraction float64) string {
	return "p" + strconv.FormatFloat(math.Round(fraction*1e8)/1e6, 'f', -1, 64)
}

func latencyTable(r *result.Result, keys []string) table {
	t := newTable(latencyTitle, keys)
	t.Columns = append(t.Columns, column{Name: "what"}, column{Name: "count", Number: true})
	quantiles := quantileFractions(r.Cells)
	for _, fraction := range quantiles {
		t.Columns = append(t.Columns, column{Name: percentileName(fraction), Number: true})
	}
	t.Columns = append(t.Columns, column{Name: "max", Number: true}, column{Name: "mean", Number: true})
	for _, c := range r.Cells {
		for _, d := range c.Distributions {
			row := append(rowLabels(c, keys), entry{Text: d.Name}, entry{Text: humanize.Count(d.Count)})
			for _, fraction := range quantiles {
				q, ok := d.Quantile(fraction)
				row = append(row, quantileEntry(q, ok))
			}
			t.Rows = append(t.Rows, append(row, entry{Text: ns(d.Max)}, entry{Text: quantity(d.Mean, "ns")}))
		}
	}
	return t
}

func quantileEntry(q result.Quantile, ok bool) entry {
	if !ok {
		return entry{Text: none}
	}
	e := entry{Text: ns(q.Value)}
	if q.Low != 0 || q.High != 0 {
		e.Range = ns(q.Low) + "–" + ns(q.High)
	}
	return e
}

// notes returns the notes of the result and of its cells.
func notes(r *result.Result) []string {
	all := slices.Clone(r.Notes)
	for _, c := range r.Cells {
		for _, note := range c.Notes {
			all = append(all, c.Name+": "+note)
		}
	}
	return all
}

// legend explains the notation of the tables.
const legend = "↓ lower is better, ↑ higher is better; ranges are 95 % confidence intervals."

// latencyTitle is the title of the table of distributions.
const latencyTitle = "Latencies"

// Labels of a Peers result.
const (
	labelServer  = "server"
	labelMeasure = "measure"
	labelLock    = "lock"
	labelSetting = "settings"
)

// peerTables returns one table per server and benchmark of a Peers result, with one row
// per lock. It returns nil if r is of another kind or lacks the labels.
func peerTables(r *result.Result) []table {
	if r.Kind != result.Peers {
		return nil
	}
	var all []table
	at := make(map[string]int)
	for _, c := range r.Cells {
		server, measure := c.Label(labelServer), c.Label(labelMeasure)
		if server == "" || measure == "" || c.Label(labelLock) == "" {
			return nil
		}
		title := server + ", " + measure
		i, known := at[title]
		if !known {
			i = len(all)
			at[title] = i
			all = append(all, table{Title: title, Columns: []column{
				{Name: "lock"}, {Name: "settings"}, {Name: "ttl"}, {Name: "measured", Number: true},
				{Name: "reference / this", Number: true}, {Name: "other"},
			}})
		}
		all[i].Rows = append(all[i].Rows, lockRow(c))
	}
	return all
}

// lockRow returns the row of one lock. Its first metric and first ratio get their own
// columns; other metrics share the last.
func lockRow(c result.Cell) []entry {
	measured, ratio := entry{Text: none}, entry{Text: none}
	var others []string
	for _, m := range c.Metrics {
		isRatio := strings.HasPrefix(m.Name, "lockproof/peer")
		switch {
		case isRatio && ratio.Text == none:
			ratio = metricEntry(m)
		case !isRatio && measured.Text == none:
			measured = metricEntry(m)
		case !isRatio:
			others = append(others, m.Name+" "+metricEntry(m).Text)
		}
	}
	if len(c.Metrics) == 0 && len(c.Notes) > 0 {
		others = c.Notes[len(c.Notes)-1:]
	}
	return []entry{
		{Text: c.Label(labelLock)}, {Text: c.Label(labelSetting)}, {Text: c.Label(labelTTL)}, measured, ratio,
		{Text: strings.Join(others, ", ")},
	}
}
