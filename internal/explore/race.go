package explore

// This file plays a race file. A race is one probe, so nothing has to be measured, planned or shrunk.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/registry"
)

// PlayRace plays a race with the given name against subject, and checks it. From base it takes what [Run] does.
// A lease setting that base lacks comes from the file, or else has its default. If strict is true, a warning or a
// limitation counts as a violation.
//
// A long stall of the host may leave a race undecided, or let a lease expire that the race needs. So a run
// with such a stall is repeated, unless it shows a violation.
func PlayRace(
	ctx context.Context, subject subjects.Subject, base scenario.Scenario, name string, race *racefile.Race, strict bool, backends ...backend.Kind,
) (_ *executor.Result, err error) {
	w, err := registry.ForReplay(history.KindLibrary, subject)
	if err != nil {
		return nil, err
	}
	s := raceScenario(w, subject, base, race)
	s.Probe = &script.Probe{Script: name, Race: race.String(), Strict: strict}
	p := newCheckingPlayer(w, subject, s, backends)
	defer func() { err = errors.Join(err, p.Close()) }()
	var first *executor.Result // the first run that a stall has left undecided
	for runs := 1; ; runs++ {
		r, err := p.play(ctx, s, workload.Assignment{})
		if err != nil || r.Outcome.Status == executor.ProbeViolation || !mayHaveStalled(r) {
			return r, err
		}
		if first == nil && slices.ContainsFunc(r.Verdict.Symptoms, isUndecided) {
			first = r
		}
		if runs == maxUndecided {
			return cmp.Or(first, r), nil
		}
	}
}

// raceScenario returns the scenario of a race, without its probe.
func raceScenario(w workload.Workload, subject subjects.Subject, base scenario.Scenario, race *racefile.Race) scenario.Scenario {
	base.TTL = cmp.Or(base.TTL, scenario.Duration(cmp.Or(race.TTL, defaultTTL)))
	setting := func(l racefile.Length) scenario.Duration { return scenario.Duration(l.In(base.TTL.D())) }
	base.RenewEvery = cmp.Or(base.RenewEvery, setting(race.Renew))
	base.PollEvery = cmp.Or(base.PollEvery, setting(race.Poll))
	base.RequestTimeout = cmp.Or(base.RequestTimeout, setting(race.Timeout))
	s := baseScenario(w, subject, base)
	s.Clients = race.Clients()
	return s
}

// mayHaveStalled reports whether a stall may be why r shows no violation.
func mayHaveStalled(r *executor.Result) bool {
	return !scenario.Simulated(r.Scenario.Backend) && (workload.Stalled(r) || slices.ContainsFunc(r.Verdict.Symptoms, isUndecided))
}
