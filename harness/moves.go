package harness

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// tryStream chooses which acquires do not wait.
const tryStream = "moves/try"

// config is nil if m is. A pause lasts until the lease is over, and at most until the next holder
// is in the middle of its turn.
func movesConfig(m *scenario.Moves, ttl time.Duration) *sim.Moves {
	if m == nil {
		return nil
	}
	return &sim.Moves{Faults: m.Faults, Crashes: m.Crashes, Drops: m.Drops, Pauses: m.Pauses, PauseMin: ttl, PauseMax: ttl * 4 / 3}
}

// turns makes the calls of the client. Then its process exits: at once if it holds the lock, which it
// never releases, and otherwise after the time of a renewal, in which the lock should do nothing more.
// After a crash it begins again with the acquire that it had not released.
func (t *task) turns(ctx context.Context) {
	c := t.c
	holds := false
	for c.run.calls[c.index] < c.run.scenario.Moves.Ops {
		g := t.acquire(ctx, 0, subjects.Options{Try: c.tries()})
		last := c.run.calls[c.index]+1 == c.run.scenario.Moves.Ops
		if g != nil {
			t.use(g, last)
		}
		if g != nil && !last {
			t.release(ctx, g)
		}
		holds = g != nil && last
		c.run.calls[c.index] += 2
	}
	if !holds {
		_ = c.rt.Sleep(ctx, c.run.scenario.RenewEvery.D())
	}
	c.m.die(forever)
	_ = c.rt.Sleep(context.Background(), forever)
}

// tries chooses whether the next acquire does not wait.
func (c *client) tries() bool {
	if c.run.tries >= c.run.scenario.Moves.Tries || c.m.choose(tryStream, 2) == 0 {
		return false
	}
	c.run.tries++
	return true
}

// use reads the resource, holds the lock over a renewal, and writes the resource. The last time it
// only reads.
func (t *task) use(g *grant, last bool) {
	c := t.c
	g.load()
	var b base
	err := c.access(g, func() {
		g.follow()
		b = c.run.resource.read(0, g.event)
	})
	if last {
		return
	}
	g.store()
	if err == nil && c.rt.Sleep(g.lease.Lost(), c.run.scenario.Workload.HoldMax.D()) == nil && !g.believedOut() {
		_ = c.access(g, func() {
			g.follow()
			c.run.resource.write(0, g.event, b)
		})
	}
}

// schedule is the sim.Chooser of an exploration. It explores which move is made, what comes first after
// a pause, and which acquires do not wait. Everything else is the same in all runs.
type schedule struct {
	path   scenario.Schedule
	taken  int // explored choices so far
	fixed  *sim.Random
	beyond func(stream string, n uint64) // called for each choice after path, if set
	err    error
}

func newSchedule(path scenario.Schedule) *schedule {
	return &schedule{path: path, fixed: sim.NewRandom(1)}
}

// Choose implements sim.Chooser.
func (s *schedule) Choose(stream string, n uint64) uint64 {
	switch stream {
	case sim.MoveStream, sim.TimeoutStream, tryStream:
	default:
		return s.fixed.Choose(stream, n)
	}
	i := s.taken
	s.taken++
	switch {
	case i < len(s.path) && uint64(s.path[i]) < n:
		return uint64(s.path[i])
	case i < len(s.path):
		if s.err == nil {
			s.err = fmt.Errorf("%w: choice %d of the schedule is %d, and there are only %d", sim.ErrDiverged, i, s.path[i], n)
		}
	case s.beyond != nil:
		s.beyond(stream, n)
	}
	return 0
}

// Err returns the first choice that did not exist.
func (s *schedule) Err() error { return s.err }
