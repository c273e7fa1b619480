package random

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
)

// warmUp lets c0 and c1 take a turn. Whether they use their proxies matters only for some faults, and is checked later.
func warmUp(d *executor.Driver) error {
	if err := d.WarmUp(0, 0, 1); !errors.Is(err, executor.ErrBypassed) {
		return err
	}
	return nil
}

// acquireTimeout returns how long the prologue waits for a lock that is free, or soon will be.
func (g *generator) acquireTimeout() time.Duration { return limits.StartupTime + 2*g.scenario.TTL.D() }

// playPrologue plays scenario.Prologue until the long hold begins, and leaves the rest of it to c0 and c1, which then
// go on with the workload. It reports whether c0 got the lock for that hold, and whether it did without its proxy.
func (g *generator) playPrologue() (holds, bypassed bool) {
	name, limit, ttl := g.locks[0], g.acquireTimeout(), g.scenario.TTL.D()
	first := g.Acquire(0, name)
	first.Wait(limit)
	before := g.World().Facts().BytesSent
	_ = first.Release(limit) // like every outcome, this one is for the checkers
	second := g.takeReleasedLock()
	long := g.Acquire(0, name)
	g.Sleep(ttl / 4)
	_ = second.Release(limit)
	if !g.Await(limit, long.Granted) {
		_ = long.Release(limit)
		g.Always(0, g.work)
		g.Always(1, g.work)
		return false, false
	}
	bypassed = len(before) > 0 && g.World().Facts().BytesSent[0] == before[0]
	g.workAfter(0, func(w *worker) { w.holdLong(long.Grant()) })
	g.workAfter(1, (*worker).contend)
	return true, bypassed
}

// takeReleasedLock lets c1 take the lock that c0 has released: by a try, if the lock promises that to succeed. Any
// concurrent call would excuse a refusal, even one with the same timestamp, so there are gaps around it.
func (g *generator) takeReleasedLock() *executor.Acquisition {
	if g.promises.GrantsFree {
		g.Sleep(time.Millisecond)
		try := g.Start(1, g.locks[0], subjects.Options{Try: true})
		g.Until(g.acquireTimeout(), func() bool { return try.Status().Phase != executor.Waiting })
		g.Sleep(time.Millisecond)
		if try.Status().Phase != executor.Done {
			return try
		}
	}
	a := g.Acquire(1, g.locks[0])
	a.Wait(g.acquireTimeout())
	return a
}

// workAfter lets a client play its part, and then the workload. After a restart, it does not repeat the part.
func (g *generator) workAfter(client int, part func(*worker)) {
	var begun atomic.Bool
	g.Always(client, func(ctx context.Context, c *call.Client) {
		if !begun.Swap(true) {
			part(g.newWorker(ctx, c))
		}
		g.work(ctx, c)
	})
}

// holdLong is the part of c0.
func (w *worker) holdLong(g *call.Grant) {
	p := w.scenario.Prologue
	until := max(w.Now()+p.HoldFor.D(), p.HoldEnd())
	w.hold(g, 0, until-w.Now())
	kept := !w.ended(g)
	if !kept && p.ReleaseFor > 0 {
		w.releaseLate(g, until, until+p.ReleaseFor.D())
		return
	}
	w.release(g)
	if kept && w.promises.RenewalOff && w.workload.Abandon > 0 {
		w.letExpire() // since no fault has made a lease expire
	}
}

// releaseLate releases a lease that has ended, between two true times and if possible just after another
// client was granted the lock. It then tries the lock, which must still be held. The delay also gives a
// loss notice the time to become overdue.
func (w *worker) releaseLate(g *call.Grant, from, to time.Duration) {
	if w.rt.Sleep(w.ctx, max(0, from-w.Now())+w.ttl/2) != nil { // to reconnect
		return
	}
	for w.overdue.Store(true); w.overdue.Load() && w.Now() < to; {
		if w.rt.Sleep(w.ctx, w.ttl/50) != nil {
			return
		}
	}
	w.release(g)
	if next := w.acquire(0, subjects.Options{Try: true}); next != nil {
		w.hold(next, 0, w.ttl/4)
		w.release(next)
	}
}

// letExpire acquires the first lock without renewal, and abandons it once it has expired.
func (w *worker) letExpire() {
	g := w.insist(subjects.Options{NoRenewal: true, WaitLimit: w.acquireTimeout()})
	if g == nil {
		return
	}
	w.hold(g, 0, 2*w.ttl)
	if w.ended(g) {
		w.abandon(g)
	} else {
		w.release(g)
	}
}

// contend is the part of c1. If the run has readers, c1 is one, and also holds for several leases.
func (w *worker) contend() {
	hold := w.ttl / 2
	if w.scenario.Readers {
		hold = 2 * w.ttl
	}
	if g := w.insist(subjects.Options{Shared: w.scenario.Readers, WaitLimit: w.scenario.Prologue.HoldFor.D() + w.ttl}); g != nil {
		w.hold(g, 0, hold)
		w.release(g)
	}
}

// insist acquires the first lock. It retries after errors until o.WaitLimit has passed.
func (w *worker) insist(o subjects.Options) *call.Grant {
	for deadline := w.rt.Now() + o.WaitLimit; ; {
		g := w.acquire(0, o)
		if g != nil || w.rt.Now() >= deadline || w.rt.Sleep(w.ctx, w.Settings().PollEvery) != nil {
			return g
		}
	}
}
