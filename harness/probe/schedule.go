package probe

import (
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
	"github.com/lockproof/lockproof/linearizability"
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

// The rounds. The first three run at the same time.
const (
	mainRound   round = iota
	pauseRound        // needs a process for each victim
	clockRound        // likewise, under libfaketime
	burstRound        // takes all the CPU time that it can get
	serverRound       // disturbs every client, so the Lab runs its probes one at a time
)

func (e *engine) roundOf(p script.Probe) round {
	f, _ := p.Injected(0)
	bursts := func(a script.Action) bool { return a.Verb == script.VerbBurst || a.Verb == script.VerbTryBurst }
	switch {
	case slices.ContainsFunc(p.FindScript().Actions, bursts):
		return burstRound
	case f.Target == fault.Store:
		return serverRound
	case e.placement != harness.Shared:
	case f.Kind == fault.ClockOffset:
		return clockRound
	case f.Kind == fault.Pause || f.Kind == fault.TargetedPause:
		return pauseRound
	}
	return mainRound
}

// runRounds runs the planned probes.
func (e *engine) runRounds(ctx context.Context) error {
	e.announce()
	e.progress()
	for _, together := range [][]round{{mainRound, pauseRound, clockRound}, {burstRound}, {serverRound}} {
		err := forEach(ctx, len(together), len(together), func(ctx context.Context, i int) error {
			workers := e.workers(e.placement)
			if together[i] == pauseRound || together[i] == clockRound {
				workers = max(1, e.workers(e.placement)/clientsPerProcess)
			}
			entries := filter(e.entries, func(x *entry) bool { return e.roundOf(x.probe) == together[i] && x.result == nil })
			return e.runAll(ctx, entries, workers, e.placement)
		})
		entries := filter(e.entries, func(x *entry) bool { return slices.Contains(together, e.roundOf(x.probe)) })
		if err != nil {
			return err
		}
		if err := errors.Join(e.discoverLossSignal(ctx), e.retryUndecided(ctx, entries), e.confirm(ctx, true)); err != nil {
			return err
		}
		e.lab.StopIdle()
	}
	return nil
}

const (
	// workersPerCPU is how many live probes with a lease of one second run per CPU, if their clients have
	// processes of their own. They mostly wait. Twice as many run if the processes are shared.
	workersPerCPU = 8
	// maxWorkers bounds the connections to the server.
	maxWorkers = 48
	// maxMemory is how many bytes the processes of clients that do not share one may use together.
	maxMemory = 1500 << 20
	// clientsPerProcess is the ratio of the probes that share processes to those that need one, which are
	// about that much rarer.
	clientsPerProcess = 16
)

// workers returns how many probes run side by side.
func (e *engine) workers(at harness.Placement) int {
	cpus := runtime.GOMAXPROCS(0)
	n := workersPerCPU * cpus * int(max(1, e.Profile.Takeover.D()/time.Second))
	switch each := e.lab.Memory() * script.Roles; {
	case e.simulated():
		return cpus
	case at == harness.Shared:
		n *= 2
	case each > 0:
		n = min(n, int(max(1, maxMemory/each)))
	}
	return min(n, maxWorkers)
}

// errOverloaded is returned to forEach by a call that may have suffered from the load of the others.
var errOverloaded = errors.New("overloaded")

// forEach calls f for 0 to n-1 on at most workers goroutines, until a call fails. Each errOverloaded ends
// one of them instead, down to two for each CPU.
func forEach(ctx context.Context, n, workers int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, spare atomic.Int64
	spare.Store(int64(min(n, workers) - 2*runtime.GOMAXPROCS(0)))
	var all sync.WaitGroup
	for range min(n, workers) {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				switch err := f(ctx, i); {
				case errors.Is(err, errOverloaded):
					if spare.Add(-1) >= 0 {
						return
					}
				case err != nil:
					cancel(err)
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// playEach runs probes that should not be slowed down by many others, and returns their results in order.
func (e *engine) playEach(ctx context.Context, probes []script.Probe) ([]*harness.Result, error) {
	results := make([]*harness.Result, len(probes))
	return results, forEach(ctx, len(probes), max(1, e.workers(e.placement)/2), func(ctx context.Context, i int) (err error) {
		results[i], err = e.play(ctx, probes[i], e.placement)
		return err
	})
}

// runAll runs entries and stores their results. It notes the faults that cannot be injected, and confirms
// each new finding at once.
func (e *engine) runAll(ctx context.Context, entries []*entry, workers int, at harness.Placement) error {
	return forEach(ctx, len(entries), workers, func(ctx context.Context, i int) error {
		x := entries[i]
		e.mu.Lock()
		_, skip := e.unsupported[x.probe.Fault]
		e.mu.Unlock()
		if skip {
			return nil
		}
		r, err := e.play(ctx, x.probe, at)
		switch {
		case ctx.Err() != nil && err != nil:
			return nil
		case errors.Is(err, harness.ErrSetup) && !e.simulated():
			// It is not retried, since a lock that fails only now and then would pass.
			return fmt.Errorf("a new client failed, although the lock worked at first; if the host is busy, try a longer ttl: %w", err)
		}
		if stored := e.store(x, r, err); stored != nil || err != nil || e.simulated() {
			return stored
		}
		if r.Outcome.Status == harness.ProbeViolation {
			return e.confirm(ctx, false)
		}
		if r.Outcome.Status == harness.ProbeUnknown {
			return errOverloaded
		}
		return nil
	})
}

// store records the result of a probe, or its error if that concerns only this probe.
func (e *engine) store(x *entry, r *harness.Result, err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.progress()
	switch {
	case errors.Is(err, errors.ErrUnsupported) && x.probe.Fault != "":
		e.unsupported[x.probe.Fault] = strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error())
	case isProgramError(err):
		// That says nothing about the lock. Two holders may be due to the end of the process, or its cause.
		x.result = &harness.Result{Scenario: e.scenarioOf(x.probe), Outcome: &harness.Outcome{Status: harness.ProbeUnknown, Reason: err.Error()}}
		if r != nil && shows(r, linearizability.TwoHolders) {
			x.doubt(linearizability.Symptom{Kind: linearizability.TwoHolders})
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

func isProgramError(err error) bool {
	_, ok := errors.AsType[*program.Error](err)
	return ok
}

const processFailed = "a process of the adapter failed during "

// planned returns the entries that have run or will.
func (e *engine) planned() []*entry {
	return filter(e.entries, func(x *entry) bool {
		_, skip := e.unsupported[x.probe.Fault]
		return x.result != nil || !skip
	})
}

func (e *engine) progress() {
	if e.Config.Progress == nil {
		return
	}
	var p Progress
	for _, x := range e.planned() {
		p.Planned++
		if x.result != nil {
			p.Done++
		}
		if x.is(harness.ProbeViolation) {
			p.Violations++
		}
	}
	e.Config.Progress(p)
}

// retries is how often a live probe that decided nothing is run again.
const retries = 3

// retryUndecided runs the probes again that were not reached or have an unknown result, with less load each
// time. From the second time on they share no process, so one that kills its own harms no other.
func (e *engine) retryUndecided(ctx context.Context, entries []*entry) error {
	at := e.placement
	for i := 0; i < retries && !e.simulated(); i++ {
		before := len(entries)
		entries = filter(entries, func(x *entry) bool { return x.is(harness.ProbeUnknown) || i == 0 && x.is(harness.ProbeNotReached) })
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
	told := func(x *entry) bool {
		return x.result != nil && slices.ContainsFunc(x.result.History, func(ev history.Event) bool { return ev.Op == history.OpLost })
	}
	if e.Profile.LossSignal || !slices.ContainsFunc(e.entries, told) {
		return nil
	}
	e.Profile.LossSignal = true
	return e.runAll(ctx, filter(e.entries, func(x *entry) bool {
		return x.is(harness.ProbeLimitation) && !told(x) && shows(x.result, linearizability.StaleHolder)
	}), max(1, e.workers(e.placement)/2), e.placement)
}

const (
	// leasesPerProbe is about how long a probe takes.
	leasesPerProbe = 4
	// typicalProbes is the number of probes of a simple lock, for an estimate before they are planned.
	typicalProbes = 200
)

// announce says how long the probes will take, if a long lease makes that long.
func (e *engine) announce() {
	const short = 2 * time.Second
	if lease := max(e.Scenario.TTL, e.Profile.Takeover).D(); !e.simulated() && lease > short {
		e.notify(fmt.Sprintf("The lease lasts %s, so %d probes will take about %s. A lease of 1s is enough, if the library allows it.",
			humanize.Time(int64(lease)), len(e.entries), estimate(lease, len(e.entries), e.workers(e.placement))))
	}
}

func estimate(lease time.Duration, probes, workers int) string {
	return (lease * leasesPerProbe * time.Duration(probes/workers+1)).Round(10 * time.Second).String()
}
