package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The parts of the queue, from its front.
const (
	confirmations = iota
	slowProbes    // which would otherwise prolong the run
	firstRuns
	retriedRuns
	lastRuns // which need the host to themselves
)

// enqueue adds the next run of x to the queue, unless one is under way. The repetition of a failure gets new
// processes. From its second retry on, a probe shares no process, so one that kills its own harms no other.
func (e *engine) enqueue(x *entry) {
	if x.job != nil || x.skipped {
		return
	}
	at, part, retries := e.placement, firstRuns, countUndecided(x.runs)
	switch {
	case slices.ContainsFunc(x.failures, (*failure).needsRepetition):
		at, part = executor.Fresh, confirmations
		if retries < maxUndecided-1 { // only its last chance waits until few others run
			retries = 0
		}
	case retries > 1:
		at, part = executor.Reused, retriedRuns
	case retries > 0:
		part = retriedRuns
	case x.lane >= longLane:
		part = slowProbes
	}
	a := assignment{Probe: x.probe, Placement: at, Retries: retries}
	switch {
	case x.lane == aloneLane:
		a.Lane, part = aloneLane, lastRuns
	case x.lane == serverLane:
		a.Lane = serverLane
	case x.lane == processLane && e.placement == executor.Shared, at == executor.Fresh && e.replicas == nil:
		a.Lane = processLane
	}
	x.job = e.newJob(a, func(r *executor.Result, err error) error { return e.record(x, r, err) })
	x.job.order, x.job.wanted = append([]int{part}, x.order...), func() bool { return e.stillWanted(x) }
	e.queue.push(x.job)
}

// enqueueNew adds the selected probes to the queue that have no result yet, and counts them all.
func (e *engine) enqueueNew() {
	selected := e.selected()
	e.state.Planned, e.state.Done = len(selected), len(filter(selected, func(x *entry) bool { return len(x.runs) > 0 }))
	for _, x := range selected {
		if len(x.runs) == 0 || e.retries(x) {
			e.enqueue(x)
		}
	}
}

// stillWanted reports whether the job of x should start. Otherwise it marks x as skipped.
func (e *engine) stillWanted(x *entry) bool {
	if len(x.runs) > 0 {
		return true
	}
	late := !e.deadline.IsZero() && time.Now().After(e.deadline)
	redundant := slices.ContainsFunc(e.groups, func(g *group) bool { return e.makesRedundant(g, x) })
	e.Coverage.Partial = e.Coverage.Partial || redundant
	if late || redundant || e.cannotInject(x) {
		e.skip(x)
	}
	return !x.skipped
}

func (e *engine) skip(x *entry) {
	x.skipped, x.job = true, nil
	if !x.optional {
		e.state.Planned--
		e.state.Done -= min(1, len(x.runs))
	}
}

// retries reports whether x is run again for want of a decision. The later retries are slow. They are not worth it
// if the lock has failed anyway, nor the last if so many probes need it that the load cannot be ours.
func (e *engine) retries(x *entry) bool {
	switch {
	case e.simulated() || !x.undecided():
		return false
	case len(x.runs) > 1 && len(e.announced) > 0 && !e.exhaustive():
		return false
	}
	last := func(x *entry) bool { return countUndecided(x.runs) >= maxUndecided-1 }
	return !last(x) || len(filter(e.entries, last)) <= e.workers(executor.Reused)
}

// maxFailedStarts is the number of runs in a row whose clients or server may fail to start. After that, the rest would too.
const maxFailedStarts = 20

// record adds the results of a job to its entry. It returns an error only if that concerns the whole run.
func (e *engine) record(x *entry, r *executor.Result, err error) error {
	x.job = nil
	overloaded := e.queue.window.overloaded()
	unsupported := errors.Is(err, errors.ErrUnsupported) && x.probe.HasFault()
	switch {
	case errors.Is(err, leader.ErrTakesTurns):
		return err
	case unsupported && x.hasEvidence():
		r = e.unknown(x, r, err)
	case unsupported:
		e.unsupported[cmp.Or(string(x.probe.Second.Fault.Effect), x.probe.FaultName())] = strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error())
		e.skip(x)
		for _, alike := range filter(e.entries, e.cannotInject) { // so that they leave the count at once
			e.queue.hurry(alike.job)
		}
		return nil
	case errors.Is(err, executor.ErrSetup) && !e.simulated():
		err = fmt.Errorf("a new client failed, although the lock worked at first; if the host is busy, try a longer ttl: %w", err)
		r = e.unknown(x, r, err)
		if !overloaded { // or a lock that fails now and then would pass
			x.suspect = r
			e.failedStarts++
		}
	case errors.Is(err, world.ErrOpen): // an earlier server has started, and the lock is not to blame
		r = e.unknown(x, r, err)
		e.failedStarts++
	case isProgramError(err):
		e.noteFirst("a process of the adapter failed during ", x.probe.Name()+", and its probes were repeated: "+err.Error())
		r = e.unknown(x, r, err)
	case err != nil:
		return err
	default:
		e.failedStarts = 0
	}
	if e.failedStarts >= maxFailedStarts {
		return err
	}
	if len(x.runs) == 0 && !x.optional {
		e.state.Done++
	}
	e.addRun(x, run{r, overloaded && len(x.failures) > 0})
	if e.retries(x) {
		e.enqueue(x)
	}
	return nil
}

