package locktest

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
)

// probeSubtest is the name of the subtest that probes, and the argument of Faults that selects it.
const probeSubtest = "probe"

// probe runs the probes. It logs their report, with which it fails the test unless the verdict is ok.
func (c *config) probe(t *testing.T, subject subjects.Subject) {
	t.Helper()
	if *seedFlag != 0 {
		t.Skip("-locktest.seed selects only a seed")
	}
	config := probe.Config{Notify: func(message string) { t.Log(message) }}
	if c.backend != nil {
		config.Backends = []backend.Kind{*c.backend}
	}
	if *probeFlag != "" {
		config.Only = []string{*probeFlag}
	}
	if c.baseline != "" {
		config.Exhaustive = true
		var err error
		if config.Accepted, err = probe.ReadBaseline(c.baseline); err != nil {
			t.Fatalf("locktest: Baseline: %v", err)
		}
	}
	base, _ := c.complete(c.base(subject), subject)
	sum, err := probe.Run(t.Context(), subject, base, config)
	if err != nil {
		t.Fatal(err)
	}
	sum.NoteStale(config)
	reportProbes(t, sum)
	for _, f := range sum.Findings {
		if c.baseline != "" && f.Fails() {
			t.Logf("to accept %q, add to %s:\n%s", f.Title, c.baseline, strings.Join(f.IDs(), "\n"))
		}
	}
}

func reportProbes(t *testing.T, sum *probe.Summary) {
	t.Helper()
	section := report.Section{Probes: sum, ProbeReplay: func(f probe.Finding) string {
		return testCommand(t) + " -locktest.probe=" + f.Probes[0].Scenario.Probe.Name()
	}}
	status, _ := sum.Verdict()
	if status != verdict.OK {
		folder, err := report.WriteProbeFolder(filepath.Join(t.ArtifactDir(), probeSubtest), section)
		if err := errors.Join(err, folder.Missing); err != nil {
			t.Logf("report: %v", err)
		}
		if err == nil && folder.HasReport() {
			section.ReportPath = filepath.Join(folder.Dir, report.ReportFile) + " (kept with go test -artifacts)"
			section.Visualizations = folder.Visualizations
			section.ProbeFolder = folder.Dir
		}
	}
	var text strings.Builder
	// The command that repeats a finding prints its whole story, even for a limitation.
	options := report.TerminalOptions{Verbose: *probeFlag != ""}
	if err := report.Terminal(&text, options, section); err != nil {
		t.Fatal(err)
	}
	if status != verdict.OK {
		t.Errorf("\n%s", text.String())
	} else {
		t.Logf("\n%s", text.String())
	}
}
