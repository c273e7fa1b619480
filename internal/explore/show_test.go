package explore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A viewer records what an engine tells the user during a run.
type viewer struct {
	found []finding.Finding
	lines []string
}

func watchedEngine() (*engine, *viewer) {
	e := testEngine()
	v := new(viewer)
	e.Found = func(f finding.Finding) { v.found = append(v.found, f) }
	e.Config.Notify = func(line string) { v.lines = append(v.lines, line) }
	return e, v
}

// fail adds a run of the script with the symptom, and reviews the findings.
func (e *engine) fail(t *testing.T, name string, s verdict.Symptom) {
	t.Helper()
	e.addFailure(script.Probe{Script: name}, s)
	if err := e.review(); err != nil {
		t.Fatal(err)
	}
}

func TestFindingIsShownAtFirstSightAndThenConfirmed(t *testing.T) {
	e, v := watchedEngine()
	stuck := verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	e.add(script.Probe{Script: "A.acquire"})
	e.Start()
	e.fail(t, "A.acquire+B.wait", stuck)
	if len(v.found) != 1 || !v.found[0].Unconfirmed || e.state.Unconfirmed != 1 || e.state.Violations != 0 {
		t.Fatalf("found %+v, progress %+v", v.found, e.state)
	}
	e.fail(t, "A.acquire+B.wait", stuck)
	e.fail(t, "A.try+B.wait+B.cancel", stuck)
	want := []string{v.found[0].ID + " is confirmed"}
	if len(v.found) != 1 || !slices.Equal(v.lines, want) || e.state.Unconfirmed != 0 || e.state.Violations != 1 {
		t.Errorf("%d findings, lines %q, progress %+v", len(v.found), v.lines, e.state)
	}
}

func TestFindingOfASampleIsNotWithdrawnSilently(t *testing.T) {
	e, v := watchedEngine()
	r := e.resultOf(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addSample(report{result: r}, 0)
	if len(v.found) != 1 || !v.found[0].Unconfirmed || v.found[0].ID != "" {
		t.Fatalf("found %+v", v.found)
	}
	r.Verdict.Symptoms = []verdict.Symptom{{Kind: verdict.StaleHolder, Grade: verdict.GradeLimitation}}
	e.Start()
	if err := e.review(); err != nil || len(v.lines) != 1 || !strings.HasSuffix(v.lines[0], "it is only a limitation") {
		t.Errorf("%v, lines %q", err, v.lines)
	}
	if notes := e.summarize().Notes; len(notes) != 1 || !strings.Contains(notes[0], "is withdrawn") {
		t.Errorf("notes %q", notes)
	}
}

func TestFindingThatTheBaselineMayAcceptIsNotShown(t *testing.T) {
	e, v := watchedEngine()
	e.Accepted = []string{"A.acquire/no-fault/two-holders"}
	two := verdict.Symptom{Kind: verdict.TwoHolders}
	e.addSample(report{result: e.resultOf(script.Probe{Script: script.Once}, two)}, 0)
	e.add(script.Probe{Script: "A.acquire"})
	e.Start()
	e.fail(t, "A.acquire+B.wait", two)
	if len(v.found) > 0 {
		t.Errorf("found %+v", v.found)
	}
}

func TestShrinkingGoesBeforeNewProbes(t *testing.T) {
	e := testEngine()
	at := func(effect fault.Effect) script.Probe {
		return script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire}, Fault: fault.Fault{Effect: effect}}
	}
	e.add(script.Probe{Script: script.Marathon})
	simpler := e.add(at(fault.Crash))
	failing := e.addFailure(at(fault.Partition), verdict.Symptom{Kind: verdict.TwoHolders})
	e.Start()
	if err := e.review(); err != nil || e.queue.waiting[0] != failing.job || e.queue.waiting[1] != simpler.job {
		t.Errorf("%v; the queue begins with %s and %s", err, e.queue.waiting[0].Probe.Name(), e.queue.waiting[1].Probe.Name())
	}
}

// A refused try goes on in the background and takes the lock. The measurement then ends in an error.
func TestLockThatStaysTakenExplainsAFailedMeasurement(t *testing.T) {
	stuck := verdict.Symptom{Kind: verdict.Stuck, Property: verdict.Termination, Timing: true}
	for name, want := range map[string]int{"B.acquire+A.try": 1, "A.acquire+A.crash": 0} {
		e, v := watchedEngine()
		e.addPreview(report{result: e.resultOf(script.Probe{Script: name}, stuck)}, 0)
		e.adoptRemainingSamples()
		s := e.summarize()
		if len(v.found) != want || len(s.Findings) != want || slices.ContainsFunc(s.Findings, finding.Finding.Fails) {
			t.Errorf("%s: shown %d, findings %+v", name, len(v.found), s.Findings)
		}
	}
}

