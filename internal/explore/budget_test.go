package explore_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A timedQueue is a fakeQueue whose runs take time: the probe with the index i takes i+1 minutes.
type timedQueue struct {
	fakeQueue
	// followsUp makes the workload announce further probes.
	followsUp bool
}

func (q timedQueue) NewPlayer(setting workload.Setting) workload.Player {
	player := q.fakeQueue.NewPlayer(setting)
	return workload.NewPlayer(setting, func(ctx context.Context, _ subjects.Subject, s scenario.Scenario, _ []backend.Kind) (*executor.Result, error) {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Duration(s.Probe.Point.Index+1) * time.Minute):
			return player.Play(ctx, s, workload.Assignment{})
		}
	})
}

func (q timedQueue) Explore(ctx context.Context, e *workload.Exploration) error {
	e.MoreProbes = q.followsUp
	return q.fakeQueue.Explore(ctx, e)
}

func TestBudget(t *testing.T) {
	measures := func(ctx context.Context, e *workload.Exploration) error {
		_, err := e.Measure(workload.Assignment{Probe: queueProbes()[3]})(ctx)
		return err
	}
	buggy := fakeQueue{runs: map[int][]string{0: {runsTwice}}}
	const second = time.Second
	for name, c := range map[string]struct {
		queue        timedQueue
		budget, wall time.Duration
		verdict      verdict.Status
		untried      string
	}{
		"too short":    {timedQueue{}, 150 * second, 150 * second, verdict.Unknown, "2m30s ended: 2 of 4 probes were not tried"},
		"follow-ups":   {timedQueue{followsUp: true}, 200 * second, 200 * second, verdict.Unknown, "1 of 4 probes was not tried, nor any follow-ups"},
		"a violation":  {timedQueue{fakeQueue: buggy}, 90 * second, 90 * second, verdict.Violation, "3 of 4 probes were not tried"},
		"measuring":    {timedQueue{measure: measures}, second, second, verdict.Unknown, "before the probes were planned"},
		"only a limit": {timedQueue{}, time.Hour, 4 * time.Minute, verdict.OK, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := readBaseline(t, writeBaseline(t, "work/gone/task-lost only"))
				config.Budget = c.budget
				s, err := explore.RunWorkload(t.Context(), c.queue, subjects.Subject{}, scenario.Scenario{}, config)
				if err != nil {
					t.Fatal(err)
				}
				wantVerdict(t, s, c.verdict)
				cut := c.untried != ""
				if s.Wall != c.wall || s.Interrupted || cut != (s.OutOfBudget != "") || !strings.HasSuffix(s.OutOfBudget, c.untried) {
					t.Errorf("after %s (interrupted: %t): %q", s.Wall, s.Interrupted, s.OutOfBudget)
				}
				s.NoteStale(config)
				stale := slices.ContainsFunc(s.Notes, func(note string) bool { return strings.Contains(note, "matches no finding") })
				if stale != (!cut || c.verdict == verdict.Violation) {
					t.Errorf("notes: %q", s.Notes)
				}
			})
		})
	}
}

// A quick probe shows a bug that might yet shrink to a simpler probe, which takes longer.
func TestBudgetDoesNotMakeAListedBugNew(t *testing.T) {
	for listed, want := range map[string]verdict.Status{
		"task/paused/ran-twice:work/3/pause": verdict.Unknown,
		"task/paused/task-lost:work/3/pause": verdict.Violation,
	} {
		synctest.Test(t, func(t *testing.T) {
			q := fakeQueue{runs: map[int][]string{0: {runsThrice}}}
			q.measure = func(_ context.Context, e *workload.Exploration) error {
				e.Add(queueProbes()[3]) // the first probe of the plan is the simplest
				return nil
			}
			c := explore.Config{Accepted: []string{listed}, Budget: 150 * time.Second}
			s, err := explore.RunWorkload(t.Context(), timedQueue{fakeQueue: q}, subjects.Subject{}, scenario.Scenario{Backend: "nats"}, c)
			if err != nil {
				t.Fatal(err)
			}
			wantVerdict(t, s, want)
		})
	}
}

func TestGuessedProfileIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := fakeQueue{measure: func(ctx context.Context, e *workload.Exploration) error {
			e.Profile.Takeover = scenario.Duration(time.Second)
			_, err := e.Measure(workload.Assignment{Probe: queueProbes()[3]})(ctx)
			return err
		}}
		s, err := explore.RunWorkload(t.Context(), timedQueue{fakeQueue: q}, subjects.Subject{}, scenario.Scenario{}, explore.Config{Budget: time.Second})
		if err != nil || s.Profile.Takeover != 0 {
			t.Errorf("got %+v, %v", s, err)
		}
	})
}
