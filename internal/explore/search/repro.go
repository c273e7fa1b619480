package search

// This file has the catalog of known races in published locks, and reproduces them. The races are
// run on models, which are our implementations of those locks' protocols.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Repro describes a known race in a lock, and how to reproduce it.
type Repro struct {
	// Name identifies the race for [FindRepro], such as "nats-get-put".
	Name string
	// Summary names the library and its version, and describes the race in one line.
	Summary string
	// Subject is the lock that has the race.
	Subject subjects.Subject
	// Cause is the executor.Result.Cause of a run that shows this race. It tells the race apart
	// from other bugs of the same lock. It is empty if the store's writes do not reveal a cause.
	Cause string
	// Sim is the scenario for the simulator. [Repro.Simulate] tries seeds from Sim.Seed upward,
	// with faults of the kinds in Sim.Kinds, until a run fails with the expected Cause.
	Sim scenario.Scenario
	// Live is the scenario for a real server; see [Repro.RunLive]. Its Backend is empty if the race
	// can be reproduced only in the simulator.
	Live scenario.Scenario
	// Explain tells the user in a few sentences how the race comes about.
	Explain string
}

// ErrNotReproduced is returned if the simulator does not find a known race.
var ErrNotReproduced = errors.New("the race did not occur in 500 seeds")

// FindRepro returns the race with the given name.
func FindRepro(name string) (Repro, error) {
	var names []string
	for _, r := range Repros() {
		if r.Name == name {
			return r, nil
		}
		names = append(names, r.Name)
	}
	return Repro{}, fmt.Errorf("unknown race %q; available: %s", name, strings.Join(names, ", "))
}

// natsGetPut returns a race in which two clients both read that there is no holder, and then both
// write. It needs no fault other than latency.
func natsGetPut() Repro {
	busy := scenario.Workload{
		HoldMax:     scenario.Duration(2 * time.Second),
		ThinkMax:    scenario.Duration(time.Second),
		EffectEvery: scenario.Duration(500 * time.Millisecond),
	}
	sim := scenario.Scenario{
		Subject:      "natslock",
		Backend:      scenario.BackendSim,
		Seed:         8,
		Clients:      2,
		TTL:          scenario.Duration(10 * time.Second),
		PollEvery:    scenario.Duration(200 * time.Millisecond),
		Duration:     scenario.Duration(30 * time.Second),
		LivenessTTLs: 3,
		Workload:     busy,
	}.WithDefaults()
	live := scenario.Scenario{
		Subject:      "natslock",
		Backend:      "nats",
		Clients:      6,
		TTL:          scenario.Duration(3 * time.Second),
		PollEvery:    scenario.Duration(20 * time.Millisecond),
		Duration:     scenario.Duration(6 * time.Second),
		LivenessTTLs: 3,
		Workload: scenario.Workload{
			HoldMax:     scenario.Duration(300 * time.Millisecond),
			ThinkMax:    scenario.Duration(100 * time.Millisecond),
			EffectEvery: scenario.Duration(50 * time.Millisecond),
		},
	}.WithDefaults()
	// Give every client some latency, which widens the gap between its read and its write.
	for i := range live.Clients {
		live.Plan = append(live.Plan, fault.Fault{
			Effect:   fault.Latency,
			Target:   i,
			Duration: live.Duration.D(),
			Amount:   int64(5 * time.Millisecond),
		})
	}
	return Repro{
		Name:    "nats-get-put",
		Subject: models.NATSLock(),
		Cause:   random.CauseOverwritten,
		Summary: "natslock v0.1.1: two clients both Get no holder, and both Put themselves as the holder",
		Sim:     sim,
		Live:    live,
		Explain: "Both clients read before either had written. Put names no revision, so the second overwrote the\n" +
			"first, and each was told that it leads. Create and Update(revision) would have refused the second.\n" +
			"The library's README warns of this race.",
	}
}

// Simulate searches for the race in the simulator, and shrinks the first run that shows it. It
// returns the shrunk run, including the requests that led to the violation. It returns
// ErrNotReproduced if none of 500 seeds shows the race.
func (r Repro) Simulate(ctx context.Context) (*executor.Result, error) {
	first := max(1, r.Sim.Seed)
	for seed := first; seed < first+500; seed++ {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		s, err := r.Sim.Draw(r.Subject, seed, 0)
		if err != nil {
			return nil, err
		}
		result, err := random.Runner{}.Run(ctx, r.Subject, s)
		if err != nil {
			return nil, err
		}
		if !result.Interrupted && slices.ContainsFunc(result.Verdict.Properties, violatesSafety) && result.Cause == r.Cause {
			limited, cancel := withShrinkLimit(ctx)
			defer cancel()
			// The race has occurred, so it is shown even if shrinking ends early.
			small, _ := shrink(limited, r.Subject, result, shrinkOptions{planRuns: shrinkBudget, keepFault: len(s.Kinds) > 0})
			return small, nil
		}
	}
	return nil, ErrNotReproduced
}

