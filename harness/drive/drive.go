// Package drive plays the scripts of package script on a harness.Lab, in either world. It records what
// happens, and decides nothing: a wait that runs out ends the probe, and the checker sees the open call.
package drive

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Play runs the probe of s, and returns its unchecked record. Its status is harness.ProbeNotReached if the
// fault did not fire, and otherwise empty. If measures is set, the victim is new even without a fault. The errors are those of Lab.Run; with one, the record
// is of what happened until then, or nil.
func Play(ctx context.Context, lab *harness.Lab, subject subjects.Subject, s scenario.Scenario, at harness.Placement, measures bool) (*harness.Result, error) {
	s = s.WithVariant(subject)
	p := &player{
		Timing: s.Probe.Profile.Timing(s.TTL.D()), probe: *s.Probe, step: s.Probe.FindStep(), scenario: s, subject: subject,
		contract: subject.ContractFor(s.Promises(subject)), handles: map[script.Handle][]*harness.Acquisition{},
	}
	p.first.Fault, _ = p.probe.Injected(s.TTL.D())
	p.second.Fault, _ = script.Probe{Point: p.probe.Second.Point, Fault: p.probe.Second.Fault}.Injected(s.TTL.D())
	p.fault = &p.first
	if p.probe.Fault == script.LongPartition {
		at = harness.Fresh
	}
	// Runs that show the victim's requests need a new one, like those with a fault.
	keeps := p.probe.Fault == "" && at != harness.Fresh && !measures && !p.probe.Calls().EndsClient()
	var r *harness.Result
	play := func(d *harness.Driver) error {
		p.Driver, p.began, p.locks = d, d.Now(), []string{d.NewLock()}
		p.play()
		r = p.record(false)
		return p.err
	}
	err := lab.Run(ctx, harness.Script{Subject: subject, Scenario: s, Placement: at, Fault: p.first.Fault, KeepsVictim: keeps, Play: play})
	if errors.Is(err, sim.ErrStuck) && p.Driver != nil {
		p.skip("the subject loops forever, or blocks outside of its Runtime and Store")
		r = p.record(true)
		r.Stuck, err = err.Error(), nil
	}
	return r, err
}

// player runs one probe, on one task. It plays the script until the fault fires, and then the aftermath.
type player struct {
	*harness.Driver
	history.Timing
	probe    script.Probe
	step     script.Step // in which the fault begins
	scenario scenario.Scenario
	subject  subjects.Subject
	contract history.Contract
	locks    []string
	began    time.Duration

	stage   stage
	handles map[script.Handle][]*harness.Acquisition
	all     []*harness.Acquisition // in the order of their start
	steps   []harness.StepSpan
	// inStep is set during the step in which faults begin, also in a run without one.
	inStep bool
	// crashed is set once the victim has crashed, and cold until its new process has taken a turn.
	crashed, cold bool
	// grants is the number of grants when the leases were last queried, and nextQuery when they are again.
	grants    int
	nextQuery time.Duration

	// fault is first, or second once the aftermath of that has begun.
	fault         *injection
	first, second injection
	situation     *script.Situation
	err           error
}

// An injection is a fault of a probe.
type injection struct {
	fault.Fault
	firedAt  atomic.Int64 // 0 until it fires
	end      func() error // set while it is armed or active
	healedAt time.Duration
}

func (f *injection) fired() bool { return f.firedAt.Load() != 0 }

// stage is how far a probe has got.
type stage int

const (
	// inScript lasts until the fault fires.
	inScript stage = iota
	// arming is the start of the fault's step, whose call is made even if the fault has fired.
	arming
	// ended means that the script has asked to end.
	ended
	// inAftermath includes the final releases.
	inAftermath
	// aborted means that the probe cannot go on. The clients may have calls in progress.
	aborted
)

// halted reports whether actions and waits do nothing.
func (p *player) halted() bool {
	overtaken := p.stage == inScript && p.first.fired() || p.fault == &p.first && p.second.fired()
	return p.stage == aborted || p.stage == ended || overtaken || p.Err() != nil
}

func (p *player) fired() bool { return p.first.fired() }

