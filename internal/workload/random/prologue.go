package random

// This file plays the prologue, a fixed series of calls with which a live run begins. All of the
// calls are on lock 0, the first of the run's locks. A live run is too short to leave the basic
// cases to chance, so the prologue brings them about:
//
//   1. c0 acquires and releases the lock, and c1 takes the free lock.
//   2. c0 waits for the lock, and c1 hands it off.
//   3. c0 holds the lock for several ttls while c1 waits. This is the long hold.
//   4. A fault of the scenario's plan cuts c0 off from the store, so that c1 can take over.
//   5. c0 releases its ended lease while another client holds the lock.
//
// scenario.Prologue has the times of the last three steps.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/locktest/subject"
)

// warmUp lets c0 and c1 each acquire and release a lock of their own, so that both are started and
// connected.
//
// It ignores executor.ErrBypassed, which says that a client did not connect through its proxy. Such
// a client does no harm unless the plan has faults that a proxy must inject. The method
// orchestrator.explain checks for that case after the run.
func warmUp(d *executor.Driver) error {
	if err := d.WarmUp(0, 0, 1); !errors.Is(err, executor.ErrBypassed) {
		return err
	}
	return nil
}

// acquireTimeout returns how long the prologue waits for a lock that is free, or soon will be.
func (g *generator) acquireTimeout() time.Duration { return limits.StartupTime + 2*g.scenario.TTL.D() }

