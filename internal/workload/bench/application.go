package bench

// This file has the Failover benchmark for an application. An application is an unmodified
// executable that runs as several replicas, which either elect a leader or share tasks from a
// queue. The application's lock cannot be called directly. So the benchmark makes the working
// replica fail, and times how soon another one works. In this file, a trial is one such
// experiment. It gives at most one sample.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/registry"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/tasks"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// DefaultApplicationSamples is the default number of failovers in each cell for an application. It
// is enough for a median with a confidence interval. It is much less than DefaultSamples because
// each trial must start new processes.
const DefaultApplicationSamples = 10

// validateApplication is Validate for a subject that is an application.
func (c FailoverConfig) validateApplication() error {
	hasSettings := c.Parallel != 0 || c.Duration != 0 || c.RenewEvery != 0
	if hasSettings || len(slices.Concat(c.Faults...)) > 0 {
		return errors.New("an application is measured with its own settings and without further faults; " +
			"only its failures and samples can be chosen")
	}
	if c.isGrid() {
		return errors.New("failover takes one ttl for a program; to compare several, give them to lockbench tune")
	}
	return cmp.Or(
		checkKnown("failure", c.Failures, []fault.Effect{fault.Crash, fault.Partition, fault.Pause, fault.Terminate}),
		checkDistinct("failure", c.Failures),
		validateEffort(cmp.Or(c.Samples, DefaultApplicationSamples), 1),
		c.Subject.Application.Validate(),
	)
}

// applicationFuncs returns two functions from package leader or package tasks, depending on the
// kind of run. The first runs the probe that a scenario describes, as soon as the host has room for it.
// The second crashes a replica in a run of its own, and stores in the application's profile how long the
// other replicas took to take over.
func (c FailoverConfig) applicationFuncs(ctx context.Context, kind history.Kind) (replica.PlayFunc, replica.CrashFunc) {
	play := leader.Play
	measureCrash := leader.MeasureCrash
	if kind == history.KindTasks {
		play = tasks.Play
		measureCrash = tasks.MeasureCrash
	}
	return c.limited(ctx, limiter.New().NewShare(), func(s scenario.Scenario) (*executor.Result, error) {
		return play(ctx, c.Subject.Application, s, c.Backends)
	}), measureCrash
}

// limited returns a function that calls play as soon as the host has room for a run of t's application.
func (t Target) limited(ctx context.Context, share *limiter.Share, play replica.PlayFunc) replica.PlayFunc {
	return func(s scenario.Scenario) (*executor.Result, error) {
		place, err := share.Wait(ctx, limiter.Request{Serial: replica.Collide(t.Subject.Application, s.Backend, t.Backends)})
		if err != nil {
			return nil, err
		}
		defer place.Leave(limiter.Outcome{})
		return play(s)
	}
}

