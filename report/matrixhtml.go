package report

import (
	"cmp"
	"html/template"
	"io"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// notPromised is the cell text for a class in which a lock promises nothing.
const notPromised = "not promised"

// matrixPage is the data of matrix.html.tmpl.
type matrixPage struct {
	Facts  []fact
	Key    []matrixCellText
	Tables []matrixTable
	Locks  []matrixSection
	CSS    template.CSS
}

// matrixCellText is the content of a table cell.
type matrixCellText struct {
	Class, Verdict, Link string
	Notes                []string
}

type matrixTable struct {
	Title, About string
	// Corner is the heading of the first column.
	Corner string
	Faults []string
	Rows   []matrixRow
}

// matrixRow is a table row. If NotPromised is set, its Cells are not shown.
type matrixRow struct {
	Name, Link  string
	Cells       []matrixCellText
	NotPromised bool
}

// matrixSection holds the details of one lock.
type matrixSection struct {
	ID, Name, Summary, Source string
	Broken                    []matrixFailure
	Properties                matrixTable
}

type matrixFailure struct{ Faults, Property, Seeds, Small, Link, Command string }

// HTML writes the matrix as a static page. Its only links are to the scenarios in MatrixFolder.
func (m *Matrix) HTML(w io.Writer) error {
	p := matrixPage{
		Facts: []fact{
			{"locks", strconv.Itoa(len(m.Locks))}, {"fault sets", strconv.Itoa(len(m.Faults))},
			{"seeds per cell", humanize.Count(int64(m.Seeds))}, {"first seed", strconv.FormatUint(m.FirstSeed, 10)},
		},
		Key: []matrixCellText{
			{Class: "violation", Verdict: "violation", Notes: []string{"A promise was broken in this many seeds, or only by a known race. The link is the smallest failing scenario found."}},
			{Class: "ok", Verdict: "ok", Notes: []string{"No seed broke a promise. A check is a chance to fail; a takeover is a grant without a preceding release. " + matrixWorkload}},
			{Class: "na", Verdict: "masked", Notes: []string{maskedText}},
			{Class: "unknown", Verdict: "unknown", Notes: []string{"A checker gave up, or the runs had too little coverage."}},
			{Class: "na", Verdict: notPromised, Notes: []string{"The lock does not claim it."}},
		},
	}
	for _, spec := range m.tables() {
		p.Tables = append(p.Tables, m.pageTable(spec))
	}
	for i := range m.Locks {
		p.Locks = append(p.Locks, m.section(&m.Locks[i]))
	}
	var err error
	if p.CSS, err = styles("report.css", "matrix.css"); err != nil {
		return err
	}
	return execute(w, "matrix.html.tmpl", p)
}

func (m *Matrix) pageTable(p tableSpec) matrixTable {
	columns := m.columns(p)
	t := matrixTable{Title: p.title, About: p.about, Corner: "lock"}
	for _, i := range columns {
		t.Faults = append(t.Faults, m.Faults[i].title())
	}
	for _, l := range m.Locks {
		row := matrixRow{Name: l.Name, Link: "#" + l.Name, NotPromised: !l.promises(p, columns)}
		for _, i := range columns {
			row.Cells = append(row.Cells, m.cellText(&l.Cells[i], l.Cells[i].worst(p)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// cellText returns the text for one property of a cell.
func (m *Matrix) cellText(c *MatrixCell, p MatrixProperty) matrixCellText {
	shown := matrixCellText{Class: statusClass(p.Verdict), Verdict: p.label()}
	switch p.Verdict {
	case lin.Violation:
		shown.Notes = []string{humanize.Count(int64(p.Failed)) + " of " + humanize.Counted(m.Seeds, "seed")}
		if p.Race != "" {
			shown.Notes = []string{p.failures()}
		}
		if p.Masked {
			shown.Class = "na"
		}
		if p.Shrunk != nil {
			shown.Link = p.Shrunk.File
		}
	case lin.OK:
		shown.Notes = []string{humanize.Counted(p.Checked, "check")}
		if c.Coverage != nil {
			shown.Notes = append(shown.Notes, humanize.Counted(c.Coverage.Takeovers, "takeover"))
		}
	case lin.Unknown:
		shown.Notes = []string{cmp.Or(c.Vacuous, "a checker gave up")}
	}
	return shown
}

// section returns a lock's violations and a table of all its promised properties.
func (m *Matrix) section(l *MatrixLock) matrixSection {
	s := matrixSection{ID: l.Name, Name: l.Name, Summary: l.Summary, Source: l.origin(), Properties: matrixTable{Title: "All properties of " + l.Name, Corner: "property"}}
	var names []string
	for i, c := range l.Cells {
		s.Properties.Faults = append(s.Properties.Faults, m.Faults[i].title())
		for _, p := range c.Properties {
			if !slices.Contains(names, p.Name) {
				names = append(names, p.Name)
			}
			if p.Verdict != lin.Violation || p.Masked {
				continue
			}
			f := matrixFailure{Faults: m.Faults[i].title(), Property: p.Name, Seeds: m.cellText(&c, p).Notes[0], Command: p.Replay}
			if p.Shrunk != nil {
				f.Small, f.Link, f.Command = p.Shrunk.describe(), p.Shrunk.File, p.Shrunk.Replay
			}
			s.Broken = append(s.Broken, f)
		}
	}
	for _, name := range names {
		row := matrixRow{Name: name}
		for _, c := range l.Cells {
			p := MatrixProperty{Verdict: lin.NotApplicable}
			if i := slices.IndexFunc(c.Properties, func(p MatrixProperty) bool { return p.Name == name }); i >= 0 {
				p = c.Properties[i]
			}
			cell := m.cellText(&c, p)
			if p.Verdict == lin.OK {
				cell.Notes = cell.Notes[:1] // the rest is the same for each property
			}
			row.Cells = append(row.Cells, cell)
		}
		s.Properties.Rows = append(s.Properties.Rows, row)
	}
	return s
}
