package explore

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A staged run is the result of one job, which a test makes up.
type staged struct {
	symptoms   []verdict.Symptom
	err        error
	overloaded bool
}

func showing(symptoms ...verdict.Symptom) staged { return staged{symptoms: symptoms} }

// finish ends the job of x with the given results. It first completes the plan and queues x, if necessary.
func (e *engine) finish(x *entry, r *executor.Result, err error) error {
	e.start()
	e.enqueue(x)
	return e.record(x, r, err)
}

// stage gives a probe the runs, each of which the engine must ask for, and no further one.
func stage(t *testing.T, e *engine, runs []staged) *Summary {
	t.Helper()
	x := e.add(script.Probe{Script: "A.acquire"})
	e.queuePlan()
	for i, r := range runs {
		if x.job == nil {
			t.Fatalf("the probe ran %d times, want %d", i, len(runs))
		}
		e.queue.overloaded = r.overloaded
		if err := errors.Join(e.finish(x, e.resultOf(x.probe, r.symptoms...), r.err), e.review()); err != nil {
			t.Fatal(err)
		}
	}
	if x.job != nil {
		t.Fatalf("the probe runs more than %d times", len(runs))
	}
	return e.summarize()
}

// An early run and the whole one may both have had a server that an earlier probe has used.
func TestFindingIsRepeatedOnANewServer(t *testing.T) {
	e := testEngine()
	x := e.add(script.Probe{Script: "A.acquire"})
	for range 2 {
		reused := &job{Placement: executor.Reused, began: e.ended}
		e.addRun(x, e.newRun(e.resultOf(x.probe, verdict.Symptom{Kind: verdict.TwoHolders}), reused))
	}
	e.start()
	if err := e.review(); err != nil || x.job == nil || x.job.Placement != executor.Fresh {
		t.Errorf("%v; the next run is %+v", err, x.job)
	}
}

func TestRepetition(t *testing.T) {
	two, fails := verdict.Symptom{Kind: verdict.TwoHolders}, verdict.Symptom{Kind: verdict.CallFails}
	timeout := verdict.Symptom{Kind: verdict.Stuck, Timing: true}
	clean, stuck := showing(), showing(timeout)
	stall := showing(verdict.Symptom{Kind: verdict.TwoHolders, Undecided: true})
	overload := staged{symptoms: stuck.symptoms, overloaded: true}
	died := &program.Error{Reason: errors.New("exited")}
	for name, c := range map[string]struct {
		runs        []staged
		want        verdict.Status
		found, seen string
	}{
		"clean":                      {[]staged{clean}, verdict.OK, "", ""},
		"timeout recurs":             {[]staged{stuck, clean, stuck}, verdict.Violation, "stuck", ""},
		"timeout does not recur":     {[]staged{stuck, clean, clean}, verdict.Unknown, "stuck?", ""},
		"two holders need not recur": {[]staged{showing(two), clean, clean}, verdict.Violation, "two-holders", ""},
		"stall, then clean":          {[]staged{stall, clean}, verdict.OK, "", "two holders in 1 probe"},
		"only stalls":                {[]staged{stall, stall, stall, stall}, verdict.Unknown, "", "two holders in 1 probe"},
		"stalls are made up for":     {[]staged{stuck, stall, stall, stuck}, verdict.Violation, "stuck", "two holders in 1 probe"},
		"overload confirms nothing":  {[]staged{stuck, overload, clean, clean}, verdict.Unknown, "stuck?", ""},
		"overloads are made up for":  {[]staged{stuck, overload, overload, overload, overload, stuck}, verdict.Violation, "stuck", ""},
		"graver when repeated":       {[]staged{showing(fails), showing(two, fails), showing(two)}, verdict.Violation, "two-holders call-fails", ""},
		"timeout before a violation": {[]staged{showing(timeout, fails), clean, clean}, verdict.Violation, "call-fails stuck?", ""},
		"timeout after a violation":  {[]staged{showing(two, timeout), showing(two), showing(two)}, verdict.Violation, "two-holders stuck?", ""},
		"certain when repeated":      {[]staged{stuck, {symptoms: []verdict.Symptom{{Kind: verdict.Stuck}}, overloaded: true}}, verdict.Violation, "stuck", ""},
		"task repeated in a stall":   {[]staged{showing(verdict.Symptom{Kind: verdict.RanTwice, Undecided: true}), clean}, verdict.OK, "", "ran twice in 1 probe"},
		"dies after late work":       {[]staged{{symptoms: []verdict.Symptom{{Kind: verdict.LateWork}}, err: died}, clean}, verdict.Unknown, "", ""},
		"process dies":               {[]staged{{err: died}, clean}, verdict.OK, "", ""},
		"dies after two holders":     {[]staged{{symptoms: showing(two).symptoms, err: died}, clean}, verdict.Unknown, "", ""},
		"start fails":                {[]staged{{err: executor.ErrSetup}, clean}, verdict.Unknown, "", ""},
		"start fails in an overload": {[]staged{{err: executor.ErrSetup, overloaded: true}, clean}, verdict.OK, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			e := testEngine()
			s := stage(t, e, c.runs)
			var found []string
			for _, f := range s.Findings {
				for _, kind := range append([]string{f.Kind}, f.Also...) {
					found = append(found, strings.TrimPrefix(kind, "A.acquire/no-fault/")+strings.Repeat("?", rank(f.Unconfirmed)))
				}
			}
			if got, why := s.Verdict(); got != c.want || strings.Join(found, " ") != c.found {
				t.Errorf("verdict %s (%s), found %q", got, why, found)
			}
			if seen := strings.Join(s.Seen, "\n"); !strings.HasPrefix(seen, c.seen) || c.seen == "" && seen != "" {
				t.Errorf("seen %q", seen)
			}
		})
	}
}

