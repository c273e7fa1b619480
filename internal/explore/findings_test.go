package explore

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// testEngine returns an engine for a real server. Its tests supply the results of its runs.
func testEngine() *engine {
	return newEngine(labs{}, scenario.Scenario{Backend: "nats"}, Config{})
}

// resultOf returns a run of p with the given symptoms.
func (e *engine) resultOf(p script.Probe, symptoms ...verdict.Symptom) *executor.Result {
	r := &executor.Result{Scenario: e.scenarioOf(p), Outcome: &executor.Outcome{Status: executor.ProbeOK}}
	r.Verdict.Symptoms = symptoms
	if slices.ContainsFunc(symptoms, verdict.Symptom.Violates) {
		r.Outcome.Status = executor.ProbeViolation
	} else if slices.ContainsFunc(symptoms, isUndecided) {
		r.Outcome.Status = executor.ProbeUnknown
	}
	return r
}

func (e *engine) addFailure(p script.Probe, symptoms ...verdict.Symptom) *entry {
	e.adopt(e.resultOf(p, symptoms...))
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
		e.Interrupted = true
		e.summarize()
		if got, _ := e.Verdict(); got != c.want || len(e.Findings) != 1 || e.Findings[0].Unconfirmed != (got == verdict.Unknown) {
			t.Errorf("%s after %d runs: %s, findings %+v", c.symptom.Kind, c.runs, got, e.Findings)
		}
	}
}

func TestFindingThatShrinksAfterItWasShownSaysSo(t *testing.T) {
	e, stuck := testEngine(), verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	short, long := e.add(script.Probe{Script: "A.acquire+pass"}), e.add(script.Probe{Script: "A.acquire+B.wait"})
	e.addFailure(long.probe, stuck)
	e.addFailure(long.probe, stuck)
	err := e.review()
	e.addFailure(short.probe, stuck)
	e.summarize()
	want := "A.acquire+B.wait/no-fault/stuck, which was shown during the run, is now part of A.acquire+pass/no-fault/stuck"
	if err != nil || !slices.Contains(e.Notes, want) || !e.Findings[0].Fails() {
		t.Errorf("%v, notes %q, findings %+v", err, e.Notes, e.Findings)
	}
}

// After most faults, the probe itself cancels a wait.
func TestFaultIsNotBlamedForACanceledWait(t *testing.T) {
	for op, want := range map[history.Op]int{history.OpGiveUp: 1, history.OpRelease: 2} {
		e, stuck := testEngine(), verdict.Symptom{Kind: verdict.Stuck, At: 2}
		e.addFailure(script.Probe{Script: "A.acquire+B.wait+B.cancel"}, stuck)
		r := e.resultOf(script.Probe{Script: "A.acquire+pass", Fault: fault.Fault{Effect: fault.ClockOffset}}, stuck)
		r.History = history.Events{{Op: op, At: 1}}
		e.adopt(r)
		if e.summarize(); len(e.Findings) != want {
			t.Errorf("after a %s: findings %+v", op, e.Findings)
		}
	}
}

func TestUnnamedRequestsAreNotTested(t *testing.T) {
	for text, want := range map[string]int{"GET app:lock-7": 0, "write 12 bytes": 1} {
		e := testEngine()
		e.noteUnnamedRequests([]*executor.Result{{
			History: history.Events{{Op: history.OpAcquire, Phase: history.OK, Lock: "lock-7"}}, Requests: []wire.Request{{Text: text}},
		}})
		if len(e.NotTested) != want {
			t.Errorf("%s: not tested: %v", text, e.NotTested)
		}
	}
}

func TestFaultlessFindingAbsorbsTheProbesThatContainIt(t *testing.T) {
	e := testEngine()
	for _, f := range []fault.Effect{"", fault.Pause, fault.ClockOffset} {
		e.addFailure(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: f}}, verdict.Symptom{Kind: verdict.TwoHolders})
	}
	if e.summarize(); len(e.Findings) != 1 || e.Findings[0].ID != "A.acquire/no-fault/two-holders" || len(e.Findings[0].Probes) != 3 {
		t.Errorf("got %+v", e.Findings)
	}
}

func TestLateGrantIsNotALateRelease(t *testing.T) {
	for client, want := range map[int]string{script.Victim: "retry/any/two-holders", script.Observer: "release/late/two-holders"} {
		s := verdict.Symptom{Kind: verdict.TwoHolders, Client: client, At: 5}
		r := testEngine().addFailure(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.StoreRestart, Target: fault.Store}}, s).result()
		r.Outcome.Steps = []executor.StepSpan{{Step: script.StepRetry, From: 1}, {Step: script.StepLateRelease, From: 2}}
		r.History = history.Events{{Op: history.OpRelease, At: 3}}
		if got := mechanismOf(r, s).kind(); got != want {
			t.Errorf("a grant to c%d: %s, want %s", client, got, want)
		}
	}
}

