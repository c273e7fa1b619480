// Package race plays a race file against a lock library. A race is a probe whose steps a person has
// written down, or that were taken from a finding. Package racefile describes those steps.
//
// Nothing is measured first, because each step waits for an event, such as a grant or a request. If the
// event does not come in time, the step is not reached. The race then ends, and its history says why.
// Like every generator, this one judges nothing: even an expected result only becomes an event.
//
// Begin with [Play].
package race

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/sim"
)

// Play plays the race of the scenario s with new clients, and returns the result, which has not been checked
// yet. The errors are those of executor.Lab.Run. If Play fails, the result has what happened before the
// error, or is nil.
func Play(ctx context.Context, lab *executor.Lab, subject subjects.Subject, s scenario.Scenario) (*executor.Result, error) {
	race, err := racefile.Parse([]byte(s.Probe.Race))
	if err != nil {
		return nil, err
	}
	s.Clients = race.Clients()
	s = s.WithVariant(subject)
	p := &player{
		race: race, scenario: s, profile: assumedProfile(race, subject, s), subject: subject,
		locks: map[string]string{}, threads: map[racefile.Thread]*thread{}, cold: map[int]bool{},
		faults: make([]injection, len(race.Steps)),
	}
	p.Timing = limits.NewTiming(p.profile, s.TTL.D())
	p.queries = executor.Queries{Every: timing.QueryEvery(p.Lease), DeadlinesMove: subject.ContractFor(s.Promises(subject)).Lease != history.Fixed}
	var r *executor.Result
	spec := p.runSpec()
	spec.Play = func(d *executor.Driver) error {
		p.Driver, p.began = d, d.Now()
		err := p.play()
		r = p.result(false)
		return errors.Join(err, p.endAll())
	}
	err = lab.Run(ctx, spec)
	if errors.Is(err, errors.ErrUnsupported) && p.Driver == nil && spec.Fault.Effect != "" { // the Lab checks that fault first
		i := slices.IndexFunc(race.Steps, func(step racefile.Step) bool { return step.FaultIn(s.TTL.D()) == spec.Fault })
		err = p.impossible(race.Steps[i], err)
	}
	if errors.Is(err, sim.ErrStuck) && p.Driver != nil {
		p.skip("the subject loops forever, or blocks outside of its Runtime and Store")
		r = p.result(true)
		r.Stuck, err = err.Error(), nil
	}
	return r, err
}

// A player plays one race. Only the fields that mu guards may be used by other goroutines.
type player struct {
	*executor.Driver
	// Timing has the checker's time limits, from which the player derives its waits.
	limits.Timing
	race     *racefile.Race
	subject  subjects.Subject
	scenario scenario.Scenario
	profile  history.Profile
	// began is the Driver's time at the first step.
	began time.Duration

	// locks has the name in the store of each lock of the file, and inUse those names in the order of first use.
	locks map[string]string
	inUse []string
	// all has every acquire, in the order in which they began.
	all []*executor.Acquisition
	// recent has those that may still matter to a query; see forgetDone.
	recent  []*executor.Acquisition
	threads map[racefile.Thread]*thread
	queries executor.Queries
	// cold has the clients that have restarted, and have not connected since.
	cold map[int]bool

	mu sync.Mutex
	// faults has the state of the fault of each step, by the index of the step.
	faults []injection
	// armed has the indexes of the faults that have been armed. Conditions are tested after every event, so
	// they must not look at all steps.
	armed []int
}

// runSpec returns the world that the race needs, without a generator.
func (p *player) runSpec() executor.RunSpec {
	spec := executor.RunSpec{Subject: p.subject, Scenario: p.scenario, Placement: executor.Fresh}
	for _, s := range p.race.Steps {
		f := s.FaultIn(p.scenario.TTL.D())
		if f.Effect == fault.ClockOffset || f.Effect == fault.ClockJump {
			spec.Skewed = append(spec.Skewed, f.Target)
		}
		if f.Effect.Info().OnStore() {
			spec.Fault = f
		}
		// A lock on a lock.Store shows either its calls of the store, or the requests that those send.
		if f.Op != "" && !slices.ContainsFunc(storeMethods, func(m string) bool { return strings.EqualFold(m, f.Op) }) {
			spec.Log = world.LogTraffic
		}
	}
	return spec
}

// storeMethods are the names under which the calls of a store are logged.
var storeMethods = []string{"Get", "CompareAndSwap", "Delete", "Put", "PutIf", "Remove", "Scan", "Wait"}

