package library

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/sim"
)

// Play runs the probe of the scenario s, and returns the result, which has not been checked yet. The
// result's Outcome.Status is therefore still empty, unless a fault did not fire. In that case it is
// executor.ProbeNotReached.
//
// The placement says whether the clients get new processes, or may reuse those of earlier
// probes. isSample is true for a sample, a run from which the lock is measured or
// probes are planned.
//
// The errors are those of executor.Lab.Run. If Play fails, the result has what happened before the
// error, or is nil.
func Play(
	ctx context.Context, lab *executor.Lab, subject subjects.Subject, s scenario.Scenario, placement executor.Placement, isSample bool,
) (*executor.Result, error) {
	s = s.WithVariant(subject)
	p := &probeRunner{
		Timing:     limits.NewTiming(s.Probe.Profile, s.TTL.D()),
		probe:      *s.Probe,
		scenario:   s,
		contract:   subject.ContractFor(s.Promises(subject)),
		sharedMode: subject.SharedMode,
	}
	// The script Hold is the run that measures whether leases are fixed, so p.fixed cannot be trusted in it.
	p.queries = executor.Queries{Every: timing.QueryEvery(p.Lease), DeadlinesMove: !p.fixed() || p.probe.Script == script.Hold}
	p.first.Fault = p.probe.Fault
	p.first.reaction = p.probe.Reaction
	p.second.Fault = p.probe.Second.Fault
	p.second.reaction = p.probe.Second.Reaction
	p.fault = &p.first
	if p.first.reaction == script.Long && p.first.Target == victim {
		// Give both the victim and the contender a new process, to provoke a collision of IDs. Some
		// libraries take a holder's ID from a counter in its process, so two new processes choose the
		// same ID. The victim's late release may then free the contender's lock.
		placement = executor.Fresh
	}
	// The victim may be a client that other probes use too, but only if this probe cannot damage that
	// client. So the probe must have no fault, and no call such as a crash.
	disturbs := p.probe.HasFault() || p.probe.Calls().Disturbs()
	// The victim of a sample must be new too, because faults are aimed at the requests that a sample
	// shows. In a run with a fault the victim is new, and a new client may send other requests than a
	// used one.
	keeps := !disturbs && !isSample && placement != executor.Fresh
	var r *executor.Result
	play := func(d *executor.Driver) error {
		p.Driver = d
		p.began = d.Now()
		p.locks = []string{d.NewLock()}
		p.play()
		r = p.result(false)
		return p.err
	}
	err := lab.Run(ctx, executor.RunSpec{
		Subject:     subject,
		Scenario:    s,
		Placement:   placement,
		Fault:       p.first.Fault,
		KeepsVictim: keeps,
		Play:        play,
	})
	if errors.Is(err, sim.ErrStuck) && p.Driver != nil {
		// The simulator gave up while the probe was being played. That is a result of the probe, not
		// an error.
		p.skip("the subject loops forever, or blocks outside of its Runtime and Store")
		r = p.result(true)
		r.Stuck = err.Error()
		err = nil
	}
	return r, err
}

// play plays the whole probe: the script, and then a reaction and a recovery for each fault that
// fires.
func (p *probeRunner) play() {
	p.fill()
	p.playScript()
	if p.stage != aborted {
		p.stage = afterScript
	}
	// If the second fault fires during these calls, the runner halts, and they return early.
	if p.first.fired() {
		p.react()
		p.noteSituation()
		p.recoverWith(p.probe.Continuation())
	}
	// End the first fault, unless it is a wrong clock. The clock must stay wrong during the second
	// fault, because that fault tests whether the wrong clock makes the holder miscalculate the end
	// of its lease; see script.CutOff.
	if p.first.Impact() != fault.Skews {
		p.endFault(&p.first)
	}
	if p.second.fired() {
		// The runner halted when the second fault fired. Making that fault the current one ends the
		// halt; see probeRunner.halted.
		p.fault = &p.second
		// The halt may have come in the middle of a challenge, and left the observer with the lock or
		// with a try in progress. End those acquires, so that they are not in the contender's way.
		p.releaseWithin(p.brief(), p.of[observer]...)
		p.react()
		p.recoverWith(nil)
	}
	// Leave no fault and no lease behind, because the next probe may use the same clients.
	p.endFault(&p.first)
	p.endFault(&p.second)
	p.release(p.all...)
}

// noteSituation records the state in which the fault has left the victim and the contender: whether
// each is waiting, holds a lease, has a stale one, or has failed to release one. From that state,
// the planner generates continuations for later probes.
//
// Nothing is recorded if the runner has halted. Nothing is recorded after a crash of the victim
// either, because its new process remembers nothing of the fault.
func (p *probeRunner) noteSituation() {
	lease := func(a *executor.Acquisition) script.Lease {
		switch {
		case status(a).Unreleased:
			return script.Lease{State: script.LeaseUnreleased, Shared: shared(a)}
		case p.stale(a):
			return script.Lease{State: script.LeaseStale, Shared: shared(a)}
		case holding(a):
			return script.Lease{State: script.LeaseHolding, Shared: shared(a)}
		case waiting(a):
			return script.Lease{State: script.LeaseWaiting, Shared: shared(a)}
		}
		return script.Lease{}
	}
	if !p.halted() && !p.crashed {
		p.situation = &script.Situation{Victim: lease(p.holders[script.A]), Contender: lease(p.rival())}
	}
}

// result returns what has happened so far. "stuck" is true if the simulator has given up on a
// subject that hangs.
func (p *probeRunner) result(stuck bool) *executor.Result {
	r := p.Record(p.began, p.locks, stuck)
	r.Scenario = p.scenario
	r.Params.Profile = &p.scenario.Probe.Profile
	r.Params.Strict = p.probe.Strict
	r.Outcome.Steps = p.steps
	r.Outcome.CallsBegan = p.callsBegan
	r.Outcome.Situation = p.situation
	// Reading the state of an acquire may call into the subject, so skip that if the subject hangs.
	if own := p.of[victim]; len(own) > 0 && !stuck {
		// Learn from the victim's first acquire how long a new lease is valid, whether a call can renew
		// it, and whether the client can be closed.
		s := own[0].Status()
		r.Outcome.Validity = s.Validity
		r.Outcome.Manual = s.Renewable
		r.Outcome.Closes = s.Closable
		// A grant without any request means that the library does not connect through its proxy.
		r.Bypassed = p.HasServer() && own[0].Granted() && len(p.requests(victim, p.began)) == 0
		r.Outcome.ContenderLacksDeadline = some(lacksDeadline, p.of[contender])
	}
	if p.first.missed() || p.second.missed() {
		r.Outcome.Status = executor.ProbeNotReached
	}
	return r
}
