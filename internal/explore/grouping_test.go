package explore

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// lockProbes has probes of every shape, in the order of a plan.
func lockProbes() []script.Probe {
	release := script.Point{Step: "release", Index: 1}
	return []script.Probe{
		{Script: "A.acquire"}, {Script: "A.acquire+pass"}, {Script: "A.acquire+A2.try"}, {Script: "A.acquire+A2.try+A.acquire-other"},
		{Script: script.Hold},
		{Script: script.Once, Point: release, Fault: fault.Fault{Effect: fault.DelayRequest}},
		{Script: script.Once, Point: release, Fault: fault.Fault{Effect: fault.ResetRequest}},
		{Script: script.Once, Point: release, Fault: fault.Fault{Effect: fault.ResetRequest}, Then: "pass"},
		{Script: script.Once, Point: release, Fault: fault.Fault{Effect: fault.ResetRequest}, Then: "pass+B.try"},
		{Script: script.Once, Point: release, Fault: fault.Fault{Effect: fault.ResetRequest}, Second: script.Second{Fault: fault.Fault{Effect: fault.LoseReply}}},
		{Script: script.Hold, Point: script.Point{Step: "hold"}, Fault: fault.Fault{Effect: fault.StoreClock, Target: fault.Store}},
	}
}

func applicationProbes() []script.Probe {
	probes := []script.Probe{{Script: replica.InTurn}, {Script: replica.Together}}
	for _, name := range []fault.Effect{fault.ResetRequest, fault.ErrorReply, fault.ConflictReply} {
		probes = append(probes, script.Probe{Script: replica.InTurn, Point: script.Point{Step: leader.Leader, Index: 1}, Fault: fault.Fault{Effect: name}})
	}
	return probes
}

func drawSymptom(t *rapid.T) verdict.Symptom {
	s := verdict.Symptom{Client: rapid.IntRange(0, 1).Draw(t, "client"), At: 1, Kind: rapid.SampledFrom([]verdict.SymptomKind{
		verdict.TwoHolders, verdict.LeaseLost, verdict.Stuck, verdict.NotFreed, verdict.CallFails, verdict.CallHangs,
		verdict.NeverTold, verdict.ToldLate, verdict.ExpiredGrant, verdict.LateWork, verdict.Overwrite,
		verdict.RanTwice, verdict.TaskLost, verdict.TakesNoTasks,
	}).Draw(t, "kind")}
	switch rapid.IntRange(0, 7).Draw(t, "grade") {
	case 0:
		s.Grade = verdict.GradeLimitation
	case 1:
		s.Grade = verdict.GradeWarning
	case 2:
		s.Declare.Lease = history.Fixed
	}
	return s
}

// drawEntries returns some probes of a lock or of an application, with arbitrary symptoms.
func drawEntries(t *rapid.T) []*entry {
	e, probes := testEngine(), lockProbes()
	if rapid.Bool().Draw(t, "application") {
		e.scenario.Kind = history.KindLeader
		probes = applicationProbes()
	}
	e.Profile.Permanent = rapid.Bool().Draw(t, "permanent")
	for _, p := range probes {
		symptoms := rapid.SliceOfNDistinct(rapid.Custom(drawSymptom), 0, 3, func(s verdict.Symptom) verdict.SymptomKind { return s.Kind }).Draw(t, p.Name())
		slices.SortStableFunc(symptoms, func(a, b verdict.Symptom) int { return int(a.Grade) - int(b.Grade) })
		r := e.resultOf(p, symptoms...)
		r.Outcome.Steps = []executor.StepSpan{{Step: rapid.SampledFrom([]string{"hold", script.StepLateRelease, script.StepReuse}).Draw(t, "step")}}
		r.History = history.Events{{Op: history.OpRelease}}
		e.addResult(r)
	}
	return e.entries
}

func summaryOf(entries []*entry, accepted []string) *Summary {
	e := testEngine()
	e.Accepted = accepted
	for _, x := range entries {
		e.addResult(x.Result())
	}
	return e.summarize()
}

func baselineOf(s *Summary) (ids []string) {
	for _, f := range s.Findings {
		if f.Grade == verdict.GradeViolation {
			ids = append(ids, f.IDs()...)
		}
	}
	return ids
}

func TestGroupingNamesEverySymptomAtItsGrade(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := summaryOf(drawEntries(t), nil)
		for _, r := range s.Probes {
			for _, symptom := range r.Verdict.Symptoms {
				if !slices.ContainsFunc(s.Findings, func(f finding.Finding) bool {
					named := slices.ContainsFunc(f.IDs(), func(id string) bool { return namesSymptom(id, symptom.Kind) })
					grave := showsOverlap(symptom) || symptom.Kind == verdict.RanTwice || symptom.Kind == verdict.TakesNoTasks
					led := !grave || f.Symptom.Kind == symptom.Kind
					alike := f.Grade == symptom.Grade && f.Symptom.Declare == symptom.Declare
					shows := named && slices.Contains(f.Probes, r)
					return shows && led && alike
				}) {
					t.Fatalf("no finding has the %s %s of %s", symptom.Grade, symptom.Kind, r.Scenario.Probe.Name())
				}
			}
		}
	})
}

// A bare ID accepts its finding, and hides no other.
func TestBareIDAcceptsExactlyItsFinding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entries := drawEntries(t)
		plain := summaryOf(entries, nil).Findings
		for _, known := range plain {
			e := testEngine()
			e.AcceptedFindings = []string{known.ID}
			for _, x := range entries {
				e.addResult(x.Result())
			}
			failing := filter(e.summarize().Findings, finding.Finding.Fails)
			want := filter(plain, func(f finding.Finding) bool { return f.Fails() && f.ID != known.ID })
			if !slices.EqualFunc(failing, want, func(a, b finding.Finding) bool { return a.ID == b.ID }) {
				t.Fatalf("with %s, %d findings fail, want %d", known.ID, len(failing), len(want))
			}
		}
	})
}

