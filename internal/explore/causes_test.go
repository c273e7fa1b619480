package explore

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/tasks"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// applicationEngine returns an engine with the plan of an application of the given kind.
func applicationEngine(kind history.Kind) (*engine, *viewer) {
	e, v := watchedEngine()
	e.scenario.Kind = kind
	e.Profile.Takeover = history.Duration(time.Second)
	traffic := history.Traffic{Lock: true}
	e.Profile.Work = history.Work{Leader: traffic, Standby: traffic, Tasks: history.TaskProfile{Claim: "POP\nDEL", Ack: "DEL"}}
	start := []fault.Trigger{{Nth: 1}}
	probes := slices.Concat(leader.Probes(e.Profile.Work, time.Second), leader.StartProbes(start), leader.TakeoverProbes(start))
	if kind == history.KindTasks {
		probes = tasks.Probes(history.Params{TTL: time.Second, Profile: &e.Profile})
	}
	for _, p := range append(replica.CalmProbes(), probes...) {
		e.insert(kind, p, workload.MainLane).optional = true
	}
	return e, v
}

// An outcome is the result of a probe: its symptoms, and the faults that its script has added before them.
type outcome struct {
	kinds  []verdict.SymptomKind
	after  []fault.Fault
	task   string // the task that the symptoms name, if any
	client int    // that shows the symptoms
}

func symptoms(kinds ...verdict.SymptomKind) outcome { return outcome{kinds: kinds} }

func (s outcome) following(effect fault.Effect) outcome {
	s.after = []fault.Fault{{Effect: effect}}
	return s
}

// afterLateRelease adds the fault with which the probe leader/0/terminate/comes-back delays a release.
func (s outcome) afterLateRelease(client int) outcome {
	s.after = []fault.Fault{{Effect: fault.DelayRequest, Class: fault.LockRequests, Nth: 2}}
	s.client = client
	return s
}

func (s outcome) ofTask() outcome {
	s.task = "1"
	return s
}

// runOf returns a run of the planned probe x.
func (e *engine) runOf(x *entry, s outcome) *executor.Result {
	var all []verdict.Symptom
	for _, kind := range s.kinds {
		property := map[verdict.SymptomKind]string{verdict.Stuck: verdict.Termination}[kind]
		all = append(all, verdict.Symptom{Kind: kind, Property: property, At: 2, Task: s.task, Client: s.client})
	}
	r := e.resultOf(x.probe, all...)
	r.Params.Kind, r.Params.Profile = e.scenario.Kind, &e.Profile
	for _, f := range s.after {
		r.History = append(r.History, firesAt(0, f))
	}
	return r
}

// playAll selects the named probes, and plays all that the engine asks for. A probe without a result passes.
func (e *engine) playAll(t *testing.T, results map[string]outcome, selected ...string) {
	t.Helper()
	for _, name := range selected {
		if e.named[name] == nil {
			t.Fatalf("there is no probe %s", name)
		}
		e.named[name].optional = false
	}
	e.queuePlan()
	for len(e.queue.waiting) > 0 {
		j := e.queue.waiting[0]
		e.queue.waiting = e.queue.waiting[1:]
		x := e.named[j.Probe.Name()]
		if err := e.record(x, e.runOf(x, results[x.probe.Name()]), nil); err != nil {
			t.Fatal(err)
		}
		if err := e.review(); err != nil {
			t.Fatal(err)
		}
	}
}

// stories returns the symptom and the probe of each finding, sorted.
func stories(s *Summary) (all []string) {
	for _, f := range s.Findings {
		all = append(all, string(f.Symptom.Kind)+" in "+f.Run.Scenario.Probe.Name())
	}
	slices.Sort(all)
	return all
}

