package random

// This file is the random workload: what each client does during a run. Begin reading at
// generator.work, which starts a client's goroutines, and go on with worker.loop and worker.turn.
// The probabilities and time limits come from scenario.Workload.
//
// A Locker (subject.Locker) is one client's instance of the lock library. A stream is a named source
// of random numbers; see the package comment.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A generator has the state that all clients of one random run share. It embeds the executor's
// Driver for the run, so the method Now of a generator or a worker returns true time.
type generator struct {
	*executor.Driver
	// scenario is the scenario of the run.
	scenario scenario.Scenario
	// promises are the subject's promises. The workload makes some calls only if a promise allows
	// them.
	promises history.Promises
	// guarantees are like promises, for the test oracle of the reference lock.
	guarantees oracle.Guarantees
	// external means that the subject is a program, or a library that connects to the server by
	// itself.
	external bool
	// locks are the names of the locks. Methods refer to a lock by its index in this slice.
	locks []string
	// overdue serves the last step of the prologue, in which c0 releases an ended lease while another
	// client holds the lock. c0 sets the flag when it is ready to release (see releaseLate). The next
	// client that is granted lock 0 clears the flag (see worker.useLease), which tells c0 to go ahead.
	overdue atomic.Bool
	// lastGranted is the true time of the latest grant, and lastAsked the latest at which a successful
	// acquire began.
	lastGranted, lastAsked atomic.Int64
}

// A worker draws and makes the calls of one goroutine of a client. The worker's methods run on that
// goroutine, so they are paused and killed with the client. w.rt.Now reads the client's clock,
// which a fault may make wrong, whereas w.Now returns true time.
type worker struct {
	*generator
	ctx      context.Context    // ends with the client's process
	client   *call.Client       // shared by all workers of the process
	thread   *call.Thread       // makes this worker's calls, and records them in the history
	rt       lock.Runtime       // the client's own clock, timers and goroutines
	kind     scenario.Client    // what sets this client apart, such as its behavior
	workload *scenario.Workload // the probabilities and time limits of the choices
	ttl      time.Duration      // the scenario's ttl
}

func (g *generator) newWorker(ctx context.Context, c *call.Client) *worker {
	return &worker{
		generator: g,
		ctx:       ctx,
		client:    c,
		thread:    c.NewThread(),
		rt:        c.Env().Runtime,
		kind:      g.scenario.World.Client(c.Env().Client),
		workload:  &g.scenario.Workload,
		ttl:       g.scenario.TTL.D(),
	}
}

// work runs the random workload on the client c, until the client's process ends.
func (g *generator) work(ctx context.Context, c *call.Client) {
	w := g.newWorker(ctx, c)
	// Sometimes take turns from two or three goroutines. Do so only if the lock promises NoRetake: a
	// client is never granted a lock that it already holds. Without that promise, a correct lock
	// could be granted to two of the goroutines at once.
	if g.promises.NoRetake && w.kind.Behavior != scenario.Solitary && w.chance("parallel", w.workload.Parallel) {
		for range 1 + c.Choose("parallel/tasks", 2) {
			w.rt.Go(func() { g.newWorker(ctx, c).loop() })
		}
	}
	w.loop()
}

// do makes the call that s describes, and returns the grant if the call yields one. It drops the
// error, because the outcome is recorded in the history, where the checker judges it.
func (w *worker) do(s call.Invocation) *call.Grant {
	g, _ := w.thread.Do(w.ctx, s)
	return g
}

// duration draws a positive duration from the named stream of random numbers. To favor short
// durations, it first draws an upper bound. The bound is 1/9 of the given limit in a quarter of the
// draws, 2/9 in another quarter, and 8/9 in the remaining half.
func (w *worker) duration(stream string, limit time.Duration) time.Duration {
	scale := []uint64{1, 2, 8, 8}[w.client.Choose(stream+"/scale", 4)]
	return time.Duration(1 + w.client.Choose(stream, uint64(limit)/9*scale+1))
}