func TestBaselineMustListEveryID(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entries := drawEntries(t)
		ids := baselineOf(summaryOf(entries, nil))
		if slices.ContainsFunc(summaryOf(entries, ids).Findings, finding.Finding.Fails) {
			t.Fatalf("the baseline %q does not accept its own run", ids)
		}
		for _, id := range ids {
			failing := filter(summaryOf(entries, filter(ids, func(other string) bool { return other != id })).Findings, finding.Finding.Fails)
			if len(failing) == 0 || failing[0].ID != id {
				t.Fatalf("without %s in the baseline, %d findings fail, and the first is not that one", id, len(failing))
			}
		}
	})
}

func TestBaselineTellsTheFaultsOfAnApplicationApart(t *testing.T) {
	for _, kind := range []verdict.SymptomKind{verdict.LateWork, verdict.Overwrite, verdict.Stuck} {
		e := testEngine()
		e.scenario.Kind = history.KindLeader
		for _, p := range applicationProbes()[2:] {
			e.addFailure(p, verdict.Symptom{Kind: kind})
		}
		if all := summaryOf(e.entries, nil); len(all.Findings) != 1 {
			t.Errorf("%s: %d findings, want 1", kind, len(all.Findings))
		}
		known := baselineOf(summaryOf(e.entries[:1], nil))
		if status, _ := summaryOf(e.entries, known).Verdict(); status != verdict.Violation {
			t.Errorf("%q accepts the same symptom after other faults", known)
		}
		known = baselineOf(summaryOf(e.entries, nil))
		if status, _ := summaryOf(e.entries[1:], known).Verdict(); status != verdict.OK {
			t.Errorf("%q does not accept the bug if one of its probes passes", known)
		}
	}
}

func TestGroupingListsASymptomWithTheGraverOneThatItAccompanies(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.TwoHolders}, verdict.Symptom{Kind: verdict.CallFails})
	s := summaryOf(e.entries, nil)
	if want := []string{"A.acquire/no-fault/two-holders", "A.acquire/no-fault/call-fails"}; len(s.Findings) != 1 || !slices.Equal(baselineOf(s), want) {
		t.Errorf("%d findings with the IDs %q", len(s.Findings), baselineOf(s))
	}
}

func TestSymptomsThatShrinkToTheSameProbeAreOneFinding(t *testing.T) {
	e, stuck := testEngine(), verdict.Symptom{Kind: verdict.Stuck}
	e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.NotFreed}, stuck)
	e.addFailure(script.Probe{Script: "A.acquire+B.wait"}, stuck)
	if s := summaryOf(e.entries, nil); len(s.Findings) != 1 || len(s.Findings[0].Also) != 1 {
		t.Errorf("%d findings with the IDs %q", len(s.Findings), baselineOf(s))
	}
}

func TestGroupingFoldsWhatOneDeclarationWouldAllow(t *testing.T) {
	e := testEngine()
	for _, p := range lockProbes() {
		e.addFailure(p, verdict.Symptom{Kind: verdict.TwoHolders, Declare: history.Contract{Lease: history.Fixed}})
	}
	if ids := baselineOf(summaryOf(e.entries, nil)); !slices.Equal(ids, []string{"lock/undeclared-fixed/two-holders"}) {
		t.Errorf("IDs %q", ids)
	}
}

func TestBaselineDoesNotDecideAnUndecidedSymptom(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.CallFails}, verdict.Symptom{Kind: verdict.TwoHolders, Undecided: true})
	s := summaryOf(e.entries, []string{"A.acquire/no-fault/call-fails"})
	if status, _ := s.Verdict(); status != verdict.Unknown || len(s.Seen) != 1 {
		t.Errorf("verdict %s, seen %q", status, s.Seen)
	}
}

// A race that needs no fault may first show in any probe, before the fault of that probe.
func TestFaultIsNotBlamedForWhatAlsoHappensWithoutIt(t *testing.T) {
	for kind, symptom := range map[history.Kind]verdict.SymptomKind{history.KindTasks: verdict.RanTwice, history.KindLeader: verdict.LateWork} {
		e := testEngine()
		e.scenario.Kind = kind
		for i, p := range applicationProbes()[2:] {
			r := e.resultOf(p, verdict.Symptom{Kind: symptom, At: 2})
			r.Params.Profile = &history.Profile{}
			if i == 2 {
				r.History[0].At = 3
			}
			e.addResult(r)
		}
		s := e.summarize()
		if len(s.Findings) != 1 || !strings.Contains(s.Findings[0].ID, "/no-fault/") || len(s.Findings[0].Also) != 2 {
			t.Errorf("%s: %d findings with the IDs %q", kind, len(s.Findings), baselineOf(s))
		}
	}
}

// The lease lasts 100ms, and not the ttl.
func TestConsequencesOfAShortLeaseAreOneFinding(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: "A.acquire+pass"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.acquire+A.crash"}, verdict.Symptom{Kind: verdict.ShortLease})
	s := e.summarize()
	if len(s.Findings) != 1 || s.Findings[0].ID != "A.acquire+pass/no-fault/two-holders" {
		t.Errorf("%d findings with the IDs %q", len(s.Findings), baselineOf(s))
	}
	if rest := summaryOf(e.entries, []string{s.Findings[0].ID}); !slices.ContainsFunc(rest.Findings, finding.Finding.Fails) {
		t.Errorf("the first ID accepts the other symptom: %+v", rest.Findings)
	}
}