func TestTwoFaultsAreBlamedOnlyIfEachPassesAlone(t *testing.T) {
	late, twice := symptoms(verdict.LateWork), symptoms(verdict.RanTwice)
	for _, c := range []struct {
		kind        history.Kind
		whole, part string
		result      outcome
	}{
		{history.KindLeader, "standby/0/clock-jump/slow-leader", "leader/0/latency", late.following(fault.Latency)},
		{history.KindLeader, "standby/0/clock-jump/slow-leader", "standby/0/clock-jump", late.following(fault.Latency)},
		{history.KindLeader, "standby/0/partition", "leader/0/crash", late.following(fault.Crash)},
		{history.KindLeader, "leader/0/pause/terminate", "leader/0/terminate", late.following(fault.Terminate)},
		{history.KindLeader, "leader/0/terminate/comes-back", "leader/1/delay-request", late.afterLateRelease(script.Victim)},
		{history.KindTasks, "idle/0/partition/resets", "idle/0/disconnect", twice.following(fault.Disconnect)},
		{history.KindTasks, "claim/1/delay-reply/terminate", "claim/1/delay-reply/brief", twice.following(fault.Terminate)},
		{history.KindTasks, "ack/1/clock-ahead", "ack/1/delay-request/brief", twice.following(fault.DelayRequest)},
	} {
		for _, blamed := range []string{c.whole, c.part} {
			e, v := applicationEngine(c.kind)
			results := map[string]outcome{blamed: symptoms(c.result.kinds...)}
			results[c.whole] = c.result
			e.playAll(t, results, c.whole)
			s := e.summarize()
			kind := c.result.kinds[0]
			if got := stories(s); !slices.Equal(got, []string{string(kind) + " in " + blamed}) {
				t.Errorf("%s: found %q, want it in %s", c.whole, got, blamed)
			}
			if plain := kind.Describe().Title; v.found[0].Title != plain || s.Findings[0].Title == plain {
				t.Errorf("%s: the title is %q at first sight, and %q in the end", c.whole, v.found[0].Title, s.Findings[0].Title)
			}
		}
	}
}

func TestEachBugIsOneFinding(t *testing.T) {
	late, lost := symptoms(verdict.LateWork), symptoms(verdict.TaskLost)
	stops := symptoms(verdict.TakesNoTasks)
	for name, c := range map[string]struct {
		kind    history.Kind
		results map[string]outcome
		want    []string
	}{
		"a leader that never stops": {history.KindLeader, map[string]outcome{
			"leader/0/partition": late, "leader/0/pause": late, "leader/1/error-reply": late, "server/0/store-down": late,
			"leader/0/pause/terminate": late.following(fault.Terminate), "leader/0/partition/comes-back": late,
			"leader/1/delay-request/comes-back": late,
		}, []string{"late-work in leader/0/partition"}},
		"and one that compares wall clocks too": {history.KindLeader, map[string]outcome{
			"leader/0/partition": late, "standby/0/clock-jump/slow-leader": late.following(fault.Latency),
			"leader/0/clock-behind/slow-leader": late.following(fault.Latency),
		}, []string{"late-work in leader/0/partition", "late-work in leader/0/clock-behind/slow-leader"}},
		"and one that releases before it stops": {history.KindLeader, map[string]outcome{
			"leader/0/partition": late, "leader/0/terminate": late,
		}, []string{"late-work in leader/0/partition", "late-work in leader/0/terminate"}},
		"and one that ignores SIGTERM, so that a renewal is delayed": {history.KindLeader, map[string]outcome{
			"leader/0/partition": late, "leader/1/delay-request": late, "leader/0/terminate/comes-back": late.afterLateRelease(script.Victim),
		}, []string{"late-work in leader/0/partition"}},
		"and one whose release frees its successor's lock": {history.KindLeader, map[string]outcome{
			"leader/0/partition": late, "leader/1/delay-request": late, "leader/0/terminate/comes-back": late.afterLateRelease(script.Contender),
		}, []string{"late-work in leader/0/partition", "late-work in leader/0/terminate/comes-back"}},
		"and one that does not lead again": {history.KindLeader, map[string]outcome{
			"leader/0/partition": symptoms(verdict.LateWork, verdict.Stuck), "leader/1/error-reply": symptoms(verdict.Stuck),
		}, []string{"late-work in leader/0/partition", "stuck in leader/0/partition"}},
		"a race at the start": {history.KindLeader, map[string]outcome{
			"together": late, "starting/1/delay-request/cuts-in": late, "takeover/1/delay-request/cuts-in": late.following(fault.Crash),
		}, []string{"late-work in together"}},
		"a standby gives up at a timeout": {history.KindLeader, map[string]outcome{
			"standby/0/partition": symptoms(verdict.Stuck), "starting/1/delay-request/cuts-in": symptoms(verdict.Stuck),
		}, []string{"stuck in starting/1/delay-request/cuts-in"}},
		"an error counts as a grant": {history.KindLeader, map[string]outcome{
			"standby/0/partition": late, "starting/0/partition": late, "server/0/store-down": {kinds: late.kinds, client: script.Contender},
		}, []string{"late-work in standby/0/partition"}},
		"a claim removes the task": {history.KindTasks, map[string]outcome{
			"work/0/crash": lost, "work/0/terminate": lost, "claim/1/crash": lost, "claim/1/reset-reply": lost,
		}, []string{"task-lost in work/0/crash"}},
		"a claim is undone if its worker is gone": {history.KindTasks, map[string]outcome{
			"work/0/crash": symptoms(verdict.RanTwice), "work/0/partition": symptoms(verdict.RanTwice),
		}, []string{"ran-twice in work/0/crash"}},
		"a failed acknowledgment stops the worker": {history.KindTasks, map[string]outcome{
			"work/0/partition": stops, "ack/1/reset-request": stops, "ack/1/delay-request": stops, "server/0/store-down": stops,
		}, []string{"takes-no-tasks in work/0/partition"}},
		"even if it was taken for a part of the claim": {history.KindTasks, map[string]outcome{
			"ack/1/reset-request": stops, "claim/2/reset-reply": stops,
		}, []string{"takes-no-tasks in claim/2/reset-reply"}},
		"a claim that was taken for a part of the acknowledgment": {history.KindTasks, map[string]outcome{
			"claim/2/reset-reply": lost.ofTask(), "ack/1/reset-reply": lost.ofTask(),
		}, []string{"task-lost in claim/2/reset-reply"}},
		"and a lost reply strands a task": {history.KindTasks, map[string]outcome{
			"work/0/partition": symptoms(verdict.TakesNoTasks, verdict.TaskLost), "claim/1/reset-reply": lost,
		}, []string{"takes-no-tasks in work/0/partition", "task-lost in claim/1/reset-reply"}},
		"an outage is not blamed for a lost reply": {history.KindTasks, map[string]outcome{
			"server/0/store-down": lost.ofTask(), "claim/2/reset-reply": lost.ofTask(),
		}, []string{"task-lost in claim/2/reset-reply"}},
		"nor is a crash that followed other faults": {history.KindTasks, map[string]outcome{
			"work/0/crash": lost.ofTask().following(fault.Disconnect), "claim/1/reset-reply": lost.ofTask(),
		}, []string{"task-lost in claim/1/reset-reply"}},
		"a partition does not join two bugs": {history.KindTasks, map[string]outcome{
			"work/0/partition": stops, "ack/1/reset-request": stops, "claim/1/reset-reply": stops,
		}, []string{"takes-no-tasks in work/0/partition", "takes-no-tasks in claim/1/reset-reply"}},
	} {
		e, _ := applicationEngine(c.kind)
		e.playAll(t, c.results, slices.Collect(maps.Keys(c.results))...)
		if got := stories(e.summarize()); !slices.Equal(got, slices.Sorted(slices.Values(c.want))) {
			t.Errorf("%s: found %q, want %q", name, got, c.want)
		}
	}
}

