package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// Exploration runs a lock with every schedule within given bounds: every order in which its clients'
// requests can be served, and every way in which a few faults can hit them.
//
// Each run follows a schedule, and then takes choice 0 at every further choice point. The alternatives
// become schedules for later runs. A run is pruned when it reaches a state that another run has
// reached. The state includes the history, so both runs would get the same verdict.
type Exploration struct {
	Subject subjects.Subject
	Clients int
	// Moves has the bounds. Its Schedule is not used.
	Moves scenario.Moves
	// Hold is how long a client holds the lock. The default is DefaultHold.
	Hold time.Duration
	// MaxSchedules, if not 0, limits the number of schedules.
	MaxSchedules int
	// Workers is the number of concurrent runs. The default is 1.
	Workers int
	// Progress, if set, is called periodically with the numbers of finished and pending schedules.
	// Runs add pending ones.
	Progress func(done, pending int)

	// noPruning disables pruning, to test that it hides no violation.
	noPruning bool
}

// DefaultHold is the default of Exploration.Hold. It ends between the first and the second renewal.
const DefaultHold = 2500 * time.Millisecond

// ExplorationResult is the result of an exploration.
type ExplorationResult struct {
	// Schedules is the number of schedules run. Pruned counts those that stopped in a known state.
	Schedules, Pruned int
	// States is the number of distinct states in which a move was chosen.
	States int
	// Pending is the number of schedules that were discovered but not run. If it is 0 and Failure is
	// nil, the exploration was exhaustive.
	Pending int
	// Faults is the largest number of faults for which all schedules were run, or -1.
	Faults int
	// Failure is the first violating run, with its explanation, or nil. With one worker, no violation
	// has fewer faults.
	Failure *harness.Result
	// Undecided is the number of runs for which a checker gave up, or in which a client could not
	// make all its calls.
	Undecided int
	// Contended is the number of runs that passed and in which mutual exclusion had the chance to
	// fail. If it is 0, the absence of a Failure proves nothing.
	Contended int
}

// Run explores until all schedules have run, one has a violation, or ctx ends.
func (x Exploration) Run(ctx context.Context) (*ExplorationResult, error) {
	base := explorationScenario(x.Subject.Name, x.Clients, cmp.Or(x.Hold, DefaultHold), x.Moves)
	if err := base.ValidateFor(x.Subject); err != nil {
		return nil, err
	}
	if x.Subject.Program != nil || x.Subject.RealServer {
		return nil, fmt.Errorf("%s is a program or needs a real server; only locks of the simulator can be explored", x.Subject.Name)
	}
	f := &frontier{maxSchedules: x.MaxSchedules, progress: x.Progress, noPruning: x.noPruning, seen: map[uint64]struct{}{}}
	f.wake.L = &f.mu
	f.add(branch{})
	stop := context.AfterFunc(ctx, f.stop)
	defer stop()
	var workers sync.WaitGroup
	for range max(1, x.Workers) {
		workers.Go(func() { // ends when nothing is left, something was found, or with ctx; awaited below
			b := harness.Runner{}
			for ctx.Err() == nil {
				next, ok := f.take()
				if !ok {
					return
				}
				path := next.schedule()
				r, err := b.RunSchedule(x.Subject, base, path, f.visit)
				f.done(path, next.faults, r, err)
			}
		})
	}
	workers.Wait()
	result := f.result()
	if f.err != nil || f.violation == nil {
		return result, f.err
	}
	base.Moves = &x.Moves
	base.Moves.Schedule = f.violation
	var err error
	result.Failure, err = harness.Run(context.WithoutCancel(ctx), x.Subject, base)
	if err == nil && result.Failure.Verdict.Verdict != linearizability.Violation {
		err = errors.New("explore: a violation did not occur again with the same schedule; please report this as a bug of the simulator")
	}
	return result, err
}

// safetyVerdict returns the worst verdict of the safety properties.
func safetyVerdict(v linearizability.Verdict) linearizability.Status {
	worst := linearizability.NotApplicable
	for _, p := range v.Properties {
		if p.Class == linearizability.Safety && !p.Informational {
			worst = linearizability.Worst(worst, p.Verdict)
		}
	}
	return worst
}