// Each of two probes shows late work once. A single stall would explain both if they ran at the same time.
func TestSightingsInDifferentProbesAddUp(t *testing.T) {
	late := verdict.Symptom{Kind: verdict.LateWork, Timing: true}
	for name, c := range map[string]struct {
		together, overloaded, interrupted bool
		want                              verdict.Status
	}{
		"one after the other": {want: verdict.Violation},
		"never repeated":      {interrupted: true, want: verdict.Violation},
		"at the same time":    {together: true, want: verdict.Unknown},
		"in an overload":      {overloaded: true, want: verdict.Unknown},
	} {
		e := testEngine()
		e.scenario.Kind = history.KindLeader
		var err error
		for _, step := range []string{leader.Leader, leader.Standby} {
			x := e.add(script.Probe{Script: replica.InTurn, Point: script.Point{Step: step}, Fault: fault.Fault{Effect: fault.Partition}})
			e.queuePlan()
			if c.together {
				x.job.began = 0
			}
			e.queue.overloaded = c.overloaded
			err = errors.Join(err, e.finish(x, e.resultOf(x.probe, late), nil), e.review())
			e.queue.overloaded = false
			for x.job != nil && !c.interrupted {
				err = errors.Join(err, e.finish(x, e.resultOf(x.probe), nil), e.review())
			}
		}
		e.interrupted = c.interrupted
		if got, why := e.summarize().Verdict(); err != nil || got != c.want {
			t.Errorf("%s: %v, verdict %s (%s)", name, err, got, why)
		}
	}
}

// Among hundreds of probes on a busy host, a few time out once by chance.
func TestOnlyFrequentSightingsAddUp(t *testing.T) {
	const perStep = 50
	steps := []string{script.StepAcquire, script.StepHold, "release"}
	for name, c := range map[string]struct {
		// once and always are the probes that time out in their first run, and in all runs.
		once, always []int
		want         verdict.Status
	}{
		"two in different steps":      {once: []int{0, perStep}, want: verdict.Unknown},
		"two with the same mechanism": {once: []int{0, 1}, want: verdict.Unknown},
		"many in all steps":           {once: []int{0, 1, 2, perStep, perStep + 1, perStep + 2, 2 * perStep, 2*perStep + 1}, want: verdict.Violation},
		"several in one step":         {once: []int{0, 1, 2}, want: verdict.Violation},
		"one recurs in its own probe": {once: []int{0}, always: []int{1}, want: verdict.Violation},
	} {
		e := testEngine()
		for i := range perStep * len(steps) {
			e.add(script.Probe{Script: script.Once, Point: script.Point{Step: steps[i/perStep], Index: 1 + i%perStep}, Fault: fault.Fault{Effect: fault.LoseReply}})
		}
		for i, x := range e.entries {
			e.enqueue(x)
			for x.job != nil {
				var symptoms []verdict.Symptom
				if slices.Contains(c.always, i) || slices.Contains(c.once, i) && !x.Ran() {
					symptoms = []verdict.Symptom{{Kind: verdict.Stuck, Timing: true}}
				}
				if err := errors.Join(e.finish(x, e.resultOf(x.probe, symptoms...), nil), e.review()); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got, why := e.summarize().Verdict(); got != c.want || got == verdict.Unknown && e.state.Violations > 0 {
			t.Errorf("%s: verdict %s (%s), after %d were announced", name, got, why, e.state.Violations)
		}
	}
}

// A run in which the fault did not fire says nothing about the two holders that followed the fault before.
func TestOnlyARunThatGetsAsFarClearsUpADoubt(t *testing.T) {
	for first, want := range map[executor.ProbeStatus]verdict.Status{executor.ProbeUnknown: verdict.Unknown, executor.ProbeNotReached: verdict.OK} {
		e := testEngine()
		e.addFailure(script.Probe{Script: "A.acquire"})
		x := e.add(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.LoseReply}})
		r := e.resultOf(x.probe, verdict.Symptom{Kind: verdict.TwoHolders, Undecided: true})
		r.Outcome.Status = first
		err := e.finish(x, r, nil)
		for err == nil && x.job != nil {
			r = e.resultOf(x.probe)
			r.Outcome.Status = executor.ProbeNotReached
			err = e.finish(x, r, nil)
		}
		if got, why := e.summarize().Verdict(); err != nil || got != want {
			t.Errorf("after a run that was %s: %v, verdict %s (%s)", first, err, got, why)
		}
	}
}

