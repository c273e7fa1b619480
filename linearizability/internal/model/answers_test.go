package model

import (
	"testing"
	"time"
)

func TestAnswersAskOnlyAboutNewWindows(t *testing.T) {
	// turns returns holds that follow each other. The last but one ends late by the given time.
	turns := func(late time.Duration) (holds []*Hold) {
		for i := range 3 * windowSize {
			from := time.Duration(10 * i)
			holds = append(holds, &Hold{ID: i, Client: i % 2, Acquire: At(from), End: At(from + 5)})
		}
		last := holds[len(holds)-2]
		last.End = At(last.End.To + late)
		return holds
	}
	known, bad, m := Answers{}, turns(7), Lock{Permits: 1}
	conflict := func(m Lock, holds []*Hold) int {
		found, err := known.Conflict(t.Context(), m, holds)
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	if got := []int{conflict(m, bad), conflict(m, turns(0)), conflict(Lock{Permits: 2}, bad), conflict(m, turns(7))}; [4]int(got) != [4]int{2, 0, 0, 2} {
		t.Errorf("the conflicts have %v holds", got)
	}
	// Porcupine allocates at each of its steps.
	if allocations := testing.AllocsPerRun(1, func() { conflict(m, bad) }); allocations > windowSize {
		t.Errorf("%v allocations for known windows", allocations)
	}
}
