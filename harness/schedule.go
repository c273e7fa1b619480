package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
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

// ScheduleResult is the result of Runner.RunSchedule.
type ScheduleResult struct {
	// Branches are the alternatives to the default choices made after the end of the schedule.
	Branches []Branch
	// Pruned reports that the run stopped in a known state. It was then not checked.
	Pruned bool
	// Unfinished reports that the run ended before the clients had made all their calls.
	Unfinished bool
	Verdict    linearizability.Verdict
}

// Branch is a choice that a run could have made and did not.
type Branch struct {
	// At is the index of the choice in the schedule, and Value the alternative.
	At    int
	Value uint8
	// Fault reports whether the alternative injects a fault.
	Fault bool
}

// RunSchedule simulates one schedule of an exploration. s must be valid and have Moves. The run makes
// the choices in path, and then always the first one. Before each of those later moves it calls visit
// with a hash of its state, and stops if visit returns false.
func (b *Runner) RunSchedule(subject subjects.Subject, s scenario.Scenario, path scenario.Schedule, visit func(state uint64) bool) (ScheduleResult, error) {
	var result ScheduleResult
	chooser := newSchedule(path)
	w, _, err := b.world(context.Background(), subject, s, chooser)
	if err != nil {
		return result, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	r.rec.history = b.history[:0]
	past := past{run: r}
	chooser.beyond = func(stream string, n uint64) {
		if result.Pruned {
			return
		}
		var moves []sim.Move
		if stream == sim.MoveStream {
			if !visit(mixed(w.State(), past.hash())) {
				result.Pruned = true
				w.Stop()
				return
			}
			moves = w.Moves()
		}
		for v := uint64(1); v < n; v++ {
			result.Branches = append(result.Branches, Branch{At: chooser.taken - 1, Value: uint8(v), Fault: len(moves) > 0 && moves[v].Kind.Fault()})
		}
	}
	if err = r.populate(w); err == nil && !result.Pruned {
		err = w.Run(s.Length())
	}
	if err != nil || result.Pruned {
		return result, errors.Join(err, r.failure())
	}
	r.rec.close()
	b.history = r.rec.history
	result.Unfinished = slices.Min(r.calls) < s.Moves.Ops
	result.Verdict = b.checker.Check(context.Background(), r.params(w.Now()), r.rec.history)
	return result, r.failure()
}

// past is a hash of what the verdict will depend on of the run so far: its events in their order,
// and the calls made. Numbers of processes and grants are left out, as they only name things.
type past struct {
	run    *run
	events uint64
	read   int // events of the history
}

func (p *past) hash() uint64 {
	h := p.run.rec.history
	for ; p.read < len(h); p.read++ {
		e := &h[p.read]
		kind := uint64(e.Op)<<8 | uint64(e.Phase)<<16 | uint64(e.Mode)<<24 | uint64(e.Client)<<32 | uint64(e.Holder)<<48
		for i, set := range [...]bool{e.Fenced, e.Held, e.Refused, e.Unsure, e.Limit, e.Try, e.Renews} {
			if set {
				kind |= 1 << i
			}
		}
		x := mixed(mixed(uint64(e.At), kind), e.Token)
		x = mixed(mixed(mixed(x, uint64(e.Value)), uint64(e.Since)), uint64(e.Until))
		p.events = mixed(p.events, x)
	}
	sum := mixed(p.events, uint64(p.run.tries))
	for _, calls := range p.run.calls {
		sum = mixed(sum, uint64(calls))
	}
	return sum
}

// mixed adds x to the hash h.
func mixed(h, x uint64) uint64 {
	h = (h ^ x) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	h *= 0xd6e8feb86659fd93
	return h ^ h>>29
}
