package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// place lets the clients share processes if the program can. That is tested: a client must still use its own
// proxy after the next one has connected. Without a server, only the end of a process is a crash.
func (e *engine) place(ctx context.Context) error {
	e.placement = harness.Reused
	p := e.subject.Program
	if p == nil || e.simulated() || !slices.Contains(p.Can, protocol.CanHostMany) {
		return nil
	}
	s := harness.Script{Subject: e.subject, Scenario: e.scenarioOf(script.Probe{Script: script.Once}), Placement: harness.Shared}
	second, hasServer, started := s, false, false
	second.Play = func(*harness.Driver) error { return nil }
	s.Play = func(d *harness.Driver) error {
		started, hasServer = true, d.SendsRequests()
		return errors.Join(e.lab.Run(ctx, second), d.WarmUp(0, script.Victim, script.Contender, script.Observer))
	}
	switch err := e.lab.Run(ctx, s); {
	case err == nil && hasServer:
		e.placement = harness.Shared
		return nil
	case !started && errors.Is(err, harness.ErrSetup):
		return err
	case err != nil && ctx.Err() == nil:
		reason, _, _ := strings.Cut(err.Error(), "\n")
		e.note(cannotShare + reason)
	}
	e.lab.StopIdle()
	return ctx.Err()
}

const cannotShare = "clients of this adapter cannot share a process, which is slower: "

// A round is a set of probes that can run side by side.
type round int

// The rounds.
const (
	mainRound   round = iota
	pauseRound        // needs a process for each victim
	clockRound        // likewise, under libfaketime
	longRound         // lasts about as long as the rounds above, and their follow-ups
	burstRound        // takes all the CPU time that it can get
	serverRound       // disturbs every client, so the Lab runs its probes one at a time
)

func (e *engine) roundOf(p script.Probe) round {
	f, _ := p.Injected(0)
	switch {
	case strings.HasPrefix(p.Script, script.Marathon):
		return longRound
	case strings.HasSuffix(p.Script, "burst"):
		return burstRound
	case f.Target == fault.Store:
		return serverRound
	case e.placement != harness.Shared:
	case f.Effect == fault.ClockOffset:
		return clockRound
	case needsOwn(p):
		return pauseRound
	}
	return mainRound
}

// runPlan runs the planned probes, and those that follow from them.
func (e *engine) runPlan(ctx context.Context) error {
	e.announce()
	e.running = true
	for _, x := range e.entries {
		e.count(x, 1)
	}
	if err := e.confirm(ctx, false); err != nil { // what has failed already need not be run in longer scripts
		return err
	}
	long := e.pending(longRound, pauseRound, clockRound)
	err := forEach(ctx, 2, 2, func(ctx context.Context, i int) error {
		if i == 0 {
			return e.runSideBySide(ctx, long)
		}
		if err := e.runRounds(ctx, mainRound); err != nil {
			return err
		}
		e.mu.Lock()
		e.planSecondFaults()
		e.planContinuations(false)
		e.mu.Unlock()
		return e.runSideBySide(ctx, e.pending(mainRound))
	})
	for _, rounds := range [][]round{{mainRound, pauseRound, clockRound, longRound}, {burstRound}, {serverRound}} {
		if err == nil {
			err = errors.Join(e.runRounds(ctx, rounds...), e.discoverLossSignal(ctx), e.confirm(ctx, true))
		}
		e.lab.StopIdle()
	}
	if err != nil || len(e.Only) > 0 {
		return err
	}
	e.Coverage.Depth, e.Coverage.Reach = script.Depth, script.Reach
	if e.Budget > 0 {
		return errors.Join(e.spendBudget(ctx), e.confirm(ctx, true))
	}
	return nil
}

// inRounds returns the entries of some rounds.
func (e *engine) inRounds(rounds ...round) []*entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.state.Planned = len(filter(e.entries, func(x *entry) bool { return !x.skipped }))
	return filter(e.entries, func(x *entry) bool { return slices.Contains(rounds, x.round) })
}

// pending is like inRounds, for those that have not run.
func (e *engine) pending(rounds ...round) []*entry {
	entries := e.inRounds(rounds...)
	e.mu.Lock()
	defer e.mu.Unlock()
	return filter(entries, func(x *entry) bool { return x.result == nil && !x.skipped })
}

// runRounds runs the probes of some rounds, and repeats those that decided nothing.
func (e *engine) runRounds(ctx context.Context, rounds ...round) error {
	if err := e.runSideBySide(ctx, e.pending(rounds...)); err != nil {
		return err
	}
	return e.retryUndecided(ctx, e.inRounds(rounds...))
}

// runSideBySide runs entries, with workers for each of their rounds.
func (e *engine) runSideBySide(ctx context.Context, entries []*entry) error {
	const rounds = int(serverRound) + 1
	return forEach(ctx, rounds, rounds, func(ctx context.Context, i int) error {
		workers := e.workers(e.placement)
		if round(i) == pauseRound || round(i) == clockRound {
			workers = e.ownProcesses()
		}
		return e.runAll(ctx, filter(entries, func(x *entry) bool { return x.round == round(i) }), workers, e.placement)
	})
}

