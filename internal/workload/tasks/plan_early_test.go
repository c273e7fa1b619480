package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

const declaredTTL = history.Duration(3 * time.Second)

// A fakeQueue is an Explorer that pretends to play a queue whose interrupted tasks wait for a minute.
type fakeQueue struct {
	workload.Explorer
	scenario scenario.Scenario
	// spoil, if set, may change the result of the named run, or end that run with an error.
	spoil func(name string, r *executor.Result) error
	// calls lists the runs in the order of their start, and the early plans.
	calls []string
}

func (*fakeQueue) Measuring(string)                  {}
func (*fakeQueue) Add(script.Probe) workload.Planned { return nil }
func (*fakeQueue) Plan() []workload.Planned          { return nil }

func (q *fakeQueue) Replan(guess workload.Guess) {
	name := "plan"
	switch {
	case !isAssumed(guess.Profile):
		name = "wrong-plan"
	case len(guess.Extremes) == 0:
		name = "unsure-plan"
	}
	q.calls = append(q.calls, name)
}

func (q *fakeQueue) Measure(all ...workload.Assignment) func(context.Context) ([]*executor.Result, error) {
	a := all[0]
	r := &executor.Result{Scenario: q.scenario, Outcome: new(executor.Outcome)}
	r.Scenario.Probe = &a.Probe
	m := &a.Probe.Profile
	name := "crash"
	switch {
	case a.Probe.HasFault():
		_, r.History = historytest.Parse("task! c0 30- Task=a; exit! c0 40 info; task! c2 60000000040-60000000050 Task=a")
		r.Firings = []sim.Firing{{Fault: a.Probe.Fault, At: 40}}
	case isAssumed(*m):
		name = "glance"
		*m = history.Profile{Work: history.Work{Every: 1}}
	default:
		name = "first"
		m.Work = history.Work{Every: 2, Tasks: history.TaskProfile{Claim: "POP: queue", Ack: "ACK: #"}}
	}
	q.calls = append(q.calls, name)
	var err error
	if q.spoil != nil {
		err = q.spoil(name, r)
	}
	r.Params = Params(r.Scenario)
	return func(ctx context.Context) ([]*executor.Result, error) {
		workload.Judge(ctx, r)
		return []*executor.Result{r}, err
	}
}

// measure returns the profile that the planner finds for the queue.
func (q *fakeQueue) measure(ctx context.Context, backend string, ttl history.Duration) (history.Profile, error) {
	app := &subjects.Application{TTL: ttl, Load: "true"}
	q.scenario = scenario.Scenario{Kind: history.KindTasks, Backend: backend, TTL: declaredTTL, Application: app}
	e := &planner{Exploration: &workload.Exploration{
		Explorer: q, Facts: new(workload.Facts), Subject: subjects.Subject{Application: app}, Scenario: q.scenario,
	}}
	err := e.measure(ctx)
	return e.Profile, err
}

func TestEarlyStart(t *testing.T) {
	// spoilRun returns a value for fakeQueue.spoil that changes only the named run.
	spoilRun := func(run string, change func(*executor.Result) error) func(string, *executor.Result) error {
		return func(name string, r *executor.Result) error {
			if name != run {
				return nil
			}
			return change(r)
		}
	}
	for name, c := range map[string]struct {
		backend string
		ttl     history.Duration
		spoil   func(string, *executor.Result) error
		want    string
	}{
		"declared ttl":      {"redis", declaredTTL, nil, "glance unsure-plan crash first plan"},
		"no ttl":            {"redis", 0, nil, "first plan crash"},
		"the user's server": {"tcp://db:1", declaredTTL, nil, "first plan crash"},
		"doubtful glance": {
			"redis", declaredTTL, spoilRun("glance", func(*executor.Result) error { return errMayBeMistaken }), "glance first plan crash",
		},
		"glance with a bug": {"redis", declaredTTL, spoilRun("glance", func(r *executor.Result) error {
			_, r.History = historytest.Parse("task! c0 10-20 Task=a; task! c1 11-21 Task=a")
			return nil
		}), "glance first plan crash"},
		"glance misses a long task": {"redis", declaredTTL, spoilRun("first", func(r *executor.Result) error {
			r.Scenario.Probe.Profile.Work.Tasks.Length = history.Duration(time.Minute)
			return nil
		}), "glance unsure-plan crash first plan crash"},
		"glance misses the load's IDs": {"redis", declaredTTL, spoilRun("first", func(r *executor.Result) error {
			r.Scenario.Probe.Profile.Work.Tasks.Submits = `(\d+)`
			return nil
		}), "glance unsure-plan crash first plan crash"},
	} {
		q := &fakeQueue{spoil: c.spoil}
		m, err := q.measure(t.Context(), c.backend, c.ttl)
		if got := strings.Join(q.calls, " "); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
		// The plan must get what was measured, and not what the glance saw or the user declared.
		if m.Takeover.D() != time.Minute || m.Work.Every != 2 || isAssumed(m) {
			t.Errorf("%s: got the profile %+v", name, m)
		}
	}
}

