package report

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// summarized returns the summary of a section at 80 columns.
func summarized(t *testing.T, p Section) string {
	t.Helper()
	var b strings.Builder
	if err := Terminal(&b, TerminalOptions{}, p); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// everyProperty returns a campaign in which all properties have the verdict.
func everyProperty(verdict verdict.Status) *search.Summary {
	s := campaign()
	s.Properties = linearizability.Check(context.Background(), history.Params{TTL: 10 * time.Second}, nil).Properties
	for i := range s.Properties {
		s.Properties[i].Verdict, s.Properties[i].Unpromised = verdict, false
	}
	s.Coverage = measured()
	return s
}

func TestSummaryFitsOnScreen(t *testing.T) {
	got := summarized(t, Section{Summary: everyProperty(verdict.OK), Folder: written("runs/reference-sim-1")})
	if lines := strings.Count(got, "\n"); lines > 20 {
		t.Errorf("%d lines:\n%s", lines, got)
	}
	for _, p := range everyProperty(verdict.OK).Properties {
		if p.Basis == verdict.Rule && !regexp.MustCompile(p.Name+` +\w+ \w`).MatchString(got) {
			t.Errorf("%s is not explained:\n%s", p.Name, got)
		}
	}
}

func TestSummaryNamesWhatDidNotHold(t *testing.T) {
	got := summarized(t, Section{Summary: everyProperty(verdict.Unknown)})
	for _, p := range everyProperty(verdict.Unknown).Properties {
		if !p.Informational && !strings.Contains(got, p.Name) || strings.Contains(got, "held") {
			t.Errorf("%s is not named, or is said to have held:\n%s", p.Name, got)
		}
	}
}

func TestPercentileNeedsEnoughSamples(t *testing.T) {
	for n, want := range map[int][3]bool{3: {}, 6: {true}, 367: {true, true}, 368: {true, true, true}} {
		q := quantilesOf(search.Histogram{Counts: map[time.Duration]int{time.Second: n}, Max: time.Second})
		if got := [3]bool{q.P50 != nil, q.P90 != nil, q.P99 != nil}; got != want {
			t.Errorf("of %d samples, p50, p90 and p99 are given: %v, want %v", n, got, want)
		}
	}
}

func TestReportsOmitWhatIsNotPromised(t *testing.T) {
	p := history.Params{TTL: 10 * time.Second}
	r := &executor.Result{Scenario: testScenario(nil), Params: p, Verdict: linearizability.Check(context.Background(), p, nil)}
	section := Section{Result: r}
	var junit, page strings.Builder
	if err := errors.Join(JUnit(&junit, nil, section), HTML(&page, section)); err != nil {
		t.Fatal(err)
	}
	verbose := terminalText(t, TerminalOptions{Verbose: true}, section)
	for _, got := range []string{summarized(t, section), verbose, junit.String(), page.String()} {
		if strings.Contains(got, verdict.TokenOrder) || !strings.Contains(got, verdict.MutualExclusion) {
			t.Error(got)
		}
	}
}

// The explanation, the report and the replay line describe the same run, even if another was worse.
func TestSummaryExplainsReplayedRun(t *testing.T) {
	first, worst := violating(), violating()
	worst.Scenario.Seed = 43
	worst.Verdict.Properties[0].Detail = "the worst overlap"
	s := campaign(first, worst)
	s.Properties = worst.Verdict.Properties
	got := summarized(t, Section{Summary: s, Folder: written("runs/a", ".")})
	for _, want := range []string{"c0 held", "seed 42; seen in 2 of 300 runs", "replay: locksim replay runs/a\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
	if strings.Contains(got, "the worst overlap") {
		t.Error(got)
	}
}

func TestSummaryWarnsOfOverload(t *testing.T) {
	for stalled, want := range map[time.Duration]bool{0: false, 5 * time.Second: false, 6 * time.Second: true} {
		one, many := passing(), campaign()
		one.Counters = executor.Counters{Virtual: 10 * time.Second, Stalled: stalled}
		many.Counters = one.Counters
		for _, p := range []Section{{Result: one}, {Summary: many}} {
			if got := summarized(t, p); strings.Contains(got, "Host overloaded: it was stalled for 6s of 10s") != want {
				t.Errorf("stalled for %v, want a warning: %v\n%s", stalled, want, got)
			}
		}
	}
}

func TestSummaryWrapsLongTitle(t *testing.T) {
	r := passing()
	r.Scenario.Subject = "exec:python3 " + strings.Repeat("--flag ", 12)
	for line := range strings.Lines(summarized(t, Section{Result: r})) {
		if len(line) > 81 {
			t.Errorf("more than 80 columns: %s", line)
		}
	}
}

func TestEachMechanismIsAFinding(t *testing.T) {
	original, small := violating(), violating()
	original.Scenario.Seed = 7
	small.Scenario.Plan, small.Scenario.ShrunkFrom, small.Seeded, small.Cause = nil, &original.Scenario.Seed, false, "it expired"
	s := campaign(violating(), violating(), violating())
	s.Mechanisms = []search.Mechanism{{Seeds: 1, Run: violating()}, {Seeds: 2, Run: original, Shrunk: small}}
	got := summarized(t, Section{Summary: s})
	for _, want := range []string{"seed 42; seen in 1 of", "2. mutual-exclusion: it expired", "0 faults; seen in 2 of", "--seed 7\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in\n%s", want, got)
		}
	}
}

func TestLockIsBlamedForRecovery(t *testing.T) {
	r := violating()
	r.Verdict.StoreContractBroken = true
	const excuse = "not by the lock"
	if v := runView(r); !strings.Contains(v.Warnings[0], excuse) {
		t.Errorf("without recovery: %s", v.Warnings)
	}
	r.Verdict.Properties = append(r.Verdict.Properties, verdict.Property{Name: oracle.Recovery, DespiteStore: true, Verdict: verdict.Violation})
	if v := runView(r); strings.Contains(v.Warnings[0], excuse) || v.Findings[0].Title != oracle.Recovery {
		t.Errorf("%s: %s", v.Findings[0].Title, v.Warnings)
	}
}
