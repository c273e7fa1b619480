package bench_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// cellOf returns the cell whose name begins with prefix.
func cellOf(t *testing.T, r *result.Result, prefix string) result.Cell {
	t.Helper()
	i := slices.IndexFunc(r.Cells, func(c result.Cell) bool { return strings.HasPrefix(c.Name, prefix) })
	if i < 0 {
		t.Fatalf("no cell is %s: %+v", prefix, r.Cells)
	}
	return r.Cells[i]
}

func TestGridShowsTheTradeOff(t *testing.T) {
	t.Parallel()
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{
		Target: simulated(builtIn(t, "dynamolock")), TTLs: []time.Duration{12 * s, 2 * s}, Failures: crash, Samples: 8, Parallel: 4, Duration: time.Minute,
		Faults: []fault.Plan{{}, {{Effect: fault.Partition, Duration: 3 * s}}},
	}))
	if len(r.Cells) != 8 {
		t.Fatalf("%d cells, want a crash and a watch for each of 4 combinations", len(r.Cells))
	}
	for _, ttl := range []time.Duration{2 * s, 12 * s} {
		calm := "/partition=0s/ttl=" + ttl.String()
		wantBetween(t, "the failover", quantile(t, cellOf(t, r, "failure=crash"+calm), 0.5), ttl*7/10, ttl*12/10)
		watch := cellOf(t, r, "failure=none"+calm)
		// No event in 4 minutes has the bound 3.69 in 4 minutes.
		if m, _ := watch.Metric(result.FalseFailoversName); m.Value != 0 || m.High < 55 || m.High > 56 {
			t.Errorf("%s: %+v", watch.Name, m)
		}
		// The model renews four times and polls twenty times in a ttl.
		if got, want := watch.Value(result.RequestRateName), 24/ttl.Hours(); got < 0.9*want || got > 1.1*want {
			t.Errorf("%s: %v requests an hour, want %v", watch.Name, got, want)
		}
	}
	headline, conditions := r.Headline()
	wantText(t, headline, "with ttl 12s, and healthy holders lost leases only with ttl 2s and partition 3s.")
	wantText(t, conditions, "may still lose up to 55.")
}

// brokenRemote measures the shortest ttl here, and then fails at the others.
type brokenRemote struct {
	c     bench.FailoverConfig
	first chan struct{}
}

var errBroken = errors.New("broken")

func (brokenRemote) Capacity() int { return 2 }

func (b brokenRemote) Measure(ctx context.Context, part int) (*result.Result, error) {
	if part == 0 {
		defer close(b.first)
		return bench.FailoverPart(ctx, b.c, part)
	}
	<-b.first // which would never come if the parts ran in turn
	return nil, errBroken
}

func TestGridKeepsThePartsBeforeAnError(t *testing.T) {
	t.Parallel()
	c := bench.FailoverConfig{Target: reference(t), TTLs: []time.Duration{s, 2 * s}, Failures: crash, Samples: 6, Parallel: 2}
	c.Remote = brokenRemote{c, make(chan struct{})}
	r, err := bench.Failover(t.Context(), c)
	if !errors.Is(err, errBroken) || !r.Incomplete || len(r.Cells) != 2 {
		t.Errorf("%v: %+v", err, r)
	}
}

// NATS waits 4s or more before it elects a leader, unless the old one hands over.
func TestStoreFailoverCostsAShortLease(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	target := bench.Target{Subject: builtIn(t, "reference"), Backend: "nats-cluster", Backends: servers.All(), TTL: 3 * s}
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: target, Failures: []fault.Effect{fault.StoreFailover}}))
	if c := r.Cells[0]; c.Value(result.StoreFailoversName) != 6 || c.Value(result.StoreLossesName) != 6 || r.Failed {
		t.Errorf("%+v", r)
	}
}
