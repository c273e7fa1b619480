package explore

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/library"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// testEngine returns an engine for a real server. Its tests supply the results of its runs.
func testEngine() *engine {
	return newEngine(library.Workload{}, subjects.Subject{}, scenario.Scenario{Kind: history.KindLibrary, Backend: "nats"}, Config{})
}

// resultOf returns a run of p with the given symptoms.
func (e *engine) resultOf(p script.Probe, symptoms ...verdict.Symptom) *executor.Result {
	p.Profile = e.Profile
	r := &executor.Result{Scenario: e.scenarioOf(p), Outcome: &executor.Outcome{Status: executor.ProbeOK}}
	r.Verdict.Symptoms = symptoms
	r.Verdict.Properties = []verdict.Property{{Name: verdict.Termination, Class: verdict.Liveness}}
	for _, f := range []fault.Fault{p.Fault, p.Second.Fault} {
		if f.Effect != "" {
			r.History = append(r.History, history.Event{Op: history.OpFault, Phase: history.Invoke, Fault: &f})
		}
	}
	if slices.ContainsFunc(symptoms, verdict.Symptom.Violates) {
		r.Outcome.Status = executor.ProbeViolation
	} else if slices.ContainsFunc(symptoms, isUndecided) {
		r.Outcome.Status = executor.ProbeUnknown
	}
	return r
}

// addResult completes the plan with the probe of r, and gives it r as a whole run.
func (e *engine) addResult(r *executor.Result) {
	e.start()
	e.addRun(e.add(*r.Scenario.Probe), e.newRun(r, &job{began: e.ended}))
}

// addEarly plans the probe of r, gives it r as an early run, and reviews the findings.
func (e *engine) addEarly(r *executor.Result) {
	e.recordEarly(e.add(*r.Scenario.Probe), new(job), report{result: r})
	_ = e.review() // fails only with FailFast
}

// queuePlan completes the plan, and queues its probes.
func (e *engine) queuePlan() {
	e.start()
	e.queueDue()
}

func (e *engine) addFailure(p script.Probe, symptoms ...verdict.Symptom) *entry {
	e.addResult(e.resultOf(p, symptoms...))
	return e.add(p)
}

// A symptom that depends on a timeout is a violation only once it was repeated, but it is never hidden.
func TestInterruptLeavesTimeoutsUnconfirmed(t *testing.T) {
	stuck := verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	for _, c := range []struct {
		symptom verdict.Symptom
		runs    int
		want    verdict.Status
	}{{stuck, 1, verdict.Unknown}, {stuck, 2, verdict.Violation}, {verdict.Symptom{Kind: verdict.TwoHolders}, 1, verdict.Violation}} {
		e := testEngine()
		for range c.runs {
			e.addFailure(script.Probe{Script: "A.acquire"}, c.symptom)
		}
		e.interrupted = true
		s := e.summarize()
		if got, _ := s.Verdict(); got != c.want || len(s.Findings) != 1 || s.Findings[0].Unconfirmed != (got == verdict.Unknown) {
			t.Errorf("%s after %d runs: %s, findings %+v", c.symptom.Kind, c.runs, got, s.Findings)
		}
	}
}

func TestFindingThatShrinksAfterItWasShownSaysSo(t *testing.T) {
	e, stuck := testEngine(), verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	e.Found = func(finding.Finding) {}
	short, long := e.add(script.Probe{Script: "A.acquire+pass"}), e.add(script.Probe{Script: "A.acquire+B.wait"})
	e.addFailure(long.probe, stuck)
	e.addFailure(long.probe, stuck)
	err := e.review()
	e.addFailure(short.probe, stuck)
	e.addFailure(short.probe, stuck)
	s := e.summarize()
	want := "A.acquire+B.wait/no-fault/stuck, which was shown during the run, is now part of A.acquire+pass/no-fault/stuck"
	if err != nil || !slices.Contains(s.Notes, want) || !s.Findings[0].Fails() {
		t.Errorf("%v, notes %q, findings %+v", err, s.Notes, s.Findings)
	}
}

