package locktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// logWidth is the width of a text that fits 80 columns after go test has indented it.
const logWidth = 72

// tell prints a finding with its story at once.
func tell(t *testing.T, f finding.Finding) {
	t.Helper()
	var text strings.Builder
	_ = report.Tell(&text, report.TerminalOptions{Width: logWidth}, f) // a Builder does not fail
	printProgress(t, "\n"+strings.TrimSuffix(text.String(), "\n"))
}

// conclude logs the report of a section, and reports whether its verdict is ok. If not, it writes the run folder
// and fails the test.
func conclude(t *testing.T, s report.Section) bool {
	t.Helper()
	return concludeWith(t, s, report.TerminalOptions{})
}

// concludeWith is like conclude, with options for the report.
func concludeWith(t *testing.T, s report.Section, options report.TerminalOptions) bool {
	t.Helper()
	s.Rerun = rerunOf(t)
	ok := report.Worst(s) == verdict.OK
	var err error
	if !ok {
		t.Fail()
		s.Folder, err = report.WriteFolder(filepath.Join(t.ArtifactDir(), "run"), s)
	}
	var text strings.Builder
	// The command that repeats a probe prints its whole story, even for a limitation.
	options.Verbose, options.Width = *probeFlag != "", logWidth
	if err := errors.Join(err, s.Folder.Missing, report.Terminal(&text, options, s)); err != nil {
		t.Logf("report: %v", err)
	} else if !ok {
		text.WriteString("(kept with go test -artifacts)\n")
	}
	t.Logf("\n%s", &text)
	return ok
}

// shrink returns the smallest run that fails as r does. It first saves and shows r, because the
// test may be interrupted meanwhile, and its log would then be lost.
func shrink(ctx context.Context, t *testing.T, subject subjects.Subject, r *executor.Result) *executor.Result {
	t.Helper()
	if r.Stuck != "" {
		t.Logf("the simulation got stuck:\n%s", r.Stuck)
		return r
	}
	s := report.Section{Result: random.Explain(ctx, subject, r), Rerun: rerunOf(t)}
	s.Folder, _ = report.WriteFolder(filepath.Join(t.ArtifactDir(), "run-unshrunk"), s) // conclude reports such errors
	printProgress(t, report.BeforeShrinking(report.TerminalOptions{}, s))
	small, err := search.Shrink(ctx, subject, s.Result)
	if err != nil {
		t.Log("shrinking ran out of time; this is the smallest failing run so far")
	}
	return small
}

// rerunOf returns the Section.Rerun for the runs of t.
func rerunOf(t *testing.T) func(*executor.Result) string {
	return func(r *executor.Result) string {
		if p := r.Scenario.Probe; p != nil && p.Race != "" {
			return testCommand(t)
		} else if p != nil {
			return testCommand(t) + " -locktest.probe=" + p.Name()
		}
		return fmt.Sprintf("%s -locktest.seed=%d", testCommand(t), *cmp.Or(r.Scenario.ShrunkFrom, &r.Scenario.Seed))
	}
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
