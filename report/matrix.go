package report

import (
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// matrixSchema identifies the JSON format of a Matrix.
const matrixSchema = "lockproof.matrix/v1"

// Matrix shows which lock broke which promise under which faults.
type Matrix struct {
	Schema string `json:"schema"`
	// Every cell ran Seeds seeds, starting at FirstSeed.
	FirstSeed uint64         `json:"first_seed"`
	Seeds     int            `json:"seeds"`
	Faults    []MatrixColumn `json:"faults"`
	Locks     []MatrixLock   `json:"locks"`
}

// MatrixColumn is a set of faults.
type MatrixColumn struct {
	Faults string `json:"faults"`
	// BreaksContract reports that the faults break the store contract, so no lock promises
	// to survive them.
	BreaksContract bool `json:"beyond,omitempty"`
}

// MatrixLock is a row of a Matrix, with one cell per column.
type MatrixLock struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Source  string `json:"source"`
	// Documented is the library's version and what its documentation promises.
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

// MatrixProperty is the result for one promised property.
type MatrixProperty struct {
	Name    string     `json:"name"`
	Class   lin.Class  `json:"class"`
	Verdict lin.Status `json:"verdict"`
	// Checked counts the checks in all seeds. If it is 0, the verdict is n/a.
	Checked int `json:"checked,omitempty"`
	// Race names the known race that violates the property, if no seed did. Masked reports
	// that the lock also violates it without faults, and that no failure could be
	// attributed to these faults.
	Race   string `json:"known_race,omitempty"`
	Masked bool   `json:"masked,omitempty"`
	// Failed is the number of seeds that violated the property. The next three fields
	// describe the first.
	Failed    int    `json:"failed,omitempty"`
	FirstSeed uint64 `json:"first_failed_seed,omitempty"`
	Detail    string `json:"detail,omitempty"`
	Replay    string `json:"replay,omitempty"`
	// Shrunk is the smallest violating scenario that was found.
	Shrunk *MatrixScenario `json:"small,omitempty"`
}

// NewMatrix builds a Matrix from its sweeps. dir is the output directory, used in replay commands.
func NewMatrix(first uint64, dir string, sweeps []search.MatrixSweep) *Matrix {
	m := &Matrix{Schema: matrixSchema, FirstSeed: first}
	for _, s := range sweeps {
		m.Seeds = s.Seeds
		if column := (MatrixColumn{s.Faults, s.BeyondPromises}); !slices.Contains(m.Faults, column) {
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

func matrixCell(s search.MatrixSweep, dir string) MatrixCell {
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
			if b.Shrunk != nil {
				shown.Shrunk = newMatrixScenario(s, b.Name, *b.Shrunk, dir)
			}
		}
		cell.Properties = append(cell.Properties, shown)
	}
	return cell
}

// Verdict returns the worst verdict of a lock in a class, or in all classes if it is "", under
// faults that locks promise to survive. Under other faults, only a violation of recovery counts.
func (m *Matrix) Verdict(lock string, class lin.Class) lin.Status {
	worst := lin.NotApplicable
	for _, l := range m.Locks {
		for i, c := range l.Cells {
			if l.Name == lock {
				worst = lin.Worst(worst, c.counted(m.Faults[i], class).Verdict)
			}
		}
	}
	return worst
}

// BrokenBy returns the columns in which a lock violated a property of the class. It skips
// masked violations and, except for recovery, faults that break the store contract.
func (m *Matrix) BrokenBy(lock string, class lin.Class) []string {
	var faults []string
	for _, l := range m.Locks {
		for i, c := range l.Cells {
			if p := c.counted(m.Faults[i], class); l.Name == lock && p.Verdict == lin.Violation && !p.Masked {
				faults = append(faults, m.Faults[i].Faults)
			}
		}
	}
	return faults
}

// counted returns the cell's worst property of a class among those that count for or against the
// lock in that column.
func (c *MatrixCell) counted(column MatrixColumn, class lin.Class) MatrixProperty {
	if !column.BreaksContract {
		return c.worst(tableSpec{class: class})
	}
	if p := c.worst(tableSpec{class: class, only: lin.Recovery}); p.Verdict == lin.Violation {
		return p
	}
	return MatrixProperty{Verdict: lin.NotApplicable}
}

// worst returns the cell's worst property in a table. Among violations it prefers unmasked
// ones, then the one with the most failed seeds. Checked is summed. The verdict is n/a if
// nothing was checked.
func (c *MatrixCell) worst(spec tableSpec) MatrixProperty {
	worst, checked := MatrixProperty{Verdict: lin.NotApplicable}, 0
	for _, p := range c.Properties {
		if spec.class != "" && p.Class != spec.class || spec.only != "" && p.Name != spec.only || p.Name == spec.except {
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

// label returns the verdict as shown in a cell.
func (p MatrixProperty) label() string {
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

// failures returns the number of failed seeds, or "known race".
func (p MatrixProperty) failures() string {
	if p.Race != "" {
		return "known race"
	}
	return strconv.Itoa(p.Failed)
}

// origin returns the lock's source and what its documentation promises.
func (l *MatrixLock) origin() string {
	if l.Documented == "" {
		return l.Source
	}
	return l.Source + ". Documentation of " + l.Documented
}

// Text shared by the Markdown and HTML reports.
const (
	matrixWorkload = "In every column, holds last up to three leases and some holders exit without a release, so that locks are taken over."
	maskedText     = "The lock breaks this promise without faults too, and no failure could be attributed to these faults."
)

// tableSpec describes a table that shows the worst property of a class for each lock and column.
type tableSpec struct {
	class        lin.Class
	title, about string
	// breaksContract selects the columns whose faults break the store contract.
	breaksContract bool
	// only and except, if set, include or exclude a single property.
	only, except string
}

func (m *Matrix) tables() []tableSpec {
	sections := []tableSpec{
		{only: lin.MutualExclusion, title: "Mutual exclusion", about: "Two clients never believe at the same time that they hold the lock. " +
			"Rows that end in -alone check this for libraries whose documentation does not promise it."},
		{class: lin.Safety, except: lin.MutualExclusion, title: "Other safety promises", about: "Leases do not end early, fencing tokens increase, and data is preserved."},
		{class: lin.Notice, title: "Notice", about: "A holder gets accurate and timely information about its lease."},
		{class: lin.Liveness, title: "Liveness", about: "The lock is granted again once faults have healed, and other timing promises hold."},
		{class: lin.Cost, title: "Cost", about: "Requests to the store."},
	}
	if slices.ContainsFunc(m.Faults, func(f MatrixColumn) bool { return f.BreaksContract }) {
		sections = append(sections, tableSpec{class: lin.Safety, title: "Safety on a store that breaks its contract", breaksContract: true,
			except: lin.Recovery, about: "No lock can promise anything here: reads are stale, or acknowledged writes are lost."})
	}
	recovery := tableSpec{only: lin.Recovery, title: "Recovery", breaksContract: true,
		about: "After a lost write or a change from outside, the lock is back to one holder in the promised time."}
	if slices.ContainsFunc(m.Locks, func(l MatrixLock) bool { return l.promises(recovery, m.columns(recovery)) }) {
		sections = append(sections, recovery)
	}
	return sections
}

// columns returns the indexes of the columns of a table.
func (m *Matrix) columns(p tableSpec) []int {
	var columns []int
	for i, f := range m.Faults {
		if f.BreaksContract == p.breaksContract {
			columns = append(columns, i)
		}
	}
	return columns
}

// promises reports whether a lock promises anything of a table.
func (l *MatrixLock) promises(p tableSpec, columns []int) bool {
	return slices.ContainsFunc(columns, func(i int) bool { return l.Cells[i].worst(p).Verdict != lin.NotApplicable })
}

// title returns the column heading, with spaces after commas so that it can wrap.
func (f MatrixColumn) title() string { return strings.ReplaceAll(f.Faults, ",", ", ") }

// MatrixFolder is the subdirectory that holds the scenarios of a Matrix.
const MatrixFolder = "safety-matrix"

// MatrixScenario is a small scenario in which a lock breaks a promise.
type MatrixScenario struct {
	// File is relative to the output directory. Replay is the command that runs it.
	File    string `json:"file"`
	Replay  string `json:"replay"`
	Clients int    `json:"clients"`
	// Faults lists the kind of each fault in the plan.
	Faults []fault.Kind `json:"faults,omitempty"`

	scenario scenario.Scenario
}

func newMatrixScenario(s search.MatrixSweep, property string, small scenario.Scenario, dir string) *MatrixScenario {
	file := path.Join(MatrixFolder, strings.NewReplacer("/", "-", ":", "-", `\`, "-").Replace(s.Subject.Name)+"-"+strings.ReplaceAll(s.Faults, " ", "")+"-"+property+".json")
	m := &MatrixScenario{
		File: file, Replay: "locksim replay " + shellQuote(path.Join(filepath.ToSlash(dir), file)), Clients: small.Clients, scenario: small,
	}
	for _, f := range small.Plan {
		m.Faults = append(m.Faults, f.Kind)
	}
	return m
}

// maxKindsListed is the most fault kinds that describe lists by name.
const maxKindsListed = 3

// describe summarizes the scenario's clients and faults.
func (s *MatrixScenario) describe() string {
	text := humanize.Counted(s.Clients, "client")
	var kinds []string
	for _, k := range s.Faults {
		if !slices.Contains(kinds, string(k)) {
			kinds = append(kinds, string(k))
		}
	}
	switch {
	case len(kinds) == 0:
		return text + ", no faults"
	case len(kinds) > maxKindsListed:
		return text + ", " + humanize.Counted(len(s.Faults), "fault")
	}
	return text + ", " + strings.Join(kinds, ", ")
}

// WriteScenarios writes the scenarios to MatrixFolder in dir, which must exist, and
// removes those that only the previous matrix in dir names. A matrix decoded from JSON has
// no scenarios to write.
func (m *Matrix) WriteScenarios(dir string) error {
	dir = filepath.Join(dir, MatrixFolder)
	previous, _ := os.ReadFile(dir + ".json") // without it, nothing is removed
	old, _ := os.ReadDir(dir)
	written := map[string]bool{}
	for _, l := range m.Locks {
		for _, c := range l.Cells {
			for _, p := range c.Properties {
				if p.Shrunk == nil {
					continue
				}
				text, err := p.Shrunk.scenario.Encode()
				if err != nil {
					return err
				}
				name := path.Base(p.Shrunk.File)
				if err := writeFile(dir, name, func(w io.Writer) error { _, err := w.Write(text); return err }); err != nil {
					return err
				}
				written[name] = true
			}
		}
	}
	for _, file := range old {
		named := strings.Contains(string(previous), strconv.Quote(path.Join(MatrixFolder, file.Name())))
		if named && !written[file.Name()] {
			if err := os.Remove(filepath.Join(dir, file.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