// chance returns true with a probability of permille/1000. It draws nothing if permille is 0.
func (w *worker) chance(stream string, permille uint64) bool {
	return permille > 0 && w.client.Choose(stream, 1000) < permille
}

// coin returns true with a probability of one half.
func (w *worker) coin(stream string) bool { return w.client.Choose(stream, 2) == 0 }

// anyLock draws the index of a lock.
func (w *worker) anyLock() int { return int(w.client.Choose("lock", uint64(len(w.locks)))) }

// loop takes turns until the client's process ends. Before each turn the worker thinks, that is, it
// sleeps for a random time.
func (w *worker) loop() {
	for w.ctx.Err() == nil {
		think := w.workload.ThinkMax.D()
		turn := w.turn
		// The client's behavior may change the longest time to think, and the kind of turn.
		switch w.kind.Behavior {
		case scenario.Occasional:
			think *= time.Duration(4 * w.scenario.Clients)
		case scenario.Solitary:
			turn = w.solitaryTurn
		case scenario.Impatient, scenario.ShortLived, scenario.CrashLooping, scenario.Busy:
			// These behaviors take very short turns (see hastyTurn). A whole run of such turns would take
			// too long to simulate. So the client takes ordinary turns until HasteAt, which is shortly
			// before the run's faults end.
			if w.Now() >= w.scenario.HasteAt() {
				think = w.pace() / 2
				turn = w.hastyTurn
			}
		}
		if w.rt.Sleep(w.ctx, w.duration("think", think)) != nil {
			return
		}
		turn()
		if w.client.Role().OneTurn {
			w.close()
		}
	}
}

// solitaryTurn is the turn of a client with the behavior Solitary. The client acquires the lock
// whose index is the client's own index, and holds it for several ttls or until the lease is lost.
func (w *worker) solitaryTurn() {
	if g := w.acquire(w.client.Env().Client%len(w.locks), subject.Options{Try: w.client.Role().TryOnly}); g != nil {
		_ = w.rt.Sleep(g.Lease().Lost(), 2*w.ttl+w.duration("hold", 4*w.ttl))
		w.release(g)
	}
}

// pace returns the time scale of hastyTurn, which is about one round trip of the client with the
// slowest connection to the store.
//
// That pace tests whether the slow client can keep a lease while others change the lock's record.
// For example, c0 holds the lock, and renews by reading the record and writing it back if it is
// unchanged. If c1 joins or leaves the record's list of waiters once in each of c0's round trips,
// then c0's write fails again and again.
func (w *worker) pace() time.Duration {
	// The pace is at least a fiftieth of a ttl, because faster turns would take too long to simulate.
	const shortest = 50
	return max(w.scenario.World.MaxDistance()*3/2, w.ttl/shortest)
}

// hastyTurn is a very short turn, in which the client holds the lock only for a moment. The
// behaviors that take such turns differ in how they wait: Impatient and ShortLived clients give up
// soon, a CrashLooping client crashes soon, and a Busy client waits as in an ordinary turn. After
// each turn, a ShortLived client also closes its instance of the library and opens a new one.
func (w *worker) hastyTurn() {
	i := w.anyLock()
	step := w.duration("hasty", w.pace())
	o := subject.Options{Try: w.client.Role().TryOnly, Shared: w.kind.Reader}
	switch {
	case w.kind.Behavior == scenario.CrashLooping:
		w.rt.Go(func() {
			_ = w.rt.Sleep(w.ctx, step)
			w.do(call.Invocation{Op: history.OpCrash})
		})
	case w.kind.Behavior != scenario.Busy && !o.Try:
		o.WaitLimit = step
	}
	if g := w.acquire(i, o); g != nil {
		_ = w.rt.Sleep(g.Lease().Lost(), step/4)
		w.release(g)
	}
	if w.kind.Behavior == scenario.ShortLived {
		w.close()
	}
}