// applicationFailover measures an application, and adds a cell for each kind of failure. Each trial
// is a probe that makes one replica fail while it is working. The trials differ in their seeds,
// which decide the exact moment of the failure.
func (b *benchmark) applicationFailover(ctx context.Context, c FailoverConfig) error {
	s := c.scenario(script.Roles)
	s.Kind = registry.ForSubject(c.Subject).Kind()
	play, measureCrash := c.applicationFuncs(ctx, s.Kind)
	s.Application = replica.WithoutSecrets(c.Subject.Application)
	c.progress(Step{Text: "how the replicas work, and recover from a crash"})
	// Run the application without a fault and with a crash, to learn its timing (the profile).
	calm, crash, err := replica.Measure(ctx, play, s, false, measureCrash)
	if err != nil {
		return err
	}
	if crash == nil {
		return errors.New("the replicas fail without any fault, so there is no failover; see locksim probe")
	}
	b.Server = calm.Server
	b.noteNoStoreFailover(c.Target)
	failures := c.applicationFailures(calm)
	m := calm.Scenario.Probe.Profile
	step := leader.Leader       // what the replica is doing when it fails
	add := (*tally).addTakeover // takes the sample from a trial
	params := leader.Params
	if s.Kind == history.KindTasks {
		if m.Permanent {
			return errors.New("the interrupted task did not begin again after a crash, so there is no failover; see locksim probe")
		}
		step = tasks.Work
		add = (*tally).addRedelivery
		params = tasks.Params
	}
	for i, failure := range failures {
		c.progress(rowStep(i, len(failures), string(failure), 0))
		s.Probe = new(replica.FaultProbe(step, 0, fault.Fault{Effect: failure}, script.Stays))
		s.Probe.Profile = m
		var t tally
		var all sync.WaitGroup
		errs := make([]error, cmp.Or(c.Samples, DefaultApplicationSamples))
		for trial := range errs {
			s := s
			s.Seed = uint64(trial)
			all.Go(func() {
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
			result.Label{Key: result.FailureLabel, Value: string(failure)},
			result.Label{Key: result.TTLLabel, Value: humanize.Duration(params(s).TTL)})
		if err != nil {
			return err
		}
	}
	return nil
}

// applicationFailures returns the failures to measure for an application. These are c.Failures or,
// by default, a crash and a partition. The argument calm is the application's run without a fault.
func (c FailoverConfig) applicationFailures(calm *executor.Result) []fault.Effect {
	if len(c.Failures) > 0 {
		return c.Failures
	}
	// Leave out the partition if the replicas sent no requests, because it would have no effect.
	return []fault.Effect{fault.Crash, fault.Partition}[:min(2, 1+len(calm.Requests))]
}

// addVerdict checks the history of the trial r. It counts an overlap if the checker finds one of
// two violations: a replica worked when it was no longer the only leader, or a task was begun more
// often than it was submitted. It also records how long the trial took, and for how long the host
// stalled.
func (t *tally) addVerdict(ctx context.Context, r *executor.Result) {
	v := linearizability.Check(ctx, r.Params, r.History)
	twice := func(s verdict.Symptom) bool {
		return s.Violates() && (s.Kind == verdict.LateWork || s.Kind == verdict.RanTwice || s.Kind == verdict.Overlap)
	}
	t.update(func() {
		t.elapsed += r.Params.End
		t.stalled += r.Counters.Stalled
		if slices.ContainsFunc(v.Symptoms, twice) {
			t.overlaps++
		}
	})
}

// addRedelivery adds the sample of a trial in which the replicas share tasks. The sample is the
// time from the failure until the interrupted task began again.
func (t *tally) addRedelivery(r *executor.Result) {
	switch run, wait := tasks.Redelivery(r); {
	case run == nil:
		// The failure interrupted no task, so there is no sample.
	case wait > 0:
		t.add(wait)
	case run.To != history.Forever:
		// The task did not begin again, but the replica that had begun it finished it after all,
		// for example after a pause. The sample is the time until it finished.
		t.add(run.To - r.Firings[0].At)
	default:
		// The task neither began again nor finished before the trial ended.
		t.addStuck(r.Params.End - r.Firings[0].At)
	}
}

// addTakeover adds the sample of a trial in which the replicas elect a leader. The sample is the time
// from the failure until another replica takes over, even if a leader that is cut off goes on working
// meanwhile. If no replica takes over, the trial gives no sample, and t counts it separately as "stuck".
func (t *tally) addTakeover(r *executor.Result) {
	if len(r.Firings) == 0 {
		return // nothing has failed
	}
	failed := r.Firings[0].At
	for _, e := range r.History {
		if e.Op == history.OpWork && e.Client != script.Victim {
			if e.Time() >= failed { // or else the replica that failed was not the only one at work
				t.add(e.Time() - failed)
			}
			return
		}
	}
	t.addStuck(r.Params.End - failed)
}

// applicationAnswer returns the sentence that sums up the result for an application. It describes the first
// kind of failure that was measured.
func applicationAnswer(a *subjects.Application, cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	failure := cells[0].Label(result.FailureLabel)
	what := "Failover"
	if a.HasTasks() {
		what = "Wait of an interrupted task"
	}
	return fmt.Sprintf("%s (%s): %s.", what, failure, summarizeSeries(cells, result.FailureLabel, failure))
}
