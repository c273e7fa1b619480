package explore_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/retell"
	"github.com/lockproof/lockproof/internal/explore/retell/retelltest"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload"
)

func TestAFindingIsARaceOfAFewLines(t *testing.T) {
	s := run(t, builtIn(t, "natslock"), scenario.Scenario{}, only("release/2/delay-request"))
	comment, steps, _ := strings.Cut(s.Findings[0].Race, "version 1\n")
	if !strings.HasPrefix(comment, "# A late release removes the next holder's lock.\n#\n# B held ") {
		t.Errorf("the comment is\n%s", comment)
	}
	const want = "ttl 1s\nA acquire\nA start release\nhold A write as release\nB acquire\ndeliver release\nC try\n"
	if diff := cmp.Diff(want, steps); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// corrected returns the correct lock that is most like a model or a mutant.
func corrected(broken subjects.Subject) subjects.Subject {
	switch {
	case strings.Contains(broken.Name, "permit"):
		return reference.Semaphore()
	case strings.HasPrefix(broken.Name, "downgrade"):
		return reference.RWLock()
	}
	return reference.Subject()
}

func TestRacesOfAFewFindings(t *testing.T) {
	var tally retelltest.Tally
	for name, c := range map[string]explore.Config{
		"natslock":   only("acquire/", "release/"),
		"doclock":    only(sample...),
		"dynamolock": only(sample...),
		"lockgate":   {FailFast: true},
	} {
		broken := builtIn(t, name)
		tally.Add(t, run(t, broken, scenario.Scenario{}, c), broken, corrected(broken))
	}
	tally.Check(t)
}

func TestRacesOfAllModelsAndMutants(t *testing.T) {
	slow.Test(t)
	var tally retelltest.Tally
	for _, broken := range slices.Concat(registry.Models(), reference.Mutants()) {
		t.Run(broken.Name, func(t *testing.T) {
			tally.Add(t, run(t, broken, scenario.Scenario{}, explore.Config{FailFast: broken.Model == ""}), broken, corrected(broken))
		})
	}
	tally.Check(t)
}

func TestAnInterruptLeavesNoTimeForRaces(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s, err := explore.Run(ctx, builtIn(t, "natslock"), scenario.Scenario{}, explore.Config{Found: func(finding.Finding) { interrupt() }})
	if err != nil || len(s.Findings) == 0 {
		t.Fatalf("got %v and %v, want a finding", s, err)
	}
	for _, f := range s.Findings {
		if f.Race != "" || !strings.Contains(f.NoRace, "interrupted") {
			t.Errorf("%s: got the race %q, and %q", f.ID, f.Race, f.NoRace)
		}
	}
}

// On a busy host, a request may time out although no fault has hit it. Here a race holds the reply, and its record is
// then made to look like that.
func TestARaceHoldsAReplyThatWasSlowByChance(t *testing.T) {
	broken := builtIn(t, "unanswered-is-failure")
	play := func(text string) *executor.Result {
		race, err := racefile.Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r, err := explore.PlayRace(t.Context(), broken, scenario.Scenario{}, "slow", race, false)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := play("A start try\nhold A reply to write as reply\nsleep 0.4ttl\ndeliver reply\nA await\nB try\n")
	r.History = slices.DeleteFunc(r.History, func(e history.Event) bool { return e.Op == history.OpFault })
	for i := range r.Requests {
		r.Requests[i].Fault = ""
	}
	workload.Judge(t.Context(), r)
	if len(r.Verdict.Symptoms) == 0 {
		t.Fatal("the record shows no symptom")
	}
	draft := retell.New(r, r.Verdict.Symptoms[0])
	shows := func(c retell.Candidate) bool {
		_, ok := draft.Shown(play(c.Text))
		return ok
	}
	if all := draft.Candidates(); !slices.ContainsFunc(all, shows) {
		t.Errorf("none of %d candidates shows %q", len(all), r.Verdict.Symptoms[0].Detail)
	}
}
