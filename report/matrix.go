package report

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/harness"
	lin "github.com/lockproof/lockproof/linearizability"
)

// MatrixSchema names the format of a Matrix in JSON.
const MatrixSchema = "lockproof.matrix/v1"

// Matrix shows which lock broke which promise under which faults.
type Matrix struct {
	Schema string `json:"schema"`
	// FirstSeed and Seeds are those of each cell.
	FirstSeed uint64         `json:"first_seed"`
	Seeds     int            `json:"seeds"`
	Faults    []MatrixFaults `json:"faults"`
	Locks     []MatrixLock   `json:"locks"`
}

// MatrixFaults is a column.
type MatrixFaults struct {
	Faults string `json:"faults"`
	// Beyond: no lock promises to survive these faults.
	Beyond bool `json:"beyond,omitempty"`
}

// MatrixLock is a row. It has a cell for each column.
type MatrixLock struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Source  string `json:"source"`
	// Documented is as in subjects.Subject.
	Documented string       `json:"documented,omitempty"`
	Cells      []MatrixCell `json:"cells"`
}

// MatrixCell is the result of one lock under some kinds of faults.
type MatrixCell struct {
	// Vacuous says why an ok proves nothing, or is "".
	Vacuous string `json:"vacuous,omitempty"`
	// Coverage counts what happened in all seeds.
	Coverage   *lin.Coverage    `json:"coverage,omitempty"`
	Properties []MatrixProperty `json:"properties"`
}

// MatrixProperty is the result for one property; one that the lock does not promise is left out.
type MatrixProperty struct {
	Name    string     `json:"name"`
	Class   lin.Class  `json:"class"`
	Verdict lin.Status `json:"verdict"`
	// Checked is how often it had the chance to fail, in all seeds. If it never had, the verdict is n/a.
	Checked int `json:"checked,omitempty"`
	// Race and Masked are as in harness.MatrixFailure.
	Race   string `json:"known_race,omitempty"`
	Masked bool   `json:"masked,omitempty"`
	// Failed is the number of seeds that violated it. The others are about the first of them.
	Failed    int    `json:"failed,omitempty"`
	FirstSeed uint64 `json:"first_failed_seed,omitempty"`
	Detail    string `json:"detail,omitempty"`
	Replay    string `json:"replay,omitempty"`
	// Small is the smallest scenario that was found to violate it.
	Small *MatrixScenario `json:"small,omitempty"`
}

// NewMatrix arranges the results of harness.Matrix. dir is the directory of its documents, for the commands in
// them.
func NewMatrix(first uint64, dir string, sweeps []harness.MatrixSweep) *Matrix {
	m := &Matrix{Schema: MatrixSchema, FirstSeed: first}
	for _, s := range sweeps {
		m.Seeds = s.Seeds
		if column := (MatrixFaults{s.Faults, s.Beyond}); !slices.Contains(m.Faults, column) {
			m.Faults = append(m.Faults, column)
		}
		if n := len(m.Locks); n == 0 || m.Locks[n-1].Name != s.Subject.Name {
			m.Locks = append(m.Locks, MatrixLock{Name: s.Subject.Name, Summary: s.Subject.Summary, Source: s.Subject.Source, Documented: s.Subject.Documented})
		}
		l := &m.Locks[len(m.Locks)-1]
		l.Cells = append(l.Cells, matrixCell(s, dir))
	}
	return m
}

func matrixCell(s harness.MatrixSweep, dir string) MatrixCell {
	cell := MatrixCell{Vacuous: s.Vacuous, Coverage: &s.Coverage}
	for _, p := range s.Properties {
		if p.Informational || !p.Promised() {
			continue
		}
		shown := MatrixProperty{Name: p.Name, Class: p.Class, Verdict: p.Verdict, Checked: p.Checked}
		if s.Vacuous != "" && p.Verdict == lin.OK {
			shown.Verdict = lin.Unknown
		}
		for _, b := range s.Broken {
			if b.Name != p.Name {
				continue
			}
			shown.Verdict, shown.Race, shown.Masked = lin.Violation, b.Race, b.Masked
			shown.Failed, shown.FirstSeed, shown.Detail, shown.Replay = b.Seeds, b.First, b.Detail, ReplayLine(b.Scenario)
			if b.Small != nil {
				shown.Small = newMatrixScenario(s, b.Name, *b.Small, dir)
			}
		}
		cell.Properties = append(cell.Properties, shown)
	}
	return cell
}

// Verdict returns the worst verdict of a lock in a class, or in all classes if it is "", under
// faults that locks promise to survive.
func (m *Matrix) Verdict(lock string, class lin.Class) lin.Status {
	worst := lin.NotApplicable
	for _, l := range m.Locks {
		for i, c := range l.Cells {
			if l.Name == lock && !m.Faults[i].Beyond {
				worst = lin.Worst(worst, c.of(matrixPart{class: class}).Verdict)
			}
		}
	}
	return worst
}

