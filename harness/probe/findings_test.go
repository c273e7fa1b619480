package probe

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/wire"
)

func (e *engine) addFailure(p script.Probe, s verdict.Symptom) *entry {
	r := &harness.Result{Scenario: e.scenarioOf(p), Outcome: &harness.Outcome{Status: harness.ProbeViolation}}
	r.Verdict.Symptoms = []verdict.Symptom{s}
	e.entries = append(e.entries, &entry{probe: p, calls: p.Calls(), result: r})
	return e.entries[len(e.entries)-1]
}

// A live symptom that depends on a timeout is a violation only once it was repeated, but it is never hidden.
func TestInterruptLeavesTimeoutsUnconfirmed(t *testing.T) {
	stuck := verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	for _, c := range []struct {
		symptom verdict.Symptom
		runs    int
		want    verdict.Status
		seen    string
	}{
		{stuck, 0, verdict.Unknown, "stuck in 1 probe, such as A.acquire, but not confirmed"},
		{stuck, 2, verdict.Violation, ""},
		{verdict.Symptom{Kind: verdict.TwoHolders}, 0, verdict.Violation, ""},
	} {
		e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: "nats"}, Interrupted: true}}
		x := e.addFailure(script.Probe{Script: "A.acquire"}, c.symptom)
		x.runs, x.recurred = c.runs, map[verdict.SymptomKind]int{c.symptom.Kind: c.runs / 2}
		e.summarize()
		if got, _ := e.Verdict(); got != c.want || strings.Join(e.Seen, "\n") != c.seen {
			t.Errorf("%s after %d runs: %s, seen %q", c.symptom.Kind, c.runs, got, e.Seen)
		}
	}
}

func TestTwoHoldersAreSeenAfterACleanRepetition(t *testing.T) {
	e := new(engine)
	x := e.addFailure(script.Probe{Script: script.Threads}, verdict.Symptom{Kind: verdict.TwoHolders, Undecided: true})
	undecided := x.result
	undecided.Outcome.Status = harness.ProbeUnknown
	for _, r := range []*harness.Result{undecided, {Scenario: undecided.Scenario, Outcome: &harness.Outcome{Status: harness.ProbeOK}}} {
		if err := e.store(x, r, nil); err != nil {
			t.Fatal(err)
		}
	}
	if e.summarize(); !slices.Equal(e.Seen, []string{"two holders in 1 probe, such as threads, but not confirmed"}) {
		t.Errorf("seen %q", e.Seen)
	}
}

func TestUnnamedRequestsAreNotTested(t *testing.T) {
	for text, want := range map[string]int{"GET app:lock-7": 0, "write 12 bytes": 1} {
		e := new(engine)
		e.noteUnnamedRequests([]*harness.Result{{
			History: history.Events{{Op: history.OpAcquire, Phase: history.OK, Lock: "lock-7"}}, Requests: []wire.Request{{Text: text}},
		}})
		if len(e.NotTested) != want {
			t.Errorf("%s: not tested: %v", text, e.NotTested)
		}
	}
}

func TestFaultlessFindingAbsorbsTheProbesThatContainIt(t *testing.T) {
	e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: scenario.BackendSim}}}
	for _, f := range []string{"", "pause", "clock-ahead"} {
		e.addFailure(script.Probe{Script: "A.acquire", Fault: f}, verdict.Symptom{Kind: verdict.TwoHolders})
	}
	if e.summarize(); len(e.Findings) != 1 || e.Findings[0].ID != "A.acquire/no-fault/two-holders" || len(e.Findings[0].Probes) != 3 {
		t.Errorf("got %+v", e.Findings)
	}
}

func TestLateGrantIsNotALateRelease(t *testing.T) {
	for client, want := range map[int]string{script.Victim: "retry/any/two-holders", script.Observer: "release/late/two-holders"} {
		s := verdict.Symptom{Kind: verdict.TwoHolders, Client: client, At: 5}
		r := new(engine).addFailure(script.Probe{Script: "A.acquire", Fault: "server-restart"}, s).result
		r.Outcome.Steps = []harness.StepSpan{{Step: script.StepRetry, From: 1}, {Step: script.StepLateRelease, From: 2}}
		r.History = history.Events{{Op: history.OpRelease, At: 3}}
		if got := mechanismOf(r, s).kind(); got != want {
			t.Errorf("a grant to the %s: %s, want %s", script.RoleName(client), got, want)
		}
	}
}

