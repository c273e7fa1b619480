package explore

// This file decides which probe runs next. It queues the first run of each probe, records the
// results, and queues further runs: retries of a probe that is undecided, and repetitions of a probe
// whose failure must be confirmed.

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
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The parts of the queue, from its front. They are the first element of a job's order.
const (
	// measurements come first, because the plan depends on them.
	measurements = iota
	// confirmations repeat a failure. They come next, so that findings are announced early.
	confirmations
	// firstProbes are the first runs of the few probes that should show most bugs; see catalog.insert.
	firstProbes
	// slowProbes are the other first runs in the slow lanes, which would prolong the run if they started
	// late. They follow the first probes, because on a small host they would take all places for long.
	slowProbes
	// firstRuns are the first runs of all other probes.
	firstRuns
	// retriedRuns are for the probes that no run has decided yet.
	retriedRuns
	// lastRuns are the runs that need the host to themselves.
	lastRuns
)

// enqueue adds the next run of x to the queue, unless x has a job already, was skipped, or
// must wait for the complete plan.
//
// The repetition of a failure gets new processes, to show that the failure does not depend on
// earlier probes. From its second retry on, an undecided probe shares no process, so that a probe
// which kills its process harms no other probe.
func (e *engine) enqueue(x *entry) {
	if x.job != nil || x.skipped || !e.started && !e.mayRunEarly(x) {
		return
	}
	at := e.Placement
	part := firstRuns
	retries := countUndecided(x.runs)
	switch {
	case slices.ContainsFunc(x.failures, (*failure).needsRepetition), !x.Ran() && len(x.failures) > 0:
		at = executor.Fresh
		part = confirmations
		// A confirmation should come soon, so only its last chance waits until few other probes run.
		if retries < maxUndecided-1 {
			retries = 0
		}
	case retries > 1:
		at = executor.Reused
		part = retriedRuns
	case retries > 0:
		part = retriedRuns
	case x.first:
		part = firstProbes
	case x.lane >= workload.LongLane:
		part = slowProbes
	}
	if x.lane == workload.AloneLane {
		part = lastRuns
	}
	j := e.newJobFor(x, workload.Assignment{Probe: e.withProfile(x.probe), Placement: at, Retries: retries})
	// A probe that has had a short run has probably shown what it can, so the others go before it.
	j.order = slices.Concat([]int{part, min(x.tries, 1)}, x.order)
	j.request.Urgent = part == confirmations
	x.job = j
	if !e.List {
		e.queue.push(j)
	}
}

// mayRunEarly reports whether x may have a further run before the plan is complete.
func (e *engine) mayRunEarly(x *entry) bool {
	// A simulation is over before an early finding could be read. The jobs of a Remote must be the same in
	// each attempt, so that it can resume, and which early runs start is a matter of timing.
	allowed := !e.simulated() && e.Remote == nil && !e.List
	// A slow probe would not end before the measurement does, or would disturb it.
	return allowed && x.planned && x.lane < workload.LongLane && x.tries < maxDecided
}

// newJobFor returns a job that plays a, and records its results in x.
func (e *engine) newJobFor(x *entry, a workload.Assignment) *job {
	j := e.newJob(a)
	j.wanted = func() bool {
		e.begin(j)
		if !e.started {
			x.tries++
		}
		return e.stillWanted(x)
	}
	if e.started {
		j.done = func(r report) error { return e.record(x, r.result, r.err) }
		j.doneLate = func(r report) { e.recordLate(x, r) }
		return j
	}
	j.doneLate = func(r report) { e.recordEarly(x, j, r) }
	j.done = func(r report) error {
		e.recordEarly(x, j, r)
		if x.job == j || x.Ran() && e.queue.remove(x.job) {
			x.job = nil
		}
		e.enqueueIfDue(x)
		return nil
	}
	return j
}

// enqueueIfDue queues x if it is selected, and has had no run yet or needs a retry. Until the plan is
// complete, a short run is enough.
func (e *engine) enqueueIfDue(x *entry) {
	due := !x.Ran() && (e.started || x.tries == 0) || e.started && e.retries(x)
	if due && x.Selected() {
		e.enqueue(x)
	}
}

// stillWanted reports whether the job of x should start. If not, it marks x as skipped. Only a first
// run is ever dropped, because a probe that has run must also be decided.
func (e *engine) stillWanted(x *entry) bool {
	if len(x.runs) > 0 {
		return true
	}
	redundant := slices.ContainsFunc(e.groups, func(g *group) bool { return e.makesRedundant(g, x) })
	e.Coverage.Partial = e.Coverage.Partial || redundant
	if redundant || e.cannotInject(x) {
		e.skip(x)
	}
	return !x.skipped
}

// cannotInject reports whether a fault of x is known to be unsupported.
func (e *engine) cannotInject(x *entry) bool {
	return e.Unsupported[x.probe.FaultName()] != "" || e.Unsupported[string(x.probe.Second.Fault.Effect)] != ""
}

