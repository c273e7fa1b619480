package report

// This file presents a comparison of stores: one table, in which each section is a row.

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Row makes a section part of a comparison of stores. The section is a run on one store under
// one group of faults, and the Row adds what was measured under such faults.
type Row struct {
	// Faults names the group of faults, such as "clock skew".
	Faults string `json:"faults"`
	// Condition says how those faults were applied to the benchmarks, such as "wall clocks are 10s apart".
	Condition string `json:"condition"`
	Acquire   Times  `json:"acquire"`
	Failover  Times  `json:"failover"`
	// Doubts lists what has gone wrong in the benchmarks. With any, the verdict is at best unknown.
	Doubts []string `json:"-"`
	// Violated is set if one of the Doubts is two holders that the lock should have prevented.
	Violated bool `json:"-"`
	// Notes qualify the times.
	Notes []string `json:"-"`
}

// Times has the samples of a benchmark. Every figure in the table is computed from them. The zero value means that
// nothing was measured.
type Times struct {
	Samples []time.Duration
	// Requests is the number of requests that all clients sent for those samples, or 0 if they were not counted.
	Requests int
	// Plot is an SVG document that shows the samples, or nil.
	Plot []byte
	// Overloaded reports that the times say more about the host than about the lock.
	Overloaded bool
}

// figures sums up the samples of a benchmark. A figure is 0 if the samples are too few for it.
type figures struct {
	Samples          int           `json:"samples"`
	Median           time.Duration `json:"median_ns,omitempty"`
	Max              time.Duration `json:"max_ns,omitempty"`
	RequestsPerGrant float64       `json:"requests_per_grant,omitempty"`
	Overloaded       bool          `json:"overloaded,omitempty"`
}

func (t Times) figures() figures {
	f := figures{Samples: len(t.Samples), Overloaded: t.Overloaded}
	if f.Samples > 0 {
		f.Max = slices.Max(t.Samples)
		f.RequestsPerGrant = float64(t.Requests) / float64(f.Samples)
	}
	if stats.Supports(f.Samples, 0.5) {
		f.Median = time.Duration(stats.Median(t.Samples))
	}
	return f
}

// MarshalJSON returns the figures of t. The samples are in [SamplesFile].
func (t Times) MarshalJSON() ([]byte, error) { return json.Marshal(t.figures()) }

// SamplesFile is the file in the folder of a row from which the row can be computed again. It is CSV, with the
// columns "measure" and "value". A line "acquire_ns" or "failover_ns" has one sample, and the line "requests" has
// the number of requests for all acquires.
const SamplesFile = "samples.csv"

func (r *Row) writeSamples(w io.Writer) error {
	text := "measure,value\n"
	for _, b := range r.benchmarks() {
		for _, d := range b.Samples {
			text += fmt.Sprintf("%s_ns,%d\n", b.name, d)
		}
	}
	return writeText(w, text+when(r.Acquire.Requests > 0, fmt.Sprintf("requests,%d\n", r.Acquire.Requests)))
}

type namedTimes struct {
	name string
	Times
}

func (r *Row) benchmarks() []namedTimes {
	return []namedTimes{{"acquire", r.Acquire}, {"failover", r.Failover}}
}

// timeColumns has the headings of the cells of a row. The first acquireColumns are about acquires, and the others about failovers.
var timeColumns = []string{"median", "max", "n", "reqs", "median", "max", "n"}

const acquireColumns = 4

func (r *Row) cells() []string {
	acquire := r.Acquire.figures()
	requests := cmp.Or(when(acquire.RequestsPerGrant > 0, fmt.Sprintf("%.1f", acquire.RequestsPerGrant)), "-")
	return slices.Concat(acquire.cells(), []string{requests}, r.Failover.figures().cells())
}

// overloadedMark follows a median that was measured on an overloaded host.
const overloadedMark = "*"

// cells returns the median, the maximum and the number of samples.
func (f figures) cells() []string {
	show := func(d time.Duration) string { return cmp.Or(when(d > 0, humanize.Duration(d)), "-") }
	return []string{show(f.Median) + when(f.Overloaded, overloadedMark), show(f.Max), strconv.Itoa(f.Samples)}
}

// addTo adds r to the view of its section.
func (r *Row) addTo(v *view) {
	v.Row = r
	v.Title += ", under " + r.Faults
	v.Warnings = slices.Concat(v.Warnings, r.Doubts)
	v.Notes = slices.Concat(v.Notes, r.Notes)
	switch {
	case r.Violated && v.Verdict != verdict.Violation:
		v.Verdict = verdict.Violation
		v.Outcome = "two clients held the lock at once in a benchmark"
	case len(r.Doubts) > 0 && v.Verdict == verdict.OK:
		v.Verdict = verdict.Unknown
		v.Outcome += " in the run, but its benchmarks leave doubts"
	}
}