func TestSetUpErrorEndsEarlyStart(t *testing.T) {
	mistake := fmt.Errorf("%w: check --task", executor.ErrSetup)
	for run, want := range map[string][]string{"glance": {"glance"}, "first": {"glance", "unsure-plan", "crash", "first"}} {
		q := &fakeQueue{spoil: func(name string, _ *executor.Result) error { return map[string]error{run: mistake}[name] }}
		_, err := q.measure(t.Context(), "redis", declaredTTL)
		if !errors.Is(err, mistake) || err.Error() != mistake.Error() || !slices.Equal(q.calls, want) {
			t.Errorf("a mistake in the %s run: got %v after %v", run, err, q.calls)
		}
		if discards := errors.Is(err, workload.ErrWrongKind); discards != (run == "first") {
			t.Errorf("a mistake in the %s run: discarding the early runs is %t", run, discards)
		}
	}
}

func TestOnlyEarlyRunOfDeathGivesUpOnTaskEarly(t *testing.T) {
	assumed := assume(history.Profile{}, declaredTTL)
	measured := history.Profile{Takeover: declaredTTL, Lease: declaredTTL}
	for name, c := range map[string]struct {
		profile history.Profile
		effect  fault.Effect
		lost    bool
	}{
		"early crash":     {assumed, fault.Crash, true},
		"early partition": {assumed, fault.Partition, false},
		"measurement":     {history.Profile{}, fault.Crash, false},
		"planned crash":   {measured, fault.Crash, false},
	} {
		r := &executor.Result{Outcome: new(executor.Outcome)}
		r.Scenario = scenario.Scenario{Application: &subjects.Application{TTL: declaredTTL}, Probe: new(replica.CrashProbe(Work, c.profile))}
		r.Scenario.Probe.Fault.Effect = c.effect
		r.Scenario.Probe.Profile.Work.Tasks.Ends = true
		r.Params = Params(r.Scenario)
		// The drain lasts for 5s.
		_, r.History = historytest.Parse("task! c0 30- Task=a; exit! c0 40 info; drain! c0 50-5000000050")
		workload.Judge(t.Context(), r)
		if lost := workload.Shows(r, verdict.TaskLost); lost != c.lost {
			t.Errorf("%s: the task is lost: %t; %+v", name, lost, r.Verdict)
		}
	}
}

// Such a run would otherwise be taken to show that an interrupted task never begins again.
func TestRunThatEndsBeforeItsCrashHitsNoTask(t *testing.T) {
	if hitsTask(&executor.Result{Outcome: &executor.Outcome{Status: executor.ProbeUnknown}}) {
		t.Error("a run without a crash measures the takeover")
	}
}

// On a slow host, a task may outlast its lease and be finished by another replica. It then has no reason to begin again.
func TestCrashInATaskThatIsDoneMeasuresNothing(t *testing.T) {
	for rest, want := range map[string]bool{"": true, "task! c1 50-60 Task=a": true, "task! c1 25-45 Task=a": false} {
		_, h := historytest.Parse("start! c0 0; start! c1 0; task! c0 20- Task=a; exit! c0 41 info;" + rest)
		r := &executor.Result{History: h, Firings: []sim.Firing{{Fault: fault.Fault{Effect: fault.Crash}, At: 40}}, Outcome: new(executor.Outcome)}
		if got := hitsTask(r); got != want {
			t.Errorf("%q: got %t", rest, got)
		}
	}
}
