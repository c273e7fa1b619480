package library

// This file has the stages in which a library is explored. The lock is measured first
// (plan_measure.go). Its scripts are then run without faults, and every fault is planned at every
// request that they send (plan_steps.go). The results of those probes lead to follow-ups
// (plan_followup.go). A follow-up repeats a probe, called its parent, and adds a continuation or a
// second fault. What the lock declares is tested in plan_contract.go.

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A planner measures a lock and plans its probes.
type planner struct {
	*workload.Exploration

	// samples are all runs without faults that were made to measure the lock or to see its requests.
	samples []*executor.Result
	// early is set once probes may have run beside the measurement.
	early bool
	// isolated is set if the samples get new processes, so that no other probe can have broken their clients.
	isolated bool
	// idleOps has the operations, or types of request, that a client sends while it neither holds nor
	// wants a lock. An example is the heartbeat of a session.
	idleOps map[string]bool
	// laterRenewals has the requests with which a holder renews a lease that it has had for a while.
	// They come from the samples of the script Hold, in which the victim keeps the lock for several
	// ttls. There is one list for each such sample with renewals. The lists leave out the first ttl of
	// the hold, because those requests may still belong to the acquire.
	laterRenewals [][]wire.Request
	// scriptOf maps the first part of a probe's name, such as "release" in "release/1/crash", to the
	// script that the probe plays.
	scriptOf map[string]string
	// The user may select probes by name (Exploration.Only). This field has those of the
	// names that may match follow-ups. They must be kept, because follow-ups are planned only after
	// their parents have run, and cannot be matched before then.
	followed []string
	// continued has the outcomes for which continuations have been planned. An outcome is a kind of
	// fault, together with the state in which that fault has left the clients. Normally only the first
	// parent with each outcome gets continuations.
	continued map[outcome]bool
	// A second fault is aimed at a request that the victim sends only because of the first fault. The
	// covered field has the kinds of requests that need no such fault, because other probes are aimed
	// at them already. A key is the name of an operation, such as "SET", or a text such as "retry of
	// SET in acquire".
	covered map[string]bool
	// planSurvivors plans two kinds of follow-up: one cuts the victim off, and in the other the
	// victim releases. cutAfter and releasedAfter have the survivals (see that type) that have
	// already got the first kind and the second.
	cutAfter, releasedAfter map[survival]bool
}

func newPlanner(e *workload.Exploration) *planner {
	return &planner{
		Exploration:   e,
		scriptOf:      map[string]string{},
		continued:     map[outcome]bool{},
		covered:       map[string]bool{},
		cutAfter:      map[survival]bool{},
		releasedAfter: map[survival]bool{},
	}
}

// Explore measures the lock, and plans and runs its probes.
func (Workload) Explore(ctx context.Context, e *workload.Exploration) error {
	return newPlanner(e).explore(ctx)
}

