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

// maxSubjectWidth is the room for a subject in a row that has all of its figures.
const maxSubjectWidth = 16

// lettered returns the subjects of r in order, if their names are so long that the table calls them A, B and so on.
func lettered(r *result.Result) (names []string) {
	for _, c := range r.Cells {
		if name := c.Label(result.SubjectLabel); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	long := func(name string) bool { return humanize.Columns(name) > maxSubjectWidth }
	if !rated(r) || len(names) > 'Z'-'A' || !slices.ContainsFunc(names, long) {
		return nil
	}
	return names
}

func letter(i int) string { return string(rune('A' + i)) }

// subjectsOf names what r has measured, and explains the letters in its table.
func subjectsOf(r *result.Result) string {
	names := lettered(r)
	for i, name := range names {
		names[i] = letter(i) + " = " + name
	}
	return cmp.Or(strings.Join(names, ", "), r.Subject)
}

func (t *table) addRatingColumns(r *result.Result) {
	at := slices.IndexFunc(t.Columns, func(c column) bool { return c.Name == result.SubjectLabel })
	if names := lettered(r); names != nil && at >= 0 {
		for i, c := range t.cells {
			t.Rows[i].Cells[at] = letter(slices.Index(names, c.Label(result.SubjectLabel)))
		}
	}
	change := func(text func(result.Change) string) func(result.Cell) string {
		return func(c result.Cell) string {
			if m, _ := c.Metric(result.MedianName); m.Change.Ratio > 0 {
				return text(m.Change)
			}
			return ""
		}
	}
	legend := fmt.Sprintf("of p50 from the first subject's, in %s, with a %s%% interval",
		humanize.Counted(r.Rounds, "round"), humanize.Number(math.Floor(r.Confidence*1000+1e-6)/10))
	t.add(column{Name: "p50", Number: true}, metric(result.MedianName))
	t.add(column{Name: "change", Number: true, legend: legend}, change(result.Change.String))
	t.add(column{Name: "interval", Number: true}, change(result.Change.Interval))
	t.add(column{Name: "sent", Number: true, Optional: true, legend: "the requests of one acquire of a free lock"}, metric(result.RequestsName))
	t.addCostColumns()
	t.add(column{}, func(c result.Cell) string {
		// A count can be worse on an overloaded host, too.
		c.Overloaded = c.Overloaded && c.Remark != result.Worse
		short := map[string]string{result.Alike: "alike", result.Noisy: "too noisy", result.NotCompared: "unknown"}
		return cmp.Or(short[remark(c)], remark(c))
	})
}

func (t *table) addCostColumns() {
	t.add(column{Name: "trips", Number: true, legend: "round trips, one after another, until a free lock is granted"},
		metric(result.RoundTripsName))
	t.add(column{Name: "reqs", Number: true, legend: "all clients' requests per grant, with polls, renewals and releases"},
		metric(result.RequestsPerGrantName))
}
