package library

// This file plans the probes that run while the lock is still being measured. All that is known by then is
// what the lock declares, and what one acquire and one release have shown.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
)

// planEarly replaces the plan by the probes that a guess at the profile and a sample of script.Once are
// enough for.
func (e *planner) planEarly(guess workload.Guess, once *executor.Result) {
	e.Replan(guess)
	if e.Simulated() {
		return // no early probe would run
	}
	for _, s := range script.Generate(e.abilitiesWith(guess.Profile)) {
		// Once the profile is measured, the plan is only seconds away. Faults show more bugs in that time.
		p := script.Probe{Script: s.String()}
		_, likely := workload.Yield(history.KindLibrary, p)
		if likely || !e.Measured || len(e.Only) > 0 {
			e.Add(p)
		}
	}
	// The hand-written scripts are samples or need the measured times, so they run early only on request.
	for _, s := range script.Scripts() {
		if slices.Contains(e.Only, s.Name) {
			e.Add(script.Probe{Script: s.Name})
		}
	}
	for _, p := range e.earlyFaults(guess.Profile, once) {
		e.Add(p)
	}
	e.SelectEarly()
	e.early = true
}

// guess returns the guess at the profile, given a sample of script.Once.
func (e *planner) guess(once *executor.Result) workload.Guess {
	g := workload.GuessTakeover(e.assumedProfile(once))
	// The measurement may also find that the lease is renewed late or not at all, or that threads share it.
	for _, m := range g.Extremes {
		m.SharedByThreads = true
		late, never := m, m
		late.RenewEvery, late.RenewalPause = m.Takeover, m.Takeover
		late.Session = true
		never.Renewed = e.contract().Lease == history.Renewed
		g.Extremes = append(g.Extremes, late, never)
	}
	return g
}

// assumedProfile returns the profile that the lock probably has, given a sample of script.Once. In
// doubt it assumes what excuses more, so that an early run seldom accuses a correct lock.
func (e *planner) assumedProfile(once *executor.Result) history.Profile {
	kind := e.contract().Lease
	promises := e.Scenario.Promises(e.Subject)
	validity := scenario.Duration(once.Outcome.Validity)
	return history.Profile{
		Lease:              cmp.Or(validity, e.Scenario.TTL),
		Takeover:           max(validity, e.Scenario.TTL),
		Renewed:            kind != history.Fixed,
		Permanent:          kind == history.Permanent,
		Session:            kind == history.Renewed && validity == 0,
		Files:              usesFiles(once),
		SharedByThreads:    e.contract().SharedByThreads,
		Manual:             once.Outcome.Manual,
		Closes:             once.Outcome.Closes,
		Deadline:           validity > 0,
		LossSignal:         e.Subject.LossSignal || promises.LossNotice,
		Tokens:             firstReturn(once, script.Victim).Token != 0,
		OtherLacksDeadline: e.Scenario.OtherSubject != "",
	}
}

// earlyFaults returns the probes with a fault in the first site of each step. They have the names
// that planStep will give them. m is the assumed profile.
func (e *planner) earlyFaults(m history.Profile, once *executor.Result) (probes []script.Probe) {
	acquire, release := requestsOfOnce(once)
	seen := map[string][]wire.Request{script.StepAcquire: acquire, script.VerbRelease: release}
	planned := map[string]bool{}
	for _, site := range script.Sites(e.abilitiesWith(m)) {
		p := script.Probe{Script: site.String()}
		step := p.FindStep()
		if planned[step.Name] {
			continue
		}
		planned[step.Name] = true
		sent, known := seen[step.Name]
		if !known && !step.Secondary && len(acquire) > 0 {
			// Aim at the step's first request. A request without an operation stands for any request. The whole plan
			// seldom has probes at the requests of a secondary step, and an early run should find only what that plan can.
			sent = []wire.Request{{Answered: 1}}
		}
		// The zero request stands for the start of the step.
		for i, q := range slices.Concat([]request{{}}, commonPoints(step, sent, sent)) {
			p.Point = script.Point{Step: step.Name, Index: i}
			for p.Fault, p.Reaction = range e.faultsAt(step, q) {
				probes = append(probes, p)
			}
		}
	}
	return filter(e.ForContract(probes...), func(p script.Probe) bool { return e.Unsupported[p.FaultName()] == "" })
}

// requestsOfOnce returns the requests of the victim's acquire and those of its release in r, a run of
// script.Once.
func requestsOfOnce(r *executor.Result) (acquire, release []wire.Request) {
	during := func(op history.Op) []wire.Request {
		events := filter(r.History, func(ev history.Event) bool { return ev.Op == op && ev.Client == script.Victim })
		if len(events) < 2 { // the call has not both begun and returned
			return nil
		}
		return filter(r.Requests, func(q wire.Request) bool {
			return q.Client == script.Victim && !q.Background && events[0].Time() <= q.Sent && q.Sent <= events[1].Time()
		})
	}
	return during(history.OpAcquire), during(history.OpRelease)
}
