package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Exploration runs a lock with all schedules of a size: every order in which the requests of its
// clients can be served, and every way in which a few faults can hit them.
//
// Each run begins with the choices of a schedule and goes on with the first possibility of each
// further choice. The other possibilities are schedules that are run later. A run ends early where
// it reaches a state that another run has reached: from there on the two would be the same, and so
// would be the verdicts, as the state contains what the clients have recorded.
type Exploration struct {
	Subject subjects.Subject
	Clients int
	// Moves is the size. It has no Schedule.
	Moves scenario.Moves
	// Hold is how long a client holds the lock. Default DefaultHold.
	Hold time.Duration
	// MaxSchedules is the maximum number of schedules. 0: no limit.
	MaxSchedules int
	// Workers is the number of runs at a time. Default 1.
	Workers int
	// Progress, if set, is called now and then with the number of schedules that were run, and of
	// those known to be left. Runs find further ones.
	Progress func(done, left int)

	// everything: runs do not end in known states, for the test that this changes nothing.
	everything bool
}

// DefaultHold is the default of Exploration.Hold: until half of the way from the first renewal to the
// second.
const DefaultHold = 2500 * time.Millisecond

// ExplorationResult is the result of an exploration.
type ExplorationResult struct {
	// Schedules is the number of schedules that were run, and Merged how many of them ended in a
	// state that was known.
	Schedules, Pruned int
	// States is the number of different states in which a move was chosen.
	States int
	// Pending is the number of schedules that are known and were not run. If it is 0 and there is no
	// Failure, all schedules of this size were run.
	Pending int
	// Faults is the largest number of faults with which all schedules were run, or -1.
	Faults int
	// Failure is the first run that was found to violate a property, explained, or nil. None with
	// fewer faults does so, if there was one worker.
	Failure *Result
	// Undecided is the number of runs for which a checker gave up, or in which a client could not
	// make all its calls.
	Undecided int
	// Contended is the number of runs that passed and in which mutual exclusion had the chance to
	// fail. If it is 0, the absence of a Failure proves nothing.
	Contended int
}

// Run explores until all schedules were run, one of them is a violation, or ctx ends.
func (x Exploration) Run(ctx context.Context) (*ExplorationResult, error) {
	base := explored(x.Subject.Name, x.Clients, cmp.Or(x.Hold, DefaultHold), x.Moves)
	if err := base.ValidateFor(x.Subject); err != nil {
		return nil, err
	}
	if x.Subject.Program != nil || x.Subject.RealServer {
		return nil, fmt.Errorf("%s is a program or needs a real server; only locks of the simulator can be explored", x.Subject.Name)
	}
	f := &frontier{most: x.MaxSchedules, progress: x.Progress, everything: x.everything, seen: map[uint64]struct{}{}}
	f.wake.L = &f.mu
	f.add([]branch{{}})
	stop := context.AfterFunc(ctx, f.stop)
	defer stop()
	var workers sync.WaitGroup
	for range max(1, x.Workers) {
		workers.Go(func() { // ends when nothing is left, something was found, or with ctx; awaited below
			b := scratch{}
			for ctx.Err() == nil {
				next, ok := f.take()
				if !ok {
					return
				}
				end, err := b.explore(x.Subject, base, next, f)
				f.done(end, err)
			}
		})
	}
	workers.Wait()
	result := f.result()
	if f.err != nil || f.found == nil {
		return result, f.err
	}
	base.Moves = &x.Moves
	base.Moves.Schedule = f.found
	var err error
	result.Failure, err = Run(context.WithoutCancel(ctx), x.Subject, base)
	if err == nil && result.Failure.Verdict.Verdict != linearizability.Violation {
		err = errors.New("explore: a violation did not occur again with the same schedule; please report this as a bug of the simulator")
	}
	return result, err
}

// ending is how a run of an exploration ended.
type ending struct {
	path     scenario.Schedule
	branches []branch // the schedules that it has found
	merged   bool
	// unfinished: the run ended before its clients had made all their calls.
	unfinished bool
	contended  bool // mutual exclusion had the chance to fail
	verdict    linearizability.Status
}

// explore runs one schedule, and judges it unless it reaches a known state.
func (b *scratch) explore(subject subjects.Subject, s scenario.Scenario, from branch, f *frontier) (end ending, err error) {
	end.path = from.schedule()
	chooser := newSchedule(end.path)
	w, _, err := b.world(context.Background(), subject, s, chooser)
	if err != nil {
		return end, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	r.rec.history = b.history[:0]
	past := past{run: r}
	chooser.beyond = func(stream string, n uint64) {
		if end.merged {
			return
		}
		at := chooser.taken - 1
		var moves []sim.Move
		if stream == sim.MoveStream {
			if !f.isNew(mixed(w.State(), past.hash())) {
				end.merged = true
				w.Stop()
				return
			}
			moves = w.Moves()
		}
		for v := uint64(1); v < n; v++ {
			next := branch{parent: end.path, at: at, value: uint8(v), faults: from.faults}
			if len(moves) > 0 && moves[v].Kind.Fault() {
				next.faults++
			}
			end.branches = append(end.branches, next)
		}
	}
	if err = r.populate(w); err == nil && !end.merged {
		err = w.Run(s.Length())
	}
	if err != nil || end.merged {
		return end, errors.Join(err, r.failure())
	}
	r.rec.close()
	b.history = r.rec.history
	end.unfinished = slices.Min(r.calls) < s.Moves.Ops
	verdict := b.checker.Check(context.Background(), r.params(w.Now()), r.rec.history)
	end.verdict = safety(verdict)
	exclusion, _ := verdict.Property(linearizability.MutualExclusion)
	end.contended = exclusion.Checked > 0
	return end, r.failure()
}

// safety returns the worst result of the properties of safety.
func safety(v linearizability.Verdict) linearizability.Status {
	worst := linearizability.NotApplicable
	for _, p := range v.Properties {
		if p.Class == linearizability.Safety && !p.Informational {
			worst = linearizability.Worst(worst, p.Verdict)
		}
	}
	return worst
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

// explored is the scenario of an exploration. Most times are multiples of a twelfth of a lease, so
// that timers of different clients go off in the same instant and their requests compete.
func explored(subject string, clients int, hold time.Duration, m scenario.Moves) scenario.Scenario {
	const ttl = 6 * time.Second
	// Each acquire may wait until a lease expires, and each fault may cost another turn.
	turns := clients*(m.Ops+1)/2 + m.Faults + 2
	return scenario.Scenario{
		Schema: scenario.Schema, Subject: subject, Backend: scenario.BackendSim, Seed: 1, Clients: clients, Locks: 1,
		TTL: scenario.Duration(ttl), RenewEvery: scenario.Duration(ttl / 3), PollEvery: scenario.Duration(ttl / 3), RequestTimeout: scenario.Duration(ttl / 6),
		MaxClockDriftPPM: 10_000, Duration: scenario.Duration(time.Duration(turns) * (2*ttl + hold)), LivenessTTLs: scenario.DefaultLivenessTTLs,
		Workload: scenario.Workload{HoldMax: scenario.Duration(hold), ThinkMax: scenario.Duration(ttl), EffectEvery: scenario.Duration(ttl)},
		World:    &scenario.Variant{Watch: true, RevisionsPerKey: true}, Data: true, Kinds: []fault.Kind{}, Moves: &m,
	}
}
