// Package explore tests a lock by bounded exhaustive testing. It measures the lock, and runs every short sequence
// of its calls. It injects every fault at each of their requests, and follows that with every short sequence
// and with second faults. It shrinks what fails, repeats it, and reports it as a finding.
//
//	script.Probe -> library.Play -> history -> linearizability.Check -> Summary
//
// For an application, package replica takes the place of library. With a [Remote], the step from a probe to its
// history is taken by a [Worker] in another process.
package explore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// Run probes subject. Of s it uses the other subject, the backend, the seed and the lease settings, with defaults for
// those that are zero; the default ttl is 1 s. If ctx ends first, the summary has Interrupted set. If
// the lock does not work without faults, the error wraps executor.ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, c Config) (*Summary, error) {
	s = baseScenario(subject, s)
	e := newEngine(newLabs(subject, s.Backend, c.Backends), s, c)
	e.Library = subject.Name
	if subject.Source == subject.Name {
		e.Library = cmp.Or(subject.Summary, subject.Name) // a program describes itself
	}
	err := e.probe(ctx)
	if err := e.close(); err != nil {
		e.note("the clean-up failed: " + err.Error())
	}
	e.Interrupted = ctx.Err() != nil
	failed := slices.ContainsFunc(e.selected(), func(x *entry) bool { return x.is(executor.ProbeViolation) })
	switch {
	case err == nil || e.Interrupted:
	case errors.Is(err, errFailFast):
		e.Incomplete = err.Error()
		e.note(e.Incomplete)
	case failed && !errors.Is(err, executor.ErrBypassed) && !errors.Is(err, leader.ErrTakesTurns):
		e.Incomplete = "an error ended the run: " + err.Error() // what was found until then still counts
		e.note(e.Incomplete)
	default:
		return nil, err
	}
	e.summarize()
	e.Wall = time.Since(e.began)
	return &e.Summary, nil
}

// probe runs the probes, and stops those that an error leaves running.
func (e *engine) probe(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer e.queue.clear()
	defer cancel()
	e.progress()
	if e.replicas != nil {
		return e.probeApplication(ctx)
	}
	return e.probeLibrary(ctx)
}

// Replay runs the one probe of s in new processes, and checks it. backends must contain the scenario's
// backend, unless that is scenario.BackendSim.
func Replay(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind) (*executor.Result, error) {
	l := newLabs(subject, s.Backend, backends)
	r, err := l.play(ctx, s, assignment{Placement: executor.Fresh})
	if err := errors.Join(err, l.close()); err != nil {
		return nil, err
	}
	return r, nil
}

// Check checks a recorded probe as its run did, and sets its verdict and status. If r has only a history with a
// profile, Check first fills in what that says about the scenario.
func Check(ctx context.Context, r *executor.Result) {
	if r.Scenario.Probe == nil {
		r.Scenario.Kind = r.Params.Kind
		r.Scenario.TTL = scenario.Duration(r.Params.TTL)
		r.Scenario.Probe = &script.Probe{Profile: *r.Params.Profile, Strict: r.Params.Strict}
		if r.Params.HasReplicas() {
			r.Scenario.Application = new(subjects.Application)
		}
	}
	if r.Outcome == nil {
		r.Outcome = new(executor.Outcome)
	}
	r.Outcome.Reason = ""
	judge(ctx, r)
}

// defaultTTL is short, because most probes wait for a lease to expire. Few libraries accept less.
const defaultTTL = time.Second

// baseScenario returns the settings that all probes share.
func baseScenario(subject subjects.Subject, s scenario.Scenario) scenario.Scenario {
	s = scenario.Scenario{
		Subject: subject.Name, Backend: s.Backend, Seed: s.Seed, Locks: 2, TTL: cmp.Or(s.TTL, scenario.Duration(defaultTTL)), World: s.World,
		RenewEvery: s.RenewEvery, PollEvery: s.PollEvery, RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
		OtherSubject: s.OtherSubject,
	}.WithDefaults()
	s.Clients = script.Roles + max(1, s.Promises(subject).Holders) - 1
	s.Processes = subject.Program != nil
	if subject.Application != nil {
		s.Application = replica.WithoutSecrets(subject.Application)
	}
	s.Workload.Uneven = 0 // a probe's only faults are its own
	return s.ForProbes().WithVariant(subject)
}
