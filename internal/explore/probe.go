package explore

// This file has the entry points of the package.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/registry"
)

// Run probes subject, and returns the summary. From s it takes the other subject, the backend, the
// seed and the lease settings, with defaults for those that are zero. The default ttl is 1 s.
//
// If ctx ends first, the summary has Interrupted set. If the lock does not work even without
// faults, the error wraps executor.ErrSetup. If an error comes after a violation that c.Accepted
// does not list, Run normally returns a summary instead, whose notes have the error.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, c Config) (*Summary, error) {
	if err := CheckOnly(subject, c.Only); err != nil {
		return nil, err
	}
	return runWorkload(ctx, registry.ForSubject(subject), subject, s, c)
}

// CheckOnly returns an error if one of the names, as an element of Config.Only, can select no probe
// of any subject with the same workload. It starts nothing.
func CheckOnly(subject subjects.Subject, names []string) error {
	for _, name := range names {
		if err := registry.ForSubject(subject).CheckName(name); err != nil {
			return err
		}
	}
	return nil
}

// runWorkload is Run with the workload w.
func runWorkload(
	ctx context.Context, w workload.Workload, subject subjects.Subject, s scenario.Scenario, c Config,
) (*Summary, error) {
	e := newEngine(w, subject, baseScenario(w, subject, s), c)
	err := e.explore(ctx)
	if remoteErr := e.remoteErr.Load(); remoteErr != nil {
		err = *remoteErr
	}
	e.interrupted = ctx.Err() != nil
	e.weighAll()
	e.groups, _ = e.regroup()
	if err = e.conclude(err); err == nil {
		e.retellAll(ctx)
	}
	if err := e.player.Close(); err != nil {
		e.Note("the clean-up failed: " + err.Error())
	}
	if err != nil {
		e.withdrawAll()
		return nil, err
	}
	return e.summarize(), nil
}

// conclude weighs err, with which the exploration has ended. It returns an error if the run gets no summary.
func (e *engine) conclude(err error) error {
	failed := slices.ContainsFunc(e.groups, e.outweighsError)
	switch {
	case err == nil || e.interrupted || e.outOfBudget || errors.Is(err, errListed):
	case errors.Is(err, errFailFast):
		e.Incomplete = err.Error()
		e.Note(e.Incomplete)
	case errors.Is(err, executor.ErrBypassed), errors.Is(err, workload.ErrWrongKind):
		// The probes have tested the wrong thing, so nothing that they have shown counts.
		return err
	case failed:
		// The violations that were found before the error still count.
		e.Incomplete = "an error ended the run: " + err.Error()
		e.Note(e.Incomplete)
	default:
		return e.withHarm(err)
	}
	return nil
}

// outweighsError reports whether g is worth a summary, although an error has ended the exploration. A
// wait that was guessed after a fault is not, because the error is then the better explanation.
func (e *engine) outweighsError(g *group) bool {
	first := g.sightings[0]
	doubtful := g.guessed() && first.dependsOnWaits(g.symptom) && g.entry.probe.HasFault()
	return e.grave(g.symptom) && !g.accepted && !doubtful
}

// withHarm returns err, which has ended the exploration. If a run showed harm and then ended in
// an error, withHarm adds a line that says so, because the user gets no summary.
func (e *engine) withHarm(err error) error {
	for _, x := range e.entries {
		if x.suspect != nil && !e.started {
			return fmt.Errorf("%w\nthe probe %s showed %s", err, x.probe.Name(), x.suspect.Outcome.Reason)
		}
	}
	return err
}

// explore lets the workload drive the run, and then stops any probes that an error has left running.
func (e *engine) explore(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer e.queue.clear()
	defer cancel(nil)
	if e.Budget > 0 {
		e.state.deadline = e.began.Add(e.Budget)
		defer time.AfterFunc(time.Until(e.state.deadline), func() { cancel(errBudget) }).Stop()
	}
	e.progress()
	err := e.workload.Explore(ctx, &workload.Exploration{
		Explorer:   e,
		Facts:      &e.Facts,
		Subject:    e.subject,
		Scenario:   e.scenario,
		Backends:   e.Backends,
		Only:       e.Only,
		Strict:     e.Strict,
		Depth:      e.Depth,
		Exhaustive: e.exhaustive(),
	})
	e.outOfBudget = errors.Is(context.Cause(ctx), errBudget)
	return err
}

// Replay plays the one probe of s in new processes, and checks it. backends must contain the
// scenario's backend, unless that is scenario.BackendSim. The workload is the one of s.Kind, even if
// Run would now choose another for the subject.
func Replay(
	ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind,
) (*executor.Result, error) {
	w, err := registry.ForReplay(s.Kind, subject)
	if err != nil {
		return nil, err
	}
	p := newCheckingPlayer(w, subject, s, backends)
	r, err := p.play(ctx, s, workload.Assignment{Placement: executor.Fresh})
	if err := errors.Join(err, p.Close()); err != nil {
		return nil, err
	}
	return r, nil
}

// Check checks a recorded probe as its run did, and sets its verdict and status. r may have only a
// history whose header has a profile. Check then fills in as much of the scenario as the header
// tells.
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
	workload.Judge(ctx, r)
}

// defaultTTL is short, because most probes wait for a lease to expire. Few libraries accept a
// shorter one.
const defaultTTL = time.Second

// baseScenario returns the scenario that all probes of the subject share. It has no probe yet.
func baseScenario(w workload.Workload, subject subjects.Subject, s scenario.Scenario) scenario.Scenario {
	s = scenario.Scenario{
		Kind:             w.Kind(),
		Subject:          subject.Name,
		OtherSubject:     s.OtherSubject,
		Backend:          s.Backend,
		Seed:             s.Seed,
		World:            s.World,
		Locks:            2,
		TTL:              cmp.Or(s.TTL, scenario.Duration(defaultTTL)),
		RenewEvery:       s.RenewEvery,
		PollEvery:        s.PollEvery,
		RequestTimeout:   s.RequestTimeout,
		MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	// A lock that admits several holders needs a further client to fill each further place.
	s.Clients = script.Roles + max(1, s.Promises(subject).Holders) - 1
	s.Processes = subject.Program != nil
	w.Prepare(subject, &s)
	s.Workload.Uneven = 0 // a probe's only faults are its own
	return s.WithVariant(subject)
}
