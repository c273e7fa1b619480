package bench_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/subjects"
)

func TestHeldLocksAreCheaperWithSessions(t *testing.T) {
	slow.Test(t)
	measure := func(name string) map[string]float64 {
		c, closeAll, err := bench.OpenCandidate(t.Context(), "memory", name, subjects.Settings{TTL: time.Hour, RenewEvery: 700 * time.Millisecond})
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
		return values
	}
	alone, together := measure("reference"), measure("reference/sessions")
	for _, name := range []string{"requests/s", "goroutines/lock", "bytes/lock"} {
		if together[name] >= alone[name] {
			t.Errorf("%s: %g with a session, %g without", name, together[name], alone[name])
		}
	}
}