func TestStalledSamplesDoNotCount(t *testing.T) {
	sample := func(stalls ...history.Stall) *executor.Result {
		return &executor.Result{Params: history.Params{TTL: 3 * time.Second, Stalls: stalls}}
	}
	half := func(from time.Duration) history.Stall { return history.Stall{From: from, To: from + time.Second/2 + 1} }
	calm, stalled := sample(half(0), half(3*time.Second)), sample(half(0), half(2*time.Second))
	if allStalled([]*executor.Result{stalled, calm}) || !allStalled([]*executor.Result{stalled, stalled}) {
		t.Error("a sample is stalled if and only if a third of some lease is")
	}
}

func TestOpaqueRequestsAreProbedByPosition(t *testing.T) {
	write := wire.Request{Op: "write", Text: "write 9 bytes", Opaque: true}
	points := commonPoints(script.Step{Name: "release"}, slices.Repeat([]wire.Request{write}, 6), slices.Repeat([]wire.Request{write}, 5))
	if len(points) != 5 || points[4].trigger() != (fault.Trigger{Op: "write", Nth: 5}) {
		t.Errorf("got %+v", points)
	}
}

func TestLossAtACrashIsNoLossSignal(t *testing.T) {
	lost := history.Event{At: 5, Op: history.OpLost}
	if signalsLoss(history.Events{lost, {At: 5, Op: history.OpCrash}}) {
		t.Error("a loss that the crash made the harness presume counts as a signal")
	}
	if !signalsLoss(history.Events{lost, {At: 6, Op: history.OpCrash}}) {
		t.Error("a loss before a crash does not count as a signal")
	}
}

// A second fault there would meet the turn with which the new process warms up, and nothing would end it.
func TestNoSecondFaultFollowsACrash(t *testing.T) {
	for first, want := range map[fault.Effect]bool{fault.ResetRequest: true, fault.Crash: false} {
		e := testEngine()
		x := e.addFailure(script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Fault: fault.Fault{Effect: first}})
		x.result().Firings = []sim.Firing{{At: 1}}
		x.result().Requests = []wire.Request{{Op: "VERSION", Sent: 2, Delivered: 2, Answered: 3}}
		e.planSecondFaults()
		if got := len(e.entries) > 1; got != want {
			t.Errorf("after %s, second faults are planned: %t", first, got)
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
	if e.summarize(); len(e.Findings) != 2 || e.Findings[0].Kind != "renewal/any/never-told" {
		t.Errorf("findings %+v", e.Findings)
	}
}

func TestLossIsNamedAfterWhatPrecededIt(t *testing.T) {
	for step, want := range map[string]string{script.StepLateRelease: "A.acquire/no-fault/lease-lost", script.StepReuse: "A.acquire+reuse/no-fault/lease-lost"} {
		s := verdict.Symptom{Kind: verdict.LeaseLost, At: 5}
		r := testEngine().addFailure(script.Probe{Script: "A.acquire"}, s).result()
		r.Outcome.Steps, r.History = []executor.StepSpan{{Step: step, From: 2}}, history.Events{{Op: history.OpRelease, At: 1}, {Op: history.OpRelease, At: 6}}
		if got := mechanismOf(r, s).kind(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestLeaseThatEndsByItselfIsOneFinding(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: "A.acquire+A.renew"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.acquire+pass"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.release", Fault: fault.Fault{Effect: fault.ResetRequest}}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.crash"}, verdict.Symptom{Kind: verdict.Stuck})
	if e.summarize(); len(e.Findings) != 2 || e.Findings[0].ID != "A.acquire+pass/no-fault/two-holders" {
		t.Errorf("got %+v", e.Findings)
	}
}

func TestHangsOfAnUndisturbedClientAreOneFinding(t *testing.T) {
	e := testEngine()
	for _, name := range []string{"A.acquire+A.renew", "A.try+A2.wait", script.Hold} {
		e.addFailure(script.Probe{Script: name}, verdict.Symptom{Kind: verdict.CallHangs, Client: script.Observer})
	}
	e.addFailure(script.Probe{Script: "A.acquire+pass", Fault: fault.Fault{Effect: fault.Partition}}, verdict.Symptom{Kind: verdict.CallHangs})
	if e.summarize(); len(e.Findings) != 1 {
		t.Errorf("got %d findings", len(e.Findings))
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
		if got := Findings(testEngine().resultOf(p, verdict.Symptom{Kind: verdict.Stuck}))[0].Title; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProbeThatPassedByChanceHasNoFollowUps(t *testing.T) {
	canceled := func(effect fault.Effect) script.Probe {
		return script.Probe{
			Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1},
			Fault: fault.Fault{Effect: effect}, Reaction: script.Cancels,
		}
	}
	e := testEngine()
	e.adopt(e.resultOf(canceled(fault.DelayRequest)))
	if n := len(e.parents()); n != 1 {
		t.Errorf("%d probes are followed up, want 1", n)
	}
	e.addFailure(canceled(fault.DelayReply), verdict.Symptom{Kind: verdict.Stuck})
	if n := len(e.parents()); n != 0 {
		t.Errorf("%d probes are followed up, although the lock fails if the request is applied", n)
	}
}
