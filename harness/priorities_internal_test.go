package harness

import (
	"testing"

	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
)

func TestPrioritiesOfOneSeedMakeTheSameRun(t *testing.T) {
	run := func(seed uint64) uint64 {
		s := explored(reference.Name, 2, DefaultHold, DefaultMoves())
		r, err := (&scratch{}).simulate(t.Context(), reference.Subject(), s, newPriorities(seed, 2, 2, 50), logNothing)
		if err != nil {
			t.Fatal(err)
		}
		return r.TraceHash
	}
	hashes := map[uint64]bool{}
	for seed := range uint64(20) {
		first := run(seed)
		if again := run(seed); again != first {
			t.Errorf("seed %d: trace hashes %x and %x", seed, first, again)
		}
		hashes[first] = true
	}
	if len(hashes) < 10 {
		t.Errorf("20 seeds make only %d different runs", len(hashes))
	}
}

func TestPrioritiesChangeAndFailOnlyAsOftenAsDrawn(t *testing.T) {
	const choices, faults = 100, 3
	fates := []sim.Move{{Kind: sim.Send}, {Kind: sim.LoseRequest}, {Kind: sim.CrashAfter}}
	requests := []sim.Move{{Client: 2}, {Client: 0}, {Client: 1}, {Client: 0}}
	mostFaults, mostChanges := 0, 0
	for seed := range uint64(200) {
		p := newPriorities(seed, 3, faults, choices)
		happened, changed, served := 0, 0, -1
		for i := range 2 * choices {
			if i%2 == 0 {
				if fates[p.move(fates)].Kind.Fault() {
					happened++
				}
				continue
			}
			client := requests[p.move(requests)].Client
			if served >= 0 && client != served {
				changed++
			}
			served = client
		}
		mostFaults, mostChanges = max(mostFaults, happened), max(mostChanges, changed)
	}
	if mostFaults != faults || mostChanges != priorityChanges {
		t.Errorf("in 200 runs there were up to %d faults and %d changes, want %d and %d", mostFaults, mostChanges, faults, priorityChanges)
	}
}
