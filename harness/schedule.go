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

// movesConfig converts m, which may be nil, for the simulator. A pause lasts at least until the lease
// expires, and at most until the next holder is in the middle of its turn.
func movesConfig(m *scenario.Moves, ttl time.Duration) *sim.Moves {
	if m == nil {
		return nil
	}
	return &sim.Moves{Faults: m.Faults, Crashes: m.Crashes, Drops: m.Drops, Pauses: m.Pauses, PauseMin: ttl, PauseMax: ttl * 4 / 3}
}

// runSchedule makes the client's calls in an exploration, and then exits the process. If the client
// ends up holding the lock, it exits at once, without a release. Otherwise it first waits one renewal
// interval, in which the lock should do nothing. After a crash, it repeats the acquire that it had not
// released.
func (t *task) runSchedule(ctx context.Context) {
	c := t.c
	holds := false
	for c.run.calls[c.index] < c.run.scenario.Moves.Ops {
		g := t.acquire(ctx, 0, subjects.Options{Try: c.chooseTry()})
		last := c.run.calls[c.index]+1 == c.run.scenario.Moves.Ops
		if g != nil {
			t.useOnce(g, last)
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

// chooseTry chooses whether the next acquire does not wait.
func (c *client) chooseTry() bool {
	if c.run.tries >= c.run.scenario.Moves.Tries || c.m.choose(tryStream, 2) == 0 {
		return false
	}
	c.run.tries++
	return true
}

// useOnce reads the resource, holds the lock across a renewal, and writes the resource. If last is
// set, it only reads.
func (t *task) useOnce(g *grant, last bool) {
	c := t.c
	g.loadData()
	var b readValues
	err := c.access(g, func() {
		g.poll()
		b = c.run.resource.read(0, g.event)
	})
	if last {
		return
	}
	g.storeData()
	if err == nil && c.rt.Sleep(g.lease.Lost(), c.run.scenario.Workload.HoldMax.D()) == nil && !g.leaseEnded() {
		_ = c.access(g, func() {
			g.poll()
			c.run.resource.write(0, g.event, b)
		})
	}
}

// scheduleChooser is the sim.Chooser of an exploration. The schedule determines each move, what runs
// first after a pause, and which acquires do not wait. All other choices are the same in every run.
type scheduleChooser struct {
	path        scenario.Schedule
	taken       int // explored choices so far
	fixed       *sim.Random
	onNewChoice func(stream string, n uint64) // called for each choice after path, if set
	err         error
}

func newScheduleChooser(path scenario.Schedule) *scheduleChooser {
	return &scheduleChooser{path: path, fixed: sim.NewRandom(1)}
}

// Choose implements sim.Chooser.
func (s *scheduleChooser) Choose(stream string, n uint64) uint64 {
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
	case s.onNewChoice != nil:
		s.onNewChoice(stream, n)
	}
	return 0
}

// Err returns an error for the first choice in the schedule that was out of range.
func (s *scheduleChooser) Err() error { return s.err }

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
func (rn *Runner) RunSchedule(subject subjects.Subject, s scenario.Scenario, path scenario.Schedule, visit func(state uint64) bool) (ScheduleResult, error) {
	var result ScheduleResult
	chooser := newScheduleChooser(path)
	w, _, err := rn.newWorld(context.Background(), subject, s, chooser)
	if err != nil {
		return result, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	r.rec.history = rn.history[:0]
	seen := historyHash{run: r}
	chooser.onNewChoice = func(stream string, n uint64) {
		if result.Pruned {
			return
		}
		var moves []sim.Move
		if stream == sim.MoveStream {
			if !visit(mix(w.State(), seen.sum())) {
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
	if err = r.startClients(w); err == nil && !result.Pruned {
		err = w.Run(s.Length())
	}
	if err != nil || result.Pruned {
		return result, errors.Join(err, r.failure())
	}
	r.rec.close()
	rn.history = r.rec.history
	result.Unfinished = slices.Min(r.calls) < s.Moves.Ops
	result.Verdict = rn.checker.Check(context.Background(), r.params(w.Now()), r.rec.history)
	return result, r.failure()
}

// historyHash hashes everything so far that the verdict depends on: the events in order, and the calls
// made. It omits process and grant numbers, which are only names.
type historyHash struct {
	run    *run
	events uint64
	read   int // number of events hashed
}

func (p *historyHash) sum() uint64 {
	h := p.run.rec.history
	for ; p.read < len(h); p.read++ {
		e := &h[p.read]
		kind := uint64(e.Op)<<8 | uint64(e.Phase)<<16 | uint64(e.Mode)<<24 | uint64(e.Client)<<32 | uint64(e.Holder)<<48
		for i, set := range [...]bool{e.Fenced, e.Held, e.Refused, e.Unsure, e.Limit, e.Try, e.Renews} {
			if set {
				kind |= 1 << i
			}
		}
		x := mix(mix(uint64(e.At), kind), e.Token)
		x = mix(mix(mix(x, uint64(e.Value)), uint64(e.Since)), uint64(e.Until))
		p.events = mix(p.events, x)
	}
	sum := mix(p.events, uint64(p.run.tries))
	for _, calls := range p.run.calls {
		sum = mix(sum, uint64(calls))
	}
	return sum
}

// mix adds x to the hash h.
func mix(h, x uint64) uint64 {
	h = (h ^ x) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	h *= 0xd6e8feb86659fd93
	return h ^ h>>29
}
