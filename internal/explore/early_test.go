package explore_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// measuring is how long the measurement of an earlyQueue takes. The clock is fake, but the limiter reads the
// state of the real host in each of its seconds.
const measuring = time.Minute

// An earlyQueue is a fakeQueue with a long measurement, during which some probes run early.
type earlyQueue struct {
	fakeQueue
	// early is the plan during the measurement.
	early []script.Probe
	// lasts is how long the very first run of any probe takes.
	lasts time.Duration
	// waited is the result of Revise, and err that of the measurement.
	waited bool
	err    error
	// revised, if set, is the history that Revise makes of a probe's run.
	revised string
	// played counts the runs of the probes.
	played *atomic.Int32
}

func (q earlyQueue) Revise(r *executor.Result, _ history.Profile) bool {
	if q.revised != "" && r.Scenario.Probe.HasFault() {
		other := queueResult(r.Scenario, q.revised)
		r.History, r.Params = other.History, other.Params
		workload.Judge(context.Background(), r)
	}
	return q.waited
}

func (q earlyQueue) NewPlayer(setting workload.Setting) workload.Player {
	probes := q.fakeQueue.NewPlayer(setting)
	return workload.NewPlayer(setting, func(ctx context.Context, _ subjects.Subject, s scenario.Scenario, _ []backend.Kind) (*executor.Result, error) {
		lasts := measuring
		if s.Probe.HasFault() && q.played.Add(1) == 1 {
			lasts = q.lasts
		} else if s.Probe.HasFault() {
			lasts = 0
		}
		select {
		case <-time.After(lasts):
		case <-ctx.Done():
		}
		if s.Probe.HasFault() {
			return probes.Play(ctx, s, workload.Assignment{})
		}
		return queueResult(s, runsOnce), errors.Join(q.err, ctx.Err())
	})
}

func (q earlyQueue) Explore(ctx context.Context, e *workload.Exploration) error {
	e.Replan(workload.GuessTakeover(history.Profile{}))
	for _, p := range q.early {
		e.Add(p)
	}
	e.SelectEarly()
	if _, err := e.Measure(workload.Assignment{Probe: script.Probe{Script: "calm"}})(ctx); err != nil {
		return err
	}
	e.Replan(workload.Guess{})
	return q.fakeQueue.Explore(ctx, e)
}

// run explores q with a fake clock. It also returns the number of the probes' runs.
func (q earlyQueue) run(t *testing.T, backendName string, c explore.Config) (s *explore.Summary, played int, err error) {
	q.played = new(atomic.Int32)
	synctest.Test(t, func(t *testing.T) {
		s, err = explore.RunWorkload(t.Context(), q, subjects.Subject{}, scenario.Scenario{Backend: backendName}, c)
	})
	if err == nil {
		wantCheckersVerdicts(t, s)
	}
	return s, int(q.played.Load()), err
}

// firstIsEarly returns a queue whose first probe runs early, and has the given histories.
func firstIsEarly(runs ...string) earlyQueue {
	return earlyQueue{runs: map[int][]string{0: runs}, early: queueProbes()[:1]}
}

const (
	failsToStart = runsOnce + "exit! c1 24 fail;"
	losesTask    = "task! c0 20- Task=a; exit! c0 21 info; task! c1 22-23 Task=b; drain! c0 30-2000;"
)

