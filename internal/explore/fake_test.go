package explore_test

// These tests explore a fake task queue, whose runs are histories that the test has written.

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The histories of the fake queue. Times are in tenths of a second, and the lease is 10.
const (
	runsOnce = "task! c0 20-23 Task=a;"
	// After a crash, the task may run again. That is a limitation.
	runsAgain  = "task! c0 20- Task=a; cut! c0 21-50; exit! c0 21 info; task! c1 60-63 Task=a;"
	runsThrice = runsAgain + "task! c2 61-64 Task=a;"
	runsTwice  = runsOnce + "task! c1 21-24 Task=a;"
	stalls     = runsOnce + "stall c-1 21-40; task! c1 41-44 Task=a;"
	skips      = runsAgain + "skip! c0 70;"
)

// A fakeQueue is a workload with the probes of queueProbes.
type fakeQueue struct {
	workload.Defaults
	// runs has the histories of each probe, by its index. The last is repeated. The default is runsOnce.
	runs map[int][]string
	// measure, if set, is called first.
	measure func(context.Context, *workload.Exploration) error
	// ending, if set, is called at the end of each run, and returns the error of that run.
	ending func(context.Context) error
}

func queueProbes() (probes []script.Probe) {
	for i, effect := range []fault.Effect{fault.Crash, fault.KillMain, fault.Partition, fault.Pause} {
		probes = append(probes, script.Probe{Script: "in-turn", Point: script.Point{Step: "work", Index: i}, Fault: fault.Fault{Effect: effect}})
	}
	return probes
}

func (fakeQueue) Kind() history.Kind { return history.KindTasks }

func (fakeQueue) Takes(subjects.Subject) bool { return true }

func (q fakeQueue) NewPlayer(setting workload.Setting) workload.Player {
	var mu sync.Mutex
	played := map[int]int{}
	return workload.NewPlayer(setting, func(ctx context.Context, _ subjects.Subject, s scenario.Scenario, _ []backend.Kind) (*executor.Result, error) {
		mu.Lock()
		index := s.Probe.Point.Index
		text := runsOnce
		if runs := q.runs[index]; len(runs) > 0 {
			text = runs[min(played[index], len(runs)-1)]
		}
		played[index]++
		mu.Unlock()
		if q.ending != nil {
			return queueResult(s, text), q.ending(ctx)
		}
		return queueResult(s, text), nil
	})
}

func queueResult(s scenario.Scenario, text string) *executor.Result {
	const unit = 100 * time.Millisecond
	p, h := historytest.Parse("Clients=3 Lease=renewed Delivery=at-least-once; start! c0 1; start! c1 1; start! c2 1;" + text)
	for i := range h {
		h[i].At *= int64(unit)
	}
	for i, stall := range p.Stalls {
		p.Stalls[i] = history.Stall{From: stall.From * unit, To: stall.To * unit}
	}
	p.Kind = history.KindTasks
	p.TTL = 10 * unit
	p.End = h[len(h)-1].Time()
	p.Strict = s.Probe.Strict
	p.Profile = &history.Profile{
		Takeover: history.Duration(p.TTL),
		Work:     history.Work{Every: history.Duration(5 * unit), Tasks: history.TaskProfile{Ends: true, Loaded: true}},
	}
	return &executor.Result{Scenario: s, Params: p, History: h, Outcome: new(executor.Outcome)}
}

func (q fakeQueue) Explore(ctx context.Context, e *workload.Exploration) error {
	if q.measure != nil {
		if err := q.measure(ctx, e); err != nil {
			return err
		}
	}
	for _, p := range queueProbes() {
		e.Add(p)
	}
	if err := e.Select(nil); err != nil {
		return err
	}
	return e.RunAll(ctx)
}

// explore explores q on the given backend. The simulator's order of runs is fixed, but no run is retried there.
func (q fakeQueue) explore(ctx context.Context, t rapid.TB, backendName string, c explore.Config) *explore.Summary {
	t.Helper()
	s, err := explore.RunWorkload(ctx, q, subjects.Subject{}, scenario.Scenario{Backend: backendName}, c)
	if err != nil {
		t.Fatal(err)
	}
	wantCheckersVerdicts(t, s)
	return s
}

// wantCheckersVerdicts checks that each run of s that can be saved has the verdict that follows from its history.
func wantCheckersVerdicts(t rapid.TB, s *explore.Summary) {
	t.Helper()
	for _, r := range append(slices.Clip(s.Probes), s.Doubtful) {
		if r == nil || len(r.History) == 0 {
			continue
		}
		if diff := gocmp.Diff(r.Verdict, linearizability.Check(context.Background(), r.Params, r.History)); diff != "" {
			t.Errorf("%s has another verdict than its history:\n%s", r.Scenario.Probe.Name(), diff)
		}
	}
}