// An idle replica asks for its next task right after an acknowledgment, so that request is in both steps.
func TestLossOfTaskThatNeverBeganIsNotBlamedOnItsAcknowledgment(t *testing.T) {
	const probe = "ack/1/reset-reply"
	e, _ := applicationEngine(history.KindTasks)
	e.playAll(t, map[string]outcome{probe: symptoms(verdict.TaskLost).ofTask()}, probe)
	if s := e.summarize(); len(s.Findings) != 1 || !strings.Contains(s.Findings[0].Title, "in the claim") {
		t.Errorf("found %+v", s.Findings)
	}
}

func TestRaceThatNeedsNoDelayIsNotBlamedOnOne(t *testing.T) {
	const delayed = "starting/1/delay-request/cuts-in"
	e, _ := applicationEngine(history.KindLeader)
	e.playAll(t, map[string]outcome{delayed: symptoms(verdict.LateWork), replica.Together: symptoms(verdict.LateWork)}, delayed)
	if got := stories(e.summarize()); !slices.Equal(got, []string{"late-work in together"}) {
		t.Errorf("found %q", got)
	}
}

// A lease that is counted from the reply ends a little early without a fault, and earlier after a delay.
// Neither explains that a fast clock takes a lease which has only just begun.
func TestDelayDoesNotJoinAWrongClockToAFaultlessBug(t *testing.T) {
	e := testEngine()
	at := script.Point{Step: script.StepAcquire, Index: 1}
	for after, p := range map[time.Duration]script.Probe{
		1000 * time.Millisecond: {Script: script.Once},
		700 * time.Millisecond:  {Script: script.Once, Point: at, Fault: fault.Fault{Effect: fault.DelayReply}},
		300 * time.Millisecond:  {Script: script.Once, Point: at, Fault: fault.Fault{Effect: fault.ClockOffset}, Reaction: script.Leaves},
	} {
		r := e.resultOf(p, verdict.Symptom{Kind: verdict.TwoHolders, At: after})
		r.Params.TTL = time.Second
		r.History = append(r.History, history.Event{Op: history.OpAcquire, Phase: history.OK})
		e.addResult(r)
	}
	if got := stories(e.summarize()); len(got) != 2 || !strings.Contains(got[0], "clock") {
		t.Errorf("found %q", got)
	}
}

