package linearizability

import "github.com/lockproof/lockproof/history"

func (x *index) acquire(i int, e *history.Event, p *process) error {
	lock := x.lockID(e.Lock)
	at := p.findOpen(lock)
	if e.Phase == history.Invoke {
		switch {
		case at >= 0:
			return malformed(i, e, "process %d already has an open acquire of lock %s", e.Process, e.Lock)
		case p.ended:
			return malformed(i, e, "process %d ended with an info; the client must continue as a new process", e.Process)
		case x.releasing(int32(e.Client), e.Process, lock):
			return malformed(i, e, "process %d is releasing lock %s", e.Process, e.Lock)
		}
		p.addOpen(openAcquire{lock: lock, at: int32(i), gaveUp: -1})
		return nil
	}
	if at < 0 {
		return malformed(i, e, "process %d has no open acquire of lock %s", e.Process, e.Lock)
	}
	call := p.open[at].at
	x.addCall(call, int32(i), x.giveUpEvent(&p.open[at], e))
	p.removeOpen(at)
	invoke := &x.h[call]
	if invoke.Mode != e.Mode {
		return malformed(i, e, "mode %v, invoked as %v", e.Mode, invoke.Mode)
	}
	l := &x.locks[lock]
	t := attempt{call: invoke.At, ret: e.At, finished: e.At, client: int32(e.Client), holder: int32(e.Holder) - 1,
		callEvent: call, retEvent: int32(i), mode: e.Mode}
	switch e.Phase {
	case history.OK:
		return x.addGrant(i, e, call, lock)
	case history.Fail:
		t.failed, t.held = true, e.Held || e.Holder > 0
		l.attempts = append(l.attempts, t)
	case history.Info:
		p.ended = true
		if e.Until > 0 && e.Until < invoke.At {
			return malformed(i, e, "until is before its invoke")
		}
		if e.Until >= 0 {
			t.until, t.ret = e.Until, never
			l.attempts = append(l.attempts, t)
		}
	}
	return nil
}

// releasing reports whether the process has an open release of the lock. Only the latest grants
// need to be searched.
func (x *index) releasing(client int32, proc int, lock int32) bool {
	gs := x.locks[lock].grants
	for k := len(gs) - 1; k >= 0 && k >= len(gs)-8; k-- {
		g := &x.grants[gs[k]]
		if g.client == client && g.releasePhase == history.Invoke && x.h[g.releaseEvent].Process == proc {
			return true
		}
	}
	return false
}

func (x *index) addGrant(i int, e *history.Event, call, lock int32) error {
	if _, known := x.byGrant.get(e.Grant); known {
		return malformed(i, e, "grant %d already exists", e.Grant)
	}
	invoke := x.h[call].At
	if e.Since != 0 && e.Since < invoke {
		return malformed(i, e, "since is before its invoke")
	}
	sent := max(invoke, e.Since)
	at := int32(len(x.grants))
	x.byGrant.put(e.Grant, at)
	x.grants = append(x.grants, grant{
		id: e.Grant, token: e.Token, invoke: invoke, sent: sent, ok: e.At, beliefStart: e.At, beliefEnd: never, retaken: unset, tampered: unset,
		extended: sent, renewSent: unset, renewOpen: unset, renewFailCall: unset, renewFail: unset,
		release: unset, released: unset, expire: unset, lost: unset, crash: unset, closed: unset,
		client: int32(e.Client), lock: lock, invokeEvent: call, okEvent: int32(i), endEvent: -1, renewedEvent: -1,
		renewOpenEvent: -1, renewFailEvent: -1, releaseEvent: -1, mode: e.Mode, believingPos: int32(len(x.believing[e.Client])),
		renews: e.Renews,
	})
	x.locks[lock].grants = append(x.locks[lock].grants, at)
	x.believing[e.Client] = append(x.believing[e.Client], at)
	return nil
}

func (x *index) renew(i int, e *history.Event, g *grant) error {
	if e.Phase == history.Invoke {
		if g.renewOpen != unset {
			return malformed(i, e, "a renew of grant %d is already open", g.id)
		}
		g.renewOpen, g.renewOpenEvent, g.renewSent = e.At, int32(i), e.At
		return nil
	}
	if g.renewOpen == unset {
		return malformed(i, e, "no renew of grant %d is open", g.id)
	}
	call := g.renewOpen
	if e.Since != 0 && e.Since < call {
		return malformed(i, e, "since is before its invoke")
	}
	g.renewOpen = unset
	x.addCall(g.renewOpenEvent, int32(i), -1)
	switch e.Phase {
	case history.OK:
		g.extended, g.renewedEvent = max(g.extended, call, e.Since), int32(i)
	case history.Fail:
		x.recordLoss(i, e, g)
		// If the lease may have expired locally, the failure need not come from the store. A
		// failure invoked no later than the grant proves less, so a later one replaces it.
		first := g.renewFail == unset || g.renewFailCall <= g.ok
		if first && g.expire == unset && e.At < g.extended+x.shortestBelief {
			g.renewFailCall, g.renewFail, g.renewFailEvent = call, e.At, int32(i)
		}
	}
	return nil
}

