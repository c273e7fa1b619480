// Package probe tests a lock by systematic fault injection. It runs short scripts without faults,
// records their requests, and then runs each script once for every request and fault.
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

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// Config configures Run. The zero value works on the simulated store.
type Config struct {
	// Backends must contain the scenario's backend, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// Strict makes every limitation a violation.
	Strict bool
	// Accepted lists the IDs of known findings.
	Accepted []string
	// Only, if set, selects the probes whose name begins with one of these prefixes.
	Only []string
	// Memory is how many bytes the clients' processes may use together. The default is 1.5 GB.
	Memory uint64
	// Progress, if set, is called after each probe, by one goroutine at a time.
	Progress func(Progress)
	// Notify, if set, receives messages that should be shown at once, such as an estimate of the
	// duration.
	Notify func(message string)
}

// Progress is the state of Run. Planned is 0 while the lock is being measured.
type Progress struct {
	Done, Planned, Violations int
}

// Run probes subject. Of s it uses the backend, the seed and the lease settings, with defaults for
// those that are zero; the default ttl is 1 s. If ctx ends first, the summary has Interrupted set. If
// the lock does not work without faults, the error wraps harness.ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, c Config) (*Summary, error) {
	began := time.Now()
	e := &engine{Config: c, subject: subject, unsupported: map[scenario.ProbeFault]string{}}
	e.Scenario, e.Library = baseScenario(subject, s), subject.Name
	if subject.Source == subject.Name {
		e.Library = cmp.Or(subject.Summary, subject.Name) // a program describes itself
	}
	var err error
	if e.prober, err = harness.NewProber(ctx, subject, e.scenarioOf(scenario.Probe{Script: scenario.ScriptTurn}), c.Backends...); err != nil {
		return nil, err
	}
	err = e.probe(ctx)
	if err := e.prober.Close(); err != nil {
		e.Notes = append(e.Notes, "the clean-up failed: "+err.Error())
	}
	e.Interrupted = ctx.Err() != nil
	if err != nil && !e.Interrupted {
		if !slices.ContainsFunc(e.entries, func(x *entry) bool { return x.is(harness.ProbeViolation) }) {
			return nil, e.explain(err)
		}
		e.Incomplete = "an error ended the run: " + err.Error() // what was found until then still counts
		e.Notes = append(e.Notes, e.Incomplete)
	}
	e.summarize()
	e.Wall = time.Since(began)
	return &e.Summary, nil
}

// defaultTTL is short, because most probes wait for a lease to expire. Few libraries accept less.
const defaultTTL = time.Second

