package drive

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// do runs an action, unless the probe has halted or a guard does not hold.
func (p *player) do(a script.Action) {
	if p.halted() || slices.ContainsFunc(a.Guards, func(c script.Condition) bool { return !p.holds(c) }) {
		return
	}
	acquires := a.Verb == script.VerbAcquire || a.Verb == script.VerbEnqueue || a.Verb == script.VerbTry
	if p.cold && (acquires && a.Role == script.Victim || a.Step.Call != "") { // or its turn would meet the step's fault
		p.cold = false
		p.fail(p.WarmUp(0, script.Victim))
	}
	switch {
	case p.halted():
	case a.Step.Name != "":
		p.runStep(a)
	default:
		p.act(a)
	}
}

func (p *player) act(a script.Action) {
	set := p.handles[a.Handle]
	ends := func() bool { return slices.ContainsFunc(a.Ends, p.holds) }
	switch a.Verb {
	case script.VerbDo:
		for _, b := range a.Body {
			p.do(b)
		}
	case script.VerbRepeat:
		p.repeat(a, ends)
	case script.VerbWait:
		p.wait(a.Limit, ends)
	case script.VerbPick:
		p.handles[a.Handle] = p.selected(a.Select)
	case script.VerbSkip:
		p.skip(a.Reason)
	case script.VerbEnd:
		p.stage = ended
	case script.VerbAcquire:
		p.await(p.start(a), a.Limit)
	case script.VerbEnqueue:
		p.enqueue(p.start(a)[0])
	case script.VerbTry:
		p.finish(p.start(a), a.Limit)
	case script.VerbAwait:
		p.await(set, a.Limit)
	case script.VerbFinish:
		p.finish(set, a.Limit)
	case script.VerbCancel:
		each(set, (*harness.Acquisition).Interrupt)
	case script.VerbRelease:
		p.release(set, a.Limit)
	case script.VerbReleaseAgain:
		each(set, func(k *harness.Acquisition) { k.Call(history.OpRepeat) })
	case script.VerbCall:
		p.callOnLeases(a)
	case script.VerbCrash:
		p.crash(a.Role)
	case script.VerbHeal:
		p.heal(p.fault)
	case script.VerbFill:
		p.fill()
	case script.VerbBurst, script.VerbTryBurst:
		p.burst(subjects.Options{Try: a.Verb == script.VerbTryBurst})
	}
}

func each(set []*harness.Acquisition, f func(*harness.Acquisition)) {
	for _, k := range set {
		f(k)
	}
}

func (p *player) repeat(a script.Action, ends func() bool) {
	left := p.timer(p.length(a.Limit), a.Limit.Elastic)
	for !p.halted() && !ends() && (a.Limit == script.Span{} || left() > 0) {
		began := p.Now()
		p.act(script.Do(a.Body...))
		if p.Now() == began { // or simulated time would never pass
			p.wait(script.Instant, ends)
		}
	}
}

// start begins the acquire of an action, and returns the set that its handle now names.
func (p *player) start(a script.Action) []*harness.Acquisition {
	for len(p.locks) <= a.Lock {
		p.locks = append(p.locks, p.NewLock())
	}
	k := p.Start(a.Role, p.locks[a.Lock], subjects.Options{Try: a.Verb == script.VerbTry, Shared: a.Shared})
	p.all = append(p.all, k)
	if a.Role < script.Roles {
		for _, h := range []script.Handle{script.OfAll, script.Handle(script.RoleName(a.Role))} {
			p.handles[h] = append(p.handles[h], k)
		}
	}
	p.handles[a.Handle] = []*harness.Acquisition{k}
	return p.handles[a.Handle]
}

// await waits until one of the acquires is granted.
func (p *player) await(set []*harness.Acquisition, limit script.Span) {
	if limit == script.NoWait {
		return
	}
	each(set, func(k *harness.Acquisition) { k.Persist(true) })
	defer each(set, func(k *harness.Acquisition) { k.Persist(false) })
	done := func() bool { return p.any(set, script.Granted) || !p.any(set, script.Waiting) }
	if limit != (script.Span{}) {
		p.wait(limit, done)
	} else if !p.outwait(p.LivenessTimeout(p.exposure(set)), done) {
		p.abort("an acquire was not granted in time, but the lock may have been held")
	}
}

// finish waits until all calls have returned. During a fault any call may be blocked, for example by the
// victim's open transaction, so it is awaited again afterwards.
func (p *player) finish(set []*harness.Acquisition, limit script.Span) {
	idle := func() bool {
		return !slices.ContainsFunc(set, func(k *harness.Acquisition) bool { return k.Status().Busy })
	}
	if limit == (script.Span{}) && p.stage == inAftermath && p.fault.end != nil {
		limit = script.ExpiryBound.Times(1)
	}
	if limit != (script.Span{}) {
		p.wait(limit, idle)
	} else if !p.outwait(p.CallLimit(p.exposure(set)), idle) {
		p.abort("a call did not return in time")
	}
}

