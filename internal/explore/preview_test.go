package explore_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// previewing returns q with a measurement during which the given probes are previewed. The
// measurement ends in the error err.
func (q fakeQueue) previewing(err error, probes ...script.Probe) fakeQueue {
	q.measure = func(ctx context.Context, e *workload.Exploration) error {
		e.Profile = *queueResult(scenario.Scenario{Probe: &script.Probe{}}, runsOnce).Params.Profile
		e.Preview(probes)
		calm := script.Probe{Script: "calm", Point: script.Point{Index: len(queueProbes())}}
		_, played := e.PlayNow(ctx, workload.Assignment{Probe: calm})
		return errors.Join(err, played)
	}
	return q
}

func TestPreviewNeitherPassesNorFailsAProbe(t *testing.T) {
	for _, c := range []struct {
		runs []string
		want verdict.Status
	}{
		{[]string{runsOnce, runsTwice}, verdict.Violation},
		{[]string{runsTwice, runsOnce}, verdict.Unknown},
		{[]string{runsTwice, runsTwice, runsOnce}, verdict.Violation},
		{[]string{runsOnce + "exit! c1 24 fail;", runsOnce}, verdict.Unknown}, // no wait explains an error
	} {
		q := fakeQueue{runs: map[int][]string{0: c.runs}}.previewing(nil, queueProbes()[0]).awaitingPreview()
		if got, why := q.explore(t.Context(), t, "nats", explore.Config{}).Verdict(); got != c.want {
			t.Errorf("%q: got %s (%s), want %s", c.runs, got, why, c.want)
		}
	}
}

// A workload does not await a run if it finds that the run's profile was wrong.
func TestRunThatIsNotAwaitedIsAPreview(t *testing.T) {
	for awaits, want := range map[bool]verdict.Status{false: verdict.Unknown, true: verdict.Violation} {
		q := fakeQueue{runs: map[int][]string{0: {runsTwice, runsOnce}}}.previewing(nil).awaitingPreview()
		measure := q.measure
		q.measure = func(ctx context.Context, e *workload.Exploration) error {
			early := queueProbes()[0]
			await := e.Begin(workload.Assignment{Probe: early})
			err := errors.Join(measure(ctx, e), measure(ctx, e))
			if awaits {
				_, played := await(ctx)
				return errors.Join(err, played)
			}
			return err
		}
		if got, why := q.explore(t.Context(), t, "nats", explore.Config{}).Verdict(); got != want {
			t.Errorf("awaited %t: got %s (%s), want %s", awaits, got, why, want)
		}
	}
}

// awaitingPreview returns q with a measurement that lasts until a preview has been played.
func (q fakeQueue) awaitingPreview() fakeQueue {
	var played atomic.Int32
	both := make(chan struct{})
	q.ending = func(context.Context) error {
		if played.Add(1) == 2 {
			close(both)
		}
		<-both
		return nil
	}
	return q
}

func TestHarmInAPreviewSurvivesAFailedMeasurement(t *testing.T) {
	q := fakeQueue{runs: map[int][]string{0: {runsTwice}}}.previewing(executor.ErrSetup, queueProbes()[0]).awaitingPreview()
	s := q.explore(t.Context(), t, "nats", explore.Config{})
	if wantVerdict(t, s, verdict.Unknown); !accusesOfRunningTwice(s) {
		t.Errorf("findings %+v", s.Findings)
	}
}

func TestPreviewDoesNotChangeAnID(t *testing.T) {
	runs := map[int][]string{0: {runsThrice}, 1: {runsThrice}, 2: {runsThrice}, 3: {runsThrice}}
	want := fakeQueue{runs: runs}.explore(t.Context(), t, "nats", explore.Config{}).Findings[0].ID
	unplanned := queueProbes()[0]
	unplanned.Point.Step = "elsewhere"
	for _, p := range []script.Probe{queueProbes()[3], unplanned} {
		s := fakeQueue{runs: runs}.previewing(nil, p).awaitingPreview().explore(t.Context(), t, "nats", explore.Config{})
		if got := s.Findings[0].ID; got != want {
			t.Errorf("after a preview of %s: got %s, want %s", p.Name(), got, want)
		}
	}
}

func TestPreviewsThatDoNotRun(t *testing.T) {
	for backend, only := range map[string][]string{scenario.BackendSim: nil, "nats": {"pause"}} {
		q := fakeQueue{runs: map[int][]string{0: {runsTwice}}}.previewing(executor.ErrSetup, queueProbes()[0])
		s, err := explore.RunWorkload(t.Context(), q, subjects.Subject{}, scenario.Scenario{Backend: backend}, explore.Config{Only: only})
		if !errors.Is(err, executor.ErrSetup) {
			t.Errorf("%s: error %v, summary %+v", backend, err, s)
		}
	}
}
