package library

// This file begins and ends the faults of a probe. A fault is first armed. It then fires, either at
// once or when the victim sends a chosen request, and lasts until the runner ends it.

import (
	"github.com/lockproof/lockproof/fault"
)

// faultStep plays the step in which the probe's fault is to begin. It arms the first fault, and the
// second if that is aimed at a request. (script.CutOff is armed later; see cutOff.) It then runs
// the body function as the step with the given name.
func (p *probeRunner) faultStep(name string, body func()) {
	// If the victim was restarted and still needs its warm-up, do that now. The fault would otherwise
	// hit a request of the warm-up.
	p.warmUp()
	p.step(name, func() {
		p.stage = arming
		p.inFaultStep = true
		if p.second.AtRequest() {
			p.arm(&p.second)
		}
		p.arm(&p.first)
		body()
		if p.fault.armed() {
			// The fault may be aimed at a request that the library sends only after its call has
			// returned, so wait a little.
			p.sleep(p.brief())
		}
		p.inFaultStep = false
	})
}

// arm injects the fault f, unless the probe has no such fault.
func (p *probeRunner) arm(f *injection) {
	if f.Effect == "" {
		return
	}
	end, err := p.Inject(f.Fault, func() {
		// Store a time of at least 1, because 0 means that the fault has not fired.
		f.firedAt.Store(int64(max(1, p.Now())))
		p.Notify()
	})
	f.end = end
	p.fail(err)
}

// The probe's first fault is aimed at one request, and disarm is called once that request is past due.
// If that fault is still armed and has not fired, the request never came. disarm then removes the
// probe's faults, so that they cannot hit a later call. It also halts the runner, because without the
// fault the rest of the script would test nothing new.
func (p *probeRunner) disarm() {
	if !p.first.armed() || p.first.fired() {
		return
	}
	p.endFault(&p.second)
	p.endFault(&p.first)
	if !p.halted() {
		p.stage = notReached
	}
}

// endFault ends the fault f, or removes it if it has not fired. It does so even if the runner has
// halted, so that no fault outlives its probe.
func (p *probeRunner) endFault(f *injection) {
	if !f.armed() {
		return
	}
	p.fail(f.end())
	f.end = nil
	f.healedAt = p.Now()
	if !f.fired() {
		return
	}
	if f.Impact() == fault.Kills {
		p.crashed = true
		p.cold = true
	}
	// Ask the holders at once whether their leases are valid. For example, the victim's lease expires
	// during a pause. When the victim resumes, a faulty library reports the lease as valid, but only
	// until its next renewal fails. A later question would miss that mistake.
	p.queries.Next = 0
	p.queryLeases()
}

// heal ends the current fault, unless the runner has halted. The current fault is the probe's first
// fault or, once the clients have begun to react to a second fault, that one.
func (p *probeRunner) heal() {
	if !p.halted() {
		p.endFault(p.fault)
	}
}

// crash kills the process of the client with the given role, and starts a new process.
func (p *probeRunner) crash(role int) {
	if p.halted() {
		return
	}
	if role != victim {
		// Restart also warms up the new process.
		p.fail(p.Restart(0, role))
		return
	}
	restart := p.kill()
	restart()
}

// kill kills the victim's process, and returns a function that starts a new one.
func (p *probeRunner) kill() (restart func()) {
	if p.halted() {
		return func() {}
	}
	end, err := p.Inject(fault.Fault{Effect: fault.Crash, Target: victim}, nil)
	if err != nil {
		p.fail(err)
		return func() {}
	}
	p.crashed = true
	// Put off the warm-up of the victim's new process until its next acquire. A script may crash the
	// victim in order to measure how soon its lease expires, and must then let the contender acquire at
	// once. A warm-up now would hold that up.
	p.cold = true
	return func() { p.fail(end()) }
}
