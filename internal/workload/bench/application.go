package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// DefaultApplicationTrials bounds a median. Each trial of an application needs new processes.
const DefaultApplicationTrials = 10

func (c FailoverConfig) validateApplication() error {
	hasSettings := c.Parallel != 0 || c.Duration != 0 || c.RenewEvery != 0
	if hasSettings || len(slices.Concat(c.Faults...)) > 0 {
		return errors.New("an application is measured with its own settings and without further faults; only its failures and trials can be chosen")
	}
	return cmp.Or(
		known("failure", c.Failures, []fault.Effect{fault.Crash, fault.Partition, fault.Pause, fault.Terminate}), distinct("failure", c.Failures),
		validateEffort("trials", cmp.Or(c.Trials, 1), 1), c.Subject.Application.Validate())
}

// applicationFailover adds a cell for each failure. A trial is a probe, whose seed decides the moment of the failure.
func (b *benchmark) applicationFailover(ctx context.Context, c FailoverConfig) error {
	limiter := &replica.Limiter{Busy: explore.BusyHost()}
	play := func(s scenario.Scenario) (*executor.Result, error) {
		return replica.Play(ctx, c.Subject.Application, s, c.Backends, limiter)
	}
	s := c.scenario(script.Roles)
	s.Application = replica.WithoutSecrets(c.Subject.Application)
	c.progress("measuring the application")
	calm, crash, err := explore.MeasureApplication(ctx, play, s, false)
	if err != nil {
		return err
	}
	if crash == nil {
		return errors.New("the replicas fail without any fault, so there is no failover; see locksim probe")
	}
	b.Server = calm.Server
	failures, m := c.Failures, calm.Scenario.Probe.Profile
	step, add := replica.Leader, (*tally).addGap
	if calm.Params.HasTasks() {
		if m.Permanent {
			return errors.New("no task began again after a crash, so there is no failover; see locksim probe")
		}
		step, add = replica.Work, (*tally).addRedelivery
	}
	if len(failures) == 0 {
		failures = []fault.Effect{fault.Crash, fault.Partition}[:min(2, 1+len(calm.Requests))]
	}
	for i, failure := range failures {
		c.progress("%d of %d: %s", i+1, len(failures), failure)
		s.Probe = &script.Probe{Script: replica.InTurn, Point: script.Point{Step: step}, Fault: fault.Fault{Effect: failure}, Profile: m}
		var t tally
		var all sync.WaitGroup
		errs, room := make([]error, cmp.Or(c.Trials, DefaultApplicationTrials)), make(chan struct{}, limiter.Workers(s))
		for trial := range errs {
			s := s
			s.Seed = uint64(trial)
			room <- struct{}{}
			all.Go(func() {
				defer func() { <-room }()
				r, err := play(s)
				errs[trial] = err
				if err == nil {
					t.addVerdict(ctx, r)
					add(&t, r)
				}
			})
		}
		all.Wait()
		err := cmp.Or(errs...)
		b.addCell(&t, result.FailoverName, err != nil,
			result.Label{Key: result.FailureLabel, Value: string(failure)}, result.Label{Key: result.TTLLabel, Value: humanize.Duration(replica.Params(s).TTL)})
		if err != nil {
			return err
		}
	}
	return nil
}

// addVerdict adds the length of a trial, and whether it did any work twice.
func (t *tally) addVerdict(ctx context.Context, r *executor.Result) {
	v := linearizability.Check(ctx, r.Params, r.History)
	twice := func(s verdict.Symptom) bool {
		return s.Violates() && (s.Kind == verdict.LateWork || s.Kind == verdict.RanTwice)
	}
	t.update(func() {
		t.timed, t.stalled = t.timed+r.Params.End, t.stalled+r.Counters.Stalled
		if slices.ContainsFunc(v.Symptoms, twice) {
			t.overlaps++
		}
	})
}

// addRedelivery adds the time from the failure until the interrupted task began again, or else was done after all.
func (t *tally) addRedelivery(r *executor.Result) {
	switch task, wait := replica.Redelivery(r); {
	case task == nil:
	case wait > 0:
		t.add(wait)
	case task.Runs[0].To != history.Forever:
		t.add(task.Runs[0].To - r.Firings[0].At)
	default:
		t.addStuck(r.Params.End - r.Firings[0].At)
	}
}

// addGap adds the time from the victim's last unit of work until its successor's first.
func (t *tally) addGap(r *executor.Result) {
	var last int64
	advances := r.Params.Profile.Work.Progress()
	for _, e := range r.History {
		if e.Client == script.Victim && e.Op == history.OpWork {
			last = e.At
		}
		if advances(e) && e.Client != script.Victim {
			t.add(time.Duration(e.At - last))
			return
		}
	}
	t.addStuck(r.Params.TTL)
}

func gapAnswer(a *subjects.Application, cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	failure := cells[0].Label(result.FailureLabel)
	what := "Gap in the work"
	if a.Task != "" {
		what = "Wait of an interrupted task"
	}
	return fmt.Sprintf("%s (%s): %s.", what, failure, curve(cells, result.FailureLabel, failure))
}
