package library

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

const victim, contender, observer = script.Victim, script.Contender, script.Observer

// A player plays one probe, on one task.
//
// A fault may fire at any time, and ends the script. So that scripts need not test for that after each call, the
// player then halts: its calls and waits do nothing, and a new acquire is nil, which counts as one that has failed.
type player struct {
	*executor.Driver
	limits.Timing
	probe      script.Probe
	scenario   scenario.Scenario
	sharedMode bool // the lock has one
	began      time.Duration

	acquires
	// fault is first, or second once the reaction to that has begun.
	fault         *injection
	first, second injection
	stage         stage
	// inFaultStep is set during the step in which faults begin, also in a run without one.
	inFaultStep bool
	// crashed is set once the victim has crashed, and cold until its new process has taken a turn.
	crashed, cold bool
	// wasBusy is set once whileBusy has delayed a request of the victim.
	wasBusy bool

	steps     []executor.StepSpan
	situation *script.Situation
	err       error
}

// acquires has the acquires of a probe, each list in the order of their start.
type acquires struct {
	locks   []string
	all     []*executor.Acquisition
	ofRoles []*executor.Acquisition // all but those that fill a semaphore
	of      [script.Roles][]*executor.Acquisition
	// holders has the last acquire of each holder of a sequence, and other the victim's of the second lock.
	holders [script.Holders]*executor.Acquisition
	other   *executor.Acquisition
	// grants is the number of grants when the leases were last queried, and nextQuery when they are again.
	grants    int
	nextQuery time.Duration
}

// An injection is a fault of a probe.
type injection struct {
	fault.Fault
	reaction script.Reaction
	firedAt  atomic.Int64 // 0 until it fires
	end      func() error // set while it is armed or active
	healedAt time.Duration
}

func (f *injection) armed() bool  { return f.end != nil }
func (f *injection) fired() bool  { return f.firedAt.Load() != 0 }
func (f *injection) missed() bool { return f.Effect != "" && !f.fired() }

// stage is how far a probe has got.
type stage int

const (
	inScript    stage = iota
	arming            // the fault's step has begun, and makes its call even if the fault has fired
	notReached        // the fault's step has ended, and the fault has not fired
	afterScript       // the reaction, the recovery and the final releases
	aborted           // the probe cannot go on; the clients may have calls in progress
)

// halted reports whether calls and waits do nothing.
func (p *player) halted() bool {
	switch {
	case p.stage == aborted, p.stage == notReached, p.Err() != nil:
		return true
	case p.stage == inScript && p.first.fired():
		return true
	}
	return p.fault == &p.first && p.second.fired()
}

// skip records that the probe could not test what it was meant to, so that it is not ok.
func (p *player) skip(reason string) {
	p.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: reason})
}

// abort is like skip, and ends the probe. The checker sees the calls that are still open.
func (p *player) abort(reason string) {
	if !p.halted() {
		p.skip(reason)
		p.stage = aborted
		p.Abandon()
	}
}

// fail ends the probe with err, unless that is nil.
func (p *player) fail(err error) {
	if err != nil {
		p.err, p.stage = errors.Join(p.err, err), aborted
		p.Abandon()
	}
}

// step runs body as the step with a name.
func (p *player) step(name string, body func()) {
	if p.halted() {
		return
	}
	i := len(p.steps)
	p.steps = append(p.steps, executor.StepSpan{Step: name, From: p.Now() - p.began, First: len(p.Log(p.began))})
	body()
	p.steps[i].To, p.steps[i].End = p.Now()-p.began, len(p.Log(p.began))
}

// instant separates a grant from the release of another lease. At the same time, they would not overlap.
const instant = time.Millisecond

// brief leaves most of a lease. It limits the wait for what may never come, such as the next request of a
// waiter that does not poll.
func (p *player) brief() time.Duration { return timing.BriefWait(p.Lease) }

// overstay outlasts a lease that is not renewed.
func (p *player) overstay() time.Duration { return timing.Overstay(p.Period) }