func TestShortRunPassesNothingAndKeepsWhatNoWaitExplains(t *testing.T) {
	for _, c := range []struct {
		runs []string
		want verdict.Status
	}{
		{[]string{runsOnce, runsTwice}, verdict.Violation},
		{[]string{runsTwice, runsOnce}, verdict.Violation},
		{[]string{failsToStart, runsOnce}, verdict.Violation},
		{[]string{losesTask, runsOnce}, verdict.OK},
		{[]string{losesTask}, verdict.Violation},
		{[]string{"task! c2 10-11 Task=c; task! c1 12-13 Task=c;" + losesTask, runsOnce}, verdict.Violation},
	} {
		s, _, err := firstIsEarly(c.runs...).run(t, "nats", explore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if got, why := s.Verdict(); got != c.want {
			t.Errorf("%q: got %s (%s), want %s", c.runs, got, why, c.want)
		}
	}
}

func TestCleanRunDoesNotRefuteHarmThatOnlyTheProfileShows(t *testing.T) {
	q := firstIsEarly(runsOnce)
	q.revised = runsTwice
	s, _, err := q.run(t, "nats", explore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	wantVerdict(t, s, verdict.Unknown)
}

func TestProbeRunsAgainOnlyIfItHasWaitedTooLittle(t *testing.T) {
	other := queueProbes()
	other[0].Fault.Amount++ // the same name, but not the fault of the whole plan
	for _, c := range []struct {
		q    earlyQueue
		want int
	}{
		{earlyQueue{early: queueProbes(), waited: true}, 4},
		{earlyQueue{early: queueProbes()}, 8},
		{earlyQueue{early: other, waited: true}, 5},
	} {
		s, played, err := c.q.run(t, "nats", explore.Config{})
		if err != nil || played != c.want {
			t.Fatalf("%+v: %d runs and %v, want %d runs", c.q, played, err, c.want)
		}
		wantVerdict(t, s, verdict.OK)
	}
}

func TestWholeRunDoesNotWaitForTheEarlyOne(t *testing.T) {
	q := firstIsEarly(runsOnce)
	q.lasts = 2 * measuring
	if s, _, err := q.run(t, "nats", explore.Config{}); err != nil || s.Wall >= q.lasts {
		t.Errorf("%v, summary %+v", err, s)
	}
}

func TestViolationDoesNotWaitForTheMeasurement(t *testing.T) {
	for _, c := range []explore.Config{{FailFast: true}, {Budget: measuring / 10}} {
		s, _, err := firstIsEarly(runsTwice).run(t, "nats", c)
		if err != nil || s.Wall > measuring/10 {
			t.Fatalf("%+v: %v, summary %+v", c, err, s)
		}
		wantVerdict(t, s, verdict.Violation)
	}
}

// The baseline may list the violation under the name of a probe that is not planned yet.
func TestFailFastWithABaselineWaitsForThePlan(t *testing.T) {
	s, _, err := firstIsEarly(runsTwice).run(t, "nats", explore.Config{FailFast: true, Accepted: []string{"a/b/c"}})
	if err != nil || s.Wall < measuring {
		t.Errorf("%v, summary %+v", err, s)
	}
}

func TestHarmOfAnEarlyRunSurvivesAFailedMeasurement(t *testing.T) {
	q := firstIsEarly(runsTwice)
	q.err = executor.ErrSetup
	if s, _, err := q.run(t, "nats", explore.Config{}); err != nil || !accusesOfRunningTwice(s) {
		t.Errorf("%v, summary %+v", err, s)
	}
}

func TestEarlyRunDoesNotChangeAnID(t *testing.T) {
	q := fakeQueue{runs: map[int][]string{0: {runsThrice}, 1: {runsThrice}, 2: {runsThrice}, 3: {runsThrice}}}
	want := q.explore(t.Context(), t, "nats", explore.Config{}).Findings[0].ID
	unplanned := queueProbes()[0]
	unplanned.Point.Step = "elsewhere"
	for _, p := range []script.Probe{queueProbes()[3], unplanned} {
		s, _, err := earlyQueue{fakeQueue: q, early: []script.Probe{p}}.run(t, "nats", explore.Config{})
		if err != nil || s.Findings[0].ID != want {
			t.Errorf("after an early run of %s: %v, findings %+v; want %s", p.Name(), err, s.Findings, want)
		}
	}
}

func TestProbesThatDoNotRunEarly(t *testing.T) {
	for backendName, only := range map[string][]string{scenario.BackendSim: nil, "nats": {"pause"}} {
		q := firstIsEarly(runsTwice)
		q.err = executor.ErrSetup
		if _, played, err := q.run(t, backendName, explore.Config{Only: only}); played > 0 || !errors.Is(err, executor.ErrSetup) {
			t.Errorf("%s: %d runs, and the error %v", backendName, played, err)
		}
	}
}