// updateBaseline writes a baseline for s. It returns the first ID of each line, and all IDs.
func updateBaseline(t *testing.T, s *explore.Summary) (lines, ids []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "known.txt")
	lines, err := explore.UpdateBaseline(path, s)
	if err != nil {
		t.Fatal(err)
	}
	return lines, readBaseline(t, path).Accepted
}

// baselineOf returns the IDs that --update-baseline writes for s.
func baselineOf(t *testing.T, s *explore.Summary) []string {
	t.Helper()
	_, ids := updateBaseline(t, s)
	return ids
}

// accusesOfRunningTwice reports whether s has a violation, confirmed or not, in which a task ran twice.
func accusesOfRunningTwice(s *explore.Summary) bool {
	return slices.ContainsFunc(s.Findings, func(f finding.Finding) bool {
		return f.Grade == verdict.GradeViolation && f.Symptom.Kind == verdict.RanTwice
	})
}

func TestStrictAndItsBaselineHideNothing(t *testing.T) {
	correct := fakeQueue{runs: map[int][]string{0: {runsAgain}, 1: {runsAgain}, 2: {runsAgain}, 3: {runsAgain}}}
	known := baselineOf(t, correct.explore(t.Context(), t, scenario.BackendSim, explore.Config{Strict: true}))
	if len(known) != 1 {
		t.Fatalf("one limitation has the IDs %q", known)
	}
	wantVerdict(t, correct.explore(t.Context(), t, scenario.BackendSim, explore.Config{Strict: true, Accepted: known}), verdict.OK)
	rapid.Check(t, func(t *rapid.T) {
		q := fakeQueue{runs: map[int][]string{}}
		for i := range queueProbes() {
			q.runs[i] = rapid.SliceOfN(rapid.SampledFrom([]string{runsOnce, runsAgain, runsThrice, runsTwice, stalls, skips}), 1, 3).Draw(t, "runs")
		}
		plain := q.explore(t.Context(), t, scenario.BackendSim, explore.Config{})
		want, _ := plain.Verdict()
		for _, accepted := range [][]string{nil, known} {
			strict := q.explore(t.Context(), t, scenario.BackendSim, explore.Config{Strict: true, Accepted: accepted})
			if got, _ := strict.Verdict(); verdict.Worst(got, want) != got {
				t.Fatalf("with the baseline %q, the verdict %s becomes %s", accepted, want, got)
			}
			for _, f := range plain.Findings {
				same := func(o finding.Finding) bool { return o.ID == f.ID && (o.Fails() || !f.Fails()) }
				if !slices.ContainsFunc(strict.Findings, same) {
					t.Fatalf("with the baseline %q, the %s %s is lost", accepted, f.Grade, f.ID)
				}
			}
		}
	})
}

func TestOneIDAcceptsAFindingOfAnApplication(t *testing.T) {
	q := fakeQueue{runs: map[int][]string{0: {runsThrice}, 1: {runsThrice}, 2: {runsThrice}, 3: {runsThrice}}}
	s := q.explore(t.Context(), t, scenario.BackendSim, explore.Config{Exhaustive: true})
	i := slices.IndexFunc(s.Findings, func(f finding.Finding) bool { return f.Fails() && len(f.Also) > 0 })
	if i < 0 {
		t.Fatalf("no finding covers several failures: %+v", s.Findings)
	}
	known := s.Findings[i]
	for _, id := range known.IDs() {
		for _, f := range q.explore(t.Context(), t, scenario.BackendSim, explore.Config{AcceptedFindings: []string{id}}).Findings {
			if f.Accepted != slices.Contains(known.IDs(), f.ID) {
				t.Errorf("with %s, %s is accepted: %t", id, f.ID, f.Accepted)
			}
		}
	}
}

func TestStrictFindingReplaysStrictly(t *testing.T) {
	s := fakeQueue{runs: map[int][]string{0: {runsAgain}}}.explore(t.Context(), t, scenario.BackendSim, explore.Config{Strict: true})
	if f := s.Findings[0]; !f.Fails() || !f.Run.Params.Strict || !f.Run.Scenario.Probe.Strict || f.Run.Outcome.Status != executor.ProbeViolation {
		t.Errorf("finding %+v, of the run %+v", f, f.Run)
	}
}