func TestPlainFaultsRunFirst(t *testing.T) {
	for kind, order := range map[history.Kind][]string{
		history.KindLeader: {
			"together", "standby/0/terminate", "leader/0/latency", "standby/0/clock-jump", "standby/0/clock-jump/slow-leader", "leader/1/crash",
		},
		history.KindTasks: {"work/0/terminate", "ack/1/delay-request/brief", "ack/1/clock-ahead", "claim/2/reset-reply", "work/0/crash/long"},
	} {
		e, _ := applicationEngine(kind)
		for _, x := range e.entries {
			x.optional = false
		}
		e.queuePlan()
		var got []string
		for _, j := range e.queue.waiting {
			got = append(got, j.Probe.Name())
		}
		if got = filter(got, func(name string) bool { return slices.Contains(order, name) }); !slices.Equal(got, order) {
			t.Errorf("%s: the order is %q, want %q", kind, got, order)
		}
	}
}

func TestInterruptWithdrawsNothing(t *testing.T) {
	e, v := applicationEngine(history.KindLeader)
	r := e.runOf(e.named["leader/0/crash"], symptoms(verdict.Stuck))
	r.Params.Kind = history.KindLeader
	r.Params.Profile.Work.Every = 1
	r.Params.Contract.Lease = history.Renewed
	e.named["leader/0/crash"].optional = false
	e.addEarly(r)
	e.queuePlan() // the measured profile gives the takeover more time than the run has waited
	e.interrupted = true
	s := e.summarize()
	if len(v.found) != 1 || len(s.Findings) != 1 || !s.Findings[0].Unconfirmed {
		t.Errorf("shown %d, findings %+v", len(v.found), s.Findings)
	}
	if said := strings.Join(slices.Concat(v.lines, s.Notes), "\n"); strings.Contains(said, "withdrawn") {
		t.Error(said)
	}
}

// A restart of the server breaks the connection of a waiter, in whichever step of the victim it comes.
func TestWaiterThatNeverReconnectsIsOneFinding(t *testing.T) {
	e, stuck := testEngine(), verdict.Symptom{Kind: verdict.StuckWaiter}
	reset := script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Fault: fault.Fault{Effect: fault.ResetReply}}
	restart := script.Probe{Script: "A.acquire+pass", Point: script.Point{Step: script.StepHold}}
	restart.Fault = fault.Fault{Effect: fault.StoreRestart, Target: fault.Store}
	e.addFailure(reset, stuck)
	e.addFailure(restart, stuck)
	if got := stories(e.summarize()); len(got) != 1 {
		t.Errorf("found %q", got)
	}
}

// Each of the two probes contains the continuation of the other, which explains neither.
func TestBugThatShowsAloneIsNoSideEffect(t *testing.T) {
	e := testEngine()
	e.addFailure(script.Probe{Script: script.Burst}, verdict.Symptom{Kind: verdict.TwoHolders})
	for _, effect := range []fault.Effect{fault.LoseRequest, fault.ResetRequest} {
		p := script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}, Then: "A.release"}
		p.Fault.Effect = effect
		e.addFailure(p, verdict.Symptom{Kind: verdict.NotFreed})
	}
	if got := stories(e.summarize()); len(got) != 2 {
		t.Errorf("found %q", got)
	}
}

// The late work in the server's outage is listed with that of the leader, and its other symptom is not.
func TestSideEffectOfTwoBugsIsNoThird(t *testing.T) {
	both := symptoms(verdict.LateWork, verdict.Stuck)
	e, _ := applicationEngine(history.KindLeader)
	results := map[string]outcome{"leader/0/partition": symptoms(verdict.LateWork), "standby/0/partition": both, "server/0/store-down": both}
	e.playAll(t, results, slices.Collect(maps.Keys(results))...)
	if got := stories(e.summarize()); len(got) != 2 {
		t.Errorf("found %q", got)
	}
}