// turn is an ordinary turn: the worker acquires a lock with random options, uses it, and ends the
// grant. Now and then the worker instead closes the client's instance of the library, and opens a
// new one.
func (w *worker) turn() {
	if w.chance("close", w.workload.Close) {
		w.close()
		return
	}
	i := w.anyLock()
	if w.chance("inspect", w.workload.Inspect) {
		w.do(call.Invocation{Op: history.OpInspect, Lock: w.locks[i]})
	}
	o := subject.Options{
		Try:       w.chance("try", w.workload.Try) || w.client.Role().TryOnly,
		NoRenewal: w.promises.RenewalOff && w.chance("abandon", w.workload.Abandon),
		Shared:    w.kind.Reader || w.scenario.Readers && w.coin("shared"),
	}
	if w.kind.Behavior == scenario.Hurried && !o.Try {
		o.WaitLimit = w.duration("hurry", w.ttl/2)
	}
	// Some locks have a method Do, which acquires the lock, runs a function, and releases the lock.
	// Use that method for some of the acquires that have no options.
	_, hasDo := w.client.Locker().(subject.Doer)
	if o == (subject.Options{}) && w.chance("do", w.workload.Do) && hasDo {
		s := w.acquireInvocation(i, o)
		s.Body = func(g *call.Grant) { w.hold(g, i, w.duration("hold", w.workload.HoldMax.D())) }
		w.do(s)
	} else if g := w.acquire(i, o); g != nil {
		w.useLease(g, i, o)
	}
}

// useLease is the part of a turn after the grant. It holds lock i, which was granted as g with the
// options o. It then releases the lease, downgrades it, crashes, or lets the lease expire.
func (w *worker) useLease(g *call.Grant, i int, o subject.Options) {
	hold := w.duration("hold", w.workload.HoldMax.D())
	if w.kind.Behavior == scenario.Lingering && w.coin("linger") {
		hold += w.workload.HoldMax.D()
	}
	if i == 0 && w.overdue.Swap(false) {
		// In the prologue, c0 has been waiting for another client to get the lock. Now that the flag is
		// cleared, c0 will release its own ended lease (see releaseLate). Hold the lock for long enough
		// that c0's release arrives during this hold.
		hold = w.ttl
	} else if !o.NoRenewal && w.chance("die", w.workload.Die) {
		w.holdAndCrash(g, i)
		return
	}
	if o.NoRenewal {
		hold = 3 * w.ttl / 2 // long enough for the lease to expire
	}
	w.hold(g, i, hold)
	_, downgrades := g.Lease().(subject.Downgrader)
	switch {
	case o.NoRenewal && w.coin("leave") && w.ended(g):
		w.abandon(g)
	case downgrades && !o.Shared && w.chance("downgrade", w.workload.Downgrade):
		w.downgrade(g, i, o)
	default:
		w.release(g)
	}
}

// acquireInvocation returns the invocation that acquires lock i with the options o. A blocking
// acquire without a wait limit is sometimes given a random limit.
func (w *worker) acquireInvocation(i int, o subject.Options) call.Invocation {
	if !o.Try && o.WaitLimit == 0 && w.chance("wait-limit", w.workload.WaitLimit) {
		o.WaitLimit = w.duration("wait-limit/after", 2*w.ttl)
	}
	return call.Invocation{Op: history.OpAcquire, Lock: w.locks[i], Options: o}
}

