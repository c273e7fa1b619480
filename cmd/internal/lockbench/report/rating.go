package report

// This file has the table of a result that rates several locks against the first.

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// rated reports whether r compares locks round by round. Older results of peers have only the ratios of medians.
func rated(r *result.Result) bool { return r.Kind == result.Peers && r.Confidence > 0 }

// subjectsOf names what r has measured, and explains any letters in its table.
func subjectsOf(r *result.Result) string {
	return cmp.Or(strings.Join(newTable(r).letters, ", "), r.Subject)
}

// letterSubjects calls the subjects A, B and so on, if their names would make the table too wide.
func (t *table) letterSubjects() {
	narrow := table{Columns: slices.Clone(t.Columns)}
	for _, r := range t.Rows {
		narrow.Rows = append(narrow.Rows, row{Cells: slices.Clone(r.Cells)})
	}
	narrow.narrow()
	at := slices.IndexFunc(t.Columns, func(c column) bool { return c.Name == result.SubjectLabel })
	if at < 0 || !slices.ContainsFunc(narrow.lines(), tooWide) {
		return
	}
	var letters map[string]string
	letters, t.letters = lettersOf(t.cells)
	for _, r := range t.Rows {
		r.Cells[at] = cmp.Or(letters[r.Cells[at]], r.Cells[at])
	}
}

// lettersOf returns a letter for the name of each subject, as far as the alphabet goes, and a line that explains each.
func lettersOf(cells []result.Cell) (letters map[string]string, key []string) {
	const alphabet = 26
	letters = map[string]string{}
	for _, c := range cells {
		if name := c.Label(result.SubjectLabel); letters[name] == "" && len(letters) < alphabet {
			letters[name] = string(rune('A' + len(key)))
			key = append(key, letters[name]+" = "+name)
		}
	}
	return letters, key
}

func (t *table) addRatingColumns(r *result.Result) {
	change := func(text func(result.Change) string) func(result.Cell) string {
		return func(c result.Cell) string {
			if m, _ := c.Metric(result.MedianName); m.Change.Ratio > 0 {
				return text(m.Change)
			}
			return ""
		}
	}
	legend := "the median of " + humanize.Counted(r.Rounds, "round") + ", against the first subject; p50 pools them"
	confidence := fmt.Sprintf("of the change, with %s%% confidence", humanize.Number(math.Floor(r.Confidence*1000+1e-6)/10))
	t.add(column{Name: "p50", Number: true}, metric(result.MedianName))
	t.add(column{Name: "change", Number: true, legend: legend}, change(result.Change.String))
	t.add(column{Name: "interval", Number: true, legend: confidence}, change(result.Change.Interval))
	t.add(column{Name: "sent", Number: true, Optional: true, legend: "the requests of one acquire of a free lock"}, metric(result.RequestsName))
	t.addCostColumns()
	t.add(column{}, func(c result.Cell) string {
		// A count can be worse on an overloaded host, too.
		c.Overloaded = c.Overloaded && c.Remark != result.Worse
		short := map[string]string{result.Alike: "alike", result.Noisy: "too noisy", result.NotCompared: "unknown"}
		return cmp.Or(short[remark(c)], remark(c))
	})
	t.letterSubjects()
}

func (t *table) addCostColumns() {
	t.add(column{Name: "trips", Number: true, legend: "round trips, one after another, until a free lock is granted"},
		metric(result.RoundTripsName))
	t.add(column{Name: "reqs", Number: true, legend: "all clients' requests per grant, with polls, renewals and releases"},
		metric(result.RequestsPerGrantName))
}
