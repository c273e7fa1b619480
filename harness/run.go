package harness

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Run runs one scenario with its subject on the scenario's backend. A real backend must be among
// stores. If the run is interrupted, it returns a result with Interrupted set, and no error. If the
// adapter or the settings do not fit the lock, the error wraps ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, stores ...backend.Kind) (*Result, error) {
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	var r *Result
	var err error
	if scenario.Simulated(s.Backend) {
		r, err = Simulate(ctx, subject, s, nil, stores...)
	} else {
		r, err = (&Runner{Backends: stores}).runLive(ctx, subject, s, LogNothing)
	}
	if err != nil {
		return nil, err
	}
	if err := CheckSetup(ctx, subject, r, r.Verdict.Properties, stores); err != nil {
		return nil, err
	}
	if scenario.Simulated(s.Backend) {
		s = r.Scenario // with its world; that of a live run has delayed faults instead
	}
	r.Seeded = s.Seeded(subject)
	return Explain(ctx, subject, r), nil
}

// Simulate is like Run in the simulator, but chooser makes every choice.
func Simulate(ctx context.Context, subject subjects.Subject, s scenario.Scenario, chooser sim.Chooser, stores ...backend.Kind) (*Result, error) {
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	watch := stopwatch.Start()
	r, err := (&Runner{Backends: stores}).simulate(ctx, subject, s, chooser, LogWrites)
	if err == nil {
		_, r.Counters.CPUTime = watch.Read(1)
	}
	return r, err
}

// Runner is memory that is reused for each run. A result's history is valid until the next run.
type Runner struct {
	history history.Events
	checker linearizability.Checker
	// StuckAfter is sim.Config.StuckAfter, for tests.
	StuckAfter time.Duration
	// Backends contains the server of a run, if it is a program.
	Backends []backend.Kind
	// control is set for a control run.
	control *control
}

// LogLevel is what a simulation logs of the store.
type LogLevel int

const (
	LogNothing    LogLevel = iota
	LogWrites              // those that the store applied, for Result.Cause
	LogOperations          // of the clients too, for an explanation
)

// Run runs a valid scenario in the world of its backend.
func (b *Runner) Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, log LogLevel) (*Result, error) {
	if scenario.Simulated(s.Backend) {
		return b.simulate(ctx, subject, s, nil, log)
	}
	return b.runLive(ctx, subject, s, log)
}

// run is one run of a scenario, simulated or live.
type run struct {
	scenario scenario.Scenario
	subject  subjects.Subject
	promises history.Promises
	rec      *recorder
	resource *resource
	locks    []string
	ops      *opLog           // nil unless store operations are logged
	service  *backend.Service // nil unless the server is a program in the simulator
	answers  answers
	opening  openingState
	control  *control // nil unless this is a control run
	calls    []int    // that each client has made, with Scenario.Moves
	tries    int      // acquires that did not wait, with Scenario.Moves

	mu     sync.Mutex
	failed error  // a subject that could not be opened or reopened, or cannot be tested
	over   func() // if set, ends the run early
}

func newRun(s scenario.Scenario, subject subjects.Subject, now func() time.Duration) *run {
	r := &run{scenario: s, subject: subject, promises: s.Promises(subject), rec: &recorder{now: now}, calls: make([]int, s.Clients)}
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
	if r.over != nil {
		r.over()
	}
}

func (r *run) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

// external reports whether the lock is a client library or a program, whose requests and goroutines
// the harness does not see.
func (r *run) external() bool {
	return r.subject.RealServer || r.subject.Program != nil || r.service != nil
}

// params returns the facts about the run that the checkers need.
func (r *run) params(end time.Duration) history.Params {
	s := r.scenario
	p := history.Params{
		TTL: s.TTL.D(), MaxClockDriftPPM: s.MaxClockDriftPPM, HealAt: s.HealAt() + r.recovery(), End: end,
		LivenessTTLs: s.LivenessTTLs - 2, PollEvery: s.PollEvery.D(), NoticeSlack: time.Millisecond,
		Promises: r.promises, Clients: s.Clients,
	}
	for _, f := range s.Plan {
		switch f.Kind {
		case fault.Pause:
			p.Faulty = append(p.Faulty, history.Interval{Client: f.Target, From: f.Start, To: f.End()})
		case fault.Suspend:
			// After a suspend, timers are late by up to this time.
			p.Faulty = append(p.Faulty, history.Interval{Client: f.Target, From: f.Start, To: f.End() + 250*time.Millisecond})
		case fault.LostWrite, fault.StaleRead, fault.ForeignRecord, fault.RemoveRecord, fault.RestoreRecord:
			p.StoreContractBroken = true
		}
	}
	return p
}

// check sets the verdict and coverage of the run's result. A promise that cannot be checked in this run is
// taken out of the parameters, and reported with the reason.
func (r *run) check(ctx context.Context, result *Result, c *linearizability.Checker) {
	p := &result.Params.Promises
	var unchecked [][2]string
	skip := func(property, why string) { unchecked = append(unchecked, [2]string{property, why}) }
	late := r.scenario.World != nil && (r.scenario.World.WatchLag > 0 || r.scenario.World.PreemptEvery > 0)
	if r.service != nil && r.service.WatchLag > 0 {
		late = true
		if p.HandOff > 0 {
			p.HandOff += 2 * r.service.WatchLag // as in Variant.allow
		}
	}
	if p.FairAfter > 0 && late {
		p.FairAfter = 0
		skip(linearizability.Fairness, "in this world a waiter may be passed because it learns late of a free lock")
	}
	if p.TasksEnd > 0 && r.external() {
		p.TasksEnd = 0
		skip(linearizability.NoTaskLeak, "the tasks of a library or program are not visible")
	}
	if p.Requests != (history.RequestBudget{}) && r.external() {
		p.Requests = history.RequestBudget{}
		skip(linearizability.RequestBudget, "the requests of a library or program are not visible")
	}
	result.judge(ctx, c)
	if off, _ := result.Verdict.Property(linearizability.RenewalOff); off.Verdict == linearizability.OK && r.external() && !reportsRenewals(result.History) {
		skip(linearizability.RenewalOff, "the lock reports no renewals")
	}
	for _, u := range unchecked {
		result.overrule(u[0], linearizability.NotApplicable, "cannot be checked: "+u[1])
	}
}
