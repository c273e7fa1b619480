package locksim

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestTwoSubjectsRunSideBySide(t *testing.T) {
	violation := &explore.Summary{Findings: []finding.Finding{{Grade: verdict.GradeViolation}}}
	for name, c := range map[string]struct {
		failFast bool
		// quick is the index of the run that ends first, and summary and err are its results.
		quick   int
		summary *explore.Summary
		err     error
		// stops says whether the other run must be stopped.
		stops bool
	}{
		"violation":                {summary: violation},
		"fail fast":                {failFast: true, summary: violation, stops: true},
		"fail fast in the second":  {failFast: true, quick: 1, summary: violation, stops: true},
		"fail fast without a find": {failFast: true, summary: &explore.Summary{}},
		"error in the first":       {err: errors.New("no server"), stops: true},
		"error in the second":      {quick: 1, err: errors.New("no server")},
	} {
		synctest.Test(t, func(t *testing.T) {
			runs := []*probeRun{
				{config: explore.Config{FailFast: c.failFast}},
				{config: explore.Config{FailFast: c.failFast, Swapped: true}},
			}
			runSideBySide(t.Context(), runs, func(ctx context.Context, r *probeRun) {
				if r == runs[c.quick] {
					r.summary = c.summary
					r.err = c.err
					return
				}
				time.Sleep(time.Minute)
				r.summary = &explore.Summary{Interrupted: ctx.Err() != nil}
			})
			if stopped := runs[1-c.quick].summary.Interrupted; stopped != c.stops {
				t.Errorf("%s: the other run was stopped: %t", name, stopped)
			}
			if runs[0].config.Limiter == nil || runs[0].config.Limiter != runs[1].config.Limiter {
				t.Errorf("%s: the runs do not share a limiter", name)
			}
		})
	}
}