// explorationScenario returns the scenario of an exploration. Most times are multiples of a twelfth of
// the ttl, so that timers of different clients fire at the same instant and their requests race.
func explorationScenario(subject string, clients int, hold time.Duration, m scenario.Moves) scenario.Scenario {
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

// branch is a pending schedule: a prefix of another run's choices, and then a different value. A
// million may be pending, so they share the prefix.
type branch struct {
	parent scenario.Schedule // choices past its end are 0
	at     int
	value  uint8
	faults int
}

func (b branch) schedule() scenario.Schedule {
	if b.value == 0 {
		return nil // the root
	}
	s := make(scenario.Schedule, b.at+1)
	copy(s, b.parent)
	s[b.at] = b.value
	return s
}

// frontier is the state that the workers of an exploration share: the visited states, and the pending
// schedules by number of faults. Those with the fewest faults run first, so that the first violation
// is a simple one.
type frontier struct {
	maxSchedules int
	progress     func(done, pending int)
	noPruning    bool

	mu      sync.Mutex
	wake    sync.Cond
	levels  [][]branch
	pending int
	running int
	started int
	seen    map[uint64]struct{}
	stopped bool

	pruned, undecided int
	contended         int
	violation         scenario.Schedule
	err               error
}

// visit marks a state as visited, and reports whether the run should continue.
func (f *frontier) visit(state uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.seen[state]
	if !known {
		f.seen[state] = struct{}{}
	}
	return !known || f.noPruning
}

// add queues b. f.mu must be held once the workers have started.
func (f *frontier) add(b branch) {
	for len(f.levels) <= b.faults {
		f.levels = append(f.levels, nil)
	}
	f.levels[b.faults] = append(f.levels[b.faults], b)
	f.pending++
}

// take returns the next schedule. If none is pending, it waits for the runs in progress, which may add
// some.
func (f *frontier) take() (branch, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.pending == 0 && f.running > 0 && !f.stopped {
		f.wake.Wait()
	}
	if f.pending == 0 || f.stopped || f.maxSchedules > 0 && f.started >= f.maxSchedules {
		return branch{}, false
	}
	f.pending--
	f.running++
	f.started++
	for i, level := range f.levels {
		if last := len(level) - 1; last >= 0 {
			b := level[last]
			level[last] = branch{}
			f.levels[i] = level[:last]
			return b, true
		}
	}
	panic("unreachable: f.left counts the branches")
}

// done records the result of running path, which has the given number of faults.
func (f *frontier) done(path scenario.Schedule, faults int, r harness.ScheduleResult, err error) {
	verdict := safetyVerdict(r.Verdict)
	exclusion, _ := r.Verdict.Property(linearizability.MutualExclusion)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running--
	for _, b := range r.Branches {
		next := branch{parent: path, at: b.At, value: b.Value, faults: faults}
		if b.Fault {
			next.faults++
		}
		f.add(next)
	}
	if r.Pruned {
		f.pruned++
	}
	switch {
	case f.err != nil:
	case err != nil:
		f.err, f.stopped = err, true
	case verdict == linearizability.Violation && f.violation == nil:
		f.violation, f.stopped = append(scenario.Schedule{}, path...), true
	case !r.Pruned && (r.Unfinished || verdict == linearizability.Unknown):
		f.undecided++
	case exclusion.Checked > 0 && verdict == linearizability.OK:
		f.contended++
	}
	if f.progress != nil && f.started%256 == 0 {
		f.progress(f.started, f.pending)
	}
	f.wake.Broadcast()
}

// stop makes the workers exit after their current runs.
func (f *frontier) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	f.wake.Broadcast()
}

// result must be called after the workers have exited.
func (f *frontier) result() *ExplorationResult {
	r := &ExplorationResult{Schedules: f.started, Pruned: f.pruned, States: len(f.seen), Pending: f.pending, Faults: len(f.levels) - 1, Undecided: f.undecided, Contended: f.contended}
	for i, level := range f.levels {
		if len(level) > 0 {
			r.Faults = i - 1
			break
		}
	}
	return r
}
