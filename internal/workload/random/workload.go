package random

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// A generator yields the steps of one random run.
type generator struct {
	*executor.Driver
	scenario scenario.Scenario
	promises history.Promises
	external bool
	locks    []string
	// overdue is set while c0 waits to release a lease that has ended. The next holder of the first lock clears it, and
	// keeps the lock for one ttl.
	overdue atomic.Bool
}

// A worker draws the calls of one goroutine of a client. It runs on that goroutine, so it reads the client's clock,
// and is paused and killed with it.
type worker struct {
	*generator
	ctx      context.Context
	client   *call.Client
	thread   *call.Thread
	rt       lock.Runtime
	kind     scenario.Client
	workload *scenario.Workload
	ttl      time.Duration
}

func (g *generator) newWorker(ctx context.Context, c *call.Client) *worker {
	return &worker{
		generator: g, ctx: ctx, client: c, thread: c.NewThread(), rt: c.Env().Runtime,
		kind: g.scenario.World.Client(c.Env().Client), workload: &g.scenario.Workload, ttl: g.scenario.TTL.D(),
	}
}

// work takes turns on one or more goroutines, until the client's process ends.
func (g *generator) work(ctx context.Context, c *call.Client) {
	w := g.newWorker(ctx, c)
	if g.promises.NoRetake && w.kind.Profile != scenario.Solitary && w.chance("parallel", w.workload.Parallel) {
		for range 1 + c.Choose("parallel/tasks", 2) {
			w.rt.Go(func() { g.newWorker(ctx, c).loop() })
		}
	}
	w.loop()
}

// do takes a step, and returns the grant if there is one. Its outcome is in the history.
func (w *worker) do(s call.Step) *call.Grant {
	g, _ := w.thread.Do(w.ctx, s)
	return g
}

// duration draws a duration of up to limit, biased toward short ones.
func (w *worker) duration(stream string, limit time.Duration) time.Duration {
	scale := []uint64{1, 2, 8, 8}[w.client.Choose(stream+"/scale", 4)]
	return time.Duration(1 + w.client.Choose(stream, uint64(limit)/9*scale+1))
}

func (w *worker) chance(stream string, permille uint64) bool {
	return permille > 0 && w.client.Choose(stream, 1000) < permille
}

func (w *worker) coin(stream string) bool { return w.client.Choose(stream, 2) == 0 }

func (w *worker) anyLock() int { return int(w.client.Choose("lock", uint64(len(w.locks)))) }