const (
	// workersPerCPU is how many live probes with a lease of one second run per CPU, if their clients have
	// processes of their own. They mostly wait.
	workersPerCPU = 8
	// maxWorkers bounds the connections to the server.
	maxWorkers = 96
	// maxMemory is how many bytes the processes of clients that do not share one may use together.
	maxMemory = 1500 << 20
)

// workers returns how many probes run side by side. Those without processes of their own are limited by the
// rate at which the Lab starts them.
func (e *engine) workers(at harness.Placement) int {
	cpus := runtime.GOMAXPROCS(0)
	switch {
	case e.simulated():
		return cpus
	case e.replicas != nil:
		return e.replicas.Workers(e.Scenario.Backend)
	case at == harness.Shared || e.subject.Program == nil:
		return maxWorkers
	}
	n := workersPerCPU * cpus * int(max(1, e.Profile.Takeover.D()/time.Second))
	return min(n, maxWorkers, int(max(1, maxMemory/max(1, e.lab.Memory()*script.Roles))))
}

// ownProcesses is like workers, for probes that need processes of their own and run beside the others.
func (e *engine) ownProcesses() int { return max(1, e.workers(harness.Reused)/2) }

// forEach calls f for 0 to n-1 on at most workers goroutines, until a call fails.
func forEach(ctx context.Context, n, workers int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(n, workers) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := f(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// playEach runs probes that should not be slowed down by many others, and returns their results in order.
// Each step of e.calmer leaves a quarter as many side by side.
func (e *engine) playEach(ctx context.Context, probes []script.Probe) ([]*harness.Result, error) {
	results := make([]*harness.Result, len(probes))
	workers := min(len(probes), e.workers(e.placement)/2) >> (2 * e.calmer)
	return results, forEach(ctx, len(probes), max(1, workers), func(ctx context.Context, i int) (err error) {
		e.window.enter()
		results[i], err = e.play(ctx, probes[i], e.placement)
		e.window.leave(results[i])
		return err
	})
}

// runAll runs entries and stores their results. It notes the faults that cannot be injected, and confirms
// each new finding at once.
func (e *engine) runAll(ctx context.Context, entries []*entry, workers int, at harness.Placement) error {
	return forEach(ctx, len(entries), workers, func(ctx context.Context, i int) error {
		x := entries[i]
		e.window.enter()
		if ctx.Err() != nil || e.skips(x) {
			e.window.leave(nil)
			return nil
		}
		r, err := e.play(ctx, x.probe, at)
		e.window.leave(r)
		switch {
		case ctx.Err() != nil && err != nil:
			return nil
		case errors.Is(err, harness.ErrSetup) && e.window.overloaded():
			r, err = e.undecided(x, err), nil
		case errors.Is(err, harness.ErrSetup) && !e.simulated():
			// It is not retried, since a lock that fails only now and then would pass.
			return fmt.Errorf("a new client failed, although the lock worked at first; if the host is busy, try a longer ttl: %s: %w", x.probe.Name(), err)
		}
		if stored := e.store(x, r, err); stored != nil || err != nil {
			return stored
		}
		// A confirmation of an application takes as long as one wave of its probes, and would only prolong the last.
		if len(r.Verdict.Symptoms) > 0 && !e.simulated() && (e.replicas == nil || len(entries) > workers) {
			return e.confirm(ctx, false)
		}
		return nil
	})
}

// skips reports whether a probe that has not run is left out.
func (e *engine) skips(x *entry) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x.result == nil && (e.cannotInject(x) || slices.ContainsFunc(e.failed, x.calls.Contains)) {
		x.skipped = true
		e.state.Planned = max(e.state.Done, e.state.Planned-1)
	}
	return x.skipped || x.result == nil && !e.deadline.IsZero() && time.Now().After(e.deadline)
}

func (e *engine) cannotInject(x *entry) bool {
	return e.unsupported[x.probe.Fault] != "" || e.unsupported[x.probe.Second.Fault] != ""
}

// store records the result of a probe, or its error if that concerns only this probe.
func (e *engine) store(x *entry, r *harness.Result, err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.count(x, -1)
	defer e.progress()
	defer e.count(x, 1)
	switch {
	case errors.Is(err, errors.ErrUnsupported) && x.probe.Fault != "":
		e.unsupported[cmp.Or(x.probe.Second.Fault, x.probe.Fault)] = strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error())
	case isProgramError(err):
		// That says nothing about the lock. Two holders may be due to the end of the process, or its cause.
		x.result = e.undecided(x, err)
		if r != nil && shows(r, verdict.TwoHolders) {
			x.doubt(verdict.Symptom{Kind: verdict.TwoHolders})
			x.standing = x.result
		}
		if !slices.ContainsFunc(e.Notes, func(note string) bool { return strings.HasPrefix(note, processFailed) }) {
			e.note(processFailed + x.probe.Name() + ", and its probes were repeated: " + err.Error())
		}
	case err != nil:
		return err
	default:
		if x.standing != nil && r.Outcome.Status != harness.ProbeViolation {
			r = x.standing
		}
		x.result, x.runs = r, 0
		if x.is(harness.ProbeViolation) {
			x.standing = nil
		}
		if x.is(harness.ProbeUnknown) && len(r.Verdict.Symptoms) > 0 && r.Verdict.Symptoms[0].Undecided {
			x.doubt(r.Verdict.Symptoms[0])
		}
	}
	return nil
}

