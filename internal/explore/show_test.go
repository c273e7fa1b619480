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
	"github.com/lockproof/lockproof/internal/workload/library"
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
	e.queuePlan()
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

func TestFindingOfAnEarlyRunIsNotWithdrawnSilently(t *testing.T) {
	e, v := watchedEngine()
	r := e.resultOf(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addEarly(r)
	if len(v.found) != 1 || !v.found[0].Unconfirmed || v.found[0].ID != "" {
		t.Fatalf("found %+v", v.found)
	}
	r.Verdict.Symptoms = []verdict.Symptom{{Kind: verdict.StaleHolder, Grade: verdict.GradeLimitation}}
	e.queuePlan()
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
	e.addEarly(e.resultOf(script.Probe{Script: script.Once}, two))
	e.add(script.Probe{Script: "A.acquire"})
	e.queuePlan()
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
	e.queuePlan()
	if err := e.review(); err != nil || e.queue.waiting[0] != failing.job || e.queue.waiting[1] != simpler.job {
		t.Errorf("%v; the queue begins with %s and %s", err, e.queue.waiting[0].Probe.Name(), e.queue.waiting[1].Probe.Name())
	}
}

// A refused try goes on in the background and takes the lock. The measurement then ends in an error.
func TestLockThatStaysTakenExplainsAFailedMeasurement(t *testing.T) {
	stuck := verdict.Symptom{Kind: verdict.Stuck, Property: verdict.Termination, Timing: true}
	for name, want := range map[string]int{"B.acquire+A.try": 1, "A.acquire+A.crash": 0} {
		e, v := watchedEngine()
		e.addEarly(e.resultOf(script.Probe{Script: name}, stuck))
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
		r.Params.Contract.Lease = history.Renewed
		e.addEarly(r)
		s := e.summarize()
		if len(v.found) != want || slices.ContainsFunc(s.Findings, finding.Finding.Fails) || slices.ContainsFunc(e.groups, e.outweighsError) {
			t.Errorf("%s: shown %d, findings %+v", effect, len(v.found), s.Findings)
		}
	}
}

// The histories of a library, in which two clients hold the lock at once or in turn.
const (
	atOnce = "acquire c0 1-2; acquire c1 3-4; release c0 5-6; release c1 7-8"
	inTurn = "acquire c0 1-2; release c0 3-4; acquire c1 5-6; release c1 7-8"
)

// libraryRun returns a checked run of the script, with the given history and an empty profile.
func (e *engine) libraryRun(t *testing.T, name, events string) *executor.Result {
	r := e.resultOf(script.Probe{Script: name})
	r.Scenario.Probe.Profile = history.Profile{}
	r.Params, r.History = historytest.Parse(events)
	r.Params.Kind, r.Params.TTL, r.Params.Profile = history.KindLibrary, time.Second, new(history.Profile)
	workload.Judge(t.Context(), r)
	return r
}

// An interrupt kills the clients, so a second check must not find the overlap that follows it.
func TestInterruptedEarlyRunKeepsOnlyEarlierHarm(t *testing.T) {
	for _, c := range []struct {
		events    string
		interrupt time.Duration
		want      int
	}{{atOnce, 7, 1}, {atOnce, 3, 0}, {inTurn, 7, 0}} {
		e := testEngine()
		e.Profile.Takeover, e.Measured = history.Duration(time.Second), true
		r := e.libraryRun(t, "A.acquire", c.events)
		r.Interrupt(c.interrupt)
		workload.Judge(t.Context(), r)
		e.addEarly(r)
		if s := e.summarize(); len(s.Findings) != c.want {
			t.Errorf("%s, interrupted at %d: findings %+v", c.events, c.interrupt, s.Findings)
		}
	}
}

func TestStuckEarlyRunIsShownOnceTheLockIsMeasured(t *testing.T) {
	for _, measured := range []bool{false, true} {
		e, v := watchedEngine()
		e.Profile = history.Profile{Lease: history.Duration(time.Second), Takeover: history.Duration(time.Second)}
		e.Measured = measured
		r := e.libraryRun(t, "A.acquire+A.crash", "acquire c0 1-2; crash c0 3; acquire c1 4-")
		r.Params.End = time.Minute
		e.workload.Revise(r, history.Profile{Takeover: 1})
		e.addEarly(r)
		if shown := len(v.found) > 0 && v.found[0].Unconfirmed; shown != measured {
			t.Errorf("measured %t: found %+v, symptoms %+v", measured, v.found, r.Verdict.Symptoms)
		}
	}
}

// excusing is a workload for which a profile with a permanent lease excuses everything.
type excusing struct{ library.Workload }

func (excusing) Revise(r *executor.Result, m history.Profile) bool {
	if m.Permanent {
		r.Verdict.Symptoms = nil
	}
	return false
}

func TestViolationCountsAtOnceOnlyIfNoMeasurementCanExcuseIt(t *testing.T) {
	for name, c := range map[string]struct {
		extremes []history.Profile
		counts   bool
	}{
		"anything may be found": {nil, false},
		"none excuses it":       {[]history.Profile{{}, {Renewed: true}}, true},
		"one excuses it":        {[]history.Profile{{}, {Permanent: true}}, false},
	} {
		e := testEngine()
		e.workload = excusing{}
		e.Replan(workload.Guess{Extremes: c.extremes})
		e.addEarly(e.libraryRun(t, "A.acquire", atOnce))
		if s := e.summarize(); len(s.Findings) != 1 || s.Findings[0].Fails() != c.counts {
			t.Errorf("%s: findings %+v", name, s.Findings)
		}
	}
}

// The script of a sample may have had the wrong waits, and so have missed a second bug.
func TestSampleThatAccusesCountsButItsProbeStillRuns(t *testing.T) {
	e := testEngine()
	e.Profile.Takeover = history.Duration(time.Second)
	x := e.add(script.Probe{Script: "A.acquire"})
	e.recordEarly(x, &job{Sample: true}, report{result: e.libraryRun(t, "A.acquire", atOnce)})
	e.start()
	if s := e.summarize(); x.Ran() || len(s.Findings) != 1 || !s.Findings[0].Fails() {
		t.Errorf("has run: %t; findings %+v", x.Ran(), s.Findings)
	}
}

// A script keeps two units of work apart by its own lease. With a longer lease they may seem to overlap.
func TestViolationThatOnlyTheSecondCheckSeesIsAGuess(t *testing.T) {
	e := testEngine()
	e.Profile.Takeover, e.Measured = history.Duration(time.Second), true
	r := e.libraryRun(t, "A.acquire", atOnce)
	r.Verdict.Symptoms = nil
	e.addEarly(r)
	if s := e.summarize(); len(s.Findings) != 1 || s.Findings[0].Fails() {
		t.Errorf("findings %+v", s.Findings)
	}
}
