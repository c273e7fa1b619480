package explore

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/wire"
)

// mayBeFollowed reports whether p has one fault, which needs no process or server of its own.
func mayBeFollowed(p script.Probe) bool {
	single := p.Point.Step != "" && !isFollowUp(p)
	return single && p.Reaction != script.Overlaps && !needsOwn(p)
}

// followsUp reports whether further probes are derived from x, since the lock has withstood its fault.
func (x *entry) followsUp() bool {
	withstood := x.is(executor.ProbeOK) || x.is(executor.ProbeWarning) || x.is(executor.ProbeLimitation)
	return withstood && !x.optional && mayBeFollowed(x.probe)
}

// parents returns the entries from which further probes are derived. Only the first to reach a situation or a request
// is followed up there. Those with a retry come last, since that call may have cleared what the fault left behind.
func (e *engine) parents() []*entry {
	all := filter(e.entries, func(x *entry) bool { return x.followsUp() && !e.passedByChance(x.probe) })
	retries := func(x *entry) bool { return x.probe.Reaction == script.Retries }
	last := filter(all, retries)
	return append(slices.DeleteFunc(all, retries), last...)
}

// passedByChance reports whether the request of p races its cancellation, and the lock is known to fail if the
// server applies it. The follow-ups of p would show that bug again, under other IDs in every run.
func (e *engine) passedByChance(p script.Probe) bool {
	if p.Fault.Effect != fault.DelayRequest || p.Reaction != script.Cancels {
		return false
	}
	p.Fault.Effect = fault.DelayReply
	applied := e.named[p.Name()]
	return applied != nil && applied.is(executor.ProbeViolation)
}

// planContinuations adds every continuation of each situation that a kind of fault has led to. It takes the
// first probe that did so, or all of them.
func (e *engine) planContinuations(all bool) {
	type outcome struct {
		trigger disturbance
		script.Situation
		// pending is set if a release has failed before it reached the server, where the lease thus lives on.
		pending bool
	}
	for _, x := range e.parents() {
		s, p := x.result().Outcome.Situation, x.probe
		if s == nil {
			continue
		}
		lost := slices.ContainsFunc(x.result().Requests, func(q wire.Request) bool { return q.Fault != "" && q.Delivered == 0 })
		o := outcome{disturbanceOf(p.Fault, p.Reaction), *s, lost && s.Victim.State == script.LeaseUnreleased}
		if e.covered[o] && !all {
			continue
		}
		e.covered[o] = true
		for _, then := range script.Continuations(e.abilities(), *s) {
			p.Then = then.String()
			if e.selectsFollowUp(p) {
				e.add(p)
				e.Coverage.Continued = script.Continued
			}
		}
	}
}

// planSecondFaults adds every fault at each request that only a fault has led to: a retry, or one with an
// operation that the victim never sends without a fault. After a crash, those are of a new process starting.
// It also adds the fixed pairs of faults.
func (e *engine) planSecondFaults() {
	for _, p := range filter(e.cutsAfterMiscount(), e.selectsFollowUp) {
		e.add(p)
	}
	for _, r := range e.samples {
		for _, q := range r.Requests {
			e.covered[q.Op] = true
		}
	}
	for _, x := range filter(e.parents(), func(x *entry) bool { return faultinfo.Impact(x.probe.Fault) != faulttable.Kills }) {
		p, step, count, index := x.probe, x.probe.FindStep(), map[string]int{}, 0
		span, _ := findStep(x.result(), step.Name)
		var previous wire.Request
		for _, q := range filter(x.result().Requests[span.First:], func(q wire.Request) bool { return q.Client == script.Victim && !q.Background }) {
			count[q.Op]++
			site := q.Op
			if previous.Fault != "" && previous.Text == q.Text && !step.Repeats {
				site = "retry of " + q.Op + " in " + step.Name
			}
			previous = q
			followsFault := q.Sent >= x.result().Firings[0].At && q.Fault == ""
			canBeHit := q.Delivered > 0 && !q.Opaque
			if e.covered[site] || !followsFault || !canBeHit {
				continue
			}
			e.covered[site], index = true, index+1
			planned := len(e.entries)
			for f, r := range e.faultsAt(step, request{q, count[q.Op]}) {
				p.Second = script.Second{Index: index, Fault: f, Reaction: r}
				plain := !r.ContenderLeaves() && r != script.Overlaps && r != script.Retries
				if plain && !needsOwn(script.Probe{Fault: f}) && e.selectsFollowUp(p) {
					e.add(p)
				}
			}
			e.Coverage.Second += min(1, len(e.entries)-planned)
		}
	}
}

// cutsAfterMiscount returns probes that cut a holder off after each of the two faults that can make it count its lease
// wrongly: a slow reply to a renewal, and a clock that is set back. Otherwise its next renewal would hide the mistake.
func (e *engine) cutsAfterMiscount() (probes []script.Probe) {
	for _, x := range e.entries {
		slow := x.probe
		if slow.Point.Step != script.StepHold || slow.Reaction != script.Brief || isFollowUp(slow) {
			continue
		}
		cut := func(index, nth int) script.Second {
			at := fault.Trigger{Op: slow.Fault.Op, Moment: fault.Sent, Nth: nth}
			return script.Second{Index: index, Fault: fault.Fault{Effect: fault.Partition, Trigger: at}, Reaction: script.Tries}
		}
		clock := e.named["hold/0/clock-behind"].probe
		slow.Second, clock.Second = cut(1, slow.Fault.Nth+1), cut(slow.Point.Index, slow.Fault.Nth)
		probes = append(probes, slow, clock)
	}
	return probes
}

// batch is how many scripts are planned at a time, once a budget makes them too many to list.
const batch = 5000

// spendBudget goes deeper until the budget ends: to all scripts of one more call, to the continuations of every
// fault, and then to ever longer scripts.
func (e *engine) spendBudget(ctx context.Context) error {
	e.deadline = e.began.Add(e.Budget)
	for n := script.Depth + 1; ; n++ {
		planned := len(e.entries)
		for s := range script.Sequences(e.abilities(), n) {
			e.add(script.Probe{Script: s.String()})
			if len(e.entries)-planned < batch {
				continue
			}
			if done, err := e.runInTime(ctx); !done {
				return err
			}
			planned = len(e.entries)
		}
		if done, err := e.runInTime(ctx); !done {
			return err
		}
		e.Coverage.Depth = n
		if !e.Coverage.EveryFaultContinued {
			e.planContinuations(true)
			if done, err := e.runInTime(ctx); !done {
				return err
			}
			e.Coverage.EveryFaultContinued = true
		}
	}
}

// runInTime runs the probes that are left, drops those for which the budget is too short, and reports whether
// there is time for more.
func (e *engine) runInTime(ctx context.Context) (bool, error) {
	err := e.runPlan(ctx)
	return err == nil && time.Now().Before(e.deadline), err
}