// A comparison is what the terminal and the page show of all sections.
type comparison struct {
	Verdict verdict.Status
	Title   string
	Rows    []comparedRow
	// Lists has what qualifies and explains the rows.
	Lists []table
}

type comparedRow struct {
	// Store, Faults and Label are the first three columns, and Times the others.
	Store, Faults, Label string
	Times                []string
	// Page and Samples are the paths of the row's own page and of its samples, relative to the page of the
	// comparison. Each may be "".
	Page, Samples string
	// Plots has a data URL for each plot of the samples.
	Plots []template.URL
}

func newComparison(sections []Section) *comparison {
	c := &comparison{Verdict: Worst(sections...)}
	problems := table{Title: "problems"}
	notTested := table{Title: "not tested"}
	notes := table{Title: "notes"}
	servers := table{Title: "servers"}
	var subject, settings string
	var stores []string
	for _, s := range sections {
		v := s.view()
		row := newComparedRow(s, v)
		c.Rows = append(c.Rows, row)
		stores = append(stores, v.Backend)
		subject = cmp.Or(subject, v.Subject+when(v.Other != "", " with "+v.Other))
		if v.Sample != nil {
			settings = fmt.Sprintf(", ttl %s, %s", v.TTL, v.Sample.Scenario.Label())
		}
		where := v.Backend + when(row.Faults != "", " under "+row.Faults)
		problems.addEach(where, v.problems()...)
		notTested.addEach(v.Backend, v.NotTested...)
		notes.addEach(v.Backend, v.Notes...)
		servers.addEach(v.Backend, v.Server)
	}
	c.Title = titleOf(subject, joinWords(slices.Compact(stores))) + settings
	lists := []table{problems, notTested, notes, legend(sections), servers}
	c.Lists = slices.DeleteFunc(lists, func(t table) bool { return len(t.Rows) == 0 })
	return c
}

func newComparedRow(s Section, v *view) comparedRow {
	if s.Row == nil {
		return comparedRow{Store: v.Backend, Label: "not run"}
	}
	row := comparedRow{
		Store: v.Backend, Faults: s.Row.Faults, Label: v.Verdict.String(),
		Times: s.Row.cells(),
	}
	if v.Verdict == verdict.OK && slices.ContainsFunc(v.random.Properties, isLimitation) {
		row.Label = "limitation"
	}
	if s.Folder.path(ReportFile) != "" {
		row.Page = filepath.Base(s.Folder.Dir) + "/" + ReportFile
	}
	if s.Folder.path(SamplesFile) != "" {
		row.Samples = filepath.Base(s.Folder.Dir) + "/" + SamplesFile
	}
	for _, b := range s.Row.benchmarks() {
		if b.Plot != nil {
			row.Plots = append(row.Plots, template.URL("data:image/svg+xml;base64,"+base64.StdEncoding.EncodeToString(b.Plot)))
		}
	}
	return row
}

// problems returns a line for each reason why the section is not a plain pass.
func (v *view) problems() (lines []string) {
	for _, e := range v.Findings {
		lines = append(lines, e.Title+when(!e.Fails(), " ("+e.Label()+")"))
	}
	if len(lines) == 0 && v.Verdict != verdict.OK {
		lines = append(lines, v.Outcome)
	}
	return append(lines, v.Warnings...)
}

// addEach adds a row with the label for each text that is not empty, unless t has that row.
func (t *table) addEach(label string, texts ...string) {
	for _, text := range texts {
		row := []string{label, text}
		if text != "" && !slices.ContainsFunc(t.Rows, func(old []string) bool { return slices.Equal(old, row) }) {
			t.add(row...)
		}
	}
}