func TestLostLeaseBelongsToTheOverlapOfItsRequest(t *testing.T) {
	e, lost := testEngine(), verdict.Symptom{Kind: verdict.LeaseLost}
	p := script.Probe{Script: "A.acquire", Point: script.Point{Step: script.StepAcquire, Index: 1}}
	p.Fault.Effect = fault.DelayRequest
	e.addFailure(p, verdict.Symptom{Kind: verdict.TwoHolders}, lost)
	p.Fault.Effect = fault.Pause
	e.addFailure(p, lost)
	if got := stories(e.summarize()); len(got) != 1 {
		t.Errorf("found %q", got)
	}
}

// A stall makes a request time out, and so shows in any probe what otherwise needs a partition.
func TestFailureInAStallBlamesNoFault(t *testing.T) {
	late := symptoms(verdict.LateWork)
	e, _ := applicationEngine(history.KindLeader)
	crash := e.named["leader/0/crash"]
	stalled := e.runOf(crash, late)
	stalled.Params.TTL, stalled.Params.Stalls = time.Second, []history.Stall{{From: 0, To: time.Second}}
	for _, r := range []*executor.Result{stalled, e.runOf(crash, outcome{}), e.runOf(crash, outcome{})} {
		e.addResult(r)
		if s := e.summarize(); len(s.Findings) != 1 || strings.Contains(s.Findings[0].Title, "crash") {
			t.Errorf("after %d runs, it is reported as %q", len(crash.runs), s.Findings[0].Title)
		}
	}
	e.playAll(t, map[string]outcome{"leader/0/partition": late}, "leader/0/partition")
	if got := stories(e.summarize()); !slices.Equal(got, []string{"late-work in leader/0/partition"}) {
		t.Errorf("found %q", got)
	}
}

// adoptRare gives the named probe a run that fails after a stall, with a lease of a second, and repetitions that pass.
func (e *engine) adoptRare(name string, s outcome, stall time.Duration) {
	r := e.runOf(e.named[name], s)
	r.Params.TTL, r.Params.Stalls = time.Second, []history.Stall{{From: 0, To: stall}}
	e.addResult(r)
	for range maxDecided - 1 {
		e.addResult(e.runOf(e.named[name], outcome{}))
	}
}

// Short stalls add up in most runs on a small host. They must not hide a rare bug in another finding.
func TestRareFailureAmongShortStallsIsItsOwnFinding(t *testing.T) {
	lost := symptoms(verdict.TaskLost)
	e, _ := applicationEngine(history.KindTasks)
	e.adoptRare("work/0/terminate", lost, time.Second/2)
	e.playAll(t, map[string]outcome{"claim/1/reset-reply": lost}, "claim/1/reset-reply")
	if got := stories(e.summarize()); len(got) != 2 {
		t.Errorf("found %q, want two findings", got)
	}
}

// A stall delays requests, but sets no clock.
func TestFailureInAStallIsNoPartOfAWrongClock(t *testing.T) {
	late := symptoms(verdict.LateWork)
	e, _ := applicationEngine(history.KindLeader)
	e.adoptRare("server/0/store-down", late, time.Second)
	e.playAll(t, map[string]outcome{"leader/0/clock-jump": late}, "leader/0/clock-jump")
	if got := stories(e.summarize()); len(got) != 2 {
		t.Errorf("found %q, want two findings", got)
	}
}

// A lock that excludes nobody fails every probe. A stall may leave just those without a fault undecided.
func TestNoFaultIsBlamedWhileARunWithoutOneIsInDoubt(t *testing.T) {
	e, _ := applicationEngine(history.KindLeader)
	late := symptoms(verdict.LateWork)
	e.addResult(e.runOf(e.named["leader/0/jitter"], late))
	together := e.named[replica.Together]
	doubtful := e.runOf(together, late)
	doubtful.Verdict.Symptoms[0].Undecided = true
	doubtful.Outcome.Status = executor.ProbeUnknown
	e.addResult(doubtful)
	if got := e.summarize().Findings[0].Title; strings.Contains(got, "Jitter") {
		t.Errorf("in doubt, the title is %q", got)
	}
	e.addResult(e.runOf(together, outcome{}))
	if got := e.summarize().Findings[0].Title; !strings.Contains(got, "Jitter") {
		t.Errorf("after a clean run, the title is %q", got)
	}
}