// unknown returns the result of a run that ended in an error, given what happened until then, or nil. That says
// nothing about the lock, except that two holders may be the cause of the error as well as its effect.
func (e *engine) unknown(x *entry, partial *executor.Result, err error) *executor.Result {
	r := &executor.Result{Scenario: e.scenarioOf(x.probe), Outcome: &executor.Outcome{Status: executor.ProbeUnknown, Reason: err.Error()}}
	if partial != nil && shows(partial, verdict.TwoHolders) {
		r.Verdict.Symptoms, x.suspect = []verdict.Symptom{{Kind: verdict.TwoHolders, Undecided: true}}, r
	}
	return r
}

// errFailFast ends a run with Config.FailFast.
var errFailFast = errors.New("the run was stopped at its first violation")

// review queues the runs that the findings so far need, and announces the findings that need no more.
func (e *engine) review() error {
	if e.outdated {
		var decisive []*failure
		e.groups, decisive = e.regroup()
		e.outdated = false
		for _, f := range decisive {
			e.examine(f)
		}
	}
	for _, g := range filter(e.groups, e.isNews) {
		e.announced[g.failure] = g.ids[0]
		e.state.Violations++
		if e.Found != nil {
			e.Found(e.describeGroup(g))
		}
		if e.FailFast {
			return errFailFast
		}
	}
	return nil
}

// examine has f repeated if necessary, and the simpler probes run next that are parts of its own.
func (e *engine) examine(f *failure) {
	x := f.entry
	if f.needsRepetition() {
		e.enqueue(x)
	}
	if _, known := e.parts[x]; known || !f.isBug() {
		return
	}
	e.parts[x] = filter(e.entries, func(part *entry) bool {
		return len(part.runs) == 0 && part.simplerThan(x) && x.contains(part)
	})
	for _, part := range e.parts[x] {
		e.enqueue(part)
		e.queue.hurry(part.job)
	}
}

// isNews reports whether g is a new violation that no repetition can refute, and as small as it is likely to get: its parts have
// run, and so have the probes ahead of it in the queue. With a baseline, all simpler probes must have had their last run, since
// it may know g by the ID of any of them.
func (e *engine) isNews(g *group) bool {
	if !g.symptom.Violates() || g.accepted || !g.proven() {
		return false
	}
	if slices.ContainsFunc(g.members, func(f *failure) bool { return e.announced[f] != "" }) {
		return false
	}
	return !slices.ContainsFunc(e.entries, func(x *entry) bool {
		if len(e.Accepted) > 0 {
			return x.job != nil && x.simplerThan(g.entry)
		}
		if !x.pending() {
			return false
		}
		ahead := x.lane < longLane && slices.Compare(x.order, g.entry.order) < 0
		return ahead && x.simplerThan(g.entry) || slices.Contains(e.parts[g.entry], x)
	})
}

// runWhile runs the queue for as long as some entry meets a condition, which must imply that it has a job.
func (e *engine) runWhile(ctx context.Context, busy func(*entry) bool) error {
	e.enqueueNew()
	e.progress() // Config.Found may depend on the size of the plan, and a probe may have failed already
	for {
		if err := e.review(); err != nil {
			return err
		}
		e.progress()
		if !slices.ContainsFunc(e.entries, busy) {
			return nil
		}
		if err := e.queue.step(ctx); err != nil {
			return err
		}
	}
}

// runPlan runs the planned probes, until each is decided and each finding is confirmed.
func (e *engine) runPlan(ctx context.Context) error {
	return e.runWhile(ctx, func(x *entry) bool { return x.job != nil })
}