func TestStalledSamplesDoNotCount(t *testing.T) {
	sample := func(stalls ...history.Stall) *harness.Result {
		return &harness.Result{Params: history.Params{TTL: 3 * time.Second, Stalls: stalls}}
	}
	half := func(from time.Duration) history.Stall { return history.Stall{From: from, To: from + time.Second/2 + 1} }
	calm, stalled := sample(half(0), half(3*time.Second)), sample(half(0), half(2*time.Second))
	if allStalled([]*harness.Result{stalled, calm}) || !allStalled([]*harness.Result{stalled, stalled}) {
		t.Error("a sample is stalled if and only if a third of some lease is")
	}
}

func TestOpaqueRequestsAreProbedByPosition(t *testing.T) {
	write := wire.Request{Op: "write", Text: "write 9 bytes", Opaque: true}
	points, _ := commonPoints(script.Step{Name: "release"}, slices.Repeat([]wire.Request{write}, 6), slices.Repeat([]wire.Request{write}, 5))
	if len(points) != 5 || points[4] != (script.Point{Step: "release", Index: 5, Op: "write", Nth: 5}) {
		t.Errorf("got %+v", points)
	}
}

func TestTwoHoldersBeforeAProcessFailsAreNotOK(t *testing.T) {
	e := new(engine)
	x := e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.TwoHolders})
	err := e.store(x, x.result, &program.Error{Reason: errors.New("exited")})
	for range retries {
		err = errors.Join(err, e.store(x, &harness.Result{Scenario: x.result.Scenario, Outcome: &harness.Outcome{Status: harness.ProbeOK}}, nil))
	}
	e.summarize()
	if status, _ := e.Verdict(); err != nil || status != verdict.Unknown || len(e.Seen) != 1 {
		t.Errorf("%v, verdict %s, seen %q", err, status, e.Seen)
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
	for first, want := range map[string]bool{"reset-request": true, script.VictimCrash: false} {
		e := &engine{named: map[string]bool{}}
		x := e.addFailure(script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Fault: first}, verdict.Symptom{})
		x.result.Outcome.Status, x.result.Firings = harness.ProbeOK, []sim.Firing{{At: 1}}
		x.result.Requests = []wire.Request{{Op: "VERSION", Sent: 2, Delivered: 2, Answered: 3}}
		e.planSecondFaults()
		if got := len(e.entries) > 1; got != want {
			t.Errorf("after %s, second faults are planned: %t", first, got)
		}
	}
}

func idle() float64 { return 0 }

func TestWindowFollowsTheLoad(t *testing.T) {
	result := func(status harness.ProbeStatus, stall time.Duration) *harness.Result {
		p := history.Params{TTL: time.Second, Stalls: []history.Stall{{To: stall}}}
		return &harness.Result{Params: p, Outcome: &harness.Outcome{Status: status}}
	}
	for name, c := range map[string]struct {
		result *harness.Result
		want   int
	}{
		"calm":                  {result(harness.ProbeOK, 0), maxWorkers},
		"stalled, but decided":  {result(harness.ProbeOK, time.Second), workersPerCPU},
		"undecided for a bug":   {result(harness.ProbeUnknown, 0), workersPerCPU},
		"undecided for a stall": {result(harness.ProbeUnknown, time.Second), 2},
	} {
		var w window
		w.init(1, idle)
		for range 2 * maxWorkers {
			w.enter()
			w.leave(c.result)
		}
		if int(w.size) != c.want {
			t.Errorf("%s: the window has %v places, want %d", name, w.size, c.want)
		}
	}
}

