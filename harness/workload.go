package harness

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// machine is what a world provides to one incarnation of a client's process.
type machine interface {
	// env returns the subject's environment without Observe.
	env() subjects.Env
	// choose draws a number in [0, n) from a named stream.
	choose(stream string, n uint64) uint64
	// access makes a round trip to the protected resource, where f runs.
	access(ctx context.Context, f func()) error
	// watch calls g.poll whenever the lease may have expired or been lost.
	watch(g *grant)
	// reachedAt returns the true time, rounded down, at which the runtime's clock reached local. ok is
	// false if it had not by the true time now.
	reachedAt(local, now time.Duration) (at time.Duration, ok bool)
	// trueAt returns the true time of a past reading of the runtime's clock that a program reports.
	trueAt(local time.Duration) time.Duration
	// certainUntil returns the latest time at which a state certainly still held, if it was seen at
	// last and had changed by now.
	certainUntil(last, now time.Duration) time.Duration
	// bytesSent returns the number of bytes that the client has sent to its proxy. ok is false unless
	// the subject makes its own connections.
	bytesSent() (n uint64, ok bool)
	// die crashes the process and restarts it after d. The caller must then block.
	die(d time.Duration)
	// launch starts the client's program, if the subject is one. The program ends with the
	// incarnation.
	launch(env subjects.Env) (subjects.Locker, error)
}

// loop takes turns until ctx or the runtime ends.
func (t *task) loop(ctx context.Context) {
	c := t.c
	for ctx.Err() == nil {
		think, turn := c.run.scenario.Workload.ThinkMax.D(), t.turn
		switch c.habit() {
		case scenario.Occasional:
			think *= time.Duration(4 * c.run.scenario.Clients)
		case scenario.Solitary:
			turn = t.solitaryTurn
		case scenario.Impatient, scenario.ShortLived, scenario.CrashLooping, scenario.Busy:
			if c.run.rec.now() >= c.run.scenario.HasteAt() {
				think, turn = c.pace()/2, t.hastyTurn
			}
		}
		if c.rt.Sleep(ctx, c.randomDuration("think", think)) != nil {
			return
		}
		turn(ctx)
		if c.role().OneTurn {
			t.close(ctx)
		}
	}
}

func (c *client) habit() scenario.Habit { return c.run.scenario.World.Client(c.index).Habit }

// isReader reports whether all the client's acquires are shared.
func (c *client) isReader() bool { return c.run.scenario.World.Client(c.index).Reader }

// solitaryTurn holds the client's own lock for several leases.
func (t *task) solitaryTurn(ctx context.Context) {
	c := t.c
	if g := t.acquire(ctx, c.index%len(c.run.locks), subjects.Options{Try: c.role().TryOnly}); g != nil {
		ttl := c.run.scenario.TTL.D()
		_ = c.rt.Sleep(g.lease.Lost(), 2*ttl+c.randomDuration("hold", 4*ttl))
		t.release(ctx, g)
	}
}

// pace returns the longest step of a hasty turn, such that the record changes during most round trips
// of the farthest client.
func (c *client) pace() time.Duration {
	const shortest = 50 // of a ttl; shorter steps would take too long to simulate
	s := &c.run.scenario
	return max(s.World.MaxDistance()*3/2, s.TTL.D()/shortest)
}

// hastyTurn is the turn of a client with a hasty habit.
func (t *task) hastyTurn(ctx context.Context) {
	c := t.c
	i := int(c.m.choose("lock", uint64(len(c.run.locks))))
	step := c.randomDuration("hasty", c.pace())
	o := subjects.Options{Try: c.role().TryOnly, Shared: c.isReader()}
	switch {
	case c.habit() == scenario.CrashLooping:
		c.rt.Go(func() {
			_ = c.rt.Sleep(ctx, step)
			c.m.die(0)
		})
	case c.habit() != scenario.Busy && !o.Try:
		o.WaitLimit = step
	}
	if g := t.acquire(ctx, i, o); g != nil {
		_ = c.rt.Sleep(g.lease.Lost(), step/4)
		t.release(ctx, g)
	}
	if c.habit() == scenario.ShortLived {
		t.close(ctx)
	}
}

// randomDuration draws a duration of up to limit, biased toward short ones.
func (c *client) randomDuration(stream string, limit time.Duration) time.Duration {
	scale := []uint64{1, 2, 8, 8}[c.m.choose(stream+"/scale", 4)]
	return time.Duration(1 + c.m.choose(stream, uint64(limit)/9*scale+1))
}

