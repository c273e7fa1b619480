package report

import (
	"html/template"
	"io"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// notPromised is what a cell says of a class in which a lock promises nothing.
const notPromised = "not promised"

// matrixPage is what the template shows.
type matrixPage struct {
	Facts  []fact
	Key    []matrixWords
	Tables []matrixTable
	Locks  []matrixSection
	CSS    template.CSS
}

// matrixWords are the words of a cell.
type matrixWords struct {
	Class, Verdict, Link string
	Notes                []string
}

type matrixTable struct {
	Title, About string
	// Corner heads the first column.
	Corner string
	Faults []string
	Rows   []matrixRow
}

// matrixRow has either Cells or Silent: nothing is promised under any faults.
type matrixRow struct {
	Name, Link string
	Cells      []matrixWords
	Silent     bool
}

// matrixSection is what the page says of one lock.
type matrixSection struct {
	ID, Name, Summary, Source string
	Broken                    []matrixFailure
	Properties                matrixTable
}

type matrixFailure struct{ Faults, Property, Seeds, Small, Link, Command string }

// HTML writes the matrix as a page that needs nothing but the scenarios in MatrixFolder beside it, and no script.
func (m *Matrix) HTML(w io.Writer) error {
	p := matrixPage{
		Facts: []fact{
			{"locks", strconv.Itoa(len(m.Locks))}, {"choices of faults", strconv.Itoa(len(m.Faults))},
			{"seeds in each cell", humanize.Count(int64(m.Seeds))}, {"first seed", strconv.FormatUint(m.FirstSeed, 10)},
		},
		Key: []matrixWords{
			{Class: "violation", Verdict: "violation", Notes: []string{"A promise was broken in so many seeds, or only by a known race. The link is the smallest scenario found that still breaks it."}},
			{Class: "ok", Verdict: "ok", Notes: []string{"No seed broke a promise. Checks are its chances to fail, takeovers are grants without a release before. " + matrixWorkload}},
			{Class: "na", Verdict: "masked", Notes: []string{maskedMeans}},
			{Class: "unknown", Verdict: "unknown", Notes: []string{"A checker gave up, or what matters did not happen."}},
			{Class: "na", Verdict: notPromised, Notes: []string{"The lock does not claim it."}},
		},
	}
	for _, part := range m.parts() {
		p.Tables = append(p.Tables, m.pageTable(part))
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

func (m *Matrix) pageTable(p matrixPart) matrixTable {
	columns := m.columns(p)
	t := matrixTable{Title: p.title, About: p.about, Corner: "lock"}
	for _, i := range columns {
		t.Faults = append(t.Faults, m.Faults[i].title())
	}
	for _, l := range m.Locks {
		row := matrixRow{Name: l.Name, Link: "#" + l.Name, Silent: !l.promises(p, columns)}
		for _, i := range columns {
			row.Cells = append(row.Cells, m.words(&l.Cells[i], l.Cells[i].of(p)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// words returns what a cell says of one of its properties.
func (m *Matrix) words(c *MatrixCell, p MatrixProperty) matrixWords {
	shown := matrixWords{Class: statusClass(p.Verdict), Verdict: p.word()}
	switch p.Verdict {
	case lin.Violation:
		shown.Notes = []string{humanize.Count(int64(p.Failed)) + " of " + humanize.Counted(m.Seeds, "seed")}
		if p.Race != "" {
			shown.Notes = []string{p.failures()}
		}
		if p.Masked {
			shown.Class = "na"
		}
		if p.Small != nil {
			shown.Link = p.Small.File
		}
	case lin.OK:
		shown.Notes = []string{humanize.Counted(p.Checked, "check")}
		if c.Coverage != nil {
			shown.Notes = append(shown.Notes, humanize.Counted(c.Coverage.Takeovers, "takeover"))
		}
	case lin.Unknown:
		shown.Notes = []string{named(c.Vacuous, "a checker gave up")}
	}
	return shown
}

// section lists what a lock broke, and has a table of each property that it promises.
func (m *Matrix) section(l *MatrixLock) matrixSection {
	s := matrixSection{ID: l.Name, Name: l.Name, Summary: l.Summary, Source: l.origin(), Properties: matrixTable{Title: "Each property of " + l.Name, Corner: "property"}}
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
			f := matrixFailure{Faults: m.Faults[i].title(), Property: p.Name, Seeds: m.words(&c, p).Notes[0], Command: p.Replay}
			if p.Small != nil {
				f.Small, f.Link, f.Command = p.Small.words(), p.Small.File, p.Small.Replay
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
			cell := m.words(&c, p)
			if p.Verdict == lin.OK {
				cell.Notes = cell.Notes[:1] // the rest is the same for each property
			}
			row.Cells = append(row.Cells, cell)
		}
		s.Properties.Rows = append(s.Properties.Rows, row)
	}
	return s
}