func TestFaultlessFindingAbsorbsTheProbesThatContainIt(t *testing.T) {
	e := testEngine()
	for _, f := range []fault.Effect{"", fault.Pause, fault.Partition} {
		e.addFailure(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: f}}, verdict.Symptom{Kind: verdict.TwoHolders})
	}
	if s := e.summarize(); len(s.Findings) != 1 || s.Findings[0].ID != "A.acquire/no-fault/two-holders" || len(s.Findings[0].Probes) != 3 {
		t.Errorf("got %+v", s.Findings)
	}
}

func TestLateGrantIsNotALateRelease(t *testing.T) {
	for client, want := range map[int]string{script.Victim: "retry/any/two-holders", script.Observer: "release/late/two-holders"} {
		s := verdict.Symptom{Kind: verdict.TwoHolders, Client: client, At: 5}
		r := testEngine().addFailure(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.StoreRestart, Target: fault.Store}}, s).Result()
		r.Outcome.Steps = []executor.StepSpan{{Step: script.StepRetry, From: 1}, {Step: script.StepLateRelease, From: 2}}
		r.History = history.Events{{Op: history.OpRelease, At: 3}}
		if got := namerOf(r).Name(r, s).Kind(); got != want {
			t.Errorf("a grant to c%d: %s, want %s", client, got, want)
		}
	}
}

func TestViolationUnderAServerFaultIsConfirmed(t *testing.T) {
	e := testEngine()
	p := script.Probe{Script: script.Hold, Point: script.Point{Step: script.StepHold}, Fault: fault.Fault{Effect: fault.StoreClock, Target: fault.Store}}
	x := e.addFailure(p, verdict.Symptom{Kind: verdict.NeverTold, Timing: true}, verdict.Symptom{Kind: verdict.TwoHolders, Grade: verdict.GradeLimitation})
	if err := e.review(); err != nil || x.job == nil {
		t.Errorf("the probe is not repeated: %v", err)
	}
	if s := e.summarize(); len(s.Findings) != 2 || s.Findings[0].Kind != "renewal/any/never-told" {
		t.Errorf("findings %+v", s.Findings)
	}
}

func TestLossIsNamedAfterWhatPrecededIt(t *testing.T) {
	for step, want := range map[string]string{script.StepLateRelease: "A.acquire/no-fault/lease-lost", script.StepReuse: "A.acquire+reuse/no-fault/lease-lost"} {
		s := verdict.Symptom{Kind: verdict.LeaseLost, At: 5}
		r := testEngine().addFailure(script.Probe{Script: "A.acquire"}, s).Result()
		r.Outcome.Steps, r.History = []executor.StepSpan{{Step: step, From: 2}}, history.Events{{Op: history.OpRelease, At: 1}, {Op: history.OpRelease, At: 6}}
		if got := namerOf(r).Name(r, s).Kind(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A bug that shows only by chance may show in a script that goes on, and not in the shorter one.
func TestTitleBlamesNoLaterCall(t *testing.T) {
	plain := script.Probe{Script: "A.acquire+pass+A.crash"}
	continued := script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.Partition}, Then: "pass+A.crash"}
	for _, c := range []struct {
		probe script.Probe
		began []time.Duration
		want  string
	}{
		{plain, []time.Duration{0, 1, 4}, "A crash gives two holders"},
		{plain, []time.Duration{0, 1, 6}, "Two holders"},
		{plain, []time.Duration{0, 1}, "Two holders"},
		{plain, nil, "A crash gives two holders"},
		{continued, []time.Duration{0, 1, 4}, "A crash after a partition gives two holders"},
		{continued, []time.Duration{0, 1, 6}, "A call after a partition gives two holders"},
		{continued, []time.Duration{0, 6, 7}, "A partition gives two holders"},
	} {
		r := testEngine().resultOf(c.probe, verdict.Symptom{Kind: verdict.TwoHolders, At: 5})
		saved, _ := json.Marshal(executor.Outcome{CallsBegan: c.began, Steps: []executor.StepSpan{{Step: script.StepContinue, From: 1}}})
		if err := json.Unmarshal(saved, r.Outcome); err != nil { // as from a run folder
			t.Fatal(err)
		}
		if got := Findings(r)[0].Title; got != c.want {
			t.Errorf("%s with calls at %v: got %q, want %q", c.probe.Name(), c.began, got, c.want)
		}
	}
}

// A probe may halt before its continuation.
func TestTitleBlamesNoContinuationThatNeverBegan(t *testing.T) {
	p := script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.Partition}, Then: "pass+A.crash"}
	for _, began := range [][]time.Duration{nil, {0}} {
		r := testEngine().resultOf(p, verdict.Symptom{Kind: verdict.TwoHolders, At: 5})
		r.Outcome.Steps, r.Outcome.CallsBegan = []executor.StepSpan{{Step: script.StepAcquire}}, began
		if got, want := Findings(r)[0].Title, "A partition gives two holders"; got != want {
			t.Errorf("with calls at %v: got %q, want %q", began, got, want)
		}
	}
}