func (e *planner) explore(ctx context.Context) error {
	if err := e.place(ctx); err != nil {
		return err
	}
	acquire, err := e.planFirstProbes(ctx)
	// e.place may have let the clients of different probes share processes, after one trial run. A
	// shared process can still fail later, for example because the client of an earlier probe is still
	// running in it. If that happens, start over with a process for each client.
	sharingFailed := workload.IsProgramError(err) && e.Placement == executor.Shared
	// The fault of an early probe may have broken a client that a sample has then used. The planned probes
	// would report that, so it must not end the exploration.
	broken := workload.IsProgramError(err) || errors.Is(err, executor.ErrSetup) && !errors.Is(err, executor.ErrBypassed)
	if sharingFailed || broken && e.early {
		if e.Placement == executor.Shared {
			e.Note(cannotShare + err.Error())
		} else {
			e.Note("a client failed during the measurement, which was therefore repeated: " + err.Error())
		}
		e.startOver()
		acquire, err = e.planFirstProbes(ctx)
	}
	if err != nil {
		return err
	}
	e.AdviseShorterLease(max(e.Scenario.TTL, e.Profile.Takeover).D())
	e.MoreProbes = len(e.Only) == 0 || len(e.followed) > 0
	if err := e.checkProxied(ctx, acquire); err != nil {
		return err
	}
	// A follow-up can be planned only once its parent has run. So wait for the possible parents, but
	// not for the other probes. Those keep the host busy while the follow-ups are planned.
	if err := e.RunWhile(ctx, func(x workload.Planned) bool { return x.Pending() && mayBeFollowed(x.Probe()) }); err != nil {
		return err
	}
	// Plan the follow-ups in two rounds. The first run of a probe may be inconclusive, for example
	// because the host stalled, and the probe then gets no follow-ups in the first round. RunAll
	// repeats such a probe, so it can get them in the second.
	for range 2 {
		e.planSurvivors()
		e.planSecondFaults()
		e.planContinuations(false)
		e.MoreProbes = e.Depth > script.Depth && len(e.Only) == 0 // the second round adds few probes, if any
		if err := e.RunAll(ctx); err != nil {
			return err
		}
		e.discoverLossSignal()
	}
	// Run the probes that the last call of discoverLossSignal has made start over.
	if err := e.RunAll(ctx); err != nil {
		return err
	}
	if err := e.testLeaseKind(ctx); err != nil || len(e.Only) > 0 {
		return err
	}
	e.Coverage.Depth = script.Depth
	e.Coverage.Reach = script.Reach
	e.Coverage.Files = e.Profile.Files
	return e.runLongerScripts(ctx)
}

// startOver empties the plan, clears the planner's own fields, and stops the sharing of processes.
// From now on each process has only one client at a time, although it may still serve one probe
// after another (executor.Reused).
func (e *planner) startOver() {
	e.Placement = executor.Reused
	e.Measured = false
	e.Replan(workload.Guess{})
	*e = *newPlanner(e.Exploration)
	e.isolated = true
}

// place lets the clients of different probes share processes, if the adapter says that they can and
// a trial run confirms it. Sharing saves starting a process for each probe.
func (e *planner) place(ctx context.Context) error {
	p := e.Subject.Program
	if p == nil || e.Simulated() || !slices.Contains(p.Can, protocol.CanHostMany) {
		return nil
	}
	e.Measuring("whether clients can share a process")
	trial := workload.Assignment{Probe: script.Probe{Script: script.Once}, TriesSharing: true}
	switch _, err := e.Measure(trial)(ctx); {
	case err == nil:
		e.Placement = executor.Shared
	case errors.Is(err, executor.ErrSetup):
		return err
	case !errors.Is(err, workload.ErrNoServer) && ctx.Err() == nil:
		reason, _, _ := strings.Cut(err.Error(), "\n")
		e.Note(cannotShare + reason)
	}
	return ctx.Err()
}

// cannotShare begins the note that says why every client has a process of its own.
const cannotShare = "clients of this adapter cannot share a process, which is slower: "

// discoverLossSignal looks in the runs so far for a loss signal that the subject did not declare.
// If it finds one, it adds the signal to the profile.
//
// discoverLossSignal does nothing if the clients run two different subjects (see
// Scenario.OtherSubject), because the signal of one subject says nothing about the other.
func (e *planner) discoverLossSignal() {
	told := func(x workload.Planned) bool { return x.Ran() && limits.SignalsLoss(x.Result().History) }
	if e.Profile.LossSignal || e.Scenario.OtherSubject != "" || !slices.ContainsFunc(e.Plan(), told) {
		return
	}
	e.Profile.LossSignal = true
	for _, x := range e.Plan() {
		// The probes so far were checked as if the lock had no loss signal. So a holder that went on
		// trusting an ended lease was graded only as a limitation. With a loss signal, that holder should
		// have been told. So let such a probe run again, unless its history has a loss signal.
		if x.Is(executor.ProbeLimitation) && !told(x) && workload.Shows(x.Result(), verdict.StaleHolder) {
			e.Forget(x)
		}
	}
}