// acquire acquires lock i with the options o, and returns the grant, or nil if the lock was not
// granted. It sometimes arranges for a blocking acquire to be canceled after a while.
func (w *worker) acquire(i int, o subject.Options) *call.Grant {
	s := w.acquireInvocation(i, o)
	switch {
	case s.WaitLimit > 0 && w.kind.Behavior == scenario.Impatient && w.coin("cancel"):
		// Do not pass the wait limit to the lock. Cancel the call after that time instead, as the
		// deadline of a context would.
		s.GiveUpAfter = s.WaitLimit
		s.WaitLimit = 0
	case s.WaitLimit == 0 && !s.Try && w.chance("give-up", w.workload.GiveUp):
		s.GiveUpAfter = w.duration("patience", 2*w.ttl)
		// A lock with the promise Withdraws must undo the write of a canceled acquire, even if that
		// write is still on its way to the store. A cancellation after a random time rarely comes at
		// just that moment. So for such a lock, half of the cancellations come as soon as the acquire
		// sends its write.
		s.GiveUpAtWrite = w.guarantees.Withdraws > 0 && w.coin("give-up/at-write")
	}
	asked := w.Now()
	g := w.do(s)
	if g != nil {
		w.lastGranted.Store(int64(w.Now()))
		w.lastAsked.Store(max(w.lastAsked.Load(), int64(asked))) // a lost race only prolongs the run
	}
	return g
}

// release releases g.
func (w *worker) release(g *call.Grant) {
	// If the subject is a program, a fault may have paused its process while this goroutine runs on.
	// The history would then show a release that began during the pause, when the program cannot make
	// a call. So first query the program about its lease, which blocks until the pause is over.
	_ = g.Refresh(w.ctx)
	w.do(call.Invocation{Op: history.OpRelease, Grant: g})
}

// close closes the client's Locker, which is its instance of the library, and opens a new one. If
// the subject asks for its process to exit after a close (Role.ExitAfterClose), the client stays
// down for a random time in between.
func (w *worker) close() {
	s := call.Invocation{Op: history.OpClose}
	if w.client.Role().ExitAfterClose {
		s.Downtime = w.duration("exit/for", w.ttl)
	}
	w.do(s)
}

// downgrade turns g, a writer's grant of lock i, into a reader's grant. It then holds the lock as a
// reader for a while, and releases it.
func (w *worker) downgrade(g *call.Grant, i int, o subject.Options) {
	reader, err := w.thread.Do(w.ctx, call.Invocation{Op: history.OpDowngrade, Grant: g, Options: o})
	if reader != nil {
		w.hold(reader, i, w.duration("hold", w.workload.HoldMax.D()))
		w.release(reader)
	} else if errors.Is(err, call.ErrReleasedByClose) {
		// A close of the Locker has already released g. Release g anyway, as a user's deferred call
		// would.
		w.release(g)
	}
}

// abandon stops using the grant g, and leaves it to another client to take the lock over. The lease
// is not released, except by an external subject, which releases it late. The holder must already
// know that the lease has ended (see worker.ended).
func (w *worker) abandon(g *call.Grant) {
	if !w.external {
		w.do(call.Invocation{Op: history.OpExpire, Grant: g})
	} else if w.rt.Sleep(w.ctx, w.ttl) == nil {
		// For an external subject, release the lease after all, but one ttl late. Without a release, the
		// library might keep a local mutex locked, or a thread running, forever.
		w.release(g)
	}
}

// ended reports whether the holder of g can know that its lease has ended: the lock has reported
// the lease as lost, or the lease has expired by the client's clock.
func (w *worker) ended(g *call.Grant) bool {
	l := g.Lease()
	expired := func() bool {
		until, bounded := l.ValidUntil()
		return bounded && w.rt.Now() >= until
	}
	// expired uses the deadline that a program gave in its last response. But a program
	// has a clock of its own, and a fault may have stopped that clock since. The program then still
	// considers the lease valid. So ask it again before treating the lease as expired.
	if _, remote := l.(subjects.Remote); remote && l.Lost().Err() == nil && expired() {
		_ = g.Refresh(context.Background())
	}
	return l.Lost().Err() != nil || expired()
}

