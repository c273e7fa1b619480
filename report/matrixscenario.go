package report

import (
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
)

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

	scenario harness.Scenario
}

func newMatrixScenario(s harness.MatrixSweep, property string, small harness.Scenario, dir string) *MatrixScenario {
	file := path.Join(MatrixFolder, strings.ReplaceAll(s.Subject.Name, "/", "-")+"-"+strings.ReplaceAll(s.Faults, " ", "")+"-"+property+".json")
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
// removes all other .json files there. A matrix decoded from JSON has no scenarios to
// write.
func (m *Matrix) WriteScenarios(dir string) error {
	dir = filepath.Join(dir, MatrixFolder)
	old, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return err
	}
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
				written[filepath.Join(dir, name)] = true
			}
		}
	}
	for _, file := range old {
		if !written[file] {
			if err := os.Remove(file); err != nil {
				return err
			}
		}
	}
	return nil
}