// undecided returns the result of a probe that an error has kept from running.
func (e *engine) undecided(x *entry, err error) *harness.Result {
	return &harness.Result{Scenario: e.scenarioOf(x.probe), Outcome: &harness.Outcome{Status: harness.ProbeUnknown, Reason: err.Error()}}
}

func isProgramError(err error) bool {
	_, ok := errors.AsType[*program.Error](err)
	return ok
}

const processFailed = "a process of the adapter failed during "

// planned returns the entries that have run or will.
func (e *engine) planned() []*entry {
	return filter(e.entries, func(x *entry) bool { return x.result != nil || !x.skipped && !e.cannotInject(x) })
}

// count adds the result of x to the progress, n times.
func (e *engine) count(x *entry, n int) {
	if x.result != nil {
		e.state.Done += n
	}
	if x.is(harness.ProbeViolation) {
		e.state.Violations += n
		e.state.FirstFailed = cmp.Or(e.state.FirstFailed, x.probe.Name())
	}
}

func (e *engine) progress() {
	if e.Config.Progress != nil {
		e.Config.Progress(e.state)
	}
}

// retries is how often a live probe that decided nothing is run again.
const retries = 3

// retryUndecided runs the probes again that were not reached or have an unknown result, with less load each
// time. From the second time on they share no process, so one that kills its own harms no other. That
// is slow, and not done for a lock that has failed anyway.
func (e *engine) retryUndecided(ctx context.Context, entries []*entry) error {
	at := e.placement
	for i := 0; i < retries && !e.simulated(); i++ {
		before := len(entries)
		e.mu.Lock()
		entries = filter(entries, func(x *entry) bool {
			return x.retried < retries && x.is(harness.ProbeUnknown) || x.retried == 0 && x.is(harness.ProbeNotReached) && x.probe.Second.Fault == ""
		})
		for _, x := range entries {
			x.retried++
		}
		settled := e.hasFailed()
		e.mu.Unlock()
		if i > 0 && settled {
			return nil
		}
		if i > 1 && len(entries) > max(before/2, e.workers(at)) {
			return nil // the load is not ours, and fewer workers would only take longer
		}
		if err := e.runAll(ctx, entries, max(1, e.workers(at)>>(i+1)), at); err != nil {
			return err
		}
		at = harness.Reused
	}
	return nil
}

// discoverLossSignal notices a loss signal that the subject did not declare, and then repeats the probes
// in which it should have been given.
func (e *engine) discoverLossSignal(ctx context.Context) error {
	told := func(x *entry) bool { return x.result != nil && signalsLoss(x.result.History) }
	if e.Profile.LossSignal || !slices.ContainsFunc(e.entries, told) {
		return nil
	}
	e.Profile.LossSignal = true
	return e.runSideBySide(ctx, filter(e.entries, func(x *entry) bool {
		return x.is(harness.ProbeLimitation) && !told(x) && shows(x.result, verdict.StaleHolder)
	}))
}

// signalsLoss reports whether a holder was told of a loss. One at the instant of its crash is only presumed.
func signalsLoss(h history.Events) bool {
	return slices.ContainsFunc(h, func(lost history.Event) bool {
		crash := func(e history.Event) bool {
			return e.Op == history.OpCrash && e.Client == lost.Client && e.At == lost.At
		}
		return lost.Op == history.OpLost && !slices.ContainsFunc(h, crash)
	})
}

const (
	// leasesPerProbe is about how long a probe takes.
	leasesPerProbe = 4
	// typicalProbes is the number of probes of a simple lock, for an estimate before they are planned.
	typicalProbes = 600
)

// announce says how long the probes will take, if a long lease makes that long.
func (e *engine) announce() {
	const short = 2 * time.Second
	if lease := max(e.Scenario.TTL, e.Profile.Takeover).D(); !e.simulated() && lease > short {
		e.notify(fmt.Sprintf("The lease lasts %s, so the first %d probes will take at least %s, and more follow from them. "+
			"A lease of 1s is enough, if the library allows it.",
			humanize.Time(int64(lease)), len(e.entries), estimate(lease, len(e.entries), e.workers(e.placement))))
	}
}

func estimate(lease time.Duration, probes, workers int) string {
	return (lease * leasesPerProbe * time.Duration(probes/workers+1)).Round(10 * time.Second).String()
}
