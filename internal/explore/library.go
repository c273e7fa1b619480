package explore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// probeLibrary measures the lock, and plans and runs its probes.
func (e *engine) probeLibrary(ctx context.Context) error {
	if err := e.place(ctx); err != nil {
		return err
	}
	acquire, err := e.plan(ctx)
	if isProgramError(err) && e.placement == executor.Shared { // for example because of a client that was dropped
		e.queue.clear()
		e.lab.StopIdle()
		e.placement, e.samples, e.catalog = executor.Reused, nil, newCatalog()
		e.note(cannotShare + err.Error())
		acquire, err = e.plan(ctx)
	}
	if err != nil {
		return err
	}
	e.warnOfLongLease()
	e.enqueueNew() // they run beside the check
	if err := e.checkProxied(ctx, acquire); err != nil {
		return err
	}
	// Follow-ups are planned while scripts still fill the queue, and again for the probes that needed a retry.
	if err := e.runWhile(ctx, func(x *entry) bool { return x.pending() && mayBeFollowed(x.probe) }); err != nil {
		return err
	}
	for range 2 {
		e.planSecondFaults()
		e.planContinuations(false)
		if err := e.runPlan(ctx); err != nil {
			return err
		}
		e.discoverLossSignal()
	}
	if err := e.runPlan(ctx); err != nil || len(e.Only) > 0 {
		return err
	}
	e.Coverage.Depth, e.Coverage.Reach, e.Coverage.Files = script.Depth, script.Reach, e.Profile.Files
	if e.Budget > 0 {
		return e.spendBudget(ctx)
	}
	return nil
}

// place lets the clients share processes if the program can.
func (e *engine) place(ctx context.Context) error {
	p := e.subject.Program
	if p == nil || e.simulated() || !slices.Contains(p.Can, protocol.CanHostMany) {
		return nil
	}
	try := e.player(e.scenarioOf(script.Probe{Script: script.Once}), assignment{TriesSharing: true})
	switch err := try(ctx).err; {
	case err == nil:
		e.placement = executor.Shared
	case errors.Is(err, executor.ErrSetup):
		return err
	case !errors.Is(err, errNoServer) && ctx.Err() == nil:
		reason, _, _ := strings.Cut(err.Error(), "\n")
		e.note(cannotShare + reason)
	}
	return ctx.Err()
}

const cannotShare = "clients of this adapter cannot share a process, which is slower: "

// discoverLossSignal notices a loss signal that the subject did not declare, and then starts the probes
// over in which it should have been given. The signal of one subject says nothing about another.
func (e *engine) discoverLossSignal() {
	told := func(x *entry) bool { return len(x.runs) > 0 && signalsLoss(x.result().History) }
	if e.Profile.LossSignal || e.Scenario.OtherSubject != "" || !slices.ContainsFunc(e.entries, told) {
		return
	}
	e.Profile.LossSignal, e.outdated = true, true
	for _, x := range e.entries {
		if x.is(executor.ProbeLimitation) && !told(x) && shows(x.result(), verdict.StaleHolder) {
			x.runs, x.failures = nil, nil
		}
	}
	e.failures = filter(e.failures, func(f *failure) bool { return len(f.entry.runs) > 0 })
}

// warnOfLongLease says how long the probes will take, if a long lease makes that long.
func (e *engine) warnOfLongLease() {
	const short = 2 * time.Second
	if lease := max(e.Scenario.TTL, e.Profile.Takeover).D(); !e.simulated() && lease > short {
		e.notify(fmt.Sprintf("The lease lasts %s, so the first %d probes will take at least %s, and more follow from them. "+
			"A lease of 1s is enough, if the library allows it.",
			humanize.Time(int64(lease)), len(e.selected()), estimate(lease, len(e.selected()), e.workers(e.placement))))
	}
}