// An unreached says why the event for which a step waits has not come.
type unreached string

func (u unreached) Error() string { return string(u) }

// play plays the steps until one is not reached. It fails if a step is impossible with this subject or server.
func (p *player) play() error {
	for i, s := range p.race.Steps {
		err := p.step(i)
		if p.Err() != nil {
			return nil // the Lab reports why the run has ended
		}
		if why, ok := errors.AsType[unreached](err); ok {
			p.skip(fmt.Sprintf("%s was never reached: %s", s, why))
			break
		}
		if err != nil {
			return err
		}
	}
	// Let the calls in progress return if they can, and then ask every holder whether it still has the lock.
	p.await(p.brief(), func() bool { return !slices.ContainsFunc(p.all, p.isMoving) })
	p.askAll()
	return nil
}

// step plays the step with index i.
func (p *player) step(i int) error {
	if err := p.armDue(i); err != nil {
		return err
	}
	switch s := p.race.Steps[i]; s.Kind {
	case racefile.Call:
		return p.call(s)
	case racefile.Inject:
		return p.inject(i)
	case racefile.End:
		return p.end(s)
	default:
		p.sleep(s.Length.In(p.scenario.TTL.D()))
		return nil
	}
}

// skip records that the race could not be played as it is written.
func (p *player) skip(why string) {
	p.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: why})
}

// result returns what has happened so far. stuck is true if the simulator has given up on a subject that hangs.
func (p *player) result(stuck bool) *executor.Result {
	r := p.Record(p.began, p.inUse, stuck)
	probe := *p.scenario.Probe
	probe.Profile = p.profile
	if !stuck { // the state of an acquire may call into the subject
		probe.Profile = p.observedProfile(r)
	}
	r.Scenario = p.scenario
	r.Scenario.Probe = &probe
	r.Params.Profile = &probe.Profile
	r.Params.Strict = probe.Strict
	return r
}

// instant is a very short wait, which only gives two events different times. If a wrong grant and the
// release of the rightful holder had the same time, the history would show no overlap.
const instant = time.Millisecond

// brief returns how long to wait for something that may never come. A lease outlasts the wait.
func (p *player) brief() time.Duration { return timing.BriefWait(p.Lease) }

// await waits until done returns true, and reports whether it has within limit. Stalls of the host do not
// count toward the limit.
func (p *player) await(limit time.Duration, done func() bool) bool {
	return p.watch(p.Timer(limit), done)
}

// sleep lets the time d pass.
func (p *player) sleep(d time.Duration) {
	deadline := p.Now() + d
	p.watch(func() time.Duration { return deadline - p.Now() }, func() bool { return false })
}

// watch is like await, with a function that tells how much time is left. Meanwhile it queries the holders,
// and ends the faults that are over.
func (p *player) watch(left func() time.Duration, done func() bool) bool {
	over := func() bool {
		p.endLosses()
		p.query()
		return done()
	}
	for !over() && left() > 0 && p.Err() == nil {
		// Some conditions become true by time alone, so do not wait only for events.
		p.Until(min(left(), timing.QuietAfterFault(p.Lease)), over)
	}
	return done()
}

// query asks the holders whose answers matter. It leaves out a client for one of whose requests a step is
// waiting, because the question may send a request, which the step would take for its own.
func (p *player) query() {
	p.forgetDone()
	free := slices.DeleteFunc(slices.Clone(p.recent), func(a *executor.Acquisition) bool {
		s := a.Status()
		return s.State == executor.Holding && p.isWatched(s.Client)
	})
	p.queries.Ask(p.Now(), free, p.anyFault(func(*injection) bool { return true }), p.wasHit)
}

// forgetDone drops acquires from p.recent, so that a query does not get slower with each step. One that has
// ended matters only if it was granted, and may so have overtaken another that has not ended.
func (p *player) forgetDone() {
	open := slices.ContainsFunc(p.recent, func(a *executor.Acquisition) bool { return a.Status().State != executor.Done })
	p.recent = slices.DeleteFunc(p.recent, func(a *executor.Acquisition) bool {
		s := a.Status()
		return s.State == executor.Done && (!open || s.Granted == 0)
	})
}

// askAll makes a regular query now, and leaves the holders a moment in which to answer.
func (p *player) askAll() {
	p.queries.Next = 0
	p.sleep(instant)
	p.await(p.brief(), func() bool { return !slices.ContainsFunc(p.all, (*executor.Acquisition).Asked) })
}
