package harness

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// Run runs a scenario with subject, checks its history, and explains any violation. backends must
// contain the scenario's backend, unless that is scenario.BackendSim. If ctx ends first, Run returns a
// result with Interrupted set, and no error. If the adapter or the settings do not fit the lock, the
// error wraps ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind) (*Result, error) {
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	if s.Probe != nil {
		return nil, errProbe
	}
	var r *Result
	var err error
	if scenario.Simulated(s.Backend) {
		r, err = Simulate(ctx, subject, s)
	} else {
		r, err = (&Runner{Backends: backends}).runLive(ctx, subject, s, LogNothing)
	}
	if err != nil {
		return nil, err
	}
	if err := CheckSetup(ctx, subject, r, r.Verdict.Properties, backends); err != nil {
		return nil, err
	}
	if scenario.Simulated(s.Backend) {
		s = r.Scenario // now with its variant; a live result's has delayed faults instead
	}
	r.Seeded = s.Seeded(subject)
	return Explain(ctx, subject, r), nil
}

var errProbe = errors.New("the scenario is a probe, which package probe runs")

// Simulate runs a scenario in the simulator and checks its history. Unlike Run, it neither looks for
// set-up errors nor explains a violation.
func Simulate(ctx context.Context, subject subjects.Subject, s scenario.Scenario) (*Result, error) {
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	watch := stopwatch.Start()
	r, err := new(Runner).simulate(ctx, subject, s, LogWrites)
	if err == nil {
		_, r.Counters.CPUTime = watch.Read(1)
	}
	return r, err
}

// Runner runs many scenarios, one at a time, and reuses memory between them. The history of a result
// is valid only until the next run. The zero value can run on the simulated store.
type Runner struct {
	history history.Events
	// StuckAfter is passed on as sim.Config.StuckAfter.
	StuckAfter time.Duration
	// Backends must contain the backend of each scenario, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// control is set for a control run.
	control *control
}

// LogLevel selects how much store traffic a run logs.
type LogLevel int

// Log levels. Each includes the one before it.
const (
	LogNothing  LogLevel = iota
	LogWrites            // applied writes, for Result.Cause; only in the simulator
	LogRequests          // also the clients' requests, for Result.Requests
)

// Run runs a scenario in the world of its backend, and checks its history. s must be valid for
// subject. Unlike the function Run, it does not look for set-up errors.
func (rn *Runner) Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, log LogLevel) (*Result, error) {
	if s.Probe != nil {
		return nil, errProbe
	}
	if scenario.Simulated(s.Backend) {
		return rn.simulate(ctx, subject, s, log)
	}
	return rn.runLive(ctx, subject, s, log)
}

// run is the state of one run, simulated or live.
type run struct {
	scenario scenario.Scenario
	subject  subjects.Subject
	promises history.Promises
	rec      *recorder
	resource *resource
	locks    []string
	requests *wire.Log // nil unless requests are logged
	health   serverHealth
	opening  openingState
	contract contractCheck
	control  *control // nil unless this is a control run
	// dispatcher is set if the run plays Scripts. changed is then notified after every change of an
	// Acquisition, and sendsRequests is false if the lock has no server.
	dispatcher    *dispatcher
	changed       notifier
	sendsRequests bool

	mu       sync.Mutex
	failed   error  // the first error passed to fail
	endEarly func() // if set, ends the run early
}

func newRun(s scenario.Scenario, subject subjects.Subject, now func() time.Duration) *run {
	subject, _ = s.WithFeatures(subject) // ValidateFor reports the error
	r := &run{scenario: s, subject: subject, promises: s.Promises(subject), rec: &recorder{now: now}}
	r.resource = newResource(s.Locks, r.rec)
	for i := range s.Locks {
		r.locks = append(r.locks, "lock-"+strconv.Itoa(i))
	}
	return r
}

// fail ends the run with an error. Only the first one is kept.
func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed == nil {
		r.failed = err
	}
	if r.endEarly != nil {
		r.endEarly()
	}
}

// onFailure makes fail call end.
func (r *run) onFailure(end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endEarly = end
}

func (r *run) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

// external reports whether the lock is a client library or a program, whose requests and goroutines
// the harness does not see.
func (r *run) external() bool {
	return r.subject.RealServer || r.subject.Program != nil
}

// params returns the facts about the run that the checkers need.
func (r *run) params(end time.Duration) history.Params {
	s := r.scenario
	p := history.Params{
		TTL: s.TTL.D(), MaxClockDriftPPM: s.MaxClockDriftPPM, HealAt: s.HealAt(), End: end,
		LivenessTTLs: s.LivenessTTLs - 2, PollEvery: s.PollEvery.D(), NoticeSlack: time.Millisecond,
		Contract: r.subject.ContractFor(r.promises), Promises: r.promises, Clients: s.Clients,
	}
	for _, f := range slices.DeleteFunc(slices.Clone(s.Plan), isTargeted) {
		switch f.Effect {
		case fault.Pause:
			p.Paused = append(p.Paused, history.Interval{Client: f.Target, From: f.Start, To: f.End()})
		case fault.Suspend:
			// After a suspend, timers are late by up to this time.
			p.Paused = append(p.Paused, history.Interval{Client: f.Target, From: f.Start, To: f.End() + 250*time.Millisecond})
		case fault.LostWrite:
			p.StoreContractBroken, p.LostWrites = true, append(p.LostWrites, f.Start)
		case fault.StaleRead, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord:
			p.StoreContractBroken = true
		}
	}
	return p
}