func TestCleanRunDoesNotClearUpASuspectSymptom(t *testing.T) {
	for suspect, want := range map[bool]verdict.Status{true: verdict.Unknown, false: verdict.OK} {
		e := testEngine()
		x := e.add(script.Probe{Script: "A.acquire"})
		var err error
		for range 2 { // a second sighting confirms nothing
			r := e.resultOf(x.probe, verdict.Symptom{Kind: verdict.RanTwice, Undecided: true, Suspect: suspect})
			r.Outcome.Status = executor.ProbeUnknown
			err = errors.Join(err, e.finish(x, r, nil))
		}
		err = errors.Join(err, e.finish(x, e.resultOf(x.probe), nil))
		if got, why := e.summarize().Verdict(); err != nil || got != want {
			t.Errorf("with Suspect=%v: %v, verdict %s (%s)", suspect, err, got, why)
		}
	}
}

func TestSummaryKeepsTheRunThatIsInDoubt(t *testing.T) {
	for name, later := range map[string][]verdict.Symptom{
		"a clean run":          nil,
		"an undecided warning": {{Kind: verdict.TaskLost, Grade: verdict.GradeWarning, Undecided: true}},
	} {
		e := testEngine()
		x := e.add(script.Probe{Script: "A.acquire"})
		first := e.resultOf(x.probe, verdict.Symptom{Kind: verdict.RanTwice, Undecided: true, Suspect: true})
		first.Outcome.Status = executor.ProbeUnknown
		second := e.resultOf(x.probe, later...)
		if later != nil {
			second.Outcome.Status, second.Verdict.Verdict = executor.ProbeUnknown, verdict.OK
		}
		err := errors.Join(e.finish(x, first, nil), e.finish(x, second, nil))
		s := e.summarize()
		if got, why := s.Verdict(); err != nil || got != verdict.Unknown || s.Doubtful != first {
			t.Errorf("before %s: %v, verdict %s (%s), run kept: %v", name, err, got, why, s.Doubtful == first)
		}
	}
}

func TestBaselineAcceptsNoRareRaceInAnotherCall(t *testing.T) {
	e, two := testEngine(), verdict.Symptom{Kind: verdict.TwoHolders}
	e.addFailure(script.Probe{Script: "A.acquire+A.release", Point: script.Point{Step: "release"}, Fault: fault.Fault{Effect: fault.DelayRequest}}, two)
	e.Accepted = baselineOf(summaryOf(e.entries, nil))
	race := script.Probe{Script: "A.acquire", Point: script.Point{Step: "acquire"}, Fault: fault.Fault{Effect: fault.LoseReply}}
	e.addFailure(race, two)
	e.addFailure(race)
	e.addFailure(race)
	if got, _ := e.summarize().Verdict(); got != verdict.Violation {
		t.Errorf("verdict %s", got)
	}
}

func TestBaselineDoesNotHideATimeoutThatDidNotRecur(t *testing.T) {
	e, fails := testEngine(), verdict.Symptom{Kind: verdict.CallFails}
	e.Accepted = []string{"A.acquire/no-fault/call-fails"}
	s := stage(t, e, []staged{showing(fails, verdict.Symptom{Kind: verdict.Stuck, Timing: true}), showing(fails), showing(fails)})
	if got, _ := s.Verdict(); got != verdict.Unknown {
		t.Errorf("verdict %s", got)
	}
}