// The measurement waits for minutes before it gives up on a takeover.
func TestMissingTakeoverIsShownButDoesNotCount(t *testing.T) {
	stuck := verdict.Symptom{Kind: verdict.Stuck, Property: verdict.Termination, Timing: true}
	for effect, want := range map[fault.Effect]int{fault.Crash: 1, fault.Partition: 0} {
		e, v := watchedEngine()
		r := e.resultOf(script.Probe{Script: "in-turn", Point: script.Point{Step: "leader"}, Fault: fault.Fault{Effect: effect}}, stuck)
		r.Params = history.Params{Kind: history.KindLeader, Profile: &history.Profile{Work: history.Work{Every: 1}}}
		e.addPreview(report{result: r}, 0)
		e.adoptRemainingSamples()
		if s := e.summarize(); len(v.found) != want || len(s.Findings) > 0 {
			t.Errorf("%s: shown %d, findings %+v", effect, len(v.found), s.Findings)
		}
	}
}

// An interrupt kills the clients, so the history after it must not be checked.
func TestInterruptedPreviewIsNotCheckedAgain(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		e := testEngine()
		e.Profile.Takeover = history.Duration(time.Second)
		e.Measured = true
		r := e.libraryPreview("acquire c0 1-2; acquire c1 3-4; release c0 5-6; release c1 7-8")
		r.Interrupted = interrupted
		e.adoptRemainingSamples()
		if s := e.summarize(); slices.ContainsFunc(s.Findings, finding.Finding.Fails) == interrupted {
			t.Errorf("interrupted %t: findings %+v", interrupted, s.Findings)
		}
	}
}

// libraryPreview adds a preview with the given history to e, and returns it.
func (e *engine) libraryPreview(events string) *executor.Result {
	r := e.resultOf(script.Probe{Script: "A.acquire"})
	r.Params, r.History = historytest.Parse(events)
	r.Params.Kind = history.KindLibrary
	r.Params.TTL = time.Second
	e.addPreview(report{result: r}, 0)
	return r
}

func TestStuckPreviewIsShownOnceTheLockIsMeasured(t *testing.T) {
	for _, measured := range []bool{false, true} {
		e, v := watchedEngine()
		e.Profile = history.Profile{Lease: history.Duration(time.Second), Takeover: history.Duration(time.Second)}
		e.Measured = measured
		r := e.resultOf(script.Probe{Script: "A.acquire+A.crash"})
		r.Params, r.History = historytest.Parse("acquire c0 1-2; crash c0 3; acquire c1 4-")
		r.Params.Kind = history.KindLibrary
		r.Params.TTL = time.Second
		r.Params.End = time.Minute
		workload.Recheck(t.Context(), r, e.Profile)
		e.addPreview(report{result: r}, 0)
		if shown := len(v.found) > 0 && v.found[0].Unconfirmed; shown != measured {
			t.Errorf("measured %t: found %+v, symptoms %+v", measured, v.found, r.Verdict.Symptoms)
		}
	}
}

// The budget may end when the takeover has been measured, but not yet what else may excuse two holders.
func TestIncompleteProfileConfirmsNoPreview(t *testing.T) {
	e := testEngine()
	e.Profile.Takeover = history.Duration(time.Second)
	r := e.libraryPreview("acquire c0 1-2; acquire c1 3-4; release c0 5-6; release c1 7-8")
	workload.Recheck(t.Context(), r, e.Profile)
	e.adoptRemainingSamples()
	if s := e.summarize(); len(s.Findings) == 0 || slices.ContainsFunc(s.Findings, finding.Finding.Fails) {
		t.Errorf("findings %+v", s.Findings)
	}
}

// The end of the plan interrupts a preview whose assumed waits were too long.
func TestProfileExcusesAnInterruptedPreview(t *testing.T) {
	for events, want := range map[string]int{
		"acquire c0 1-2; acquire c1 3-4; release c0 5-6; release c1 7-8": 1,
		"acquire c0 1-2; release c0 3-4; acquire c1 5-6; release c1 7-8": 0,
	} {
		e := testEngine()
		r := e.libraryPreview(events)
		r.Interrupted = true
		r.Verdict.Symptoms = []verdict.Symptom{{Kind: verdict.TwoHolders, Grade: verdict.GradeViolation}}
		e.adoptPreviews()
		if s := e.summarize(); len(s.Findings) != want {
			t.Errorf("%s: findings %+v", events, s.Findings)
		}
	}
}
