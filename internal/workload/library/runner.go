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
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// The indexes of the clients that have a role. The package comment describes the roles.
const victim, contender, observer = script.Victim, script.Contender, script.Observer

// A probeRunner plays one probe. It is not safe for concurrent use.
//
// A fault may fire at any time, and the rest of the script must then be left out. A script does not
// test for that after each call. Instead the runner halts: its calls and waits do nothing, and
// starting an acquire returns nil, which counts as a failed acquire. The script thus runs to its
// end at once, and the runner then resumes with the reaction to the fault.
type probeRunner struct {
	// The Driver makes the calls, injects the faults, and records the history.
	*executor.Driver
	// Timing has the time limits that the checker will apply to this lock. The runner derives its
	// waits from them. For example, p.Lease is the length of a lease, and p.Expiry is how long a
	// waiter may need to take over from a holder that does not renew.
	limits.Timing
	probe    script.Probe
	scenario scenario.Scenario
	// contract is what the lock declares.
	contract history.Contract
	// sharedMode reports whether the lock can also be acquired in shared mode.
	sharedMode bool
	// began is the Driver's time at the start of the probe.
	began time.Duration

	acquires
	// The current fault. It is &p.first until the reaction to the second fault begins, and then
	// &p.second.
	fault *injection
	// first and second are the probe's faults. If the probe has fewer than two, the Effect of each
	// missing fault is empty.
	first, second injection
	stage         stage
	// inFaultStep is set during the step at which faults are aimed. The runner normally asks a holder
	// whether its lease is valid before it releases the lease. It does not ask in this step, because
	// the question may send a request, and a fault meant for the release would hit that request. The
	// field is set in a run without a fault too, because that run must send the same requests.
	inFaultStep bool
	// crashed is set once the victim has crashed.
	crashed bool
	// cold is set from a crash of the victim until its new process is warmed up.
	cold bool
	// wasBusy is set once the script has delayed a request of the victim, so that the victim must
	// make its next call while one of its connections is busy; see whileBusy.
	wasBusy bool

	// steps has the steps that have begun so far, in order.
	steps []executor.StepSpan
	// callsBegan is the value of executor.Outcome.CallsBegan so far.
	callsBegan []time.Duration
	// situation is the state in which the first fault left the clients, or nil; see noteSituation.
	situation *script.Situation
	// err has the errors that ended the probe, such as a fault that could not be injected.
	err error
}

// acquires keeps track of the acquires of a probe. Each list is in the order in which its acquires
// began.
type acquires struct {
	// locks has the names of the locks. The first is the one under test. In a sequence, the second is
	// for script.VerbAcquireOther. A few scripts add more; see startOn.
	locks []string
	// all has every acquire.
	all []*executor.Acquisition
	// ofRoles has the acquires of the victim, the contender and the observer. It differs from the
	// all field only for a semaphore, where extra clients hold all permits but one; see fill.
	ofRoles []*executor.Acquisition
	// of[role] has the acquires of that role.
	of [script.Roles][]*executor.Acquisition
	// holders has the latest acquire of each thread that a sequence can name, such as script.A. An
	// element is nil until its thread begins an acquire.
	holders [script.Holders]*executor.Acquisition
	// other is the victim's latest acquire of the second lock, or nil.
	other *executor.Acquisition
	// queries decides when holders are asked whether their leases are still valid.
	queries executor.Queries
}

// An injection is a fault of a probe, and its state. The times are read from the Driver's clock.
type injection struct {
	fault.Fault
	// reaction is what the clients do while the fault lasts.
	reaction script.Reaction
	// firedAt is when the fault fired, or 0 if it has not. It is atomic because another goroutine
	// fires the fault.
	firedAt atomic.Int64
	// end ends the fault. It is nil before the fault is armed, and after it has ended.
	end func() error
	// healedAt is when the fault ended, or 0 if it has not.
	healedAt time.Duration
}

// armed reports whether the fault was injected and has not been ended, whether or not it has fired.
func (f *injection) armed() bool { return f.end != nil }

// fired reports whether the fault has begun. It stays true after the fault has ended.
func (f *injection) fired() bool { return f.firedAt.Load() != 0 }

// missed reports whether the probe has this fault, and the fault has not fired.
func (f *injection) missed() bool { return f.Effect != "" && !f.fired() }

// stage is how far a probe has got.
type stage int

const (
	// inScript means that the script is being played. The runner halts when the first fault fires.
	inScript stage = iota
	// arming begins with the step at which faults are aimed, and ends when the runner next waits. A
	// fault does not halt the runner in this stage. That matters for a fault that fires as soon as it
	// is armed, such as a partition. The runner would otherwise skip the very call that the fault is
	// meant to hit.
	arming
	// notReached means that the step at which the fault was aimed has ended, and the fault has not
	// fired.
	notReached
	// afterScript covers the reaction, the recovery and the final releases.
	afterScript
	// aborted means that the probe cannot go on. The clients may still have calls in progress.
	aborted
)

// halted reports whether the runner's calls and waits currently do nothing; see probeRunner.
func (p *probeRunner) halted() bool {
	switch {
	case p.stage == aborted, p.stage == notReached, p.Err() != nil:
		return true
	case p.stage == inScript && p.first.fired():
		return true
	}
	// The second fault halts the runner too, until the reaction to that fault begins. The runner thus
	// skips what is left of the first fault's reaction or recovery.
	return p.fault == &p.first && p.second.fired()
}

// skip records in the history that the probe could not test what it was meant to, so that the probe
// does not count as passed. The probe goes on.
func (p *probeRunner) skip(reason string) {
	p.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: reason})
}

// abort is like skip, but also ends the probe. Calls that have not returned stay open in the
// history, where the checker judges them. abort does nothing while the runner is halted.
func (p *probeRunner) abort(reason string) {
	if !p.halted() {
		p.skip(reason)
		p.stage = aborted
		p.Abandon()
	}
}

// fail ends the probe, and makes Play return err. It does nothing if err is nil.
func (p *probeRunner) fail(err error) {
	if err != nil {
		p.err = errors.Join(p.err, err)
		p.stage = aborted
		p.Abandon()
	}
}

// step runs body, and records its time and its requests as a step with the given name. The planner
// measures the lock from the recorded steps, and aims faults at their requests.
func (p *probeRunner) step(name string, body func()) {
	if p.halted() {
		return
	}
	i := len(p.steps)
	p.steps = append(p.steps, executor.StepSpan{Step: name, From: p.Now() - p.began, First: len(p.Log(p.began))})
	body()
	p.steps[i].To = p.Now() - p.began
	p.steps[i].End = len(p.Log(p.began))
}

// instant is a very short wait, which only gives two events different times. For example, c1 is
// wrongly granted the lock that c0 holds. If c0 released at that very time, as it could in the
// simulator, the history would show no overlap. So c0 first waits for an instant.
const instant = time.Millisecond

// brief returns how long to wait for something that may never come, such as the next request of a
// waiter that does not poll. It is a small part of p.Lease, so that a lease outlasts the wait.
func (p *probeRunner) brief() time.Duration { return timing.BriefWait(p.Lease) }

// overstay returns a time that clearly outlasts a lease that is not renewed.
func (p *probeRunner) overstay() time.Duration { return timing.Overstay(p.Period) }