func (c *client) chance(stream string, permille uint64) bool {
	return permille > 0 && c.m.choose(stream, 1000) < permille
}

// turn acquires a lock, uses it and releases it, or closes the client.
func (t *task) turn(ctx context.Context) {
	c := t.c
	w := c.run.scenario.Workload
	if c.chance("close", w.Close) {
		t.close(ctx)
		return
	}
	i := int(c.m.choose("lock", uint64(len(c.run.locks))))
	if c.chance("inspect", w.Inspect) {
		t.inspect(ctx, i)
	}
	o := subjects.Options{Try: c.chance("try", w.Try), NoRenewal: c.run.promises.RenewalOff && c.chance("abandon", w.Abandon)}
	o.Try = o.Try || c.role().TryOnly
	o.Shared = c.isReader() || c.run.scenario.Readers && c.m.choose("shared", 2) == 0
	if c.habit() == scenario.Hurried && !o.Try {
		o.WaitLimit = c.randomDuration("hurry", c.run.scenario.TTL.D()/2)
	}
	if o == (subjects.Options{}) && c.chance("do", w.Do) && t.do(ctx, i) {
		return
	}
	g := t.acquire(ctx, i, o)
	if g == nil {
		return
	}
	hold := c.randomDuration("hold", w.HoldMax.D())
	if c.habit() == scenario.Lingering && c.m.choose("linger", 2) == 0 {
		hold += w.HoldMax.D()
	}
	if c.run.opening.isSuccessor(g) {
		hold = c.run.scenario.TTL.D()
	} else if !o.NoRenewal && c.chance("die", w.Die) {
		t.holdAndDie(ctx, g)
		return
	}
	if o.NoRenewal {
		hold = 3 * c.run.scenario.TTL.D() / 2
	}
	t.hold(ctx, g, hold)
	if o.NoRenewal && c.m.choose("leave", 2) == 0 && g.leaseEnded() {
		t.abandon(ctx, g)
		return
	}
	if !t.downgrade(ctx, g, o) {
		t.release(ctx, g)
	}
}

// abandon lets others take over a lease that has ended for its holder. A library may keep a local
// mutex or a thread until the lease is released, so an external lock is released one ttl later.
func (t *task) abandon(ctx context.Context, g *grant) {
	c := t.c
	switch {
	case !c.run.external():
		g.abandon()
	case c.rt.Sleep(ctx, c.run.scenario.TTL.D()) == nil:
		t.release(ctx, g)
	}
}

// leaseEnded reports whether the lease has ended for its holder. A program is queried before its lease
// counts as expired, because its clock may have stopped since its last response.
func (g *grant) leaseEnded() bool {
	if r, ok := g.lease.(subjects.Remote); ok && r.Lost().Err() == nil && g.lapsed() {
		_ = g.check(context.Background(), r) // without a response, the previous one counts
		g.poll()
	}
	return g.lapsed()
}

// lapsed reports whether the lease was lost or has expired, as far as the harness knows.
func (g *grant) lapsed() bool {
	if g.lease.Lost().Err() != nil {
		return true
	}
	until, bounded := g.lease.ValidUntil()
	return bounded && g.c.rt.Now() >= until
}

// hold keeps the lock for a while and uses the resource, as long as the holder considers its lease
// valid.
func (t *task) hold(ctx context.Context, g *grant, d time.Duration) {
	c := t.c
	w := c.run.scenario.Workload
	every := w.EffectEvery.D()
	now := c.rt.Now
	if _, remote := g.lease.(subjects.Remote); remote {
		now = c.env.Monotonic // work continues after a suspend, which shows what the program then believes
	}
	until := now() + d
	g.loadData()
	for now() < until && !g.leaseEnded() {
		g.queryValidity()
		g.storeData()
		c.effect(g)
		if c.chance("renew", w.Renew) {
			_ = g.renew(ctx) // the observer records the result
		}
		if g.lock+1 < len(c.run.locks) && c.chance("another", w.Another) {
			t.acquireSecond(ctx, g)
		}
		pause := min(every/2+c.randomDuration("effect", every), max(0, until-now()))
		if c.rt.Sleep(g.lease.Lost(), pause) != nil {
			return
		}
	}
}

