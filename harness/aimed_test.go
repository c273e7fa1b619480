package harness

import (
	"testing"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

// TestAnAimedPauseFallsWhereARandomOneDoesNot: a lock that counts its lease from
// the reply is wrong by as long as it stands still between its request and the
// reply, some milliseconds in a run of two minutes. Pauses at random instants hardly ever
// fall there; those that are aimed at a request do. Nobody waits in this run, because a lock
// that is handed over in the queue counts from when its client notices, which any pause shows.
// It is the lock that is found, not the fault: the reference stands up to both
// (TestTheReferencePassesAllFaults).
func TestAnAimedPauseFallsWhereARandomOneDoesNot(t *testing.T) {
	slow.Simulation(t)
	first := fixture.FirstSeed(t)
	seeds := max(100, fixture.Count(150, 10))
	found := func(words string) int {
		base := fixture.Default(t, "lease-from-reply", words)
		base.Workload.Try = 1000
		s := sweep(t, Sweep{Base: base, First: first, Seeds: seeds, Workers: 2})
		for _, f := range s.Failures {
			if p, _ := f.Verdict.Property(linearizability.MutualExclusion); p.Verdict != linearizability.Violation {
				t.Errorf("%s: seed %d breaks something else", words, f.Scenario.Seed)
			}
		}
		return s.Failed
	}
	random, aimed := found("pause"), found("targeted-pause")
	t.Logf("in %d seeds a random pause found it %d times, a targeted one %d times", seeds, random, aimed)
	if aimed == 0 || aimed < 4*random {
		t.Errorf("in %d seeds a random pause found it %d times, a targeted one %d times", seeds, random, aimed)
	}
}