// check sets the verdict and coverage of result. A promise that cannot be checked in this run is
// removed from the parameters, and reported with the reason.
func (r *run) check(ctx context.Context, result *Result) {
	unchecked := r.dropUncheckable(&result.Params.Promises)
	result.runCheckers(ctx)
	if off, _ := result.Verdict.Property(verdict.RenewalOff); off.Verdict == verdict.OK &&
		r.external() && !reportsRenewals(result.History) {
		unchecked = append(unchecked, [2]string{verdict.RenewalOff, "the lock reports no renewals"})
	}
	if r.subject.UsesOracle {
		r.contract.addTo(result)
	}
	for _, u := range unchecked {
		result.override(u[0], verdict.NotApplicable, "cannot be checked: "+u[1])
	}
}

// dropUncheckable removes the promises that cannot be checked in this run. It returns their properties,
// each with the reason.
func (r *run) dropUncheckable(p *history.Promises) (unchecked [][2]string) {
	skip := func(property, why string) { unchecked = append(unchecked, [2]string{property, why}) }
	late := r.scenario.World != nil && (r.scenario.World.WatchLag > 0 || r.scenario.World.PreemptEvery > 0)
	if p.FairAfter > 0 && late {
		p.FairAfter, p.FairPerClient = 0, p.FairPerClient && p.WaitGrants > 0
		skip(verdict.Fairness, "in this world a waiter may learn late of a free lock")
	}
	if p.Recovery > 0 && slices.ContainsFunc(r.scenario.Plan.Uncovered(r.scenario.MaxClockDriftPPM), outsideRecovery) {
		p.Recovery = 0
		skip(verdict.Recovery, "stale reads or faulty clocks may cause an overlap at any time")
	}
	return unchecked
}

// outsideRecovery reports whether f is not one of the faults that history.Promises.Recovery covers.
func outsideRecovery(f fault.Fault) bool {
	return !slices.Contains([]fault.Effect{fault.LostWrite, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord}, f.Effect)
}

// setDisturbed sets p.Disturbed to the intervals in which faults may have kept a client from the
// store, including their aftermath: a late message, a timeout, the backoff before a retry. It covers
// the faults of plan, at their planned times, and those in firings.
func (r *run) setDisturbed(p *history.Params, plan fault.Plan, firings []sim.Firing) {
	s := r.scenario
	after := s.RequestTimeout.D() + 2*s.PollEvery.D()
	for _, i := range faultIntervals(plan, firings, s.MaxClockDriftPPM, p.HealAt) {
		i.To += after
		p.Disturbed = append(p.Disturbed, i)
	}
	if r.external() {
		p.Disturbed = untilConnected(p, r.rec.history)
	}
	for _, stall := range p.Stalls {
		if stall.To-stall.From >= s.RequestTimeout.D() {
			p.Disturbed = append(p.Disturbed, history.Interval{Client: -1, From: stall.From, To: stall.To})
		}
	}
	if len(p.Disturbed) == 0 {
		// An empty list would mean that all clients were disturbed until HealAt.
		p.Disturbed = []history.Interval{{Client: -1}}
	}
	slices.SortStableFunc(p.Disturbed, func(a, b history.Interval) int { return int(a.From - b.From) })
}

// faultIntervals returns when the faults of plan and firings affected requests. Faults of clocks do
// not, unless a rate exceeds driftPPM.
func faultIntervals(plan fault.Plan, firings []sim.Firing, driftPPM int64, healAt time.Duration) []history.Interval {
	var all []history.Interval
	add := func(f fault.Fault, from, to time.Duration) {
		tolerated := f.Effect == fault.ClockRate && max(f.Amount, -f.Amount) <= driftPPM
		if f.Effect == fault.ClockOffset || f.Effect == fault.ClockJump || tolerated {
			return
		}
		i := history.Interval{Client: f.Target, From: from, To: max(from, min(to, healAt))}
		if f.Target == fault.Store {
			i.Client = history.AllClients
		}
		if f.Effect == fault.Latency || f.Effect == fault.Jitter {
			i.To += time.Duration(f.Amount)
		}
		all = append(all, i)
	}
	for _, f := range plan {
		if !f.AtRequest() {
			add(f, f.Start, f.End())
		}
	}
	for _, x := range firings {
		add(x.Fault, x.At, x.Until)
	}
	return all
}

// untilConnected returns p.Disturbed for a library that makes its own connections. Such a library has
// its own timeouts and backoff, so after each start and each fault a client counts as disturbed until
// a grant, refusal or renewal shows that it reaches the store.
func untilConnected(p *history.Params, h history.Events) []history.Interval {
	causes := append([]history.Interval{{Client: -1}}, p.Disturbed...)
	responses := make([][]time.Duration, p.Clients)
	for _, e := range h {
		switch at := time.Duration(e.At); e.Op {
		case history.OpCrash, history.OpClose:
			causes = append(causes, history.Interval{Client: e.Client, From: at, To: at})
		case history.OpAcquire, history.OpRenew:
			if e.Phase == history.OK || e.Held && !e.TimedOut {
				responses[e.Client] = append(responses[e.Client], at)
			}
		}
	}
	var all []history.Interval
	for _, cause := range causes {
		for client, times := range responses {
			if cause.Client >= 0 && cause.Client != client {
				continue
			}
			to := max(cause.To, p.End)
			if next, _ := slices.BinarySearch(times, cause.To); next < len(times) {
				to = times[next]
			}
			all = append(all, history.Interval{Client: client, From: cause.From, To: to})
		}
	}
	return all
}
