package harness

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
)

// Repro is a known race that can be reproduced.
type Repro struct {
	Name    string
	Summary string
	// Subject is the lock that has it.
	Subject subjects.Subject
	// Cause is what lets it happen, as in Result.Cause; "" if the writes do not show it.
	Cause string
	// Sim is simulated with seeds from its own on until it fails for that cause, with faults of its Kinds.
	// Live is run a few times until it fails; it has no Backend if the race needs the simulator.
	Sim  scenario.Scenario
	Live scenario.Scenario
	// Explain explains the race in a few lines.
	Explain string
}

// ErrNotReproduced is returned if the simulator does not find a known race.
var ErrNotReproduced = errors.New("the race did not occur in 500 seeds")

// Repros returns all known races.
func Repros() []Repro { return append([]Repro{natsGetPut()}, modelRaces()...) }

// FindRepro returns the race with the given name.
func FindRepro(name string) (Repro, error) {
	var names []string
	for _, r := range Repros() {
		if r.Name == name {
			return r, nil
		}
		names = append(names, r.Name)
	}
	return Repro{}, fmt.Errorf("unknown race %q; there are %s", name, strings.Join(names, ", "))
}

// natsGetPut is a race between two clients that both find no holder and then both write
// themselves. It needs no fault other than latency.
func natsGetPut() Repro {
	busy := scenario.Workload{HoldMax: scenario.Duration(2 * time.Second), ThinkMax: scenario.Duration(time.Second), EffectEvery: scenario.Duration(500 * time.Millisecond)}
	sim := scenario.Scenario{
		Subject: "natslock", Backend: scenario.BackendSim, Seed: 8, Clients: 2, TTL: scenario.Duration(10 * time.Second),
		PollEvery: scenario.Duration(200 * time.Millisecond), Duration: scenario.Duration(30 * time.Second), LivenessTTLs: 3, Workload: busy,
	}.WithDefaults()
	live := scenario.Scenario{
		Subject: "natslock", Backend: "nats", Clients: 6, TTL: scenario.Duration(3 * time.Second),
		PollEvery: scenario.Duration(20 * time.Millisecond), Duration: scenario.Duration(6 * time.Second), LivenessTTLs: 3,
		Workload: scenario.Workload{
			HoldMax: scenario.Duration(300 * time.Millisecond), ThinkMax: scenario.Duration(100 * time.Millisecond), EffectEvery: scenario.Duration(50 * time.Millisecond),
		},
	}.WithDefaults()
	for i := range live.Clients {
		live.Plan = append(live.Plan, fault.Fault{Kind: fault.Latency, Target: i, Duration: live.Duration.D(), Amount: int64(5 * time.Millisecond)})
	}
	return Repro{
		Name:    "nats-get-put",
		Subject: models.NATSLock(),
		Cause:   causeOverwritten,
		Summary: "natslock v0.1.1: two clients both Get no holder, and both Put themselves as the holder",
		Sim:     sim, Live: live,
		Explain: "Both clients read before either had written. Put names no revision, so the second overwrote the\n" +
			"first, and each was told that it leads. Create and Update(revision) would have refused the second.\n" +
			"The library's README warns of this race.",
	}
}

// Simulate searches for the race in the simulator, shrinks the failing scenario, and returns
// the run with its StoreOps.
func (r Repro) Simulate(ctx context.Context) (*Result, error) {
	found, err := r.Find(ctx)
	if err != nil {
		return nil, err
	}
	return shrink(ctx, r.Subject, found, shrinking{budget: shrinkBudget, keepFault: len(found.Scenario.Kinds) > 0})
}

// Find searches for the race in the simulator and returns the first run that has it.
func (r Repro) Find(ctx context.Context) (*Result, error) {
	first := max(1, r.Sim.Seed)
	for seed := first; seed < first+500; seed++ {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		s, err := r.Sim.Draw(r.Subject, seed, 0)
		if err != nil {
			return nil, err
		}
		result, err := simulate(ctx, r.Subject, s, nil, nil)
		if err != nil {
			return nil, err
		}
		if !result.Interrupted && safety(result.Verdict) == linearizability.Violation && result.Cause == r.Cause {
			return result, nil
		}
	}
	return nil, ErrNotReproduced
}

// RunLive searches for the race on the real server, which must be among stores. It returns nil
// if the race did not occur in a few runs.
func (r Repro) RunLive(ctx context.Context, stores ...backend.Kind) (*Result, error) {
	for seed := uint64(1); seed <= 3 && ctx.Err() == nil; seed++ {
		s := r.Live
		s.Seed = seed
		result, err := (&scratch{stores: stores}).run(ctx, r.Subject, s, logOperations)
		if err != nil {
			return nil, err
		}
		if result.Verdict.Verdict == linearizability.Violation {
			return result, nil
		}
	}
	return nil, ctx.Err()
}