func (w *worker) loop() {
	for w.ctx.Err() == nil {
		think, turn := w.workload.ThinkMax.D(), w.turn
		switch w.kind.Profile {
		case scenario.Occasional:
			think *= time.Duration(4 * w.scenario.Clients)
		case scenario.Solitary:
			turn = w.solitaryTurn
		case scenario.Impatient, scenario.ShortLived, scenario.CrashLooping, scenario.Busy:
			if w.Now() >= w.scenario.HasteAt() {
				think, turn = w.pace()/2, w.hastyTurn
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

// solitaryTurn holds the client's own lock for several leases.
func (w *worker) solitaryTurn() {
	if g := w.acquire(w.client.Env().Client%len(w.locks), subjects.Options{Try: w.client.Role().TryOnly}); g != nil {
		_ = w.rt.Sleep(g.Lease().Lost(), 2*w.ttl+w.duration("hold", 4*w.ttl))
		w.release(g)
	}
}

// pace returns the longest step of a hasty turn, such that the record changes during most round trips
// of the farthest client.
func (w *worker) pace() time.Duration {
	const shortest = 50 // of a ttl; shorter steps would take too long to simulate
	return max(w.scenario.World.MaxDistance()*3/2, w.ttl/shortest)
}

// hastyTurn is the turn of a client with a hasty profile.
func (w *worker) hastyTurn() {
	i, step := w.anyLock(), w.duration("hasty", w.pace())
	o := subjects.Options{Try: w.client.Role().TryOnly, Shared: w.kind.Reader}
	switch {
	case w.kind.Profile == scenario.CrashLooping:
		w.rt.Go(func() {
			_ = w.rt.Sleep(w.ctx, step)
			w.do(call.Step{Op: history.OpCrash})
		})
	case w.kind.Profile != scenario.Busy && !o.Try:
		o.WaitLimit = step
	}
	if g := w.acquire(i, o); g != nil {
		_ = w.rt.Sleep(g.Lease().Lost(), step/4)
		w.release(g)
	}
	if w.kind.Profile == scenario.ShortLived {
		w.close()
	}
}

// turn acquires a lock, uses it and releases it, or closes the client.
func (w *worker) turn() {
	if w.chance("close", w.workload.Close) {
		w.close()
		return
	}
	i := w.anyLock()
	if w.chance("inspect", w.workload.Inspect) {
		w.do(call.Step{Op: history.OpInspect, Lock: w.locks[i]})
	}
	o := subjects.Options{
		Try:       w.chance("try", w.workload.Try) || w.client.Role().TryOnly,
		NoRenewal: w.promises.RenewalOff && w.chance("abandon", w.workload.Abandon),
		Shared:    w.kind.Reader || w.scenario.Readers && w.coin("shared"),
	}
	if w.kind.Profile == scenario.Hurried && !o.Try {
		o.WaitLimit = w.duration("hurry", w.ttl/2)
	}
	_, hasDo := w.client.Locker().(subjects.Doer)
	if o == (subjects.Options{}) && w.chance("do", w.workload.Do) && hasDo {
		s := w.acquireStep(i, o)
		s.Body = func(g *call.Grant) { w.hold(g, i, w.duration("hold", w.workload.HoldMax.D())) }
		w.do(s)
	} else if g := w.acquire(i, o); g != nil {
		w.use(g, i, o)
	}
}

// use holds lock i, and ends the grant in one of the ways that the workload has.
func (w *worker) use(g *call.Grant, i int, o subjects.Options) {
	hold := w.duration("hold", w.workload.HoldMax.D())
	if w.kind.Profile == scenario.Lingering && w.coin("linger") {
		hold += w.workload.HoldMax.D()
	}
	if i == 0 && w.overdue.Swap(false) {
		hold = w.ttl
	} else if !o.NoRenewal && w.chance("die", w.workload.Die) {
		w.holdAndCrash(g, i)
		return
	}
	if o.NoRenewal {
		hold = 3 * w.ttl / 2
	}
	w.hold(g, i, hold)
	_, downgrades := g.Lease().(subjects.Downgrader)
	switch {
	case o.NoRenewal && w.coin("leave") && w.ended(g):
		w.abandon(g)
	case downgrades && !o.Shared && w.chance("downgrade", w.workload.Downgrade):
		w.downgrade(g, i, o)
	default:
		w.release(g)
	}
}

// acquireStep returns the step that acquires lock i. If that waits, it may get a wait limit.
func (w *worker) acquireStep(i int, o subjects.Options) call.Step {
	if !o.Try && o.WaitLimit == 0 && w.chance("wait-limit", w.workload.WaitLimit) {
		o.WaitLimit = w.duration("wait-limit/after", 2*w.ttl)
	}
	return call.Step{Op: history.OpAcquire, Lock: w.locks[i], Options: o}
}

// acquire acquires lock i, or returns nil. The caller may give up.
func (w *worker) acquire(i int, o subjects.Options) *call.Grant {
	s := w.acquireStep(i, o)
	switch {
	case s.WaitLimit > 0 && w.kind.Profile == scenario.Impatient && w.coin("cancel"):
		s.WaitLimit, s.GiveUpAfter = 0, s.WaitLimit // as if the context had a deadline instead
	case s.WaitLimit == 0 && !s.Try && w.chance("give-up", w.workload.GiveUp):
		s.GiveUpAfter = w.duration("patience", 2*w.ttl) // renaming a stream would change the run of every seed
		// A timer rarely fires during a write, which is when a lock has something to withdraw.
		s.GiveUpAtWrite = w.promises.Withdraws > 0 && w.coin("give-up/at-write")
	}
	return w.do(s)
}

func (w *worker) release(g *call.Grant) {
	_ = g.Refresh(w.ctx) // a process that is paused releases nothing
	w.do(call.Step{Op: history.OpRelease, Grant: g})
}

func (w *worker) close() {
	s := call.Step{Op: history.OpClose}
	if w.client.Role().ExitAfterClose {
		s.Downtime = w.duration("exit/for", w.ttl)
	}
	w.do(s)
}

// downgrade turns a writer into a reader, which holds the lock and releases it.
func (w *worker) downgrade(g *call.Grant, i int, o subjects.Options) {
	reader, err := w.thread.Do(w.ctx, call.Step{Op: history.OpDowngrade, Grant: g, Options: o})
	if reader != nil {
		w.hold(reader, i, w.duration("hold", w.workload.HoldMax.D()))
		w.release(reader)
	} else if errors.Is(err, call.ErrReleasedByClose) {
		w.release(g)
	}
}

// abandon lets others take over a lease that has ended for its holder. A library may keep a local
// mutex or a thread until the lease is released, so an external lock is released one ttl later.
func (w *worker) abandon(g *call.Grant) {
	if !w.external {
		w.do(call.Step{Op: history.OpExpire, Grant: g})
	} else if w.rt.Sleep(w.ctx, w.ttl) == nil {
		w.release(g)
	}
}

// ended reports whether the lease has ended for its holder. A program is queried before its lease
// counts as expired, because its clock may have stopped since its last response.
func (w *worker) ended(g *call.Grant) bool {
	l := g.Lease()
	expired := func() bool {
		until, bounded := l.ValidUntil()
		return bounded && w.rt.Now() >= until
	}
	if _, remote := l.(subjects.Remote); remote && l.Lost().Err() == nil && expired() {
		_ = g.Refresh(context.Background())
	}
	return l.Lost().Err() != nil || expired()
}

// hold keeps lock i for a while and uses the resource, as long as the holder considers its lease valid.
func (w *worker) hold(g *call.Grant, i int, d time.Duration) {
	every, now := w.workload.EffectEvery.D(), w.rt.Now
	if _, remote := g.Lease().(subjects.Remote); remote {
		now = w.client.Env().Monotonic // work continues after a suspend, which shows what the program then says
	}
	until := now() + d
	w.do(call.Step{Op: history.OpLoad, Grant: g})
	for now() < until && !w.ended(g) {
		w.useResource(g)
		if w.chance("renew", w.workload.Renew) {
			w.do(call.Step{Op: history.OpExtend, Grant: g})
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

// useResource reads the resource, waits for a moment, and writes. A shared holder only reads.
func (w *worker) useResource(g *call.Grant) {
	w.mayAsk(g)
	w.do(call.Step{Op: history.OpStore, Grant: g})
	if _, err := w.thread.Do(w.ctx, call.Step{Op: history.OpRead, Grant: g}); err != nil || g.Shared() {
		return
	}
	if w.rt.Sleep(g.Lease().Lost(), w.duration("park", w.workload.EffectEvery.D()/4)) != nil || w.ended(g) {
		return
	}
	w.mayAsk(g)
	w.do(call.Step{Op: history.OpWrite, Grant: g})
}

func (w *worker) mayAsk(g *call.Grant) {
	if _, ok := g.Lease().(subjects.ValidityChecker); ok && w.chance("ask", w.workload.Ask) {
		w.do(call.Step{Op: history.OpAsk, Grant: g})
	}
}

// holdAnother acquires and uses a second lock. To avoid deadlocks, that has a higher index than the
// one that is held, and the acquire has a wait limit.
func (w *worker) holdAnother(held int) {
	i := held + 1 + int(w.client.Choose("another/lock", uint64(len(w.locks)-held-1)))
	o := subjects.Options{Try: true}
	if !w.client.Role().TryOnly {
		o = subjects.Options{WaitLimit: w.duration("another/wait", w.ttl)}
	}
	if g := w.acquire(i, o); g != nil {
		w.hold(g, i, w.duration("another/hold", w.ttl/2))
		w.release(g)
	}
}

// holdAndCrash holds the lock and crashes at a random moment between renewals. Failover time is measured
// from that moment.
func (w *worker) holdAndCrash(g *call.Grant, i int) {
	w.hold(g, i, time.Duration(w.client.Choose("die/after", uint64(w.ttl))))
	switch {
	case !w.ended(g):
		w.do(call.Step{Op: history.OpCrash, Downtime: time.Duration(w.client.Choose("die/for", 2*uint64(w.ttl)))})
	case w.promises.EndIsFinal:
		w.abandon(g)
	default: // it is still being renewed, and could resume with nobody to release it
		w.release(g)
	}
}
