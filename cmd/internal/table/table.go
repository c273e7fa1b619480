// Package table prints the plain tables of the commands.
package table

import (
	"io"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
)

// width is that of a table with a wrapped column.
const width = 80

// Table is a table without borders.
type Table struct {
	rows    [][]string // the first is the header
	wrapped int        // -1 for none
}

// New returns a table with the given column headings.
func New(header ...string) *Table { return &Table{rows: [][]string{header}, wrapped: -1} }

// Wrap wraps a column, counted from 0, so that the table fits in 80 columns. It returns t.
func (t *Table) Wrap(column int) *Table {
	t.wrapped = column
	return t
}

// Add appends a row with one cell per column. The cells may be untrusted: control
// characters are not printed.
func (t *Table) Add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = humanize.Line(cell)
	}
	t.rows = append(t.rows, row)
}

// Print writes the table to w.
func (t *Table) Print(w io.Writer) error {
	var rows [][]string
	room := t.wrapWidth()
	for _, row := range t.rows {
		if t.wrapped < 0 {
			rows = append(rows, row)
			continue
		}
		row = slices.Clone(row)
		for line := range strings.SplitSeq(humanize.Wrap(row[t.wrapped], room), "\n") {
			row[t.wrapped] = line
			rows, row = append(rows, row), make([]string, len(row))
		}
	}
	_, err := io.WriteString(w, strings.Join(humanize.Table(rows), "\n")+"\n")
	return err
}

// wrapWidth returns the width that the other columns leave for the wrapped one.
func (t *Table) wrapWidth() int {
	room := width
	for i := range t.rows[0] {
		if i == t.wrapped {
			continue
		}
		widest := 0
		for _, row := range t.rows {
			widest = max(widest, humanize.Columns(row[i]))
		}
		room -= widest + len(humanize.Gap)
	}
	return room
}