// repeat gives p a run for each element of shows, which has the symptom if that element is true.
func (e *engine) repeat(p script.Probe, s verdict.Symptom, shows ...bool) {
	for _, shown := range shows {
		r := e.resultOf(p, []verdict.Symptom{s}[:rank(shown)]...)
		e.start()
		e.addRun(e.add(p), e.newRun(r, &job{began: e.ended, Placement: executor.Fresh}))
	}
}

// A late release shows in every run of one probe, and later by chance in a simpler one.
func TestFindingKeepsItsMostReliableStory(t *testing.T) {
	two := verdict.Symptom{Kind: verdict.TwoHolders, At: 5}
	late := script.Probe{Script: "A.acquire+A.release", Point: script.Point{Step: "release", Index: 1}, Fault: fault.Fault{Effect: fault.DelayRequest}}
	simpler := late
	simpler.Fault.Effect = fault.DelayReply
	for _, c := range []struct {
		shows []bool
		want  script.Probe
	}{
		{[]bool{true}, late}, {[]bool{true, false, false}, late}, {[]bool{true, false, true}, late}, {[]bool{true, true}, simpler},
	} {
		e := testEngine()
		e.add(simpler)
		e.repeat(late, two, true, true)
		e.repeat(simpler, two, c.shows...)
		if _, examined := e.regroup(); len(c.shows) == 1 && !slices.Contains(examined, e.add(simpler).failures[0]) {
			t.Error("the simpler probe gets no chance to recur")
		}
		all := e.summarize().Findings
		if f := all[0]; len(all) != 1 || f.Run.Scenario.Probe.Name() != c.want.Name() || f.Shown != 2 || f.Runs != 2 {
			t.Errorf("beside %v: %d findings; %s, seen in %d of %d runs", c.shows, len(all), f.Run.Scenario.Probe.Name(), f.Shown, f.Runs)
		}
	}
}

// One baseline was written by a run that had the rare sighting, and the other by a run without it.
func TestRareSightingBreaksNoBaseline(t *testing.T) {
	two := verdict.Symptom{Kind: verdict.TwoHolders, At: 5}
	late := script.Probe{Script: "A.acquire+A.release", Point: script.Point{Step: "release", Index: 1}, Fault: fault.Fault{Effect: fault.DelayRequest}}
	rare := late
	rare.Fault.Effect = fault.DelayReply
	for _, listed := range []script.Probe{late, rare} {
		e := testEngine()
		e.Accepted = []string{"release/late/two-holders:" + listed.Name()}
		e.repeat(rare, two, true, false, false)
		e.repeat(late, two, true, true)
		if f := e.summarize().Findings[0]; !f.Accepted || len(f.IDs()) != 2 || !strings.HasSuffix(f.ID, late.Name()) {
			t.Errorf("with %s: accepted %t, IDs %q", e.Accepted, f.Accepted, f.IDs())
		}
	}
}

