package report

import (
	"fmt"
	"io"
	"strings"

	prettytable "github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

const (
	minWidth = 60
	maxWidth = 200
	// columnPadding is the space that go-pretty adds around a column.
	columnPadding = 2
	// A heading is not wrapped to less than minHeadingWidth, and words up to
	// maxUnbrokenWord are not split.
	minHeadingWidth = 14
	maxUnbrokenWord = 24
)

// Terminal writes r as text. Lines are at most width columns, clamped to between 60 and
// 200, except for the command line, which is never wrapped. A table that is too wide is
// split.
func Terminal(w io.Writer, r *result.Result, width int) error {
	r = sanitized(r)
	t := terminal{width: min(max(width, minWidth), maxWidth)}
	t.wrapped("", title(r))
	all := facts(r)
	label := 0
	for _, f := range all {
		label = max(label, humanize.Columns(f.Name))
	}
	label = min(label, t.width/3)
	for _, f := range all {
		name := f.Name
		head := "  " + name + strings.Repeat(" ", max(0, label-humanize.Columns(name))+2)
		if f.Name == "command" {
			t.line(head + f.Value)
			continue
		}
		t.wrapped(head, f.Value)
	}
	tabs := tables(r)
	for _, one := range tabs {
		t.line("")
		t.table(one)
	}
	t.line("")
	if len(tabs) == 0 {
		t.wrapped("", "This result has no measurements.")
	} else {
		t.wrapped("", legend)
	}
	for _, note := range notes(r) {
		t.wrapped("- ", note)
	}
	if r.Advice != "" {
		t.line("")
		t.wrapped("Advice: ", r.Advice)
	}
	if _, err := io.WriteString(w, t.b.String()); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

type terminal struct {
	width int
	b     strings.Builder
}

func (t *terminal) line(s string) { t.b.WriteString(strings.TrimRight(s, " ") + "\n") }

// wrapped writes s after head, wrapped with a hanging indent.
func (t *terminal) wrapped(head, s string) {
	left := humanize.Columns(head)
	if left > t.width/2 {
		for line := range strings.SplitSeq(humanize.Wrap(head, t.width-2), "\n") {
			t.line("  " + line)
		}
		left = 4
		head = strings.Repeat(" ", left)
	}
	for line := range strings.SplitSeq(humanize.Wrap(s, t.width-left), "\n") {
		t.line(head + line)
		head = strings.Repeat(" ", left)
	}
}

// wrapHeading wraps a heading to about width, keeping its arrow next to the last word.
func wrapHeading(s string, width int) string {
	arrow := ""
	for _, one := range []string{" ↓", " ↑"} {
		if text, ok := strings.CutSuffix(s, one); ok {
			s, arrow = text, one
		}
	}
	longest := minHeadingWidth
	for word := range strings.FieldsSeq(s) {
		longest = max(longest, humanize.Columns(word))
	}
	return humanize.Wrap(s, max(width-humanize.Columns(arrow), min(longest, maxUnbrokenWord))) + arrow
}

// cellText returns the wrapped text of a table cell.
func cellText(e entry, width int) string {
	s := humanize.Wrap(e.Text, width)
	if e.Range != "" {
		s += "\n" + e.Range
	}
	return s
}

func maxLineWidth(s string) int {
	largest := 0
	for line := range strings.SplitSeq(s, "\n") {
		largest = max(largest, humanize.Columns(line))
	}
	return largest
}

// table writes a table in as many parts as the width requires, repeating the label columns
// in each.
func (t *terminal) table(one table) {
	named := 0
	for named < len(one.Columns) && !one.Columns[named].Number {
		named++
	}
	limit, wide, fits := t.widths(one, named)
	if !fits {
		one, named = mergeLabels(one, named), 1
		limit, wide, _ = t.widths(one, named)
	}
	heading := one.Title
	for from := named; from < len(one.Columns) || from == named; {
		columns := make([]int, 0, len(one.Columns))
		room := t.width
		for i := range named {
			columns, room = append(columns, i), room-wide[i]-columnPadding
		}
		to := from
		for to < len(one.Columns) && (to == from || room >= wide[to]+columnPadding) {
			columns, room = append(columns, to), room-wide[to]-columnPadding
			to++
		}
		t.line(heading)
		t.columns(one, columns, limit, wide)
		heading = ""
		from = max(to, from+1)
	}
}

// mergeLabels joins the label columns into one, for when they do not fit.
func mergeLabels(one table, named int) table {
	m := table{Title: one.Title, Columns: append([]column{{Name: "setting"}}, one.Columns[named:]...)}
	for _, row := range one.Rows {
		var words []string
		for i, e := range row[:named] {
			if e.Text != none {
				words = append(words, one.Columns[i].Name+" "+e.Text)
			}
		}
		m.Rows = append(m.Rows, append([]entry{{Text: strings.Join(words, ", ")}}, row[named:]...))
	}
	return m
}

// widths returns the column widths and the limit at which values are wrapped. It lowers
// the limit until the label columns fit in half a line, and reports whether they do.
func (t *terminal) widths(one table, named int) (limit int, wide []int, fits bool) {
	for limit = t.width/2 - columnPadding; ; limit = limit * 3 / 4 {
		wide = make([]int, len(one.Columns))
		total := 0
		for i, c := range one.Columns {
			for _, row := range one.Rows {
				wide[i] = max(wide[i], maxLineWidth(cellText(row[i], limit)))
			}
			wide[i] = max(wide[i], maxLineWidth(wrapHeading(c.Name, wide[i])))
			if i < named {
				total += wide[i] + columnPadding
			}
		}
		fits = total <= t.width/2
		if fits || limit <= minHeadingWidth {
			return limit, wide, fits
		}
	}
}

// columns renders the given columns of a table.
func (t *terminal) columns(one table, columns []int, limit int, wide []int) {
	w := prettytable.NewWriter()
	w.SetStyle(prettytable.StyleLight)
	w.Style().Options = prettytable.Options{SeparateHeader: true}
	w.Style().Format.Header = text.FormatDefault
	var head prettytable.Row
	var configs []prettytable.ColumnConfig
	for n, i := range columns {
		c := one.Columns[i]
		head = append(head, wrapHeading(c.Name, wide[i]))
		config := prettytable.ColumnConfig{Number: n + 1, VAlignHeader: text.VAlignBottom}
		if c.Number {
			config.Align, config.AlignHeader = text.AlignRight, text.AlignRight
		}
		configs = append(configs, config)
	}
	w.AppendHeader(head)
	w.SetColumnConfigs(configs)
	for _, row := range one.Rows {
		var cells prettytable.Row
		for _, i := range columns {
			cells = append(cells, cellText(row[i], limit))
		}
		w.AppendRow(cells)
	}
	for line := range strings.SplitSeq(w.Render(), "\n") {
		t.line(line)
	}
}
