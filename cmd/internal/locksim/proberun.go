package locksim

// This file runs the probes of locksim probe: once for a single subject, and for two subjects once
// with each as the victim.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/fastforward"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A probeRun is all probes with one subject as the victim.
type probeRun struct {
	subject  subjects.Subject
	scenario scenario.Scenario
	config   explore.Config
	// summary and err are the results of explore.Run. Both are nil if the run has not taken place.
	summary *explore.Summary
	err     error
}

// probeAll probes with each subject as the victim, and reports the result.
func (f *probeFlags) probeAll(ctx context.Context, c explore.Config, out *output) error {
	sections, err := f.probe(ctx, c, out)
	if err != nil {
		return out.finishEarly(ctx, f.subject, f.backend, err)
	}
	return out.finish(sections)
}

// probe runs the probes, updates the baseline, and returns a section of the report for each run.
func (f *probeFlags) probe(ctx context.Context, c explore.Config, out *output) ([]report.Section, error) {
	runs, err := f.runs(ctx, c)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	var pool *fastforward.Pool
	if f.fastForward {
		if pool, err = f.startPool(); err != nil {
			return nil, fmt.Errorf("--fast-forward: %w", err)
		}
		defer pool.Close()
		for _, r := range runs {
			r.config.Remote = pool
		}
	}
	view := newProbeView(ctx, out)
	run := func(ctx context.Context, r *probeRun) {
		r.summary, r.err = explore.Run(ctx, r.subject, r.scenario, view.follow(r.scenario, r.config))
	}
	if scenario.Simulated(f.backend) || c.Remote != nil {
		runInTurn(ctx, runs, run)
	} else {
		runSideBySide(ctx, runs, run)
	}
	view.stop()
	if pool != nil {
		f.notes = append(f.notes, skippedNote(pool, began))
	}
	hasFindings := func(r *probeRun) bool { return r.summary != nil && len(r.summary.Findings) > 0 }
	if runs[0].err != nil && !slices.ContainsFunc(runs, hasFindings) {
		return nil, runs[0].err
	}
	var sections []report.Section
	for _, r := range runs {
		if r.summary != nil || r.err != nil {
			sections = append(sections, f.section(ctx, r, out))
		}
	}
	return sections, nil
}

// runs looks the subjects up, and returns a run with each as the victim.
func (f *probeFlags) runs(ctx context.Context, c explore.Config) ([]*probeRun, error) {
	subject, err := f.lookUp(ctx)
	if err != nil {
		return nil, err
	}
	first := &probeRun{subject: subject, scenario: f.scenario(), config: c}
	if f.other == "" {
		return []*probeRun{first}, nil
	}
	swapped := *f
	swapped.subject = f.other
	swapped.other = f.subject
	c.Swapped = true
	subject, err = swapped.lookUp(ctx)
	if err != nil {
		return nil, err
	}
	return []*probeRun{first, {subject: subject, scenario: swapped.scenario(), config: c}}, nil
}

// endsAll reports whether the result of r makes the other run needless. An error of the second run does
// not, so that the first is reported anyway.
func (r *probeRun) endsAll() bool {
	if r.err != nil {
		return !r.config.Swapped
	}
	return r.summary.Interrupted || r.config.FailFast && slices.ContainsFunc(r.summary.Findings, finding.Finding.Fails)
}

// runInTurn calls run for one run after the other. Each gets an equal part of the budget. It is for
// simulations, whose results must not depend on timing, and for sweeps.
func runInTurn(ctx context.Context, runs []*probeRun, run func(context.Context, *probeRun)) {
	for _, r := range runs {
		r.config.Budget /= time.Duration(len(runs))
		run(ctx, r)
		if r.endsAll() {
			return
		}
	}
}

// errOtherRunEnded is the cause with which one run of runSideBySide stops the other.
var errOtherRunEnded = errors.New("stopped, because the run with the other subject as the victim has failed")

// runSideBySide calls run for all runs at once. They share one limiter, so their probes take turns, and
// the likely probes of the second subject do not wait for all probes of the first.
func runSideBySide(ctx context.Context, runs []*probeRun, run func(context.Context, *probeRun)) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	host := limiter.New()
	var all sync.WaitGroup
	for _, r := range runs {
		r.config.Limiter = host
		all.Go(func() {
			run(ctx, r)
			if r.endsAll() {
				stop(errOtherRunEnded)
			}
		})
	}
	all.Wait()
}

// section returns the report of a run that has ended, and updates the baseline.
func (f *probeFlags) section(ctx context.Context, r *probeRun, out *output) report.Section {
	if r.err != nil {
		notRun := &report.NotRun{Subject: r.scenario.Subject, Backend: f.backend, Err: r.err, Interrupted: cli.Interrupted(ctx, r.err)}
		return report.Section{NotRun: notRun}
	}
	s := r.summary
	s.NoteStale(r.config)
	s.Notes = append(s.Notes, f.notes...)
	if f.updateBaseline {
		f.update(s, out)
	}
	if s.Interrupted && ctx.Err() == nil { // not by the user
		s.Interrupted = false
		s.Incomplete = errOtherRunEnded.Error()
		s.Notes = append(s.Notes, s.Incomplete)
	}
	return report.Section{Probes: s, NotTested: world.Unshared(r.subject, s.Scenario.Settings(0))}
}
