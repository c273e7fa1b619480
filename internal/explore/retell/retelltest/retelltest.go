// Package retelltest checks the race files of findings, for the tests of several packages.
package retelltest

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Tally counts what became of the files of many findings. The zero value is empty.
type Tally struct {
	findings int
	// steps has the number of steps of each file that showed its bug again.
	steps []int
	// These count the results of the correct lock.
	passed, unreached, blamed int
}

// Add plays the file of each finding in s as a user would: against the broken lock that was probed, and against a
// correct one. t fails if the correct lock is blamed.
func (c *Tally) Add(t *testing.T, s *explore.Summary, broken, correct subjects.Subject, backends ...backend.Kind) {
	t.Helper()
	for _, f := range s.Findings {
		c.findings++
		if (f.Race == "") == (f.NoRace == "") {
			t.Errorf("%s: got the race %q and the reason %q, want one of them", f.ID, f.Race, f.NoRace)
		}
		if f.Race == "" {
			t.Logf("%s %s: no race file: %s", broken.Name, f.ID, f.NoRace)
			continue
		}
		race, err := racefile.Parse([]byte(f.Race))
		if err != nil {
			t.Fatalf("%s: %v in\n%s", f.ID, err, f.Race)
		}
		play := func(subject subjects.Subject) *executor.Result {
			r, err := explore.PlayRace(t.Context(), subject, scenario.Scenario{Backend: s.Scenario.Backend}, "finding", race, false, backends...)
			if err != nil {
				t.Fatalf("%s: %s: %v in\n%s", f.ID, subject.Name, err, f.Race)
			}
			return r
		}
		again := workload.Shows(play(broken), f.Symptom.Kind)
		if again {
			c.steps = append(c.steps, len(race.Steps))
		}
		r := play(correct)
		t.Logf("%s %s: shown again: %t; the correct lock: %s %s\n%s", broken.Name, f.ID, again, r.Outcome.Status, r.Outcome.Reason, f.Race)
		switch {
		case r.Verdict.Verdict == verdict.OK:
			c.passed++
		case r.Verdict.Verdict == verdict.Violation:
			c.blamed++
			t.Errorf("%s: the correct lock is blamed: %s", f.ID, r.Verdict.Symptoms[0].Detail)
		case strings.Contains(r.Outcome.Reason, "was never reached"):
			c.unreached++
		}
	}
}

// Check logs the counts. t fails unless nine findings in ten have a file that showed the bug again, and the correct
// lock has passed most files.
func (c *Tally) Check(t *testing.T) {
	t.Helper()
	if len(c.steps) == 0 {
		t.Fatalf("none of %d findings has a file that shows its bug", c.findings)
	}
	slices.Sort(c.steps)
	t.Logf("%d findings, %d with a file that shows the bug again, of %d steps in the median; the correct lock: %d passed, %d never reached, %d blamed",
		c.findings, len(c.steps), c.steps[len(c.steps)/2], c.passed, c.unreached, c.blamed)
	if 10*len(c.steps) < 9*c.findings || c.passed <= c.unreached {
		t.Error("too few files show their bug, or let the correct lock pass")
	}
}