// skip drops x from the plan.
func (e *engine) skip(x *entry) {
	x.skipped = true
	x.job = nil
}

// retries reports whether x is run again because no run has decided it. A simulated probe never is,
// because it would have the same result.
//
// The later retries are slow, because few other probes may run beside them. They are left out if the
// lock has failed anyway, unless a baseline needs every result. The last retry is also left out if
// more probes need it than can run at once, because the load then cannot come from our own probes.
func (e *engine) retries(x *entry) bool {
	failed := func(g *group) bool { return g.confirmed && g.symptom.Violates() }
	switch {
	case e.simulated() || !x.undecided():
		return false
	case countUndecided(x.runs) > 1 && slices.ContainsFunc(e.groups, failed) && !e.exhaustive():
		return false
	}
	last := func(x *entry) bool { return countUndecided(x.runs) >= maxUndecided-1 }
	return !last(x) || len(filter(e.entries, last)) <= max(usualWidth, e.queue.widest())
}

// usualWidth is how many probes with processes of their own can run at once on a small host.
const usualWidth = 16

// maxFailedStarts is the number of runs in a row whose clients or server may fail to start. The run
// then ends, because the remaining probes would fail too.
const maxFailedStarts = 20

// record adds the results of a job to its entry x, and queues a retry if one is needed. Most errors
// only make the run unknown. record returns an error only if that must end the whole run.
func (e *engine) record(x *entry, r *executor.Result, err error) error {
	j := x.job
	x.job = nil
	e.spans = append(e.spans, span{j.started, time.Now()})
	unsupported := errors.Is(err, errors.ErrUnsupported) && x.probe.HasFault()
	switch {
	case errors.Is(err, workload.ErrWrongKind):
		return err
	case unsupported && (x.hasEvidence() || r != nil && workload.Accuses(r)):
		// Skipping the probe would hide what its runs have shown.
		r = e.unknown(x, r, err)
	case unsupported:
		name := cmp.Or(string(x.probe.Second.Fault.Effect), x.probe.FaultName())
		e.Unsupported[name] = strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error())
		e.skip(x)
		// Move the other probes with this fault to the front, where stillWanted drops them, so that
		// they leave the count of planned probes at once.
		for _, alike := range filter(e.entries, e.cannotInject) {
			e.queue.hurry(alike.job)
		}
		return nil
	case errors.Is(err, executor.ErrSetup) && !e.simulated():
		err = fmt.Errorf("a new client failed, although the lock worked at first; if the host is busy, try a longer ttl: %w", err)
		r = e.unknown(x, r, err)
		// Unless the load explains the failure, no later run makes up for it. Otherwise a lock that
		// fails to start now and then would pass.
		if !e.queue.overloaded {
			x.suspect = r
			e.failedStarts++
		}
	case errors.Is(err, world.ErrOpen):
		// The server did not start, although it did for the measurement. The lock is not to blame.
		r = e.unknown(x, r, err)
		e.failedStarts++
	case errors.Is(err, faketime.ErrNotSkipped):
		r = e.unknown(x, r, err)
	case workload.IsProgramError(err):
		e.NoteFirst("a process of the adapter failed during ", x.probe.Name()+", and its probes were repeated: "+err.Error())
		r = e.unknown(x, r, err)
	case err != nil:
		return err
	default:
		e.failedStarts = 0
	}
	if e.failedStarts >= maxFailedStarts {
		return err
	}
	e.addRun(x, e.newRun(r, j))
	e.weigh(x)
	if e.retries(x) {
		e.enqueue(x)
	}
	return nil
}

// recordLate adds a run of x that has ended after the exploration did, if that run has a violation. Any
// other such run is dropped, so that its probe counts as not run.
func (e *engine) recordLate(x *entry, r report) {
	if r.hasVerdict() && slices.ContainsFunc(r.result.Verdict.Symptoms, verdict.Symptom.Violates) {
		e.addRun(x, e.newRun(r.result, x.job))
	}
}

// unknown returns the result, with the status unknown, of a run of x that ended in err. partial has
// what happened until then, or is nil.
//
// Such a run says nothing about the lock, with one exception. If it shows harm, such as two
// holders, that may be the cause of the error as well as its effect, so the run is kept as a
// suspect.
func (e *engine) unknown(x *entry, partial *executor.Result, err error) *executor.Result {
	r := &executor.Result{
		Scenario: e.scenarioOf(e.withProfile(x.probe)),
		Outcome:  &executor.Outcome{Status: executor.ProbeUnknown, Reason: err.Error()},
	}
	if partial == nil {
		return r
	}
	if i := slices.IndexFunc(partial.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Violates() && workload.Harms(s) }); i >= 0 {
		r.Outcome.Reason = inWords(partial.Verdict.Symptoms[i].Kind) + " in a run that ended in an error: " + err.Error()
		x.suspect = r
	}
	return r
}