// BrokenBy returns the faults, among those that locks promise to survive, under which a lock broke
// a promise of the class, unless that is masked.
func (m *Matrix) BrokenBy(lock string, class lin.Class) []string {
	var faults []string
	for _, l := range m.Locks {
		for i, c := range l.Cells {
			if p := c.of(matrixPart{class: class}); l.Name == lock && p.Verdict == lin.Violation && !p.Masked && !m.Faults[i].Beyond {
				faults = append(faults, m.Faults[i].Faults)
			}
		}
	}
	return faults
}

// of returns the worst property of a table. Of violated ones, it prefers those that are not masked, and
// then that which most seeds violated. Checked is the sum. The verdict is n/a if nothing was checked.
func (c *MatrixCell) of(part matrixPart) MatrixProperty {
	worst, checked := MatrixProperty{Verdict: lin.NotApplicable}, 0
	for _, p := range c.Properties {
		if part.class != "" && p.Class != part.class || part.only != "" && p.Name != part.only || p.Name == part.except {
			continue
		}
		checked += p.Checked
		switch {
		case p.Verdict != worst.Verdict:
			if lin.Worst(worst.Verdict, p.Verdict) == p.Verdict {
				worst = p
			}
		case worst.Name == "", worst.Masked && !p.Masked, worst.Masked == p.Masked && p.Failed > worst.Failed:
			worst = p
		}
	}
	worst.Checked = checked
	return worst
}

// word is the verdict as a cell shows it.
func (p MatrixProperty) word() string {
	switch {
	case p.Name == "":
		return notPromised
	case p.Verdict == lin.NotApplicable:
		return "not checked"
	case p.Masked:
		return "masked"
	}
	return p.Verdict.String()
}

// failures says what a violation rests on.
func (p MatrixProperty) failures() string {
	if p.Race != "" {
		return "known race"
	}
	return strconv.Itoa(p.Failed)
}

// origin says where a lock comes from and what its documentation promises.
func (l *MatrixLock) origin() string {
	if l.Documented == "" {
		return l.Source
	}
	return l.Source + ". Documentation of " + l.Documented
}

// What both documents say of the workload, and of masked cells.
const (
	matrixWorkload = "In every column, holds last up to three leases and some holders exit without a release, so that locks are taken over."
	maskedMeans    = "The lock breaks this promise without faults too, and no failure could be attributed to these faults."
)

// matrixPart is a table of the documents: the worst property of a class, for each lock and column.
type matrixPart struct {
	class        lin.Class
	title, about string
	// beyond: its columns are the faults that no lock promises to survive.
	beyond bool
	// only and except, if set, name the one property that it shows, or leaves out.
	only, except string
}

// parts returns the tables of the documents.
func (m *Matrix) parts() []matrixPart {
	parts := []matrixPart{
		{only: lin.MutualExclusion, title: "Mutual exclusion", about: "Two clients never believe at the same time that they hold the lock. " +
			"The rows -alone ask this of libraries whose documentation does not promise it."},
		{class: lin.Safety, except: lin.MutualExclusion, title: "Other safety promises", about: "A lease is not ended early, tokens increase, and data is kept."},
		{class: lin.Notice, title: "Notice", about: "What a holder is told about its lease is true and in time."},
		{class: lin.Progress, title: "Liveness", about: "Once the faults are over, the lock is granted again; and other promises about time."},
		{class: lin.Cost, title: "Cost", about: "Requests to the store."},
	}
	if slices.ContainsFunc(m.Faults, func(f MatrixFaults) bool { return f.Beyond }) {
		parts = append(parts, matrixPart{class: lin.Safety, title: "Safety on a store that breaks its contract", beyond: true,
			about: "No lock can promise anything here: reads return old values, or acknowledged writes are forgotten."})
	}
	return parts
}

// columns returns the indexes of the columns of a table.
func (m *Matrix) columns(p matrixPart) []int {
	var columns []int
	for i, f := range m.Faults {
		if f.Beyond == p.beyond {
			columns = append(columns, i)
		}
	}
	return columns
}

// promises reports whether a lock promises anything of a table.
func (l *MatrixLock) promises(p matrixPart, columns []int) bool {
	return slices.ContainsFunc(columns, func(i int) bool { return l.Cells[i].of(p).Verdict != lin.NotApplicable })
}

// title is how a column is headed; a line may break after its commas.
func (f MatrixFaults) title() string { return strings.ReplaceAll(f.Faults, ",", ", ") }
