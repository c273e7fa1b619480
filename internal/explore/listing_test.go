package explore_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestListOnlyMeasures(t *testing.T) {
	var played atomic.Int32
	q := fakeQueue{runs: map[int][]string{0: {runsTwice}}}
	q.ending = func(context.Context) error {
		played.Add(1)
		return nil
	}
	q.measure = func(ctx context.Context, e *workload.Exploration) error {
		e.Add(queueProbes()[1])
		_, err := e.Measure(workload.Assignment{Probe: queueProbes()[0]})(ctx)
		return err
	}
	s := q.explore(t.Context(), t, "nats", explore.Config{List: true})
	if played.Load() != 1 || len(s.Listed) != len(queueProbes()) {
		t.Errorf("%d runs were played to list %q", played.Load(), s.Listed)
	}
	wantVerdict(t, s, verdict.Violation)
}

// A run that is interrupted has played the first probes of the list, besides those of the measurement.
func TestListHasTheOrderOfARun(t *testing.T) {
	listed := run(t, toy{}.subject(), watchable, explore.Config{List: true}).Listed
	ran := func(more int) (names []string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		first := -1
		s, err := explore.Run(ctx, toy{}.subject(), watchable, explore.Config{Progress: func(p explore.Progress) {
			if p.Planned > 0 && first < 0 {
				first = p.Done
			}
			if p.Planned > 0 && p.Done >= first+more {
				cancel()
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range s.Probes {
			names = append(names, r.Scenario.Probe.Name())
		}
		return names
	}
	const some = 40
	measured := ran(0)
	isMeasured := func(name string) bool { return slices.Contains(measured, name) }
	got := slices.DeleteFunc(ran(some), isMeasured)
	want := slices.DeleteFunc(listed, isMeasured)[:some]
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the run began with %q, and the list with %q", got, want)
	}
}

func TestOnlyTakesEveryListedName(t *testing.T) {
	listed := run(t, toy{}.subject(), watchable, explore.Config{List: true}).Listed
	again := run(t, toy{}.subject(), watchable, explore.Config{List: true, Only: listed}).Listed
	if len(listed) == 0 || !slices.Equal(listed, again) {
		t.Errorf("%d names select %d probes", len(listed), len(again))
	}
}