func (p *player) play() {
	p.fill()
	p.do(script.Do(p.probe.FindScript().Actions...))
	if p.stage != aborted {
		p.stage = inAftermath
	}
	if p.fired() {
		during, after := p.probe.Aftermath()
		p.do(during)
		p.noteSituation()
		p.do(after)
	}
	if p.first.Kind != fault.ClockOffset { // a clock stays wrong during the second fault
		p.heal(&p.first)
	}
	if p.second.fired() {
		p.fault = &p.second
		p.do(p.probe.SecondAftermath())
	}
	p.heal(&p.first)
	p.heal(&p.second)
	p.release(p.all, script.Span{})
}

// noteSituation records the state of the holders A and B, for which a continuation is generated.
func (p *player) noteSituation() {
	lease := func(h script.Holder) (l script.Lease) {
		set := p.handles[script.Handle(h.String())]
		for phase, state := range [...]script.State{
			script.PhaseWaiting: script.Waiting, script.PhaseHolding: script.Holding,
			script.PhaseStale: script.Stale, script.PhaseUnreleased: script.Unreleased,
		} {
			if p.any(set, state) {
				l = script.Lease{Phase: script.Phase(phase), Shared: p.any(set, script.Reading)}
			}
		}
		return l
	}
	if !p.halted() && !p.crashed {
		p.situation = &script.Situation{Victim: lease(script.A), Contender: lease(script.B)}
	}
}

// abort ends the probe, and records why it tested less than it should.
func (p *player) abort(reason string) {
	if !p.halted() {
		p.skip(reason)
		p.stage = aborted
		p.Abandon()
	}
}

func (p *player) skip(reason string) {
	p.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: reason})
}

// fail aborts the probe with err, unless that is nil.
func (p *player) fail(err error) {
	if err != nil {
		p.err, p.stage = errors.Join(p.err, err), aborted
		p.Abandon()
	}
}

// runStep runs an action as a step. If that is the fault's, it arms the fault.
func (p *player) runStep(a script.Action) {
	i := len(p.steps)
	p.steps = append(p.steps, harness.StepSpan{Step: a.Step.Name, From: p.Now() - p.began, First: len(p.Log(p.began))})
	if a.Step.Call != "" && p.probe.Fault != "" && p.stage == inScript {
		p.stage = arming
		p.arm(&p.second)
		p.arm(&p.first)
	}
	outer := p.inStep
	p.inStep = outer || a.Step.Call != ""
	p.act(a)
	p.inStep = outer
	if p.stage == arming {
		p.stage = inScript
	}
	p.steps[i].To, p.steps[i].End = p.Now()-p.began, len(p.Log(p.began))
	if p.fault.end != nil && !p.fired() && a.Step.Name == cmp.Or(p.step.ArmedUntil, p.step.Name) {
		p.heal(&p.second)
		p.heal(&p.first)
		if !p.fired() {
			p.stage = ended
		}
	}
}

func (p *player) arm(f *injection) {
	if f.Kind == "" {
		return
	}
	end, err := p.Inject(f.Fault, func() {
		f.firedAt.Store(int64(max(1, p.Now())))
		p.Notify()
	})
	f.end = end
	p.fail(err)
}

// heal ends or disarms a fault.
func (p *player) heal(f *injection) {
	end := f.end
	if end == nil {
		return
	}
	f.end = nil
	p.fail(end())
	f.healedAt = p.Now()
	if f.fired() && (f.Kind == fault.Crash || f.Kind == fault.TargetedCrash) {
		p.crashed, p.cold = true, true
	}
	if f.fired() { // a stale holder is asked at once, before its library has caught up
		p.nextQuery = 0
		p.queryLeases()
	}
}

// record returns what has happened so far.
func (p *player) record(stuck bool) *harness.Result {
	r := p.Record(p.began, p.locks, stuck)
	r.Scenario, r.Params.Profile, r.Params.Strict = p.scenario, &p.scenario.Probe.Profile, p.probe.Strict
	r.Outcome.Steps, r.Outcome.Situation = p.steps, p.situation
	if own := p.handles[script.OfVictim]; len(own) > 0 && !stuck {
		s := own[0].Status()
		r.Outcome.Validity, r.Outcome.Manual, r.Outcome.Closes = s.Validity, s.Renewable, s.Closable
		r.Bypassed = p.SendsRequests() && own[0].Granted() && len(p.requests(script.Victim, p.began)) == 0
	}
	if p.probe.Fault != "" && !p.fired() || p.probe.Second.Fault != "" && !p.second.fired() {
		r.Outcome.Status = harness.ProbeNotReached
	}
	return r
}
