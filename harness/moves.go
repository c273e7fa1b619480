package harness

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Moves is the size of an exploration, and one of its schedules.
type Moves struct {
	// Ops is the number of calls of each client: acquire, release, acquire and so on. The lock renews
	// its leases by itself.
	Ops int `json:"ops"`
	// Tries is the most acquires of a schedule that do not wait, of all clients together.
	Tries int `json:"tries,omitempty"`
	// Faults is the most faults of a schedule, of all clients together, and Crashes, Drops and Pauses
	// are the most of each kind. A drop loses a request or its answer.
	Faults  int `json:"faults"`
	Crashes int `json:"crashes"`
	Drops   int `json:"drops"`
	Pauses  int `json:"pauses"`
	// Schedule says what was chosen, as far as it was not the first possibility.
	Schedule Schedule `json:"schedule"`
}

// tryStream chooses which acquires do not wait.
const tryStream = "moves/try"

// mostMoves is the largest number of turns, and of faults of a kind.
const mostMoves = 100

// DefaultMoves returns the default size of an exploration.
func DefaultMoves() Moves { return Moves{Ops: 2, Tries: 1, Faults: 2, Crashes: 1, Drops: 1, Pauses: 1} }

func (s Scenario) checkMoves() error {
	m := s.Moves
	if m == nil {
		return nil
	}
	if s.Backend != BackendSim || len(s.Plan) > 0 || s.Locks != 1 || s.World != nil && (s.World.PreemptEvery > 0 || s.World.Retry > 0 || s.World.WatchLag > 0) {
		return errors.New("moves: an explored schedule has one lock, the simulated store, and no other faults, retries or interruptions")
	}
	for _, n := range []struct {
		name  string
		value int
	}{{"ops", m.Ops}, {"tries", m.Tries}, {"faults", m.Faults}, {"crashes", m.Crashes}, {"drops", m.Drops}, {"pauses", m.Pauses}} {
		if n.value < 0 || n.value > mostMoves {
			return fmt.Errorf("moves: %s %d must be between 0 and %d", n.name, n.value, mostMoves)
		}
	}
	return nil
}

// config is nil if m is. A pause lasts until the lease is over, and at most until the next holder
// is in the middle of its turn.
func (m *Moves) config(ttl time.Duration) *sim.Moves {
	if m == nil {
		return nil
	}
	return &sim.Moves{Faults: m.Faults, Crashes: m.Crashes, Drops: m.Drops, Pauses: m.Pauses, PauseMin: ttl, PauseMax: ttl * 4 / 3}
}

// onlySafety returns what p promises about safety. An exploration has too little time, and too
// many faults for it, to judge anything else.
func onlySafety(p history.Promises) history.Promises {
	return history.Promises{
		Holders: p.Holders, ShortestLease: p.ShortestLease, ShortestBelief: p.ShortestBelief, Release: p.Release, NoRetake: p.NoRetake,
		EndIsFinal: p.EndIsFinal, Tokens: p.Tokens, FencedOnly: p.FencedOnly,
	}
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

// Schedule is a list of choices. After them, the first possibility is always chosen, with which
// nothing goes wrong.
type Schedule []uint8

// MarshalText writes numbers and spaces.
func (s Schedule) MarshalText() ([]byte, error) {
	words := make([]string, len(s))
	for i, v := range s {
		words[i] = strconv.Itoa(int(v))
	}
	return []byte(strings.Join(words, " ")), nil
}

// UnmarshalText reads what MarshalText writes.
func (s *Schedule) UnmarshalText(text []byte) error {
	*s = nil
	for word := range strings.FieldsSeq(string(text)) {
		v, err := strconv.ParseUint(word, 10, 8)
		if err != nil {
			return fmt.Errorf("schedule: %q must be a number between 0 and 255", word)
		}
		*s = append(*s, uint8(v))
	}
	return nil
}

// schedule is the sim.Chooser of an exploration. It explores which move is made, what comes first after
// a pause, and which acquires do not wait. Everything else is the same in all runs.
type schedule struct {
	path   Schedule
	taken  int // explored choices so far
	fixed  *sim.Random
	beyond func(stream string, n uint64) // called for each choice after path, if set
	err    error
}

func newSchedule(path Schedule) *schedule { return &schedule{path: path, fixed: sim.NewRandom(1)} }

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

// explored is the scenario of an exploration. Most times are multiples of a twelfth of a lease, so
// that timers of different clients go off in the same instant and their requests compete.
func explored(subject string, clients int, hold time.Duration, m Moves) Scenario {
	const ttl = 6 * time.Second
	// Each acquire may wait until a lease expires, and each fault may cost another turn.
	turns := clients*(m.Ops+1)/2 + m.Faults + 2
	return Scenario{
		Schema: ScenarioSchema, Subject: subject, Backend: BackendSim, Seed: 1, Clients: clients, Locks: 1,
		TTL: Duration(ttl), RenewEvery: Duration(ttl / 3), PollEvery: Duration(ttl / 3), RequestTimeout: Duration(ttl / 6),
		MaxClockDriftPPM: 10_000, Duration: Duration(time.Duration(turns) * (2*ttl + hold)), LivenessTTLs: defaultLiveness,
		Workload: Workload{HoldMax: Duration(hold), ThinkMax: Duration(ttl), EffectEvery: Duration(ttl)},
		World:    &Variant{Watch: true, RevisionsPerKey: true}, Data: true, Kinds: []fault.Kind{}, Moves: &m,
	}
}
