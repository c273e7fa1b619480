package bench_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/locktest/subject"
)

// withReads returns a model that makes n reads before each acquire, one after another.
func withReads(t *testing.T, n int) subjects.Subject {
	s := builtIn(t, "dynamolock")
	open := s.New
	s.Name = fmt.Sprint("reads-", n)
	s.New = func(env subject.Env) (subject.Locker, error) {
		l, err := open(env)
		return lockerFunc(func(ctx context.Context, name string) (subject.Lease, error) {
			for range n {
				_, _ = env.Store.Get(ctx, "other")
			}
			return l.Acquire(ctx, name, subject.Options{})
		}), err
	}
	return s
}

func TestPeersCountsRoundTripsAndRequests(t *testing.T) {
	r := must(t)(bench.Peers(t.Context(), bench.PeersConfig{
		Target: simulated(withReads(t, 0)), Peers: []subjects.Subject{withReads(t, 3)}, Samples: 100,
	}))
	plain, reading := r.Cells[0], r.Cells[1]
	for _, name := range []string{result.RequestsName, result.RoundTripsName, result.RequestsPerGrantName} {
		if got := reading.Value(name) - plain.Value(name); got != 3 {
			t.Errorf("three reads add %v to %s", got, name)
		}
	}
	free := plain.Value(result.RequestsPerGrantName)
	if trips := plain.Value(result.RoundTripsName); trips < 1 || free <= trips {
		t.Errorf("%v round trips, and %v requests with the release", trips, free)
	}
	for _, c := range r.Cells[2:] {
		_, hasTrips := c.Metric(result.RoundTripsName)
		requests, counted := c.Metric(result.RequestsPerGrantName)
		failover := c.Label(result.CaseLabel) == result.FailoverName
		// The polls of the waiters come on top of what a free lock costs.
		if hasTrips || counted == failover || counted && requests.Value <= free {
			t.Errorf("%s: %+v", c.Name, c.Metrics)
		}
	}
}

func TestPeersDoesNotCountWhatItCannotSee(t *testing.T) {
	t.Parallel()
	var programs []subjects.Subject
	for _, name := range []string{"exec:a", "exec:b"} {
		s, err := world.Command(t.Context(), backend.Kind{}, name, os.Args[0], programArgument+"timed")
		if err != nil {
			t.Fatal(err)
		}
		programs = append(programs, s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	target := bench.Target{Subject: programs[0], Backend: "none", Backends: []backend.Kind{backend.None()}}
	target.Progress = func(step bench.Step) {
		if strings.HasPrefix(step.Text, "round 2 ") { // one round is enough
			cancel()
		}
	}
	r := must(t)(bench.Peers(ctx, bench.PeersConfig{Target: target, Peers: programs[1:], Cases: []bench.Case{bench.Uncontended}, Samples: 6}))
	for _, c := range r.Cells {
		for _, name := range []string{result.RoundTripsName, result.RequestsPerGrantName} {
			if m, ok := c.Metric(name); ok {
				t.Errorf("%s: %+v", c.Name, m)
			}
		}
	}
	wantText(t, strings.Join(r.Notes, "\n"), "The requests of exec:a are unknown")
}
