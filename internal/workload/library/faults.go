package library

// This file begins and ends the faults of a probe. A fault is first armed. It then fires, either at
// once or when the victim sends a chosen request, and lasts until the player ends it.

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faultinfo"
	"github.com/lockproof/lockproof/internal/faulttable"
)

// faultStep arms the probe's faults, and runs body as the step with the given name.
func (p *player) faultStep(name string, body func()) {
	// Warm up first, so that the fault does not hit a request of the warm-up.
	p.warmUp()
	p.step(name, func() {
		p.stage = arming
		p.inFaultStep = true
		p.arm(&p.second)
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
func (p *player) arm(f *injection) {
	if f.Effect == "" {
		return
	}
	end, err := p.Inject(f.Fault, func() {
		// The time must not be 0, which means that the fault has not fired.
		f.firedAt.Store(int64(max(1, p.Now())))
		p.Notify()
	})
	f.end = end
	p.fail(err)
}

// disarm gives up on the probe if its first fault is armed but has not fired, which means that the
// request at which the fault is aimed never came. disarm then removes both faults. It also halts the
// player, because the rest of the script would test nothing new.
func (p *player) disarm() {
	if !p.first.armed() || p.first.fired() {
		return
	}
	p.endFault(&p.second)
	p.endFault(&p.first)
	if !p.halted() {
		p.stage = notReached
	}
}

// endFault ends the fault f, or removes it if it has not fired. It does so even if the player has
// halted, so that no fault outlives its probe.
func (p *player) endFault(f *injection) {
	if !f.armed() {
		return
	}
	p.fail(f.end())
	f.end = nil
	f.healedAt = p.Now()
	if !f.fired() {
		return
	}
	if faultinfo.Impact(f.Fault) == faulttable.Kills {
		p.crashed = true
		p.cold = true
	}
	// Ask the holders at once whether their leases are valid. A faulty library may report a lease as
	// valid although it ended during the fault. That mistake may last for only a moment.
	p.nextQuery = 0
	p.queryLeases()
}

// heal ends the fault to which the clients are reacting, unless the player has halted.
func (p *player) heal() {
	if !p.halted() {
		p.endFault(p.fault)
	}
}

// crash kills the process of the client with the given role, and starts a new process.
func (p *player) crash(role int) {
	if p.halted() {
		return
	}
	if role != victim {
		// Restart also warms up the new process.
		p.fail(p.Restart(0, role))
		return
	}
	end, err := p.Inject(fault.Fault{Effect: fault.Crash, Target: victim}, nil)
	if err == nil {
		err = end()
	}
	p.fail(err)
	p.crashed = true
	// Put off the victim's warm-up until its next acquire. A warm-up now would delay a script that is
	// timing the expiry of the victim's old lease.
	p.cold = true
}
