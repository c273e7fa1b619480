// Package library generates the calls and faults of one probe of a lock library, in either world. It only acts:
// whatever it provokes is found in the history, by package linearizability.
//
// A probe plays its script until the fault fires. The reaction and the recovery then replace the rest of the script:
//
//	           script   reaction                        recovery
//	victim     --call--X fault ............| continuation | retry, release |         | reuse
//	contender          |-- acquires --|== stays, or leaves ================|
//	observer                                              try             try  acquire
package library

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// Play runs the probe of s, and returns its unchecked record. Its status is executor.ProbeNotReached if the fault
// did not fire, and otherwise empty. If measures is set, the victim is new even without a fault. The errors are
// those of Lab.Run; with one, the record is of what happened until then, or nil.
func Play(ctx context.Context, lab *executor.Lab, subject subjects.Subject, s scenario.Scenario, at executor.Placement, measures bool) (*executor.Result, error) {
	s = s.WithVariant(subject)
	p := &player{Timing: limits.NewTiming(s.Probe.Profile, s.TTL.D()), probe: *s.Probe, scenario: s, sharedMode: subject.SharedMode}
	p.first.Fault, p.first.reaction = p.probe.Fault, p.probe.Reaction
	p.second.Fault, p.second.reaction = p.probe.Second.Fault, p.probe.Second.Reaction
	p.fault = &p.first
	if p.first.reaction == script.Long && p.first.Target == victim { // so that owner IDs that are not unique collide
		at = executor.Fresh
	}
	// Runs that show the victim's requests need a new one, like those with a fault.
	disturbs := p.probe.HasFault() || p.probe.Calls().Disturbs()
	keeps := !disturbs && !measures && at != executor.Fresh
	var r *executor.Result
	play := func(d *executor.Driver) error {
		p.Driver, p.began, p.locks = d, d.Now(), []string{d.NewLock()}
		p.play()
		r = p.result(false)
		return p.err
	}
	err := lab.Run(ctx, executor.Script{Subject: subject, Scenario: s, Placement: at, Fault: p.first.Fault, KeepsVictim: keeps, Play: play})
	if errors.Is(err, sim.ErrStuck) && p.Driver != nil {
		p.skip("the subject loops forever, or blocks outside of its Runtime and Store")
		r = p.result(true)
		r.Stuck, err = err.Error(), nil
	}
	return r, err
}

func (p *player) play() {
	p.fill()
	p.playScript()
	if p.stage != aborted {
		p.stage = afterScript
	}
	if p.first.fired() {
		p.react()
		p.noteSituation()
		p.recoverWith(p.probe.Continuation())
	}
	if p.first.Impact() != fault.Skews { // a clock stays wrong during the second fault
		p.endFault(&p.first)
	}
	if p.second.fired() {
		p.fault = &p.second
		p.releaseWithin(p.brief(), p.of[observer]...)
		p.react()
		p.recoverWith(nil)
	}
	p.endFault(&p.first)
	p.endFault(&p.second)
	p.release(p.all...)
}

// noteSituation records the state of the holders A and B, for which continuations are generated.
func (p *player) noteSituation() {
	lease := func(a *executor.Acquisition) script.Lease {
		switch {
		case status(a).Unreleased:
			return script.Lease{Phase: script.PhaseUnreleased, Shared: shared(a)}
		case p.stale(a):
			return script.Lease{Phase: script.PhaseStale, Shared: shared(a)}
		case holding(a):
			return script.Lease{Phase: script.PhaseHolding, Shared: shared(a)}
		case waiting(a):
			return script.Lease{Phase: script.PhaseWaiting, Shared: shared(a)}
		}
		return script.Lease{}
	}
	if !p.halted() && !p.crashed {
		p.situation = &script.Situation{Victim: lease(p.holders[script.A]), Contender: lease(p.rival())}
	}
}

// result returns what has happened so far.
func (p *player) result(stuck bool) *executor.Result {
	r := p.Record(p.began, p.locks, stuck)
	r.Scenario, r.Params.Profile, r.Params.Strict = p.scenario, &p.scenario.Probe.Profile, p.probe.Strict
	r.Outcome.Steps, r.Outcome.Situation = p.steps, p.situation
	if own := p.of[victim]; len(own) > 0 && !stuck {
		s := own[0].Status()
		r.Outcome.Validity, r.Outcome.Manual, r.Outcome.Closes = s.Validity, s.Renewable, s.Closable
		r.Bypassed = p.HasServer() && own[0].Granted() && len(p.requests(victim, p.began)) == 0
		r.Outcome.ContenderLacksDeadline = some(lacksDeadline, p.of[contender])
	}
	if p.first.missed() || p.second.missed() {
		r.Outcome.Status = executor.ProbeNotReached
	}
	return r
}