// A race may show in any probe. Repeating them all would prolong the run.
func TestSearchForAReliableStoryEnds(t *testing.T) {
	e, two := testEngine(), verdict.Symptom{Kind: verdict.TwoHolders, At: 5}
	for i := range 10 {
		e.repeat(script.Probe{Script: "A.acquire", Point: script.Point{Step: "acquire", Index: i + 1}, Fault: fault.Fault{Effect: fault.Pause}}, two, true)
	}
	repeated := 0
	for {
		_, examined := e.regroup()
		i := slices.IndexFunc(examined, (*failure).needsRepetition)
		if i < 0 {
			break
		}
		e.repeat(examined[i].entry.probe, two, false, false)
		repeated++
	}
	if repeated != maxUnreliable {
		t.Errorf("%d probes were repeated", repeated)
	}
}

// A failure without a fault may have another cause than one with a fault, however rare either is.
func TestFaultlessFailureHidesNoOtherCause(t *testing.T) {
	e, two := testEngine(), verdict.Symptom{Kind: verdict.TwoHolders, At: 5}
	e.repeat(script.Probe{Script: "B.acquire+A.wait"}, two, true, false, false)
	for step, calls := range map[string]string{"release": "A.acquire+A.release", "hold": "A.acquire+pass"} {
		e.repeat(script.Probe{Script: calls, Point: script.Point{Step: step, Index: 1}, Fault: fault.Fault{Effect: fault.DelayRequest}}, two, true, true)
	}
	if got := stories(e.summarize()); len(got) != 3 {
		t.Errorf("found %q", got)
	}
}

// A symptom that has shown alone is no side effect, even if the selected probe shows it only beside another.
func TestSelectedProbeHidesNoBugThatShowedByChance(t *testing.T) {
	lost := verdict.Symptom{Kind: verdict.LeaseLost}
	plain := script.Probe{Script: "A.acquire+B.try"}
	late := script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 2}, Fault: fault.Fault{Effect: fault.DelayRequest}}
	e := testEngine()
	e.Only = []string{late.Name()}
	e.addFailure(plain, lost)
	e.addFailure(plain)
	e.addFailure(plain).optional = true
	e.addFailure(late, verdict.Symptom{Kind: verdict.TwoHolders}, lost)
	if all := e.summarize().Findings; len(all) != 2 {
		t.Errorf("got %d findings, want one for each symptom", len(all))
	}
}

func TestLeaseThatEndsByItselfIsOneFinding(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: "A.acquire+A.renew"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.acquire+pass"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.release", Fault: fault.Fault{Effect: fault.ResetRequest}}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.crash"}, verdict.Symptom{Kind: verdict.Stuck})
	if s := e.summarize(); len(s.Findings) != 2 || s.Findings[0].ID != "A.acquire+pass/no-fault/two-holders" {
		t.Errorf("got %+v", s.Findings)
	}
}

func TestHangsOfAnUndisturbedClientAreOneFinding(t *testing.T) {
	e := testEngine()
	for _, name := range []string{"A.acquire+A.renew", "A.try+A2.wait", script.Hold} {
		e.addFailure(script.Probe{Script: name}, verdict.Symptom{Kind: verdict.CallHangs, Client: script.Observer})
	}
	e.addFailure(script.Probe{Script: "A.acquire+pass", Fault: fault.Fault{Effect: fault.Partition}}, verdict.Symptom{Kind: verdict.CallHangs})
	if s := e.summarize(); len(s.Findings) != 1 {
		t.Errorf("got %d findings", len(s.Findings))
	}
}

