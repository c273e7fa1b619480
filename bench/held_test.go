package bench_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/subjects"
)

func TestHeldLocksAreMeasured(t *testing.T) {
	slow.Test(t)
	c, closeAll, err := bench.OpenCandidate(t.Context(), "memory", "reference", subjects.Settings{TTL: time.Hour, RenewEvery: 700 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = closeAll() }()
	r, err := bench.MeasureAcquire(t.Context(), bench.AcquireConfig{Candidate: c, Rounds: 1, Samples: 5, Held: 1000})
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, m := range r.Cells[len(r.Cells)-1].Metrics {
		values[m.Name] = m.Value
	}
	if got := values["goroutines/lock"]; got < 1 || got > 3 {
		t.Errorf("%g goroutines per lock, want those of its heartbeat and its expiry", got)
	}
	if values["requests/s"] <= 0 || values["bytes/lock"] <= 0 {
		t.Errorf("held locks cost nothing: %v", values)
	}
}
