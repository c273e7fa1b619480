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
	Failure *harness.Result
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
				r, err := b.RunSchedule(x.Subject, base, path, f.isNew)
				f.done(path, next.faults, r, err)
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
	result.Failure, err = harness.Run(context.WithoutCancel(ctx), x.Subject, base)
	if err == nil && result.Failure.Verdict.Verdict != linearizability.Violation {
		err = errors.New("explore: a violation did not occur again with the same schedule; please report this as a bug of the simulator")
	}
	return result, err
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

// branch is a schedule that has yet to be run: the choices of another run up to one, and then
// another value. A million of them may wait, so they share the choices.
type branch struct {
	parent scenario.Schedule // after its end, the choices were 0
	at     int
	value  uint8
	faults int
}

func (b branch) schedule() scenario.Schedule {
	if b.value == 0 {
		return nil // the first one
	}
	s := make(scenario.Schedule, b.at+1)
	copy(s, b.parent)
	s[b.at] = b.value
	return s
}

// frontier is what the workers of an exploration share: the known states, and the schedules that
// are left, by their number of faults. Those with the fewest are run first, so that the first
// violation is a simple one.
type frontier struct {
	most       int
	progress   func(done, left int)
	everything bool

	mu      sync.Mutex
	wake    sync.Cond
	levels  [][]branch
	left    int
	running int
	begun   int
	seen    map[uint64]struct{}
	stopped bool

	merged, undecided int
	contended         int
	found             scenario.Schedule
	err               error
}

func (f *frontier) isNew(state uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, known := f.seen[state]
	if !known {
		f.seen[state] = struct{}{}
	}
	return !known || f.everything
}

// add is called with f.mu held, or before the workers begin.
func (f *frontier) add(b branch) {
	for len(f.levels) <= b.faults {
		f.levels = append(f.levels, nil)
	}
	f.levels[b.faults] = append(f.levels[b.faults], b)
	f.left++
}

// take returns the next schedule. It waits while there is none but a run may find one.
func (f *frontier) take() (branch, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.left == 0 && f.running > 0 && !f.stopped {
		f.wake.Wait()
	}
	if f.left == 0 || f.stopped || f.most > 0 && f.begun >= f.most {
		return branch{}, false
	}
	f.left--
	f.running++
	f.begun++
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

// done notes how a run ended.
func (f *frontier) done(path scenario.Schedule, faults int, r harness.ScheduleResult, err error) {
	verdict := safety(r.Verdict)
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
		f.merged++
	}
	switch {
	case f.err != nil:
	case err != nil:
		f.err, f.stopped = err, true
	case verdict == linearizability.Violation && f.found == nil:
		f.found, f.stopped = append(scenario.Schedule{}, path...), true
	case !r.Pruned && (r.Unfinished || verdict == linearizability.Unknown):
		f.undecided++
	case exclusion.Checked > 0 && verdict == linearizability.OK:
		f.contended++
	}
	if f.progress != nil && f.begun%256 == 0 {
		f.progress(f.begun, f.left)
	}
	f.wake.Broadcast()
}

// stop lets the workers end after their current runs.
func (f *frontier) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	f.wake.Broadcast()
}

// result is called after the workers have ended.
func (f *frontier) result() *ExplorationResult {
	r := &ExplorationResult{Schedules: f.begun, Pruned: f.merged, States: len(f.seen), Pending: f.left, Faults: len(f.levels) - 1, Undecided: f.undecided, Contended: f.contended}
	for i, level := range f.levels {
		if len(level) > 0 {
			r.Faults = i - 1
			break
		}
	}
	return r
}