func TestTitleNamesWhatRemains(t *testing.T) {
	lost := fault.Fault{Effect: fault.LoseReply}
	for want, p := range map[string]script.Probe{
		"The lock is stuck, without any fault":              {Script: "A.acquire+B.wait"},
		"A canceled wait leaves the lock stuck":             {Script: "A.acquire+B.wait+B.cancel"},
		"A partition during a hold leaves the lock stuck":   {Script: "A.acquire+pass", Fault: fault.Fault{Effect: fault.Partition}},
		"A lost reply in the renewal leaves the lock stuck": {Script: "A.acquire+pass", Point: script.Point{Index: 1}, Fault: lost},
		"A crash after a lost reply leaves the lock stuck":  {Script: "A.acquire", Fault: lost, Then: "B.crash"},
	} {
		r := testEngine().resultOf(p, verdict.Symptom{Kind: verdict.Stuck})
		if p.Then != "" {
			r.Outcome.Steps = []executor.StepSpan{{Step: script.StepContinue}}
		}
		if got := Findings(r)[0].Title; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWrongClockIsNotCalledABriefFault(t *testing.T) {
	p := script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.ClockOffset}}
	dropped := verdict.Symptom{Kind: verdict.LeaseDropped, Grade: verdict.GradeWarning}
	if got, want := Findings(testEngine().resultOf(p, dropped))[0].Title, "A wrong clock costs the holder its lease"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLimitationIsNotHighlightedAboveAViolation(t *testing.T) {
	for kind, want := range map[verdict.SymptomKind]int{verdict.Stuck: 1, verdict.TwoHolders: 0} {
		e := testEngine()
		stale := verdict.Symptom{Kind: verdict.StaleHolder, Grade: verdict.GradeLimitation, Property: verdict.MutualExclusion}
		e.addFailure(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.Pause}}, stale)
		e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: kind})
		if s := e.summarize(); len(s.Seen) != want || len(s.Findings) != 2 {
			t.Errorf("beside %s: seen %q, with %d findings", kind, s.Seen, len(s.Findings))
		}
	}
}

func TestFaultThatProtocolLacksIsNotTested(t *testing.T) {
	e := testEngine()
	for i, declined := range []string{"error-reply at COMMIT", "error-reply at COMMIT", ""} {
		r := e.resultOf(script.Probe{Script: "A.acquire", Point: script.Point{Step: "acquire", Index: i + 1}, Fault: fault.Fault{Effect: fault.ErrorReply}})
		r.Outcome.Status, r.Outcome.Declined = executor.ProbeNotReached, declined
		e.addResult(r)
		e.add(*r.Scenario.Probe).optional = false
	}
	s := e.summarize()
	if s.Count(executor.ProbeNotReached) != 1 || s.Planned != 1 || len(s.NotTested) != 1 || s.NotTested[0].What != "error-reply at COMMIT" {
		t.Errorf("%d of %d probes were not reached; not tested: %v", s.Count(executor.ProbeNotReached), s.Planned, s.NotTested)
	}
}

func TestNamedProbeMustFire(t *testing.T) {
	for only, want := range map[string]verdict.Status{"acquire/": verdict.OK, "lose-reply": verdict.Unknown} {
		e := testEngine()
		e.Only = []string{"error-reply", only}
		for effect, status := range map[fault.Effect]executor.ProbeStatus{fault.ErrorReply: executor.ProbeOK, fault.LoseReply: executor.ProbeNotReached} {
			r := e.resultOf(script.Probe{Script: "A.acquire", Point: script.Point{Step: "acquire", Index: 1}, Fault: fault.Fault{Effect: effect}})
			r.Outcome.Status, r.Requests = status, []wire.Request{{Op: "Get"}}
			e.addResult(r)
			e.add(*r.Scenario.Probe).optional = false
		}
		got, why := e.summarize().Verdict()
		if got != want || got != verdict.OK && (!strings.Contains(why, "lose-reply never fired") || !strings.Contains(why, "Get x1")) {
			t.Errorf("%s: %s: %s", only, got, why)
		}
	}
}