// The baseline has the ID of the simplest probe, whose first run a stall leaves undecided.
func TestFailFastWaitsForTheProbeThatTheBaselineNames(t *testing.T) {
	e, two := testEngine(), verdict.Symptom{Kind: verdict.TwoHolders}
	e.FailFast, e.Accepted = true, []string{"A.acquire/no-fault/two-holders"}
	short, long := e.add(script.Probe{Script: "A.acquire"}), e.add(script.Probe{Script: "A.acquire+pass"})
	e.queuePlan()
	finish := func(x *entry, s verdict.Symptom) error {
		return errors.Join(e.finish(x, e.resultOf(x.probe, s), nil), e.review())
	}
	stall := verdict.Symptom{Kind: verdict.TwoHolders, Undecided: true}
	if err := errors.Join(finish(short, stall), finish(long, two), finish(short, two)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(finish(short, two), finish(long, verdict.Symptom{Kind: verdict.CallFails, Property: verdict.Termination})); !errors.Is(err, errFailFast) {
		t.Errorf("a new violation gives %v", err)
	}
}

func TestFailFastWaitsOnlyForABareIDThatMayCoverTheFailure(t *testing.T) {
	two := verdict.Symptom{Kind: verdict.TwoHolders}
	for id, want := range map[string]error{"A.acquire+pass/no-fault/two-holders": nil, "A.acquire+pass/no-fault/stuck": errFailFast} {
		e := testEngine()
		e.FailFast = true
		e.AcceptedFindings = []string{id}
		short := e.add(script.Probe{Script: "A.acquire"})
		long := e.add(script.Probe{Script: "A.acquire+pass"})
		e.queuePlan()
		var err error
		for _, x := range []*entry{short, short, long} {
			if err == nil {
				err = errors.Join(e.finish(x, e.resultOf(x.probe, two), nil), e.review())
			}
		}
		if !errors.Is(err, want) || e.groups[0].accepted != (want == nil) {
			t.Errorf("with %s: error %v, accepted %t", id, err, e.groups[0].accepted)
		}
	}
}

// A run may end before it tries to inject its fault, for example because a replica starts slowly.
func TestFaultThatARetryCannotInjectCostsOneProbe(t *testing.T) {
	for want, symptoms := range map[verdict.Status][]verdict.Symptom{verdict.OK: nil, verdict.Unknown: {{Kind: verdict.LateWork, Undecided: true}}} {
		e := testEngine()
		e.addFailure(script.Probe{Script: "A.acquire"})
		x := e.add(script.Probe{Script: "A.acquire", Fault: fault.Fault{Effect: fault.ClockOffset}})
		first := e.resultOf(x.probe, symptoms...)
		first.Outcome.Status = executor.ProbeUnknown
		err := e.finish(x, first, nil)
		for err == nil && x.job != nil {
			err = e.finish(x, nil, fault.UnsupportedError("no clock"))
		}
		s := e.summarize()
		if got, _ := s.Verdict(); err != nil || got != want || want == verdict.OK && len(e.NotTested) != 1 {
			t.Errorf("%v, verdict %s, not tested %v; want %s", err, got, e.NotTested, want)
		}
	}
}

// The yield changes as bugs are recorded, and the IDs of findings, which follow from the sizes, must not.
func TestLikelyProbesRunFirstButAreNoSimpler(t *testing.T) {
	e := testEngine()
	release := func(effect fault.Effect) *entry {
		return e.add(script.Probe{Script: "A.acquire+A.release", Point: script.Point{Step: "release", Index: 1}, Fault: fault.Fault{Effect: effect}})
	}
	simple := release(fault.Crash)
	e.add(script.Probe{Script: script.Marathon})
	e.add(script.Probe{Script: script.Burst})
	likely := release(fault.DelayRequest)
	e.queuePlan()
	var got []string
	for _, j := range e.queue.waiting {
		got = append(got, j.Probe.Name())
	}
	if want := []string{"release/1/delay-request", script.Marathon, "release/1/crash", script.Burst}; !slices.Equal(got, want) {
		t.Errorf("the queue is %q, want %q", got, want)
	}
	if !simple.simplerThan(likely) {
		t.Error("the yield has made a probe simpler")
	}
}