// The task runs twice before any fault, so it is chance which probe shows that.
func TestIDOfAFaultlessBugDoesNotNameAFault(t *testing.T) {
	var ids []string
	for i := range queueProbes() {
		s := fakeQueue{runs: map[int][]string{i: {runsTwice}}}.explore(t.Context(), t, scenario.BackendSim, explore.Config{})
		ids = append(ids, baselineOf(t, s)...)
	}
	if len(slices.Compact(ids)) != 1 {
		t.Errorf("IDs %q", ids)
	}
}

func TestViolationOfASampleSurvivesTheEndOfTheMeasurement(t *testing.T) {
	for name, end := range map[string]func(interrupt context.CancelFunc) error{
		"it goes on":     func(context.CancelFunc) error { return nil },
		"a set-up error": func(context.CancelFunc) error { return executor.ErrSetup },
		"an interrupt": func(interrupt context.CancelFunc) error {
			interrupt()
			return context.Canceled
		},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		q := fakeQueue{runs: map[int][]string{0: {runsTwice}}}
		q.measure = func(ctx context.Context, e *workload.Exploration) error {
			_, err := e.Measure(workload.Assignment{Probe: queueProbes()[0]})(ctx)
			return errors.Join(err, end(interrupt))
		}
		s, err := explore.RunWorkload(ctx, q, subjects.Subject{}, scenario.Scenario{}, explore.Config{Only: []string{"pause"}})
		interrupt()
		if err != nil || !accusesOfRunningTwice(s) {
			t.Errorf("%s: error %v, summary %+v", name, err, s)
		}
	}
}

// An interrupt kills the replicas, so only what came before it counts.
func TestInterruptKeepsTheHarmOfARunInProgress(t *testing.T) {
	for text, want := range map[string]bool{runsTwice + "task! c2 9000-9003 Task=b": true, runsTwice: false} {
		ctx, interrupt := context.WithCancel(t.Context())
		q := fakeQueue{runs: map[int][]string{0: {text}}}
		q.ending = func(ctx context.Context) error {
			interrupt()
			<-ctx.Done()
			return ctx.Err()
		}
		s := q.explore(ctx, t, "nats", explore.Config{Only: []string{"crash"}})
		interrupt()
		if accusesOfRunningTwice(s) != want {
			t.Errorf("%s: findings %+v", text, s.Findings)
		}
	}
}

func TestInterruptKeepsTheHarmOfASample(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	q := fakeQueue{runs: map[int][]string{0: {runsTwice + "task! c2 9000-9003 Task=b"}}}
	q.ending = func(ctx context.Context) error {
		interrupt()
		return ctx.Err()
	}
	q.measure = func(ctx context.Context, e *workload.Exploration) error {
		_, err := e.Measure(workload.Assignment{Probe: queueProbes()[0]})(ctx)
		return err
	}
	if s := q.explore(ctx, t, "nats", explore.Config{}); !accusesOfRunningTwice(s) {
		t.Errorf("findings %+v", s.Findings)
	}
}

func TestSampleThatDiesAfterHarmIsASuspect(t *testing.T) {
	died := errors.New("the process died")
	for _, goesOn := range []bool{true, false} {
		measuring := true
		q := fakeQueue{runs: map[int][]string{0: {runsTwice, runsOnce}}}
		q.ending = func(context.Context) error {
			if measuring {
				return died
			}
			return nil
		}
		q.measure = func(ctx context.Context, e *workload.Exploration) error {
			_, err := e.Measure(workload.Assignment{Probe: queueProbes()[0]})(ctx)
			measuring = false
			if goesOn {
				return nil
			}
			return err
		}
		s, err := explore.RunWorkload(t.Context(), q, subjects.Subject{}, scenario.Scenario{}, explore.Config{})
		switch {
		case goesOn && err == nil:
			wantVerdict(t, s, verdict.Unknown)
		case goesOn || !errors.Is(err, died) || !strings.Contains(err.Error(), "ran twice"):
			t.Errorf("goes on %t: error %v", goesOn, err)
		}
	}
}

func TestUpdatedBaselineDecidesNothing(t *testing.T) {
	q := fakeQueue{runs: map[int][]string{0: {stalls + "exit! c2 10 fail"}}}
	s := q.explore(t.Context(), t, scenario.BackendSim, explore.Config{Exhaustive: true})
	if ids := baselineOf(t, s); len(ids) != 1 {
		t.Errorf("IDs %q", ids)
	}
	wantVerdict(t, s, verdict.Unknown)
}
