package call

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

func TestExtractLeavesOutWhatWasOver(t *testing.T) {
	var now time.Duration
	r := &recorder{now: func() time.Duration { now++; return now }}
	inject := func() (began time.Duration, end func() time.Duration) {
		f := &fault.Fault{Effect: fault.Partition}
		return r.add(history.Event{Op: history.OpFault, Phase: history.Invoke, Fault: f}),
			func() time.Duration { return r.add(history.Event{Op: history.OpFault, Phase: history.OK, Fault: f}) }
	}
	use := func(lock string) time.Duration { return r.add(history.Event{Op: history.OpAcquire, Lock: lock}) }

	steady, _ := inject()
	for range 100 {
		_, end := inject()
		use("earlier")
		r.add(history.Event{Op: history.OpCrash})
		end()
		if h := r.Extract([]string{"earlier"}); len(h) != 5 {
			t.Fatalf("a sample has %d events, want its own 4 and the beginning of the steady fault", len(h))
		}
	}

	// A lock keeps its events and faults while other locks are checked.
	began, end := inject()
	want := []time.Duration{steady, began, use("slow"), end()}
	use("quick")
	r.Extract([]string{"quick"})
	var got []time.Duration
	for _, e := range r.Extract([]string{"slow", "slow"}) {
		got = append(got, e.Time())
	}
	if !slices.Equal(got, want) {
		t.Errorf("events at %v, want %v", got, want)
	}
}