// Under an overload a timeout recurs, and would confirm itself. The engine has no lab, so it must play nothing.
func TestTimeoutIsNotConfirmedDuringAnOverload(t *testing.T) {
	e := new(engine)
	e.window.init(1, idle)
	x := e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.Stuck, Timing: true})
	e.window.enter()
	e.window.enter()
	e.window.leave(&harness.Result{
		Params: history.Params{TTL: time.Second, Stalls: []history.Stall{{To: time.Second}}}, Outcome: &harness.Outcome{Status: harness.ProbeUnknown},
	})
	if err := e.confirm(t.Context(), false); err != nil || x.runs > 0 {
		t.Errorf("it was run %d times: %v", x.runs, err)
	}
	e.window.leave(nil)
	if e.window.overloaded() {
		t.Error("the overload outlasts its probes")
	}
}

// A repetition that confirms a mild symptom may show a graver one.
func TestRepetitionKeepsANewViolation(t *testing.T) {
	e := new(engine)
	x := e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.CallFails})
	again := new(engine).addFailure(x.probe, verdict.Symptom{Kind: verdict.TwoHolders}).result
	for _, r := range []*harness.Result{x.result, again, again} {
		e.keepIfNew(x, r)
	}
	if e.summarize(); len(e.Probes) != 2 || e.Findings[0].Symptom.Kind != verdict.TwoHolders {
		t.Errorf("%d probes, and the findings %+v", len(e.Probes), e.Findings)
	}
}

func TestTimeoutThatDoesNotRecurHidesNoOtherViolation(t *testing.T) {
	e := new(engine)
	x := e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.Stuck, Timing: true})
	x.result.Verdict.Symptoms = append(x.result.Verdict.Symptoms, verdict.Symptom{Kind: verdict.StaleToken})
	x.runs = 3
	e.settle(x, x.result, nil)
	if e.summarize(); len(e.Findings) != 1 || e.Findings[0].Symptom.Kind != verdict.StaleToken || len(e.Seen) != 1 {
		t.Errorf("findings %+v, seen %q", e.Findings, e.Seen)
	}
}

func TestStalledRepetitionsAreNamed(t *testing.T) {
	e := new(engine)
	p, late := script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.LateWork, Timing: true}
	x := e.addFailure(p, late)
	late.Undecided = true
	stalled := new(engine).addFailure(p, late).result
	x.runs = 3
	e.settle(x, x.result, []*harness.Result{stalled, stalled})
	if o := x.result.Outcome; o.Status != harness.ProbeUnknown || !strings.HasSuffix(o.Reason, "the host stalled in 2 of the others") {
		t.Errorf("%s: %s", o.Status, o.Reason)
	}
}

func TestViolationUnderAServerFaultIsConfirmed(t *testing.T) {
	e := new(engine)
	e.window.init(1, idle)
	p := script.Probe{Script: script.Hold, Point: script.Point{Step: script.StepHold}, Fault: script.ServerClockAhead}
	x := e.addFailure(p, verdict.Symptom{Kind: verdict.NeverTold, Timing: true})
	x.result.Verdict.Symptoms = append(x.result.Verdict.Symptoms, verdict.Symptom{Kind: verdict.TwoHolders, Grade: verdict.GradeLimitation})
	if all := e.findings(); len(e.due(false)) != 1 || len(all) != 2 || all[0].Kind != "renewal/any/never-told" {
		t.Errorf("%d probes are repeated, for the findings %+v", len(e.due(false)), all)
	}
}

func TestTimeoutBesideAnotherViolationMustRecurToo(t *testing.T) {
	e := new(engine)
	x := e.addFailure(script.Probe{Script: "A.acquire"}, verdict.Symptom{Kind: verdict.TwoHolders})
	x.result.Verdict.Symptoms = append(x.result.Verdict.Symptoms, verdict.Symptom{Kind: verdict.ExpiredGrant, Timing: true})
	x.runs, x.recurred = 3, map[verdict.SymptomKind]int{verdict.TwoHolders: 2}
	if e.summarize(); len(e.Findings) != 1 {
		t.Errorf("got %+v", e.Findings)
	}
}