// playPrologue plays steps 1 and 2 of the prologue, which end with the grant for the long hold. It
// then returns, while c0 and c1 play the remaining steps on their own goroutines. Afterwards both
// clients go on with the random workload.
//
// The first result reports whether c0 was granted the lock for the long hold. If not, both clients
// start the random workload at once. The second result reports whether c0 has bypassed its proxy: it
// released the lock and acquired it again without sending anything through the proxy.
func (g *generator) playPrologue() (holds, bypassed bool) {
	name := g.locks[0]
	limit := g.acquireTimeout()
	ttl := g.scenario.TTL.D()

	// c0 acquires and releases the lock, and c1 takes it. Errors are ignored here and below,
	// because every outcome is in the history, where the checker judges it.
	first := g.Acquire(0, name)
	first.Wait(limit)
	before := g.World().Facts().BytesSent
	_ = first.Release(limit)
	second := g.takeReleasedLock()

	// c0 begins another acquire. The sleep gives c0 time to become a waiter before c1 hands the
	// lock off.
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

// takeReleasedLock lets c1 acquire lock 0, which c0 has just released, and returns c1's
// acquisition.
//
// If the lock guarantees never to refuse a free lock (GrantsFree), c1 tests that with a try,
// an acquire that does not wait. If the try fails, or the lock makes no such promise, c1 uses a
// blocking acquire.
func (g *generator) takeReleasedLock() *executor.Acquisition {
	if g.guarantees.GrantsFree {
		// The checker does not blame a lock for refusing a try while another call is in progress,
		// because the lock may have been taken at that moment. That is so even if the two calls only
		// share a timestamp. So sleep before and after the try, or the try might test nothing.
		g.Sleep(time.Millisecond)
		try := g.Start(1, g.locks[0], subject.Options{Try: true})
		g.Until(g.acquireTimeout(), func() bool { return try.Status().State != executor.Waiting })
		g.Sleep(time.Millisecond)
		if try.Status().State != executor.Done {
			return try
		}
	}
	a := g.Acquire(1, g.locks[0])
	a.Wait(g.acquireTimeout())
	return a
}

// workAfter makes the client run the given function, which is the client's part in the prologue,
// and then the random workload. If the client crashes and restarts, it skips the function and goes
// straight to the workload.
func (g *generator) workAfter(client int, part func(*worker)) {
	var begun atomic.Bool
	g.Always(client, func(ctx context.Context, c *call.Client) {
		if !begun.Swap(true) {
			part(g.newWorker(ctx, c))
		}
		g.work(ctx, c)
	})
}

// holdLong is c0's part in steps 3 to 5 of the prologue. The parameter g is c0's grant of lock 0. c0
// holds the lock for several ttls, or until a fault ends the lease. c0 then releases g, at once or
// in releaseLate.
func (w *worker) holdLong(g *call.Grant) {
	p := w.scenario.Prologue
	until := max(w.Now()+p.HoldFor.D(), p.HoldEnd())
	w.hold(g, 0, until-w.Now())
	kept := !w.ended(g)
	if !kept && p.ReleaseFor > 0 {
		// The lease has ended, and the prologue includes a late release (step 5).
		w.releaseLate(g, until, until+p.ReleaseFor.D())
		return
	}
	w.release(g)
	if kept && w.promises.RenewalOff && w.workload.Abandon > 0 {
		// No fault has ended the lease, so the run has not tested a takeover yet. Bring one about:
		// acquire the lock again without renewal, and let that lease expire.
		w.letExpire()
	}
}

// releaseLate waits until another client has been granted lock 0, and then releases g, c0's ended
// lease of that lock. That tests that a late release does not free the lock of the next holder.
//
// A fault has cut c0 off from the store, and from is the time at which that fault ends. The
// parameter to is the time at which c0 releases g even if no other client has been granted the
// lock. Both are true times.
//
// The wait also tests the loss signal. c0 can reach the store again while it waits, so its library
// has time to notice the loss. If no signal has come by the release, the checker can tell that the
// signal is late.
func (w *worker) releaseLate(g *call.Grant, from, to time.Duration) {
	// Wait for the end of the fault, and then give the client time to reconnect.
	if w.rt.Sleep(w.ctx, max(0, from-w.Now())+w.ttl/2) != nil {
		return
	}
	// Set the flag w.overdue, and wait until it is cleared. The next client that is granted lock 0
	// clears it, in worker.useLease, and then holds the lock for a whole ttl.
	for w.overdue.Store(true); w.overdue.Load() && w.Now() < to; {
		if w.rt.Sleep(w.ctx, w.ttl/50) != nil {
			return
		}
	}
	w.release(g)
	// Try the lock. If the release has wrongly freed it, the try succeeds while the other client is
	// still holding, and the history shows two holders.
	if next := w.acquire(0, subject.Options{Try: true}); next != nil {
		w.hold(next, 0, w.ttl/4)
		w.release(next)
	}
}

// letExpire acquires lock 0 without automatic renewal, and holds the lock until the lease expires.
// It then leaves the lock unreleased (see worker.abandon), so that another client has to take it
// over. If the lease has not expired after two ttls, letExpire releases it.
func (w *worker) letExpire() {
	g := w.insist(subject.Options{NoRenewal: true, WaitLimit: w.acquireTimeout()})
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

// contend is c1's part in the prologue. c1 waits for lock 0 during the long hold of c0, and then
// holds the lock for a short while. If the run uses shared mode, c1 acquires the lock as a reader
// and holds it for longer than one ttl, so that a reader's lease has to be renewed too.
func (w *worker) contend() {
	hold := w.ttl / 2
	if w.scenario.Readers {
		hold = 2 * w.ttl
	}
	if g := w.insist(subject.Options{Shared: w.scenario.Readers, WaitLimit: w.scenario.Prologue.HoldFor.D() + w.ttl}); g != nil {
		w.hold(g, 0, hold)
		w.release(g)
	}
}

// insist acquires lock 0 with the options o. After a failed acquire it sleeps for one polling
// interval and acquires again, until o.WaitLimit has passed in total. It returns nil if the lock
// was not granted.
func (w *worker) insist(o subject.Options) *call.Grant {
	for deadline := w.rt.Now() + o.WaitLimit; ; {
		g := w.acquire(0, o)
		if g != nil || w.rt.Now() >= deadline || w.rt.Sleep(w.ctx, w.Settings().PollEvery) != nil {
			return g
		}
	}
}
