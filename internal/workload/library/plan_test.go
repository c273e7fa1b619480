package library

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/sim"
)

// A fakeExplorer keeps a plan, but runs nothing.
type fakeExplorer struct {
	workload.Explorer
	plan []workload.Planned
}

func (f *fakeExplorer) Plan() []workload.Planned { return f.plan }

func (f *fakeExplorer) Replan(workload.Guess) { f.plan = nil }

func (f *fakeExplorer) Find(name string) workload.Planned {
	if i := slices.IndexFunc(f.plan, func(x workload.Planned) bool { return x.Probe().Name() == name }); i >= 0 {
		return f.plan[i]
	}
	return nil
}

func (f *fakeExplorer) Add(p script.Probe) workload.Planned {
	if f.Find(p.Name()) == nil {
		f.plan = append(f.plan, &fakeProbe{probe: p})
	}
	return f.Find(p.Name())
}

type fakeProbe struct {
	workload.Planned
	probe  script.Probe
	result *executor.Result
}

func (x *fakeProbe) Probe() script.Probe      { return x.probe }
func (x *fakeProbe) Result() *executor.Result { return x.result }
func (x *fakeProbe) Optional() bool           { return false }

func (x *fakeProbe) SetOptional(bool) {}

func (x *fakeProbe) Is(status executor.ProbeStatus) bool {
	return x.result != nil && x.result.Outcome.Status == status
}

func testPlanner() *planner {
	return newPlanner(&workload.Exploration{Explorer: new(fakeExplorer), Facts: new(workload.Facts)})
}

// played plans p, and gives it a result with the status.
func played(e *planner, p script.Probe, status executor.ProbeStatus) workload.Planned {
	x := e.Add(p).(*fakeProbe)
	x.result = &executor.Result{Outcome: &executor.Outcome{Status: status}}
	return x
}

// A step whose name is already taken would give its probes other names.
func TestStartOverForgetsSteps(t *testing.T) {
	e := testPlanner()
	e.scriptOf[script.StepAcquire] = "A.acquire"
	e.samples = []*executor.Result{{}}
	e.startOver()
	if len(e.scriptOf) > 0 || len(e.samples) > 0 {
		t.Errorf("%d samples and the steps %v are left", len(e.samples), e.scriptOf)
	}
}

func TestUnnamedRequestsAreNotTested(t *testing.T) {
	for text, want := range map[string]int{"GET app:lock-7": 0, "write 12 bytes": 1} {
		e := testPlanner()
		e.noteUnnamedRequests([]*executor.Result{{
			History: history.Events{{Op: history.OpAcquire, Phase: history.OK, Lock: "lock-7"}}, Requests: []wire.Request{{Text: text}},
		}})
		if len(e.NotTested) != want {
			t.Errorf("%s: not tested: %v", text, e.NotTested)
		}
	}
}

