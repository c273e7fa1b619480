//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// columns are the headings under each binary.
var columns = []string{"story", "exit", "CPU", "load"}

// tables returns a Markdown table of the cases for each number of busy loops that has results.
func tables(cases []benchCase, results []result) string {
	var loops []int
	for _, r := range results {
		loops = append(loops, r.Busy)
	}
	slices.Sort(loops)
	var b strings.Builder
	for _, busy := range slices.Compact(loops) {
		title := "Idle"
		if busy > 0 {
			title = "Beside " + humanize.Counted(busy, "busy loop")
		}
		fmt.Fprintf(&b, "## %s\n\n%s\n", title, newTable(cases, results, busy))
	}
	return b.String()
}

// A table has the results for one number of busy loops.
type table struct {
	busy    int
	labels  []string // of the binaries, in the order of their first results
	cases   []string // the names of those that have a result
	results []result
}

func newTable(cases []benchCase, results []result, busy int) table {
	t := table{busy: busy, results: results}
	for _, r := range results {
		if r.Busy == busy && !slices.Contains(t.labels, r.Label) {
			t.labels = append(t.labels, r.Label)
		}
	}
	for _, c := range cases {
		if slices.ContainsFunc(results, func(r result) bool { return r.Busy == busy && r.Case == c.Name }) {
			t.cases = append(t.cases, c.Name)
		}
	}
	return t
}

// String returns the rows of the bugs, their medians, and the rows of the correct variants.
func (t table) String() string {
	header := []string{"case"}
	for _, label := range t.labels {
		header = append(header, label+": "+columns[0])
		header = append(header, columns[1:]...)
	}
	text := line(header) + "| --- |" + strings.Repeat(" ---: |", len(header)-1) + "\n"

	bugs := slices.DeleteFunc(slices.Clone(t.cases), func(name string) bool { return groupOf(name) == correctGroup })
	var groups []string
	for _, name := range bugs {
		text += t.row(name, []string{name}, cells)
		groups = append(groups, groupOf(name))
	}
	for _, group := range slices.Compact(groups) {
		text += t.row("**median of "+group+"**", t.inGroup(group), medians)
	}
	text += t.row("**median of all bugs**", bugs, medians)
	text += t.row("**bugs found**", bugs, counts)
	for _, name := range t.inGroup(correctGroup) {
		text += t.row(name, []string{name}, cells)
	}
	return text
}

func (t table) inGroup(group string) []string {
	return slices.DeleteFunc(slices.Clone(t.cases), func(name string) bool { return groupOf(name) != group })
}

// row returns a row in which format describes each binary's results for the named cases. A binary without any has
// empty cells. Without names, there is no row.
func (t table) row(title string, names []string, format func([]result) []string) string {
	if len(names) == 0 {
		return ""
	}
	row := []string{title}
	for _, label := range t.labels {
		var results []result
		for _, name := range names {
			if r, found := find(t.results, key{label, t.busy, name}); found {
				results = append(results, r)
			}
		}
		if len(results) == 0 {
			row = append(row, make([]string, len(columns))...)
		} else {
			row = append(row, format(results)...)
		}
	}
	return line(row)
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// cells formats a single result.
func cells(results []result) []string {
	r := results[0]
	return []string{seconds(r.story()), r.exitCell(), seconds(r.CPU), fmt.Sprintf("%.1f", r.Load)}
}

// exitCell returns the time until locksim exited, with the reason if that was not as expected.
func (r result) exitCell() string {
	switch {
	case r.endedAtStory():
		return ""
	case r.reachedLimit():
		return fmt.Sprintf("none in %.0f", r.Limit.Seconds())
	case !r.asExpected():
		return fmt.Sprintf("%s, status %d", seconds(r.Exit), r.Status)
	}
	return seconds(r.Exit)
}

// medians formats the median of each column. A run that did not reach its goal, which is the story or the
// confirmation of its bug, counts as the longest, also by its CPU time.
func medians(results []result) []string {
	var stories, exits, cpus []time.Duration
	var loads []float64
	for _, r := range results {
		if !r.asExpected() && !r.endedAtStory() {
			r.Exit = never
			r.CPU = never
		}
		stories = append(stories, r.story())
		exits = append(exits, r.Exit)
		cpus = append(cpus, r.CPU)
		loads = append(loads, r.Load)
	}
	return []string{seconds(median(stories)), unlessAtStory(results, seconds(median(exits))), seconds(median(cpus)), fmt.Sprintf("%.1f", median(loads))}
}

// median returns the middle value. Of two it returns the greater, because there is no mean of a time and never.
func median[T time.Duration | float64](values []T) T {
	slices.Sort(values)
	return values[len(values)/2]
}

// counts formats how many of the runs printed a story, and how many confirmed their bug.
func counts(results []result) []string {
	var told, confirmed int
	for _, r := range results {
		if r.story() != never {
			told++
		}
		if r.asExpected() {
			confirmed++
		}
	}
	of := func(n int) string { return fmt.Sprintf("%d of %d", n, len(results)) }
	return []string{of(told), unlessAtStory(results, of(confirmed)), "", ""}
}

// unlessAtStory returns the given cell of the column "exit", or "" if one of the runs was not left to exit.
func unlessAtStory(results []result, cell string) string {
	if slices.ContainsFunc(results, result.endedAtStory) {
		return ""
	}
	return cell
}

func seconds(d time.Duration) string {
	if d == never {
		return "none"
	}
	return fmt.Sprintf("%.1f", d.Seconds())
}