// hold keeps lock i for the duration d; g is the grant of that lock. hold returns early if the
// lease ends, and does not release the lock.
//
// The worker first reads the data that is stored with the lock. It then accesses the protected
// resource again and again, and sometimes renews the lease manually or takes a second lock.
func (w *worker) hold(g *call.Grant, i int, d time.Duration) {
	every := w.workload.EffectEvery.D()
	now := w.rt.Now
	if _, remote := g.Lease().(subjects.Remote); remote {
		// For a program, time the hold with a clock that does not advance while a fault suspends the
		// client's machine. The clock w.rt.Now keeps running then, so the hold could be over as soon as
		// the machine wakes up. With the suspended clock, the hold goes on. That shows whether
		// the program notices that its lease ran out while the machine was suspended.
		now = w.client.Env().Monotonic
	}
	until := now() + d
	w.do(call.Invocation{Op: history.OpLoad, Grant: g})
	for now() < until && !w.ended(g) {
		w.useResource(g)
		if w.chance("renew", w.workload.Renew) {
			w.do(call.Invocation{Op: history.OpExtend, Grant: g})
		}
		if i+1 < len(w.locks) && w.chance("another", w.workload.Another) {
			w.holdAnother(i)
		}
		pause := min(every/2+w.duration("effect", every), max(0, until-now()))
		if w.rt.Sleep(g.Lease().Lost(), pause) != nil {
			return
		}
	}
}

// useResource makes one access to the protected resource under the grant g. The resource is a
// counter. Every holder reads the counter, and a writer then writes it.
func (w *worker) useResource(g *call.Grant) {
	w.mayAsk(g)
	// Some locks can store data in their record. Change that data too.
	w.do(call.Invocation{Op: history.OpStore, Grant: g})
	if _, err := w.thread.Do(w.ctx, call.Invocation{Op: history.OpRead, Grant: g}); err != nil || g.Shared() {
		return
	}
	// Sleep, so that a fault can strike between the read and the write. Do not write if the lease has
	// ended meanwhile.
	if w.rt.Sleep(g.Lease().Lost(), w.duration("park", w.workload.EffectEvery.D()/4)) != nil || w.ended(g) {
		return
	}
	w.mayAsk(g)
	w.do(call.Invocation{Op: history.OpWrite, Grant: g})
}

// mayAsk sometimes asks the lease of g how much time it has left. It does nothing if the lease has
// no method for that question. The answer is recorded for the checker.
func (w *worker) mayAsk(g *call.Grant) {
	if _, ok := g.Lease().(subject.ValidityChecker); ok && w.chance("ask", w.workload.Ask) {
		w.do(call.Invocation{Op: history.OpAsk, Grant: g})
	}
}

// holdAnother acquires, holds and releases a second lock. Its argument is the index of the lock
// that the worker already holds. To avoid deadlocks, the second lock has a higher index, and the
// acquire is a try or has a wait limit.
func (w *worker) holdAnother(held int) {
	i := held + 1 + int(w.client.Choose("another/lock", uint64(len(w.locks)-held-1)))
	o := subject.Options{Try: true}
	if !w.client.Role().TryOnly {
		o = subject.Options{WaitLimit: w.duration("another/wait", w.ttl)}
	}
	if g := w.acquire(i, o); g != nil {
		w.hold(g, i, w.duration("another/hold", w.ttl/2))
		w.release(g)
	}
}

// holdAndCrash holds lock i under the grant g for a random part of a ttl, and then crashes the
// client. The client restarts later. If the lease ends during the hold, the client does not crash.
//
// The crash should be able to fall anywhere between two renewals, because a crash right after a
// renewal leaves the lock taken for longer than a crash right before one. So the length of the hold
// is drawn uniformly, and not with the duration method, which favors short times.
func (w *worker) holdAndCrash(g *call.Grant, i int) {
	w.hold(g, i, time.Duration(w.client.Choose("die/after", uint64(w.ttl))))
	switch {
	case !w.ended(g):
		w.do(call.Invocation{Op: history.OpCrash, Downtime: time.Duration(w.client.Choose("die/for", 2*uint64(w.ttl)))})
	case w.promises.EndIsFinal:
		w.abandon(g)
	default:
		// The lock does not promise that an ended lease stays ended (EndIsFinal). So its library may
		// still be trying to renew the lease, and may succeed. If the worker abandoned the lease, it
		// could then be renewed forever, and nobody would release it.
		w.release(g)
	}
}
