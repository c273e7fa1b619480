package locktest

import (
	"fmt"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
)

// maxFaultsShown limits the list of faults of a run that was not shrunk.
const maxFaultsShown = 20

// reportShrunk shrinks a failing run and fails the test with the counterexample.
func reportShrunk(t *testing.T, subject subjects.Subject, r *harness.Result) {
	t.Helper()
	seed := r.Scenario.Seed
	shrunk, err := search.Shrink(t.Context(), subject, r)
	if shrunk == nil {
		shrunk = r
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", violation(r))
	if err != nil {
		fmt.Fprintf(&b, "the run could not be shrunk: %v\n", err)
	}
	fmt.Fprintf(&b, "\nthe smallest run that violates the same property: %s, %s, %s\n", humanize.Counted(shrunk.Scenario.Clients, "client"),
		humanize.Counted(len(shrunk.Scenario.Plan), "fault"), shrunk.Scenario.Duration)
	for _, f := range shrunk.Scenario.Plan {
		fmt.Fprintf(&b, "  %s\n", f)
	}
	fmt.Fprintf(&b, "  %s\n", violation(shrunk))
	writeStory(&b, shrunk)
	fmt.Fprintf(&b, "\nrerun:  %s\n", rerunCommand(t, seed))
	writeFolder(t, &b, shrunk, seed)
	t.Errorf("seed %d: %s", seed, b.String())
}

// reportRun fails the test with a run as it happened.
func reportRun(t *testing.T, r *harness.Result) {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\non %s, with %d faults:\n", violation(r), r.Server, len(r.Scenario.Plan))
	for i, f := range r.Scenario.Plan {
		if i == maxFaultsShown {
			fmt.Fprintf(&b, "  and %d more\n", len(r.Scenario.Plan)-i)
			break
		}
		fmt.Fprintf(&b, "  %s\n", f)
	}
	writeStory(&b, r)
	fmt.Fprintf(&b, "\nrerun:  %s\n", rerunCommand(t, r.Scenario.Seed))
	if !scenario.Simulated(r.Scenario.Backend) {
		b.WriteString("        (with the same faults; the timing will differ)\n")
	}
	writeFolder(t, &b, r, r.Scenario.Seed)
	t.Errorf("seed %d: %s", r.Scenario.Seed, b.String())
}

// reportUndecided fails the test with a run that the checkers could not decide.
func reportUndecided(t *testing.T, r *harness.Result) {
	t.Helper()
	t.Errorf("seed %d is undecided: %s\nrerun: %s", r.Scenario.Seed, firstProperty(r, verdict.Unknown), rerunCommand(t, r.Scenario.Seed))
}

// violation describes why a run failed.
func violation(r *harness.Result) string {
	if r.Stuck != "" {
		return "the simulation got stuck:\n" + r.Stuck
	}
	return firstProperty(r, verdict.Violation)
}

// firstProperty describes the first promised property with the given status, or if there
// is none, what is malformed about the history.
func firstProperty(r *harness.Result, status verdict.Status) string {
	p, ok := verdict.Decisive(r.Verdict.Properties, status)
	if !ok {
		return r.Verdict.Malformed
	}
	return p.Name + ": " + p.Detail
}

// caveats lists what a pass does not cover: violations of properties that the lock does
// not promise, and promises that were not checked.
func caveats(properties []verdict.Property) string {
	var b strings.Builder
	var unchecked []string
	for _, p := range properties {
		switch {
		case p.Informational && p.Verdict == verdict.Violation:
			fmt.Fprintf(&b, "\nviolated but not promised: %s: %s", p.Name, p.Detail)
		case !p.Informational && p.Verdict == verdict.NotApplicable && p.Promised():
			unchecked = append(unchecked, p.Name)
		}
	}
	if len(unchecked) > 0 {
		b.WriteString("\nnot checked: " + strings.Join(unchecked, ", "))
	}
	return b.String()
}

func writeStory(b *strings.Builder, r *harness.Result) {
	if story := report.Story(r); story != "" {
		b.WriteString("\nwhat happened:\n" + story)
	}
}

// writeFolder writes the run folder of r, which seed led to, and adds the path of its
// report to b.
func writeFolder(t *testing.T, b *strings.Builder, r *harness.Result, seed uint64) {
	t.Helper()
	folder, err := report.WriteFolderWithReplay(filepath.Join(t.ArtifactDir(), fmt.Sprintf("seed-%d", seed)), r, rerunCommand(t, seed))
	switch {
	case err != nil:
		fmt.Fprintf(b, "report: %v\n", err)
	case folder.HasReport():
		fmt.Fprintf(b, "report: %s (kept with go test -artifacts)\n", filepath.Join(folder.Dir, report.ReportFile))
	}
	for _, path := range folder.Visualizations {
		fmt.Fprintf(b, "porcupine: %s\n", path)
	}
}

// rerunCommand returns a command that reruns a seed.
func rerunCommand(t *testing.T, seed uint64) string {
	return fmt.Sprintf("%s -locktest.seed=%d", testCommand(t), seed)
}

// testCommand returns a command that runs only t, with the package and build tags of
// this test binary. The package comes first, because go test passes everything after an
// unknown flag to the binary.
func testCommand(t *testing.T) string {
	pkg, tags := ".", ""
	if info, ok := debug.ReadBuildInfo(); ok {
		if path, ok := strings.CutSuffix(info.Path, ".test"); ok && path != "command-line-arguments" {
			pkg = path
		}
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				tags = " -tags " + s.Value
			}
		}
	}
	pattern := strings.NewReplacer("/", "$/^", "'", `'\''`).Replace(regexp.QuoteMeta(t.Name()))
	return fmt.Sprintf("go test %s%s -run '^%s$'", pkg, tags, pattern)
}