// callOnLeases makes the call of an action. After a fault, an acquire may still wait where the model has a lease.
func (p *player) callOnLeases(a script.Action) {
	held := p.selected(script.Holding.Of(a.Handle))
	if a.Shared {
		each(held, (*harness.Acquisition).ReenterShared)
		p.finish(held, a.Limit)
	} else {
		p.call(held, a.Op, a.Limit)
	}
}

func (p *player) call(set []*harness.Acquisition, op history.Op, limit script.Span) {
	each(set, func(k *harness.Acquisition) { k.Call(op) })
	p.finish(set, limit)
}

// release ends the acquires one after another. A lease is queried first: a process that is stopped
// releases nothing, and its holder may know of a loss. But the requests of that query must not pass for those of
// a step.
func (p *player) release(set []*harness.Acquisition, limit script.Span) {
	for _, k := range set {
		one := []*harness.Acquisition{k}
		if !p.halted() && k.Status().Phase == harness.Waiting {
			k.Cancel()
			p.finish(one, limit)
		}
		if !p.halted() && k.Status().Phase != harness.Done {
			if !p.inStep || p.fired() {
				k.Call(history.OpAsk)
			}
			p.call(one, history.OpRelease, limit)
		}
	}
}

// enqueue waits until k has returned, or has become a waiter. It may wait for a local mutex, and send nothing.
func (p *player) enqueue(k *harness.Acquisition) {
	p.until(p.length(script.Brief), true, func() bool {
		s := k.Status()
		return s.Phase != harness.Waiting || s.Asked > 0 && (!p.SendsRequests() || len(p.requests(s.Client, s.Asked)) > 0)
	})
	p.wait(script.Brief, func() bool {
		s := k.Status()
		return s.Phase != harness.Waiting || s.Asked > 0 && p.polled(s.Client, s.Asked)
	})
}

func (p *player) crash(role int) {
	end, err := p.Inject(fault.Fault{Kind: fault.Crash, Target: role}, nil)
	if err == nil {
		err = end()
	}
	p.fail(err)
	if role == script.Victim {
		p.crashed, p.cold = true, true
	} else {
		p.fail(p.WarmUp(0, role))
	}
}

// fill lets the clients without a role hold all permits of a semaphore but one, so that the scripts can
// treat it as a mutex.
func (p *player) fill() {
	for client := script.Roles; client < p.scenario.Clients; client++ {
		own := script.Handle(script.RoleName(client))
		p.do(script.Do(script.Release(own), script.Acquire(client, own)))
	}
}

// burstSize returns after how many grants or how much time a burst ends.
func (p *player) burstSize() (grants int32, limit time.Duration) {
	switch {
	case scenario.Simulated(p.scenario.Backend):
		return 100, 3 * p.Period // a simulated lock has no races but those between its requests
	case p.SendsRequests():
		return 500, 3 * p.Period
	}
	// Without requests, only chance finds a race. Its window may be one system call in a turn of
	// milliseconds, so it takes thousands of grants.
	return 5000, 20 * p.Period
}

// burstHold is the longest hold in a burst.
const burstHold = 2 * time.Millisecond

func (p *player) burst(o subjects.Options) {
	grants, limit := p.burstSize()
	from, patience := p.Now(), limit+script.Roles*p.CallLimit(history.NoFault)
	var granted atomic.Int32
	var hangs atomic.Bool
	turn := func(client int) {
		k := p.Start(client, p.locks[0], o)
		returned := p.Until(patience, func() bool { return k.Status().Phase != harness.Waiting })
		switch {
		case !returned:
		case k.Granted():
			granted.Add(1)
			p.Sleep(p.Random(burstHold))
			k.Call(history.OpRelease)
			returned = p.Until(patience, func() bool { return k.Status().Phase == harness.Done })
		case !errors.Is(k.Err(), lock.ErrHeld):
			p.Sleep(p.Settings().PollEvery)
		case p.SendsRequests():
			p.Sleep(time.Millisecond) // the refusal may have needed no request, and taken no time
		}
		hangs.CompareAndSwap(false, !returned)
	}
	var joins []func()
	for client := range script.Roles {
		joins = append(joins, p.Go(func() {
			for granted.Load() < grants && p.Now() < from+limit && !hangs.Load() && p.Err() == nil {
				turn(client)
			}
		}))
	}
	for _, join := range joins {
		join()
	}
	if hangs.Load() {
		p.abort("a call did not return in time")
	} else if !p.SendsRequests() && granted.Load() < grants/4 && p.Stalled(from) > limit/2 {
		p.skip("the host was so busy that the lock was seldom granted")
	}
}
