// Package table prints the plain tables of the commands, using go-pretty.
package table

import (
	"io"
	"strings"

	pretty "github.com/jedib0t/go-pretty/v6/table"

	"github.com/lockproof/lockproof/internal/humanize"
)

const (
	width = 80 // of a table with a wrapped column
	gap   = 2  // between columns
)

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
	out := pretty.NewWriter()
	out.Style().Options = pretty.OptionsNoBordersAndSeparators
	out.Style().Box.PaddingLeft, out.Style().Box.PaddingRight = "", strings.Repeat(" ", gap)
	room := t.wrapWidth()
	for _, cells := range t.rows {
		row := make(pretty.Row, len(cells))
		for i, cell := range cells {
			if i == t.wrapped {
				cell = humanize.Wrap(cell, room)
			}
			row[i] = cell
		}
		out.AppendRow(row)
	}
	var b strings.Builder
	for line := range strings.SplitSeq(out.Render(), "\n") {
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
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
		room -= widest + gap
	}
	return room
}