// errFailFast ends a run with Config.FailFast.
var errFailFast = errors.New("the run was stopped at its first violation")

// review brings the findings up to date, queues the runs that they need, and shows the new ones. It
// returns errFailFast if a violation that needs no more runs must end the run.
func (e *engine) review() error {
	if e.outdated {
		var examined []*failure
		e.groups, examined = e.regroup()
		e.outdated = false
		for _, g := range e.groups {
			e.hurrySimpler(g)
		}
		for _, f := range examined {
			e.examine(f)
		}
	}
	e.showNews()
	if e.FailFast && slices.ContainsFunc(e.groups, e.isSettled) {
		return errFailFast
	}
	e.retellSettled()
	return nil
}

// hurrySimpler moves the probes to which the confirmed violation g may shrink to the front of the
// queue, with the simplest first.
func (e *engine) hurrySimpler(g *group) {
	if !e.fails(g) || e.hurried[g.failure] {
		return
	}
	e.hurried[g.failure] = true
	simpler := filter(e.entries, func(x *entry) bool { return x.Pending() && x.precedes(g.entry) })
	slices.SortFunc(simpler, func(a, b *entry) int { return slices.Compare(b.size, a.size) })
	for _, x := range simpler {
		e.queue.hurry(x.job)
	}
}

// examine queues the runs that the failure f needs before it is reported. Its probe is repeated if
// necessary. If f is a bug, the simpler probes that are parts of its probe move to the front of the
// queue, because f may shrink to one of them.
func (e *engine) examine(f *failure) {
	x := f.entry
	if f.needsRepetition() {
		e.enqueue(x)
		defer e.queue.hurry(x.job) // last, so that the repetition runs first
	}
	if _, known := e.parts[f]; known || !f.isBug() {
		return
	}
	simpler := filter(e.entries, func(part *entry) bool { return part.simplerThan(x) && x.contains(part) })
	e.parts[f] = filter(append(simpler, e.partsOf(f)...), func(part *entry) bool { return !part.Ran() })
	for _, part := range e.parts[f] {
		if e.started || part.tries == 0 {
			e.enqueue(part)
		}
		e.queue.hurry(part.job)
	}
}

// isSettled reports whether g is a violation that is not accepted, and cannot be refuted by a
// repetition.
//
// It must also be as small as it is likely to get: its parts have run, and so have the probes that
// precede it, and no simpler story awaits its repetition. With a baseline, all simpler probes must have had their last run,
// because g may yet become part of a finding that the baseline accepts. With bare IDs, so must
// the probes that have failed, because their repetitions decide which failures form a finding.
//
// Without a baseline, a smaller finding is only easier to read. That is not worth the wait if a Remote
// plays few probes at a time, as with fast-forwarding.
func (e *engine) isSettled(g *group) bool {
	if !e.fails(g) || e.awaitsBareID(g) {
		return false
	}
	if !e.started && (e.exhaustive() || !e.hasID(g)) || g.next != g.failure && g.next.entry.job != nil {
		return false
	}
	if !e.accepts() && e.Remote != nil && e.Remote.Capacity() < usualWidth {
		return true
	}
	return !slices.ContainsFunc(e.entries, func(x *entry) bool {
		if e.accepts() {
			regroups := len(e.AcceptedFindings) > 0 && len(x.failures) > 0
			return x.job != nil && (x.simplerThan(g.entry) || regroups)
		}
		return x.Pending() && (x.precedes(g.entry) || slices.Contains(e.parts[g.failure], x))
	})
}

func (e *engine) RunWhile(ctx context.Context, busy func(workload.Planned) bool) error {
	e.start()
	if e.List {
		return e.list()
	}
	return e.runUntil(ctx, func() bool { return !slices.ContainsFunc(e.entries, func(x *entry) bool { return busy(x) }) })
}

func (e *engine) RunAll(ctx context.Context) error {
	return e.RunWhile(ctx, func(x workload.Planned) bool { return x.(*entry).job != nil })
}

// start declares the plan complete, and with it the profile.
func (e *engine) start() {
	if !e.started {
		e.started = true
		e.Measured = true
		e.dropWaiting()
		// The early runs in progress may prove short, so the whole runs must not wait for them on an idle host.
		for _, x := range e.entries {
			x.job = nil
		}
		e.weighAll()
	}
}

// queueDue queues the probes that are due, by what is known now.
func (e *engine) queueDue() {
	e.weighAll()
	for _, x := range e.entries {
		e.enqueueIfDue(x)
	}
}

// runUntil queues the probes that are due, and runs the queue until done returns true.
func (e *engine) runUntil(ctx context.Context, done func() bool) error {
	e.queueDue()
	// Report the size of the plan before the first review, because an early run may have failed
	// already, and so end the exploration.
	e.progress()
	for {
		if err := e.review(); err != nil {
			return err
		}
		e.progress()
		if done() {
			return nil
		}
		if err := e.queue.step(ctx); err != nil {
			return err
		}
	}
}
