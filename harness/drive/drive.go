// Package drive plays the scripts of package script on a harness.Lab, in either world. It records what
// happens, and decides nothing: a wait that runs out ends the probe, and the checker sees the open call.
package drive

import (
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
// fault did not fire, and otherwise empty. The errors are those of Lab.Run; with one, the record
// is of what happened until then, or nil.
func Play(ctx context.Context, lab *harness.Lab, subject subjects.Subject, s scenario.Scenario, at harness.Placement) (*harness.Result, error) {
	s = s.WithVariant(subject)
	p := &player{
		Timing: s.Probe.Profile.Timing(s.TTL.D()), probe: *s.Probe, scenario: s, subject: subject,
		handles: map[script.Handle][]*harness.Acquisition{},
	}
	p.fault, _ = p.probe.Injected(s.TTL.D())
	var r *harness.Result
	play := func(d *harness.Driver) error {
		p.Driver, p.began, p.locks = d, d.Now(), []string{d.NewLock(), d.NewLock()}
		p.play()
		r = p.record(false)
		return p.err
	}
	err := lab.Run(ctx, harness.Script{Subject: subject, Scenario: s, Placement: at, Fault: p.fault, Play: play})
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
	fault    fault.Fault
	scenario scenario.Scenario
	subject  subjects.Subject
	locks    []string
	began    time.Duration

	stage   stage
	handles map[script.Handle][]*harness.Acquisition
	all     []*harness.Acquisition // in the order of their start
	steps   []harness.StepSpan
	// crashed is set once the victim has crashed, and cold until its new process has taken a turn.
	crashed, cold bool
	// grants is the number of grants when the leases were last queried, and nextQuery when they are again.
	grants    int
	nextQuery time.Duration

	firedAt  atomic.Int64 // 0 until the fault fires
	endFault func() error // set while the fault is armed or active
	healedAt time.Duration
	err      error
}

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
	return p.stage == aborted || p.stage == ended || p.stage == inScript && p.fired() || p.Err() != nil
}

func (p *player) fired() bool { return p.firedAt.Load() != 0 }

func (p *player) play() {
	p.fill()
	p.do(script.Do(p.probe.FindScript().Actions...))
	if p.stage != aborted {
		p.stage = inAftermath
	}
	if p.fired() {
		p.do(p.probe.FindFault().Aftermath())
	}
	p.heal()
	p.release(p.all, script.Span{})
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

// step runs an action as a step. If that is the fault's, it arms the fault.
func (p *player) step(a script.Action) {
	i, at := len(p.steps), p.probe.Point.Step
	p.steps = append(p.steps, harness.StepSpan{Step: a.Step.Name, From: p.Now() - p.began, First: len(p.Log(p.began))})
	if a.Step.Call != "" && a.Step.Name == at && p.stage == inScript {
		p.stage = arming
		p.arm()
	}
	p.act(a)
	if p.stage == arming {
		p.stage = inScript
	}
	p.steps[i].To, p.steps[i].End = p.Now()-p.began, len(p.Log(p.began))
	if last := p.probe.FindStep().ArmedUntil; !p.fired() && (a.Step.Name == last || a.Step.Name == at && last == "") {
		p.heal()
	}
}

func (p *player) arm() {
	fire := func() {
		p.firedAt.Store(int64(max(1, p.Now())))
		p.Notify()
	}
	if p.fault.Kind == "" {
		p.endFault = func() error { return nil }
		fire()
		return
	}
	end, err := p.Inject(p.fault, fire)
	p.endFault = end
	p.fail(err)
}

// heal ends or disarms the fault.
func (p *player) heal() {
	end := p.endFault
	if end == nil {
		return
	}
	p.endFault = nil
	p.fail(end())
	p.healedAt = p.Now()
	if p.fired() && (p.fault.Kind == fault.Crash || p.fault.Kind == fault.TargetedCrash) {
		p.crashed, p.cold = true, true
	}
}

// record returns what has happened so far.
func (p *player) record(stuck bool) *harness.Result {
	r := p.Record(p.began, p.locks, stuck)
	r.Scenario, r.Params.Profile, r.Params.Strict = p.scenario, &p.scenario.Probe.Profile, p.probe.Strict
	r.Outcome.Steps = p.steps
	if own := p.handles[script.OfVictim]; len(own) > 0 && !stuck {
		r.Outcome.Validity = own[0].Status().Validity
		r.Bypassed = p.SendsRequests() && own[0].Granted() && len(p.requests(script.Victim, p.began)) == 0
	}
	if p.probe.Fault != "" && !p.fired() {
		r.Outcome.Status = harness.ProbeNotReached
	}
	return r
}