func TestMissingConflictsAreNotTested(t *testing.T) {
	for q, want := range map[*wire.Request]int{{Connection: 1}: 1, {Connection: 1, Conflicts: true}: 0, {}: 0} {
		e := testPlanner()
		e.noteMissingConflicts([]*executor.Result{{Requests: []wire.Request{*q}}})
		if len(e.NotTested) != want {
			t.Errorf("%+v: not tested: %v", q, e.NotTested)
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

// A second fault there would meet the turn with which the new process warms up, and nothing would end it.
func TestNoSecondFaultFollowsACrash(t *testing.T) {
	for first, want := range map[fault.Effect]bool{fault.ResetRequest: true, fault.Crash: false} {
		e := testPlanner()
		x := played(e, script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Fault: fault.Fault{Effect: first}}, executor.ProbeOK)
		x.Result().Firings = []sim.Firing{{At: 1}}
		x.Result().Requests = []wire.Request{{Op: "VERSION", Sent: 2, Delivered: 2, Answered: 3}}
		e.planSecondFaults()
		if got := len(e.Plan()) > 1; got != want {
			t.Errorf("after %s, second faults are planned: %t", first, got)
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
	e := testPlanner()
	played(e, canceled(fault.DelayRequest), executor.ProbeOK)
	if n := len(e.parents()); n != 1 {
		t.Errorf("%d probes are followed up, want 1", n)
	}
	played(e, canceled(fault.DelayReply), executor.ProbeViolation)
	if n := len(e.parents()); n != 0 {
		t.Errorf("%d probes are followed up, although the lock fails if the request is applied", n)
	}
}

// The probe with the retry may pass only when it is run again, after the first follow-ups were planned.
func TestLateRetryIsFollowedByARelease(t *testing.T) {
	e := testPlanner()
	p := script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Fault: fault.Fault{Effect: fault.LoseReply}}
	for _, p.Reaction = range []script.Reaction{script.Stays, script.Retries} {
		played(e, p, executor.ProbeOK).Result().Outcome.Situation = &script.Situation{Victim: script.Lease{State: script.LeaseHolding}}
		e.planSurvivors()
	}
	p.Then = "A.release"
	if e.Find(p.Name()) == nil {
		t.Errorf("%s is not planned", p.Name())
	}
}

func TestDeclarationWhoseProbeDidNotRunIsIncomplete(t *testing.T) {
	e := testPlanner()
	e.Subject.Contract.Lease = history.Permanent
	e.Add(script.Probe{Script: script.Crashed})
	if err := e.testLeaseKind(t.Context()); err != nil || e.Incomplete == "" {
		t.Errorf("incomplete is %q; the error is %v", e.Incomplete, err)
	}
}

func TestRenewalBeforeTheCutIsNoticed(t *testing.T) {
	const recovered, rest = 100, 10
	answered := func(at time.Duration) wire.Request {
		return wire.Request{Sent: at, Delivered: at + 1, Answered: at + 2}
	}
	for name, c := range map[string]struct {
		requests []wire.Request
		want     bool
	}{
		"before the recovery":  {[]wire.Request{answered(10), answered(98)}, false},
		"rest of the recovery": {[]wire.Request{answered(105), answered(115)}, false},
		"stopped by the cut":   {[]wire.Request{{Sent: 200}}, false},
		"renewal":              {[]wire.Request{answered(105), answered(118)}, true},
		"unanswered renewal":   {[]wire.Request{{Sent: 200, Delivered: 201}}, true},
	} {
		if got := resumes(c.requests, recovered, rest); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestSameFileCalls(t *testing.T) {
	const acquire = "flock stat open create unlink"
	for other, want := range map[string]bool{
		"stat flock open create unlink":            true,
		"flock flock stat stat open create unlink": true,
		"flock stat open unlink create unlink":     false, // it removes a stale file
		"flock stat open read create unlink":       false, // it overwrites one
	} {
		if got := sameFileCalls(strings.Fields(acquire), strings.Fields(other)); got != want {
			t.Errorf("%s: got %v", other, got)
		}
	}
}

func TestRequestsContradictALeaseWithoutATimer(t *testing.T) {
	set := wire.Request{Op: "SET", Text: "SET lock-1 me NX PX 30000", Reply: "OK", Lease: 30 * time.Second}
	setNX := wire.Request{Op: "SETNX", Text: "SETNX lock-1 me", Reply: "1"}
	del := wire.Request{Op: "DEL", Text: "DEL lock-1", Reply: "1"}
	expire := func(key string) wire.Request {
		return wire.Request{Op: "EXPIRE", Text: "EXPIRE " + key + " 30", Reply: "1", Lease: 30 * time.Second}
	}
	for _, c := range []struct {
		requests []wire.Request
		wrong    bool
	}{
		{[]wire.Request{set, del}, true},
		{[]wire.Request{setNX, expire("lock-1"), del}, true},
		{[]wire.Request{setNX, del}, false},
		{[]wire.Request{setNX, expire("lock-1:statistics"), del}, false},
		{[]wire.Request{setNX, expire("session"), del}, false},
	} {
		for _, kind := range []history.LeaseKind{history.Permanent, history.Connection, history.Fixed} {
			e := newPlanner(&workload.Exploration{Facts: new(workload.Facts)})
			e.Subject.Contract.Lease = kind
			e.samples = []*executor.Result{{
				History:  history.Events{{Op: history.OpAcquire, Phase: history.OK, Lock: "lock-1"}},
				Requests: c.requests,
			}}
			e.samples[0].Scenario.Probe = &script.Probe{Script: script.Once}
			if got := e.contradiction(); strings.Contains(got, "expire after 30s") != (c.wrong && kind != history.Fixed) {
				t.Errorf("declared %s, with the requests %+v: got %q", kind, c.requests, got)
			}
		}
	}
}
