package locktest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
)

// Defaults of a live run, which Scenario can change.
const (
	liveTTL      = 2 * time.Second
	liveDuration = 12 * time.Second
	liveClients  = 3
)

// mostFaultsShown is the maximum length of the list of faults of a failing live run.
const mostFaultsShown = 20

// On runs the lock on a real store in real time instead of the simulator. It is the only
// way to test an unmodified client library, usually with backend.Server:
//
//	locktest.Run(t, subject, locktest.On(backend.Server("etcd", address)))
//
// The subtests are then "none" and "all", which means all faults that can be injected into
// such a lock; Faults selects others. A fault that cannot be injected fails the test with
// the reason. Each subtest is one run of about 40 s, which begins with a
// scenario.Opening, or several in sequence with
// Seeds or Budget. Live runs are not repeatable: the command printed after a failure
// repeats the faults and choices, but not the timing.
func On(kind backend.Kind) Option { return func(s *settings) { s.kind = &kind } }

// liveKinds returns the kinds of faults for a word of Faults.
func (s *settings) liveKinds(subject subjects.Subject, word string) ([]fault.Kind, error) {
	switch {
	case word == "all" && subject.Program != nil:
		return harness.ProgramKinds(*s.kind, subject.Program)
	case word == "all" && subject.RealServer:
		return harness.LibraryKinds(*s.kind)
	case word == "all" && s.kind.Faults != "":
		word = s.kind.Faults
	}
	return fault.ParseKinds(word)
}

// live runs a subtest on a real store.
func (s *settings) live(t *testing.T, subject subjects.Subject, word string) {
	t.Helper()
	kinds, err := s.liveKinds(subject, word)
	if err != nil {
		t.Fatal(err)
	}
	base := scenario.Scenario{
		Subject: subject.Name, Backend: s.kind.Name, Kinds: kinds, Clients: liveClients, Processes: subject.Program != nil,
		TTL: scenario.Duration(liveTTL), Duration: scenario.Duration(liveDuration),
	}
	for _, change := range s.change {
		change(&base)
	}
	untouched := base.Workload == (scenario.Workload{})
	base = base.WithDefaults()
	if untouched && !subject.PromisesFor(subjects.Settings{TTL: base.TTL.D()}).RenewalOff {
		// No lease is left to expire: only a holder cut off for longer than a lease loses it.
		base.Workload.HoldMax = 4 * base.TTL
	}
	first, runs, budget := s.amount(1)
	began := time.Now()
	for n := 0; n < runs || runs == 0 && (n == 0 || time.Since(began) < budget); n++ {
		if !s.liveRun(t, subject, base, first+uint64(n)) {
			return
		}
	}
}

// liveRun performs one run and reports whether to continue.
func (s *settings) liveRun(t *testing.T, subject subjects.Subject, base scenario.Scenario, seed uint64) bool {
	t.Helper()
	drawn := base
	drawn.Seed = seed
	if len(base.Plan) == 0 {
		var err error
		if drawn, err = base.Draw(subject, seed, 0); err != nil {
			t.Fatal(err)
		}
	}
	r, err := harness.Run(t.Context(), subject, drawn, *s.kind)
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	sum := search.Summarize(r)
	switch {
	case sum.Verdict == linearizability.Violation:
		failLive(t, r)
	case sum.Vacuous != "":
		t.Errorf("seed %d proves nothing: %s", seed, sum.Vacuous)
	case r.Interrupted:
		t.Errorf("seed %d was interrupted", seed)
	case sum.Verdict != linearizability.OK:
		t.Errorf("seed %d could not be judged: %s\nagain: %s", seed, undecided(r), again(t, seed))
	default:
		t.Logf("seed %d on %s: %d grants, %d takeovers, %d faults in %s: no promise was broken%s", seed, r.Server,
			r.Coverage.Grants, r.Coverage.Takeovers, len(r.Scenario.Plan), r.Counters.Virtual.Round(time.Second), aside(r.Verdict.Properties))
		return true
	}
	return false
}

// aside describes what a pass does not cover: violations of what the lock does not promise, and
// properties that were not checked.
func aside(properties []linearizability.Property) string {
	var b strings.Builder
	var unchecked []string
	for _, p := range properties {
		switch {
		case p.Informational && p.Verdict == linearizability.Violation:
			fmt.Fprintf(&b, "\nfor information, as it is not promised: %s: %s", p.Name, p.Detail)
		case !p.Informational && p.Verdict == linearizability.NotApplicable && p.Promised():
			unchecked = append(unchecked, p.Name)
		}
	}
	if len(unchecked) > 0 {
		b.WriteString("\nnot checked: " + strings.Join(unchecked, ", "))
	}
	return b.String()
}

// failLive reports a failing run on a real store like a bug report.
func failLive(t *testing.T, r *harness.Result) {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\non %s, with %d faults:\n", broken(r), r.Server, len(r.Scenario.Plan))
	for i, f := range r.Scenario.Plan {
		if i == mostFaultsShown {
			fmt.Fprintf(&b, "  and %d more\n", len(r.Scenario.Plan)-i)
			break
		}
		fmt.Fprintf(&b, "  %s\n", f)
	}
	if steps := harness.Steps(r); len(steps) > 0 {
		b.WriteString("\nwhat happened:\n")
		for _, step := range steps {
			fmt.Fprintf(&b, "  %s\n", step)
		}
	}
	fmt.Fprintf(&b, "\nagain:  %s\n        (with the same faults; the timing will differ)\n", again(t, r.Scenario.Seed))
	writeReport(t, &b, r, r.Scenario.Seed)
	t.Errorf("seed %d: %s", r.Scenario.Seed, b.String())
}

// writeReport writes the folder of a run that was found with seed, and adds the path of its page to b.
func writeReport(t *testing.T, b *strings.Builder, r *harness.Result, seed uint64) {
	t.Helper()
	folder, err := report.WriteFolderWithReplay(filepath.Join(t.ArtifactDir(), fmt.Sprintf("seed-%d", seed)), r, again(t, seed))
	switch {
	case err != nil:
		fmt.Fprintf(b, "report: %v\n", err)
	case folder.HasReport():
		fmt.Fprintf(b, "report: %s (kept with go test -artifacts)\n", filepath.Join(folder.Dir, report.ReportFile))
	}
}