// RunLive tries up to three times to reproduce the race on a real server, and returns the first run
// with a violation. It returns a nil result if there is none. backends must include the kind of
// server that r.Live.Backend names.
func (r Repro) RunLive(ctx context.Context, backends ...backend.Kind) (*executor.Result, error) {
	for seed := uint64(1); seed <= 3 && ctx.Err() == nil; seed++ {
		s := r.Live
		s.Seed = seed
		result, err := random.Runner{Backends: backends}.Run(ctx, r.Subject, s)
		if err != nil {
			return nil, err
		}
		if result.Verdict.Verdict == verdict.Violation {
			return result, nil
		}
	}
	return nil, ctx.Err()
}

// Repros returns the known races in the models of published locks. There is one entry for each
// distinct way in which a lock fails.
func Repros() []Repro {
	return []Repro{
		natsGetPut(),
		newRace("natslock-unanswered-put", models.NATSLock(), random.CauseNoWrite,
			"natslock v0.1.1: a Put without a response counts as a success",
			"The Put request was lost. The client assumed that it held the lock anyway, and so did the next one, which found no record.",
			fault.LoseRequest),
		newRace("natslock-expired-record", models.NATSLock(), random.CauseStoreExpired,
			"natslock v0.1.1: the bucket removes the record of a holder that is paused",
			"The bucket's ttl expired the record while its holder was paused. When the holder resumed, it went on as the holder.",
			fault.Pause),
		newRace("natslock-late-release", models.NATSLock(), random.CauseLateRemoval,
			"natslock v0.1.1: a delayed release removes the record of a later holder",
			"The delete is unconditional. Its sender had timed out long before it arrived.",
			fault.DelayRequest).withFirstSeed(43),
		newRace("doclock-old-release", models.DocLock(), random.CauseOldRelease,
			"doclock e207442: a holder that was replaced removes the document of the next one",
			"Unlock deletes the document without checking its owner, however long ago the caller's lease expired.",
			fault.Pause),
		newRace("doclock-blind-write", models.DocLock(), random.CauseOverwritten,
			"doclock e207442: two clients find no document, and each writes one",
			"The write is unconditional, so the second document replaced the first, and both clients held the lock."),
		newRace("doclock-clock-ahead", models.DocLock(), random.CauseEarlyGrant,
			"doclock e207442: a wall clock that is ahead ends the lease of another client",
			"The document holds its expiry time. By the second client's clock, that time had passed.", fault.ClockJump),
		newRace("doclock-same-id", models.DocLockReused(), random.CauseNoWrite,
			"doclock e207442: reused lock objects all have the same id",
			"Unlock sets the id to 0. From then on each client finds its own id in another client's document, "+
				"and assumes that it holds the lock."),
		newRace("dynamolock-suspend", models.DynamoLock(), random.CauseSuspended,
			"dynamolock v5: a holder whose machine was suspended relies on an expired lease",
			"Go's monotonic clock stops while a Linux machine is suspended, and the lease was measured with it.",
			fault.Suspend),
		newRace("lockgate-clock-ahead", models.LockGate2020(), random.CauseEarlyGrant,
			"lockgate 32bcf5a: a wall clock that is ahead ends the lease of another client",
			"The record holds its expiry time. By the second client's clock, that time had passed.", fault.ClockJump),
		newRace("lockgate-cut-off", models.LockGate2020(), random.CauseOverstayed,
			"lockgate 32bcf5a: a holder that is cut off never gives the lock up",
			"The holder has no clock for its lease. It learns of the loss when a renewal gets through, "+
				"and finds the record of another client.",
			fault.Partition).withFirstSeed(41),
		newRace("lockgate-reader-joins-writer", models.LockGate(), random.CauseEarlyGrant,
			"lockgate a030172 with AcquirerId: a reader joins a writer",
			"When the last reader had left, the writer took over a record that still said shared. The next reader joined it."),
	}
}

// newRace returns a Repro for a race that the simulator finds with the default settings and faults
// of the given kinds. The Repro has no scenario for a real server.
func newRace(name string, subject subjects.Subject, cause, summary, explain string, kinds ...fault.Effect) Repro {
	return Repro{
		Name: name, Subject: subject, Cause: cause, Summary: summary, Explain: explain,
		Sim: scenario.Scenario{Subject: subject.Name, Backend: scenario.BackendSim, Kinds: kinds}.WithDefaults(),
	}
}

// withFirstSeed returns a copy of r whose search begins at the given seed. For a rare race, this
// saves simulating many seeds that do not show it.
func (r Repro) withFirstSeed(seed uint64) Repro {
	r.Sim.Seed = seed
	return r
}

// violatesSafety reports whether p is a violated safety property that counts toward the run's
// verdict.
func violatesSafety(p verdict.Property) bool {
	return p.Class == verdict.Safety && !p.Informational && p.Verdict == verdict.Violation
}