// baseScenario returns the settings that all probes share.
func baseScenario(subject subjects.Subject, s scenario.Scenario) scenario.Scenario {
	s = scenario.Scenario{
		Subject: subject.Name, Backend: s.Backend, Seed: s.Seed, Locks: 2, TTL: cmp.Or(s.TTL, scenario.Duration(defaultTTL)), World: s.World,
		RenewEvery: s.RenewEvery, PollEvery: s.PollEvery, RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	s.Clients = scenario.ProbeClients + max(1, s.Promises(subject).Holders) - 1
	s.Processes = subject.Program != nil && s.Backend != scenario.BackendSim
	s.Workload.Uneven = 0 // a probe's only faults are its own
	return s.WithVariant(subject)
}

// engine is the state of Run.
type engine struct {
	Config
	Summary
	subject subjects.Subject
	prober  *harness.Prober
	// idleOps has the requests that a client sends while it is idle. The value is true for opaque writes,
	// which are taken for pings.
	idleOps map[string]bool
	varying []string // the steps whose requests differ between runs
	// renewals are the requests of a long hold, if a holder repeats any.
	renewals []wire.Request

	// Guarded by mu while probes run:
	mu          sync.Mutex
	entries     []*entry
	unsupported map[scenario.ProbeFault]string // with the reason
}

// entry is one planned probe.
type entry struct {
	probe  scenario.Probe
	result *harness.Result // nil until it has run
	// runs and shown are set once the probe was repeated to confirm a violation.
	runs, shown int
}

func (e *engine) scenarioOf(p scenario.Probe) scenario.Scenario {
	s := e.Scenario
	p.Profile, p.Strict = e.Profile, e.Strict
	s.Probe = &p
	return s
}

func (e *engine) simulated() bool { return scenario.Simulated(e.Scenario.Backend) }

// probe measures the lock, and plans, runs and confirms the probes.
func (e *engine) probe(ctx context.Context) error {
	e.progress()
	if err := e.measure(ctx); err != nil {
		return err
	}
	if err := e.plan(ctx); err != nil {
		return err
	}
	e.announce()
	e.progress()
	for round := range rounds {
		entries := filter(e.entries, func(x *entry) bool { return roundOf(x.probe) == round })
		if err := e.runAll(ctx, filter(entries, func(x *entry) bool { return x.result == nil }), e.workers()); err != nil {
			return err
		}
		if err := errors.Join(e.discoverLossSignal(ctx), e.retryUndecided(ctx, entries), e.confirm(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// The probes run in rounds.
const (
	mainRound   = iota
	burstRound  // takes all the CPU time that it can get
	clockRound  // leaves victims that run under libfaketime
	serverRound // disturbs every client, so its probes run one at a time
	rounds
)

func roundOf(p scenario.Probe) int {
	switch {
	case p.Script == scenario.ScriptBurst || p.Script == scenario.ScriptTryBurst:
		return burstRound
	case p.Fault.OnClock():
		return clockRound
	case p.Fault.OnServer():
		return serverRound
	}
	return mainRound
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

const (
	defaultMemory = 1500 << 20
	// workersPerCPU is how many live probes with a lease of one second run per CPU. They mostly wait.
	workersPerCPU = 8
	// maxWorkers bounds the connections to the server.
	maxWorkers = 30
)

// workers returns how many probes run side by side.
func (e *engine) workers() int {
	cpus := runtime.GOMAXPROCS(0)
	if e.simulated() {
		return cpus
	}
	n := min(maxWorkers, workersPerCPU*cpus*int(max(1, e.Profile.Takeover.D()/time.Second)))
	if each := e.prober.SessionMemory(); each > 0 {
		n = min(n, int(max(1, cmp.Or(e.Memory, defaultMemory)/each)))
	}
	return n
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

// runEach runs the probes and returns their results, in the same order.
func (e *engine) runEach(ctx context.Context, probes []scenario.Probe) ([]*harness.Result, error) {
	results := make([]*harness.Result, len(probes))
	return results, forEach(ctx, len(probes), e.fewWorkers(), func(ctx context.Context, i int) (err error) {
		results[i], err = e.prober.Run(ctx, e.scenarioOf(probes[i]))
		return err
	})
}

// fewWorkers is like workers, for runs that should not be slowed down by others.
func (e *engine) fewWorkers() int { return max(min(2, e.workers()), e.workers()/2) }

// runAll runs entries and stores their results. It notes the faults that cannot be injected.
func (e *engine) runAll(ctx context.Context, entries []*entry, workers int) error {
	return forEach(ctx, len(entries), workers, func(ctx context.Context, i int) error {
		x := entries[i]
		e.mu.Lock()
		_, skip := e.unsupported[x.probe.Fault]
		e.mu.Unlock()
		if skip {
			return nil
		}
		r, err := e.prober.Run(ctx, e.scenarioOf(x.probe))
		e.mu.Lock()
		defer e.mu.Unlock()
		switch {
		case errors.Is(err, errors.ErrUnsupported) && x.probe.Fault != "":
			e.unsupported[x.probe.Fault] = strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error())
		case errors.Is(err, harness.ErrSetup) && !e.simulated():
			// It is not retried, since a lock that fails only now and then would pass.
			return fmt.Errorf("a new client failed, although the lock worked at first; if the host is busy, try a longer ttl: %w", err)
		case err != nil:
			return err
		default:
			e.discountMisaimed(r)
			x.result = r
		}
		e.progress()
		if x.is(harness.ProbeUnknown) && !e.simulated() {
			return errOverloaded
		}
		return nil
	})
}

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

func (x *entry) is(status harness.ProbeStatus) bool {
	return x.result != nil && x.result.Outcome.Status == status
}

// retries is how often a live probe that decided nothing is run again.
const retries = 3

// retryUndecided runs the probes again that were not reached or have an unknown result, with less load
// each time.
func (e *engine) retryUndecided(ctx context.Context, entries []*entry) error {
	for i := 0; i < retries && !e.simulated(); i++ {
		before := len(entries)
		entries = filter(entries, func(x *entry) bool { return x.is(harness.ProbeUnknown) || i == 0 && x.is(harness.ProbeNotReached) })
		if i > 0 && len(entries) > max(before/2, e.workers()) {
			return nil // the load is not ours, and fewer workers would only take longer
		}
		if err := e.runAll(ctx, entries, max(1, e.fewWorkers()>>i)); err != nil {
			return err
		}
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
	stale := func(s harness.Symptom) bool { return s.Kind == harness.StaleHolder }
	return e.runAll(ctx, filter(e.entries, func(x *entry) bool {
		return x.result != nil && !told(x) && slices.ContainsFunc(x.result.Outcome.Symptoms, stale)
	}), e.workers())
}

// leasesPerProbe is about how long a probe takes.
const leasesPerProbe = 4

// announce says how long the probes will take, if a long lease makes that long.
func (e *engine) announce() {
	const short = 2 * time.Second
	lease := max(e.Scenario.TTL, e.Profile.Takeover).D()
	if e.Notify != nil && !e.simulated() && lease > short {
		e.Notify(fmt.Sprintf("The lease lasts %s, so %d probes will take about %s. A lease of 1s is enough, if the library allows it.",
			humanize.Time(int64(lease)), len(e.entries), estimate(lease, len(e.entries), e.workers())))
	}
}

func estimate(lease time.Duration, probes, workers int) string {
	return (lease * leasesPerProbe * time.Duration(probes/workers+1)).Round(10 * time.Second).String()
}

// typicalProbes is the number of probes of a simple lock, for an estimate before they are planned.
const typicalProbes = 200

// explain adds the remedy to the error about a long lease.
func (e *engine) explain(err error) error {
	long, ok := errors.AsType[*harness.LongLeaseError](err)
	if !ok {
		return err
	}
	return fmt.Errorf("%w, with a ttl of %s. Probing would take about %s; pass the ttl to the library, or accept that time with --ttl %s",
		long, e.Scenario.TTL, estimate(long.Lease, typicalProbes, maxWorkers), long.Lease.Round(time.Second))
}