// legend explains the columns. It is empty if no store was run.
func legend(sections []Section) table {
	t := table{Title: "what was measured"}
	sections = slices.DeleteFunc(slices.Clone(sections), func(s Section) bool { return s.Row == nil })
	if len(sections) == 0 {
		return t
	}
	t.add("verdict", "one run with random faults of that group, checked with porcupine and against the lock's promises")
	t.add("acquire", "the time to get a free lock; n is the number of samples")
	t.add("reqs", "the requests for each of those grants, with its release; on Kubernetes or without a server, calls of lock.Store count as requests")
	t.add("failover", "the time from a holder's failure, at a random moment of its lease, to a waiter's grant; "+
		"n is the number of failures, each of which gives one sample")
	for _, s := range sections {
		t.addEach(s.Row.Faults, "while timing, "+s.Row.Condition)
	}
	if slices.ContainsFunc(sections, func(s Section) bool { return s.Row.Acquire.Overloaded || s.Row.Failover.Overloaded }) {
		t.add(overloadedMark, "the host was overloaded; measure again when it is idle")
	}
	return t
}

// Comparison writes the sections of a comparison as text: the story of each finding, and then the table.
// Each section has a Row, or NotRun. folder is the result of [WriteComparison].
func Comparison(w io.Writer, o TerminalOptions, folder Folder, sections ...Section) error {
	t := newTerminal(o)
	told := map[string]bool{}
	for _, s := range sections {
		v := s.view()
		if t.Verbose && s.Row != nil {
			t.section(s)
			continue
		}
		if len(v.Findings) > 0 && !told[v.Findings[0].Title] {
			told[v.Findings[0].Title] = true
			t.headline(v)
			t.finding(&v.Findings[0], true, false)
		}
	}
	c := newComparison(sections)
	t.headline(&view{Verdict: c.Verdict, Title: c.Title})
	t.comparedRows(c.Rows)
	for _, list := range c.Lists {
		t.table(list)
	}
	t.unwrapped("report: ", folder.path(ReportFile))
	t.unwrapped("repeat: ", sections[0].Repeat)
	return writeText(w, t.String()+"\n")
}

// comparedRows writes the table. Words are aligned at the left, and numbers at the right.
func (t *terminal) comparedRows(rows []comparedRow) {
	const words, gap = 3, "  "
	all := [][]string{append([]string{"store", "faults", "verdict"}, timeColumns...)}
	for _, r := range rows {
		all = append(all, append([]string{r.Store, r.Faults, r.Label}, r.Times...))
	}
	widths := make([]int, len(all[0]))
	for _, row := range all {
		for i, cell := range row {
			widths[i] = max(widths[i], humanize.Columns(cell))
		}
	}
	span := func(from, to int) (n int) {
		for _, width := range widths[from:to] {
			n += width + len(gap)
		}
		return n
	}
	t.line(fmt.Sprintf("%*s%-*s%s", span(0, words), "", span(words, words+acquireColumns), "acquire", "failover"))
	for _, row := range all {
		var cells []string
		for i, cell := range row {
			padding := strings.Repeat(" ", widths[i]-humanize.Columns(cell))
			if i < words {
				cells = append(cells, t.styled(cell, cell)+padding)
			} else {
				cells = append(cells, padding+cell)
			}
		}
		t.line(strings.TrimRight(strings.Join(cells, gap), " "))
	}
	t.blank()
}

// addSamples writes the samples of r and their plots into temp.
func (f *Folder) addSamples(temp string, r *Row) {
	f.add(temp, SamplesFile, r.writeSamples)
	for _, b := range r.benchmarks() {
		if b.Plot != nil {
			f.add(temp, b.name+".svg", func(w io.Writer) error { return writeText(w, string(b.Plot)) })
		}
	}
}

// WriteComparison is like [WriteFolder] for the sections of a comparison. The folder has the table in each format,
// and a run folder for each section that has a Row. WriteComparison sets the Folder of those sections.
func WriteComparison(dir string, sections []Section) (Folder, error) {
	f := Folder{Dir: filepath.Clean(dir)}
	filled := slices.Clone(sections)
	err := f.create(func(string) error { return ErrOtherRun }, func(temp string) error {
		for i := range filled {
			if filled[i].Row == nil {
				continue
			}
			name := filled[i].view().Backend + "-" + strings.ReplaceAll(filled[i].Row.Faults, " ", "-")
			if err := f.fillSubfolder(temp, name, &filled[i]); err != nil {
				return err
			}
		}
		f.add(temp, ReportFile, func(w io.Writer) error {
			return renderPage(w, "comparison", map[string]any{"Table": newComparison(filled), "Columns": timeColumns, "CSS": pageCSS})
		})
		f.add(temp, SummaryFile, func(w io.Writer) error { return JSON(w, nil, filled...) })
		f.add(temp, JUnitFile, func(w io.Writer) error { return JUnit(w, nil, filled...) })
		return nil
	})
	if err != nil {
		return Folder{}, err
	}
	copy(sections, filled)
	return f, nil
}