// acquireSecond acquires and uses a second lock while g is held. To avoid deadlocks, that lock has a
// higher index, and the acquire has a wait limit.
func (t *task) acquireSecond(ctx context.Context, g *grant) {
	c := t.c
	i := g.lock + 1 + int(c.m.choose("another/lock", uint64(len(c.run.locks)-g.lock-1)))
	o := subjects.Options{Try: true}
	if !c.role().TryOnly {
		o = subjects.Options{WaitLimit: c.randomDuration("another/wait", c.run.scenario.TTL.D())}
	}
	h := t.acquire(ctx, i, o)
	if h == nil {
		return
	}
	t.hold(ctx, h, c.randomDuration("another/hold", c.run.scenario.TTL.D()/2))
	t.release(ctx, h)
}

// forever is longer than any run.
const forever = 1 << 61

// holdAndDie holds the lock and crashes at a random moment between renewals. Failover time is measured
// from that moment.
func (t *task) holdAndDie(ctx context.Context, g *grant) {
	c := t.c
	ttl := uint64(c.run.scenario.TTL)
	t.hold(ctx, g, time.Duration(c.m.choose("die/after", ttl)))
	switch ended := g.leaseEnded(); {
	case ended && g.endIsFinal:
		t.abandon(ctx, g)
		return
	case ended: // it is still being renewed, and could resume with nobody to release it
		t.release(ctx, g)
		return
	}
	c.m.die(time.Duration(c.m.choose("die/for", 2*ttl)))
	_ = c.rt.Sleep(context.Background(), forever)
}

// access makes a round trip to the resource for the holder of g, and runs f there. A holder in another
// process commits to the access when it is queried. If it is paused first, it makes the access
// afterwards, whatever has happened to the lease.
func (c *client) access(g *grant, f func()) error {
	r, ok := g.lease.(subjects.Remote)
	if !ok {
		return c.m.access(g.lease.Lost(), f)
	}
	if err := g.check(context.Background(), r); err != nil {
		return err
	}
	return c.m.access(context.Background(), f)
}

// effect reads the resource, waits for a moment, and writes. A shared holder only reads.
func (c *client) effect(g *grant) {
	var b readValues
	err := c.access(g, func() {
		g.poll()
		b = c.run.resource.read(g.lock, g.event)
	})
	if err != nil || g.event.Mode == history.Shared {
		return
	}
	if c.rt.Sleep(g.lease.Lost(), c.randomDuration("park", c.run.scenario.Workload.EffectEvery.D()/4)) != nil || g.leaseEnded() {
		return
	}
	g.queryValidity()
	_ = c.access(g, func() {
		g.poll()
		c.run.resource.write(g.lock, g.event, b)
	})
}

// byDowngrade is the detail of a release that was a successful downgrade.
const byDowngrade = "by downgrade"

// downgrade may downgrade a writer to a reader, hold the lock and release it. It reports whether it
// did.
func (t *task) downgrade(ctx context.Context, g *grant, o subjects.Options) bool {
	c := t.c
	w := c.run.scenario.Workload
	_, ok := g.lease.(subjects.Downgrader)
	if !ok || o.Shared || !c.chance("downgrade", w.Downgrade) || c.currentLocker() == nil {
		return false
	}
	reader, err := t.convertToShared(ctx, g, o.NoRenewal)
	if reader != nil {
		t.hold(ctx, reader, c.randomDuration("hold", w.HoldMax.D()))
		t.release(ctx, reader)
	}
	return !errors.Is(err, errReleasedByClose)
}

var errReleasedByClose = errors.New("closing the client has released the lease")

// convertToShared downgrades g, whose lease must be a Downgrader. The history shows that as a release
// and a concurrent shared acquire that does not wait.
func (t *task) convertToShared(ctx context.Context, g *grant, noRenewal bool) (*grant, error) {
	if r, ok := g.lease.(subjects.Remote); ok {
		_ = g.check(ctx, r) // a process that is stopped downgrades nothing
	}
	if !g.end(history.OpRelease, history.Invoke) {
		return nil, errReleasedByClose
	}
	t.nextProcess()
	o := subjects.Options{Try: true, Shared: true, NoRenewal: noRenewal}
	a := t.beginNamedAcquire(ctx, g.event.Lock, &o, false)
	if a == nil {
		g.recordRelease(history.Info, byClose, 0)
		return nil, lock.ErrClosed
	}
	a.lock, a.downgrades = g.lock, g.event.Token
	lease, err := g.lease.(subjects.Downgrader).Downgrade(a.ctx)
	if err == nil {
		g.recordRelease(history.OK, byDowngrade, 0)
	} else {
		g.recordRelease(history.Info, err.Error(), 0)
	}
	reader := a.returned(lease, err)
	a.cleanup()
	return reader, err
}
