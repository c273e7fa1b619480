package library

import "github.com/lockproof/lockproof/fault"

// faultStep runs body as the step in which the probe's faults begin.
func (p *player) faultStep(name string, body func()) {
	p.warmUp() // or that turn would meet the fault
	p.step(name, func() {
		p.stage, p.inFaultStep = arming, true
		p.arm(&p.second)
		p.arm(&p.first)
		body()
		if p.fault.armed() { // the request that it is aimed at may follow the call's return
			p.sleep(p.brief())
		}
		p.inFaultStep = false
	})
}

func (p *player) arm(f *injection) {
	if f.Effect == "" {
		return
	}
	end, err := p.Inject(f.Fault, func() {
		f.firedAt.Store(int64(max(1, p.Now())))
		p.Notify()
	})
	f.end = end
	p.fail(err)
}

// disarm ends the script if its fault has not fired.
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

// endFault ends or disarms a fault, even if the player has halted.
func (p *player) endFault(f *injection) {
	if !f.armed() {
		return
	}
	p.fail(f.end())
	f.end, f.healedAt = nil, p.Now()
	if !f.fired() {
		return
	}
	if f.Impact() == fault.Kills {
		p.crashed, p.cold = true, true
	}
	p.nextQuery = 0 // a stale holder is asked at once, before its library has caught up
	p.queryLeases()
}

// heal ends the current fault.
func (p *player) heal() {
	if !p.halted() {
		p.endFault(p.fault)
	}
}

// crash replaces the process of a role. The victim's is warmed up only once it is needed.
func (p *player) crash(role int) {
	if p.halted() {
		return
	}
	if role != victim {
		p.fail(p.Restart(0, role))
		return
	}
	end, err := p.Inject(fault.Fault{Effect: fault.Crash, Target: victim}, nil)
	if err == nil {
		err = end()
	}
	p.fail(err)
	p.crashed, p.cold = true, true
}
