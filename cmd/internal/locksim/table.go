package locksim

import (
	"slices"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/humanize"
)

// A table has rows of equal length, of which the first is the header.
type table [][]string

// add appends a row. The cells may be untrusted: control characters are not printed.
func (t *table) add(cells ...string) {
	for i, cell := range cells {
		cells[i] = humanize.Line(cell)
	}
	*t = append(*t, cells)
}

// format returns the table as text. It wraps one column, counted from 0, to fit in cli.Width.
func (t *table) format(wrapped int) string {
	room := cli.Width
	for i := range (*t)[0] {
		widest := 0
		for _, row := range *t {
			widest = max(widest, humanize.Columns(row[i]))
		}
		if i != wrapped {
			room -= widest + len(humanize.Gap)
		}
	}
	var rows [][]string
	for _, row := range *t {
		row = slices.Clone(row)
		for line := range strings.SplitSeq(humanize.Wrap(row[wrapped], room), "\n") {
			row[wrapped] = line
			rows, row = append(rows, row), make([]string, len(row))
		}
	}
	return strings.Join(humanize.Table(rows), "\n") + "\n"
}
