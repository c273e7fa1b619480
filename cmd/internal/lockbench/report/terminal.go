package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// The size of a screen. Two more lines are left for the path of the page.
const (
	screenWidth  = 80
	screenHeight = 28
	minRows      = 4
)

// Terminal writes r as text: the answer, a table, and the notes. Unless verbose is set, that fits one screen of
// 80 columns, and says what it leaves out.
func Terminal(w io.Writer, r *result.Result, verbose bool) error {
	r = sanitized(r)
	t := newTable(r)
	headline, conditions := r.Headline()
	head := slices.Concat(paragraph(headline), paragraph(r.Settings...), paragraph(conditions, setup(r)))
	tail := r.Notes
	if verbose {
		tail = append(tail, otherMetrics(r)...)
	}
	var dropped []string // the names of columns
	render := func(cut bool) []string {
		lines := slices.Concat(head, t.lines())
		for _, note := range slices.Concat(t.Legend, tail) {
			lines = append(lines, wrap(note)...)
		}
		if r.Unknown() && !r.Failed {
			lines = append(lines, "Some figures are missing or uncertain, so the exit code is 2.")
		}
		if verbose {
			for _, f := range facts(r) {
				lines = append(lines, f.Name+": "+f.Value) // not wrapped, so that the command can be copied
			}
		}
		if cut {
			lines = append(lines, "This is not all: see the report, or use --verbose.")
		} else if len(dropped) > 0 {
			lines = append(lines, wrap("Columns that do not fit: "+strings.Join(dropped, ", ")+". See the report, or use --verbose.")...)
		}
		for len(lines) > 0 && lines[len(lines)-1] == "" {
			lines = lines[:len(lines)-1]
		}
		return lines
	}
	if !verbose {
		dropped = t.narrow()
	}
	lines := render(false)
	for !verbose && len(lines) > screenHeight {
		switch {
		case len(t.Legend) > 0:
			t.Legend = nil
		case len(t.Rows) > minRows:
			t.dropRow()
		case len(tail) > 0:
			tail = tail[:len(tail)-1]
		default:
			head = head[:len(head)-1]
		}
		lines = render(true)
	}
	if _, err := io.WriteString(w, strings.Join(lines, "\n")+"\n"); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

// otherMetrics returns a line for each metric of the cells that have no figures in the table.
func otherMetrics(r *result.Result) (lines []string) {
	for _, c := range r.Cells {
		for _, m := range c.Metrics {
			if r.Kind != result.Tune && len(c.Distributions) == 0 {
				lines = append(lines, humanize.Line(c.Name+": "+m.Name+" "+quantity(m.Value, m.Unit)))
			}
		}
	}
	return lines
}

func tooWide(line string) bool { return humanize.Columns(line) > screenWidth }

func wrap(s string) []string { return strings.Split(humanize.Wrap(s, screenWidth), "\n") }

// paragraph wraps each text that is not empty, and puts an empty line after the last.
func paragraph(texts ...string) (lines []string) {
	for _, s := range texts {
		if s != "" {
			lines = append(lines, wrap(s)...)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append(lines, "")
}

// lines returns the table as text, followed by an empty line.
func (t table) lines() []string {
	if len(t.Rows) == 0 || len(t.Columns) == 0 {
		return nil
	}
	rows := [][]string{nil}
	var numbers []int
	for i, c := range t.Columns {
		rows[0] = append(rows[0], c.Name)
		if c.Number {
			numbers = append(numbers, i)
		}
	}
	for _, r := range t.Rows {
		rows = append(rows, r.Cells)
	}
	return append(humanize.Table(rows, numbers...), "")
}

// narrow removes optional columns, from the last, until the table fits the screen. It returns their names.
func (t *table) narrow() (dropped []string) {
	for i := len(t.Columns) - 1; i >= 0 && slices.ContainsFunc(t.lines(), tooWide); i-- {
		c := t.Columns[i]
		if !c.Optional {
			continue
		}
		t.Columns = slices.Delete(t.Columns, i, i+1)
		t.Legend = slices.DeleteFunc(t.Legend, func(s string) bool { return strings.HasPrefix(s, c.Name+":") })
		for j := range t.Rows {
			t.Rows[j].Cells = slices.Delete(t.Rows[j].Cells, i, i+1)
		}
		dropped = slices.Insert(dropped, 0, c.Name)
	}
	return dropped
}

// dropRow removes the last row that is not marked, or else the last.
func (t *table) dropRow() {
	i := len(t.Rows) - 1
	for j, r := range t.Rows {
		if !r.Advised && !r.Broken {
			i = j
		}
	}
	t.Rows = slices.Delete(t.Rows, i, i+1)
}