func (x *index) release(i int, e *history.Event, g *grant, p *process) error {
	if e.Phase == history.Invoke {
		switch {
		case g.releasePhase == history.Invoke:
			return malformed(i, e, "a release of grant %d is already open", g.id)
		case g.releasePhase != history.PhaseInvalid:
			return malformed(i, e, "grant %d was already released", g.id)
		case p.findOpen(g.lock) >= 0:
			return malformed(i, e, "process %d already has an open acquire of lock %s", e.Process, e.Lock)
		}
		g.release, g.releaseEvent, g.releasePhase = e.At, int32(i), history.Invoke
		x.stopBelieving(i, e, g)
		return nil
	}
	if g.releasePhase != history.Invoke {
		return malformed(i, e, "no release of grant %d is open", g.id)
	}
	if e.Until > 0 && e.Until < g.release {
		return malformed(i, e, "until is before its invoke")
	}
	g.released, g.releasePhase, g.releaseUntil = e.At, e.Phase, e.Until
	x.addCall(g.releaseEvent, int32(i), -1)
	if e.Phase == history.Info {
		p.ended = true
	}
	return nil
}

// setExpired records a local expiry. A renewal that failed at the same instant may have failed
// for that reason, so it proves nothing.
func (g *grant) setExpired(at int64) {
	if g.expire == unset {
		g.expire = at
	}
	if g.renewFail == at {
		g.renewFailCall, g.renewFail, g.renewFailEvent = unset, unset, -1
	}
}

func (x *index) stopBelieving(i int, e *history.Event, g *grant) {
	if g.beliefEnd != never {
		return
	}
	g.beliefEnd, g.endEvent, g.endOp = e.At, int32(i), e.Op
	// Swap-remove g from the list.
	live := x.believing[g.client]
	last := live[len(live)-1]
	live[g.believingPos] = last
	x.grants[last].believingPos = g.believingPos
	x.believing[g.client] = live[:len(live)-1]
}

// crash ends every belief and process of the client. Their open acquires become
// indeterminate, and losses need no longer be reported.
func (x *index) crash(i int, e *history.Event) {
	if e.Client < len(x.unnotified) {
		for _, at := range x.unnotified[e.Client] {
			if g := &x.grants[at]; g.lost == unset && g.release == unset {
				g.crash = e.At
			}
		}
		x.unnotified[e.Client] = x.unnotified[e.Client][:0]
	}
	for _, at := range x.believing[e.Client] {
		g := &x.grants[at]
		g.beliefEnd, g.endEvent, g.endOp, g.crash = e.At, int32(i), history.OpCrash, e.At
		x.crashes = append(x.crashes, crashEffect{event: int32(i), lock: g.lock, belief: true})
	}
	x.believing[e.Client] = x.believing[e.Client][:0]
	x.crashed = growLists(x.crashed, e.Client)
	x.crashed[e.Client] = append(x.crashed[e.Client], int32(i))
	for k := len(x.open.clients) - 1; k >= 0; k-- {
		if x.open.clients[k] == e.Client {
			x.addUnfinished(x.open.events[k], -1)
			x.open.remove(k)
		}
	}
	for _, at := range x.liveProcesses[e.Client] {
		p := &x.processes[at]
		p.crashed = true
		for _, o := range p.open {
			x.crashes = append(x.crashes, crashEffect{event: int32(i), lock: o.lock})
			x.addUnfinished(o.at, x.giveUpEvent(&o, &x.h[o.at]))
		}
		x.abandon(p, e.At)
	}
	x.liveProcesses[e.Client] = x.liveProcesses[e.Client][:0]
}

// finish adds the calls that were still open at the end of the history.
func (x *index) finish() {
	for i := range x.processes {
		p := &x.processes[i]
		for _, o := range p.open {
			x.addCall(o.at, -1, x.giveUpEvent(&o, &x.h[o.at]))
		}
		x.abandon(p, x.end)
	}
	for i := range x.grants {
		g := &x.grants[i]
		// After a release, a renewal of the grant need not return any more.
		if g.renewOpen != unset && g.releasePhase == history.PhaseInvalid {
			x.addUnfinished(g.renewOpenEvent, -1)
		}
		if g.releasePhase == history.Invoke {
			x.addUnfinished(g.releaseEvent, -1)
		}
	}
	for _, at := range x.open.events {
		x.addCall(at, -1, -1)
	}
}

// abandon turns the open acquires of a process into indeterminate ones. at is when the caller
// stopped waiting.
func (x *index) abandon(p *process, at int64) {
	for _, o := range p.open {
		invoke := &x.h[o.at]
		l := &x.locks[o.lock]
		l.attempts = append(l.attempts, attempt{call: invoke.At, ret: never, finished: at, client: int32(invoke.Client), holder: -1,
			callEvent: o.at, retEvent: -1, gaveUp: x.giveUpEvent(&o, invoke), mode: invoke.Mode})
	}
	p.open, p.byLock = p.open[:0], nil
}