func TestWindowShrinksWhileRequestsQueueUp(t *testing.T) {
	var w window
	w.init(1, idle)
	for _, c := range []struct {
		latency time.Duration
		want    int
	}{{50 * time.Millisecond, maxWorkers}, {61 * time.Millisecond, 2}, {60 * time.Millisecond, maxWorkers}} {
		for range 4 * maxWorkers {
			w.enter()
			w.leave(&harness.Result{
				Params: history.Params{RequestTimeout: 160 * time.Millisecond}, Outcome: &harness.Outcome{Status: harness.ProbeOK},
				Requests: []wire.Request{{Delivered: 1, Answered: 1 + c.latency}, {Delivered: 1, Answered: time.Hour}},
			})
		}
		if int(w.size) != c.want {
			t.Errorf("at a latency of %s, the window has %v places, want %d", c.latency, w.size, c.want)
		}
	}
}

func TestWindowLeavesTheCPUsTimeToSpare(t *testing.T) {
	for _, c := range []struct {
		others, perProbe float64
		least, most      int
	}{{0, 0.02, 38, 41}, {0.4, 0.02, 18, 21}, {1, 0.02, workersPerCPU, workersPerCPU}} {
		var w window
		w.init(1, func() float64 { return c.others + c.perProbe*w.size })
		for range 1000 {
			w.enter()
			w.leave(&harness.Result{Outcome: &harness.Outcome{Status: harness.ProbeOK}})
		}
		if int(w.size) < c.least || int(w.size) > c.most {
			t.Errorf("%+v: the window has %v places", c, w.size)
		}
	}
}

func TestLoadIsThatSinceTheLastReading(t *testing.T) {
	var m cpuMeter
	for _, c := range []struct {
		stat string
		want float64
	}{{"", 0}, {"cpu  900 0 0 100 0 0 0 0 0 0\ncpu0 1", 0}, {"cpu  910 5 5 160 15 1 2 2 0 0\n", 0.25}, {"cpu  910 5 5 160 15 1 2 2 0 0\n", 0.25}} {
		if m.update(c.stat); m.share != c.want {
			t.Errorf("after %q, the load is %v, want %v", c.stat, m.share, c.want)
		}
	}
}

func TestLossIsNamedAfterWhatPrecededIt(t *testing.T) {
	for step, want := range map[string]string{script.StepLateRelease: "A.acquire/no-fault/lease-lost", script.StepReuse: "A.acquire+reuse/no-fault/lease-lost"} {
		s := verdict.Symptom{Kind: verdict.LeaseLost, At: 5}
		r := new(engine).addFailure(script.Probe{Script: "A.acquire"}, s).result
		r.Outcome.Steps, r.History = []harness.StepSpan{{Step: step, From: 2}}, history.Events{{Op: history.OpRelease, At: 1}, {Op: history.OpRelease, At: 6}}
		if got := mechanismOf(r, s).kind(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestLeaseThatEndsByItselfIsOneFinding(t *testing.T) {
	e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: scenario.BackendSim}}}
	e.addFailure(script.Probe{Script: "A.acquire+A.renew"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.acquire+pass"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.release", Fault: "reset-request"}, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addFailure(script.Probe{Script: "A.try+A.crash"}, verdict.Symptom{Kind: verdict.Stuck})
	if e.summarize(); len(e.Findings) != 2 || e.Findings[0].ID != "A.acquire+pass/no-fault/two-holders" {
		t.Errorf("got %+v", e.Findings)
	}
}

func TestHangsOfAnUndisturbedClientAreOneFinding(t *testing.T) {
	e := &engine{Summary: Summary{Scenario: scenario.Scenario{Backend: scenario.BackendSim}}}
	for _, name := range []string{"A.acquire+A.renew", "A.try+A2.wait", script.Hold} {
		e.addFailure(script.Probe{Script: name}, verdict.Symptom{Kind: verdict.CallHangs, Client: script.Observer})
	}
	e.addFailure(script.Probe{Script: "A.acquire+pass", Fault: "partition"}, verdict.Symptom{Kind: verdict.CallHangs})
	if e.summarize(); len(e.Findings) != 1 {
		t.Errorf("got %d findings", len(e.Findings))
	}
}
