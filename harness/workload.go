package harness

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/history"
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
	// follow calls g.follow whenever the belief in the grant may have changed by itself.
	follow(g *grant)
	// passed returns the true time, rounded down, at which the runtime's clock reached local. ok is
	// false if it had not by the true time now.
	passed(local, now time.Duration) (at time.Duration, ok bool)
	// trueAt returns the true time of a past reading of the runtime's clock that a program reports.
	trueAt(local time.Duration) time.Duration
	// surely returns the latest time until which a state certainly lasted that was seen at last and
	// had changed at now.
	surely(last, now time.Duration) time.Duration
	// sent returns how many bytes the client has sent to its proxy. ok is false unless the subject is to
	// connect to one by itself.
	sent() (n uint64, ok bool)
	// die crashes the process and restarts it after d. The caller must then block.
	die(d time.Duration)
	// launch starts the client's program, for a subject that is one. It ends with the process.
	launch(env subjects.Env) (subjects.Locker, error)
}

// loop takes turns until ctx or the runtime ends.
func (t *task) loop(ctx context.Context) {
	c := t.c
	w := c.run.scenario.Workload
	for ctx.Err() == nil {
		if c.rt.Sleep(ctx, c.upTo("think", w.ThinkMax.D())) != nil {
			return
		}
		t.turn(ctx)
	}
}

// upTo draws a duration up to most. Short ones are more likely.
func (c *client) upTo(stream string, most time.Duration) time.Duration {
	scale := []uint64{1, 2, 8, 8}[c.m.choose(stream+"/scale", 4)]
	return time.Duration(1 + c.m.choose(stream, uint64(most)/9*scale+1))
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
	o.Shared = c.run.scenario.Readers && c.m.choose("shared", 2) == 0
	if !o.Try && !o.NoRenewal && !o.Shared && c.chance("do", w.Do) && t.do(ctx, i) {
		return
	}
	g := t.acquire(ctx, i, o)
	if g == nil {
		return
	}
	hold := c.upTo("hold", w.HoldMax.D())
	if c.run.opening.succeeds(g) {
		hold = c.run.scenario.TTL.D()
	} else if !o.NoRenewal && c.chance("die", w.Die) {
		t.holdAndDie(ctx, g)
		return
	}
	if o.NoRenewal {
		hold = 3 * c.run.scenario.TTL.D() / 2
	}
	t.hold(ctx, g, hold)
	if o.NoRenewal && c.m.choose("leave", 2) == 0 && g.believedOut() {
		t.abandon(ctx, g)
		return
	}
	if !t.downgrade(ctx, g, o) {
		t.release(ctx, g)
	}
}

// abandon lets others take over a lease that is over for its holder. A library may keep a local mutex or a
// thread for the lease until it is released, so there it is released a lease later.
func (t *task) abandon(ctx context.Context, g *grant) {
	c := t.c
	switch {
	case !c.run.external():
		g.leave()
	case c.rt.Sleep(ctx, c.run.scenario.TTL.D()) == nil:
		t.release(ctx, g)
	}
}

// believedOut reports whether the lease is over for its holder. A program is asked before its lease
// is taken to have expired: its clock may have stood still since it last answered.
func (g *grant) believedOut() bool {
	if r, ok := g.lease.(subjects.Remote); ok && r.Lost().Err() == nil && g.lapsed() {
		_ = r.Check(context.Background()) // without an answer, the last one counts
		g.follow()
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
	g.load()
	for now() < until && !g.believedOut() {
		g.ask()
		g.store()
		c.effect(g)
		if c.chance("renew", w.Renew) {
			g.renew(ctx)
		}
		if g.lock+1 < len(c.run.locks) && c.chance("another", w.Another) {
			t.another(ctx, g)
		}
		pause := min(every/2+c.upTo("effect", every), max(0, until-now()))
		if c.rt.Sleep(g.lease.Lost(), pause) != nil {
			return
		}
	}
}

// another acquires and uses a second lock while g is held. It has a greater index, to avoid
// deadlocks, and the acquire has a wait limit.
func (t *task) another(ctx context.Context, g *grant) {
	c := t.c
	i := g.lock + 1 + int(c.m.choose("another/lock", uint64(len(c.run.locks)-g.lock-1)))
	h := t.acquire(ctx, i, subjects.Options{WaitLimit: c.upTo("another/wait", c.run.scenario.TTL.D())})
	if h == nil {
		return
	}
	t.hold(ctx, h, c.upTo("another/hold", c.run.scenario.TTL.D()/2))
	t.release(ctx, h)
}

// forever is longer than any run.
const forever = 1 << 61

// holdAndDie keeps the lock and crashes at a random moment between renewals, from which the failover
// time is measured.
func (t *task) holdAndDie(ctx context.Context, g *grant) {
	c := t.c
	ttl := uint64(c.run.scenario.TTL)
	t.hold(ctx, g, time.Duration(c.m.choose("die/after", ttl)))
	if g.believedOut() {
		t.abandon(ctx, g)
		return
	}
	c.m.die(time.Duration(c.m.choose("die/for", 2*ttl)))
	_ = c.rt.Sleep(context.Background(), forever)
}

// access makes a round trip to the resource by the holder of g, where f runs. A holder in another
// process has decided to make it when it is asked; if it is stopped before, it does so later,
// whatever has become of the lease.
func (c *client) access(g *grant, f func()) error {
	r, ok := g.lease.(subjects.Remote)
	if !ok {
		return c.m.access(g.lease.Lost(), f)
	}
	if err := r.Check(context.Background()); err != nil {
		return err
	}
	return c.m.access(context.Background(), f)
}

// effect reads the resource, waits for a moment, and writes. A shared holder only reads.
func (c *client) effect(g *grant) {
	var b base
	err := c.access(g, func() {
		g.follow()
		b = c.run.resource.read(g.lock, g.event)
	})
	if err != nil || g.event.Mode == history.Shared {
		return
	}
	if c.rt.Sleep(g.lease.Lost(), c.upTo("park", c.run.scenario.Workload.EffectEvery.D()/4)) != nil || g.believedOut() {
		return
	}
	g.ask()
	_ = c.access(g, func() {
		g.follow()
		c.run.resource.write(g.lock, g.event, b)
	})
}
