package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// Hunt is a mistake that a lock is known to have, and that can be looked for with several strategies.
type Hunt struct {
	Subject subjects.Subject
	// Cause is that of the violation, as in Result.Cause. "": any violation of safety counts.
	Cause string
}

// Hunts returns a hunt for each mutant that breaks a property of safety, and for each mechanism by which
// other locks are known to break (Repros).
func Hunts() []Hunt {
	var all []Hunt
	for _, s := range registry.All() {
		if s.Mutant && s.Breaks != linearizability.Fairness {
			all = append(all, Hunt{Subject: s})
		}
	}
	for _, r := range Repros() {
		known := func(h Hunt) bool { return h.Subject.Name == r.Subject.Name && h.Cause == r.Cause }
		if !slices.ContainsFunc(all, known) { // other faults can lead to the same mechanism
			all = append(all, Hunt{r.Subject, r.Cause})
		}
	}
	return all
}

// Strategy is a way to look for a mistake.
type Strategy string

// The strategies.
const (
	// BySeeds simulates long runs with random schedules and all kinds of faults, as a Sweep does.
	BySeeds Strategy = "seeds"
	// ByPriorities draws schedules of the size of an Exploration, by probabilistic concurrency testing.
	ByPriorities Strategy = "pct"
	// ByExploration runs all schedules of that size.
	ByExploration Strategy = "explore"
)

// Strategies returns all of them.
func Strategies() []Strategy { return []Strategy{BySeeds, ByPriorities, ByExploration} }

// Hunted is how a hunt ended.
type Hunted struct {
	Runs int
	// Time is the processor time.
	Time time.Duration
	// Found is the number of runs that had the mistake.
	Found int
}

// mostFound is the number of runs with the mistake after which a random strategy ends. The first alone
// says little about how many runs it takes.
const mostFound = 10

// Run looks for the mistake with one thread, for at most about so much processor time of this process, which
// should do nothing else. An exploration ends when it has found the mistake, and the other strategies when
// they have found it ten times. If ctx ends, there is no result but an error.
func (h Hunt) Run(ctx context.Context, by Strategy, budget time.Duration) (Hunted, error) {
	watch := startStopwatch()
	spent := func() bool {
		_, used := watch.read(1)
		return used >= budget
	}
	var r Hunted
	var err error
	switch by {
	case BySeeds:
		r, err = h.draw(ctx, spent, h.seeds())
	case ByPriorities:
		r, err = h.draw(ctx, spent, h.priorities())
	case ByExploration:
		r, err = h.explore(ctx, spent)
	default:
		err = fmt.Errorf("unknown strategy %q", by)
	}
	_, r.Time = watch.read(1)
	return r, cmp.Or(err, context.Cause(ctx))
}

// draw makes random runs, one at least.
func (h Hunt) draw(ctx context.Context, spent func() bool, run func(ctx context.Context, seed uint64) (*Result, error)) (Hunted, error) {
	var hunted Hunted
	for {
		hunted.Runs++
		r, err := run(ctx, uint64(hunted.Runs))
		if err != nil {
			return hunted, err
		}
		if safety(r.Verdict) == linearizability.Violation && (h.Cause == "" || h.Cause == r.Cause) {
			hunted.Found++
		}
		if hunted.Found == mostFound || ctx.Err() != nil || spent() {
			return hunted, nil
		}
	}
}

// seeds returns the runs of BySeeds.
func (h Hunt) seeds() func(context.Context, uint64) (*Result, error) {
	kinds, err := fault.ParseKinds("all")
	base := Scenario{Subject: h.Subject.Name, Kinds: kinds}.WithDefaults()
	var b scratch
	return func(ctx context.Context, seed uint64) (*Result, error) {
		if err != nil {
			return nil, err
		}
		s, err := base.Draw(h.Subject, seed, 0)
		if err != nil {
			return nil, err
		}
		return b.simulate(ctx, h.Subject, s, nil, logWrites)
	}
}

// priorities returns the runs of ByPriorities.
func (h Hunt) priorities() func(context.Context, uint64) (*Result, error) {
	s := explored(h.Subject.Name, huntClients, DefaultHold, DefaultMoves())
	var b scratch
	choices := 50 // of the run before
	return func(ctx context.Context, seed uint64) (*Result, error) {
		p := newPriorities(seed, s.Clients, s.Moves.Faults, choices)
		r, err := b.simulate(ctx, h.Subject, s, p, logWrites)
		choices = max(1, p.choices)
		return r, err
	}
}

// huntClients is the number of clients of a small run.
const huntClients = 2

func (h Hunt) explore(ctx context.Context, spent func() bool) (Hunted, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := Exploration{
		Subject: h.Subject, Clients: huntClients, Moves: DefaultMoves(), Cause: h.Cause,
		Progress: func(int, int) {
			if spent() {
				cancel()
			}
		},
	}.Run(ctx)
	if err != nil {
		return Hunted{}, err
	}
	hunted := Hunted{Runs: r.Schedules}
	if r.Failure != nil {
		hunted.Found = 1
	}
	return hunted, nil
}
