package bench_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/internal/slow"
)

// modelCells measures the models with a lease of 3 s.
func modelCells(t *testing.T) map[string]bench.Cell {
	t.Helper()
	s, err := bench.Models(t.Context(), 3*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return measure(t, s, bench.PeersConfig{Rounds: 3, Operations: 4, Clients: []int{2}, HandOffs: 20, Failovers: 6})
}

func value(t *testing.T, cells map[string]bench.Cell, measure, lock, settings, metric string) float64 {
	t.Helper()
	c := cells["sim/"+measure+"/lock="+lock+"/settings="+settings]
	m, ok := c.Metric(metric)
	if !ok {
		t.Errorf("%s of %s, %s: no %s; notes %q", measure, lock, settings, metric, c.Notes)
	}
	return m.Value
}

func TestModelsAreMeasuredByTheirProtocols(t *testing.T) {
	slow.Test(t)
	cells := modelCells(t)
	if diff := cmp.Diff(cells, modelCells(t)); diff != "" {
		t.Errorf("the second time is another: %s", diff)
	}
	const millisecond = float64(time.Millisecond)
	for _, c := range []struct {
		lock string
		// requests for a free lock.
		requests float64
		// ttl as published, and the time between two looks; 0: told of a release.
		ttl, poll time.Duration
	}{
		{"lockproof", 1, 10 * time.Second, 0},
		{"natslock-model", 2, time.Hour, time.Second},
		{"doclock-model", 2, 30 * time.Second, 500 * time.Millisecond},
		{"dynamolock-model", 2, 20 * time.Second, time.Second},
		{"lockgate-2020-model", 2, 10 * time.Second, time.Second},
		{"lockgate-model", 2, 10 * time.Second, 2 * time.Second},
		{"leaderelection-model", 2, 15 * time.Second, 3200 * time.Millisecond}, // on average
		{"etcd-mutex-model", 1, 60 * time.Second, 0},
	} {
		for _, settings := range []string{"published", "same"} {
			if n := value(t, cells, "uncontended", c.lock, settings, "requests/acquire"); n != c.requests {
				t.Errorf("%s, %s: %v requests for a free lock, want %v", c.lock, settings, n, c.requests)
			}
			// An answer takes 1 to 3 ms.
			if d := value(t, cells, "uncontended", c.lock, settings, "acquire") / millisecond; d < c.requests || d > 3*c.requests {
				t.Errorf("%s, %s: %v ms for a free lock with %v requests", c.lock, settings, d, c.requests)
			}
			if part := value(t, cells, "failover", c.lock, settings, "failover/ttl"); part < 0.6 || part > 1.4 {
				t.Errorf("%s, %s: a failover after %v leases", c.lock, settings, part)
			}
		}
		handOff := time.Duration(value(t, cells, "handoff/clients=2", c.lock, "published", "handoff"))
		low, high := c.poll*35/100, c.poll*65/100
		if c.poll == 0 {
			low, high = 2*time.Millisecond, 9*time.Millisecond // up to three requests
		}
		if handOff < low || handOff > high {
			t.Errorf("%s: a hand-off takes %s, want %s to %s", c.lock, handOff, low, high)
		}
		if d := time.Duration(value(t, cells, "failover", c.lock, "published", "failover")); d < c.ttl*6/10 || d > c.ttl*14/10 {
			t.Errorf("%s: a failover takes %s with a published lease of %s", c.lock, d, c.ttl)
		}
	}
	for name, c := range cells {
		if _, ok := c.Metric("lockproof/peer " + c.Metrics[0].Name); ok == strings.HasPrefix(c.Label("lock"), "lockproof") {
			t.Errorf("%s: compared with ours: %t", name, ok)
		}
		if notes := strings.Join(c.Notes, "\n"); strings.Contains(notes, "not measured") {
			t.Errorf("%s: %s", name, notes)
		}
	}
}
