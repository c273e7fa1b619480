package library

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/lock"
)

// playScript plays the probe's script. Until the fault fires, that must make the same calls as without one,
// because the probes are planned from the requests of such a run.
func (p *player) playScript() {
	if s, err := script.Parse(p.probe.Script); err == nil {
		p.playSequence(s)
		return
	}
	switch p.probe.Script {
	case script.Once:
		p.challenge(p.acquire(victim))
	case script.Waiter:
		held, waiter := p.acquire(contender), p.start(victim, blocking)
		p.awaitQueued(waiter)
		p.step(script.StepHandOff, func() {
			p.releaseWithin(0, held)
			p.awaitGrant(waiter)
		})
	case script.Hold:
		p.hold(timing.LongHold(p.Period))
	case script.Crashed:
		p.expire()
	case script.Idle:
		p.release(p.acquire(victim))
		p.sleep(p.brief())
		p.step(script.StepIdle, func() { p.sleep(p.Period) })
		p.challenge(p.acquire(victim))
	case script.Threads:
		p.twoThreads()
	case script.Marathon:
		p.hold(timing.Marathon(p.Period))
	case script.MarathonCrash: // renewals that add to the lease show only once nobody releases it
		p.acquire(victim)
		p.sleep(timing.Marathon(p.Period))
		p.crash(victim)
		p.acquire(contender)
	case script.LongWait:
		p.longWait()
	case script.Burst:
		p.burst(blocking)
	case script.TryBurst:
		p.burst(trying)
	case script.TakeoverBurst:
		p.takeOverTogether()
	default:
		p.fail(fmt.Errorf("the script %s is not implemented", p.probe.Script))
	}
}

func (p *player) hold(d time.Duration) {
	a := p.acquire(victim)
	p.step(script.StepHold, func() { p.defend(a, d) })
	p.handOver(a)
	p.awaitSilence()
}

// defend holds a lease while the contender waits and the observer tries.
func (p *player) defend(a *executor.Acquisition, d time.Duration) {
	rival := p.startAs(script.B, blocking)
	p.repeat(p.countdown(d), func() bool { return p.superseded(a) }, func() {
		p.insist(p.countdown(timing.ChallengeEvery(p.Period)), rival)
		if !holding(rival) {
			p.challenge()
		}
	})
}

// handOver follows defend. If the lease has ended, the victim releases late.
func (p *player) handOver(a *executor.Acquisition) {
	if p.superseded(a) {
		p.awaitTakeover(p.rival())
		p.resolve()
		return
	}
	p.release(a)
	p.awaitGrant(p.rival())
	p.release(p.rival())
}

// expire lets the contender take over from a holder that has crashed.
func (p *player) expire() {
	p.acquire(victim)
	p.crash(victim)
	next, m := p.start(contender, blocking), p.probe.Profile
	if m.Takeover > 0 {
		p.awaitGrant(next)
		return
	}
	// The lease is still being measured. The observer's refusals show how long it lasts at least.
	var try *executor.Acquisition
	p.repeat(p.countdown(limits.TakeoverLimit(m, p.scenario.TTL.D())), func() bool { return granted(next) || granted(try) }, func() {
		try = p.try(observer)
		p.insist(p.countdown(timing.MeasureEvery(p.Period)), next)
	})
}

// twoThreads lets a second thread of the holder try the lock, and then wait for it.
func (p *player) twoThreads() {
	first, second := p.acquire(victim), p.try(victim)
	if !holding(second) {
		second = p.start(victim, blocking)
		p.awaitQueued(second)
	}
	if holding(second) { // either release may end both leases
		p.sleep(instant)
		p.releaseWithin(0, first)
	}
	p.release(second)
}

// longWait makes the victim wait for several fixed leases: the contender acquires again for as long as it is faster.
func (p *player) longWait() {
	held, waiter := p.acquire(contender), p.start(victim, blocking)
	p.awaitQueued(waiter)
	p.repeat(p.countdown(p.overstay()), func() bool { return !waiting(waiter) || !holding(held) }, func() {
		p.wait(timing.FullTurn(p.Lease), none(waiting, waiter))
		if waiting(waiter) {
			p.release(held)
			held = p.try(contender)
		}
	})
	p.release(held)
	p.awaitGrant(waiter)
	p.challenge(waiter)
	p.defend(waiter, p.overstay())
	p.handOver(waiter)
}

// takeOverTogether lets all roles try the lock of a crashed holder at the same instant. Each lock is one chance
// to hit a race, and their leases expire side by side.
func (p *player) takeOverTogether() {
	locks := 24
	if !p.SendsRequests() { // a race may last for one system call
		locks = 240
	}
	for i := range locks {
		a := p.startOn(i, victim, blocking)
		p.awaitTakeover(a)
		if waiting(a) { // a client may have room for only a few locks, such as one for each connection of its pool
			break
		}
	}
	p.crash(victim)
	p.await(p.Expiry, func() bool { return false })
	for i := range locks {
		var tries []*executor.Acquisition
		for role := range script.Roles {
			tries = append(tries, p.startOn(i, role, trying))
		}
		p.finish(tries...)
		p.sleep(instant)
		p.release(tries...)
	}
}

// burstSize returns after how many grants or how much time a burst ends.
func (p *player) burstSize() (grants int32, limit time.Duration) {
	switch {
	case scenario.Simulated(p.scenario.Backend):
		return 100, timing.Burst(p.Period) // a simulated lock has no races but those between its requests
	case p.SendsRequests():
		return 500, timing.Burst(p.Period)
	}
	// Without requests, only chance finds a race. Its window may be one system call in a turn of
	// milliseconds, so it takes thousands of grants.
	return 5000, timing.BlindBurst(p.Period)
}

// burstHold is the longest hold in a burst.
const burstHold = 2 * time.Millisecond

// burst lets all roles take turns as fast as they can, to find the races that have no request to aim at.
func (p *player) burst(o subjects.Options) {
	grants, limit := p.burstSize()
	from, timeout := p.Now(), limit+script.Roles*p.CallLimit(limits.NoFault)
	var granted atomic.Int32
	var hangs atomic.Bool
	turn := func(client int) {
		k := p.Start(client, p.locks[0], o)
		returned := p.Until(timeout, func() bool { return k.Status().Phase != executor.Waiting })
		switch {
		case !returned:
		case k.Granted():
			granted.Add(1)
			p.Sleep(p.Random(burstHold))
			k.Call(history.OpRelease)
			returned = p.Until(timeout, func() bool { return k.Status().Phase == executor.Done })
		case !errors.Is(k.Err(), lock.ErrHeld):
			p.Sleep(p.Settings().PollEvery)
		case p.SendsRequests():
			p.Sleep(time.Millisecond) // the refusal may have needed no request, and taken no time
		}
		hangs.CompareAndSwap(false, !returned)
	}
	over := func() bool { return hangs.Load() || p.halted() }
	var joins []func()
	for client := range script.Roles {
		joins = append(joins, p.Go(func() {
			for granted.Load() < grants && p.Now() < from+limit && !over() {
				turn(client)
			}
		}))
	}
	for _, join := range joins {
		join()
	}
	if hangs.Load() {
		p.abort("a call did not return in time")
	} else if !p.SendsRequests() && granted.Load() < grants/4 && p.Stalled(from) > timing.BurstStall(limit) {
		p.skip("the host was so busy that the lock was seldom granted")
	}
	p.acquire(observer)
}
