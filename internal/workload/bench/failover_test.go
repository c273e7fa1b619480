package bench_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/locktest/subject"
)

const (
	ttl   = bench.DefaultTTL
	lease = ttl * 101 / 100 // with the allowance for clock drift
)

// forP99 is enough samples for a 99th percentile.
const forP99 = bench.DefaultSamples

var crash = []fault.Effect{fault.Crash}

func TestFailoverIsTheRestOfTheLease(t *testing.T) {
	failures := []fault.Effect{fault.Crash, fault.Partition, fault.PartitionRequests, fault.Pause}
	for _, failure := range slow.Size(failures[:2], failures) {
		r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: reference(t), Failures: []fault.Effect{failure}, Samples: forP99}))
		c := r.Cells[0]
		wantBetween(t, c.Name+" mean", time.Duration(c.Distribution().Mean), lease-ttl/6-30*ms, lease-ttl/6+30*ms)
		wantBetween(t, c.Name+" p99", quantile(t, c, 0.99), lease-30*ms, lease+30*ms)
		if r.Failed || r.Incomplete || len(r.Notes) != 1 {
			t.Errorf("%+v", r)
		}
	}
}

// Each failure ends a client, so the clients that were started show how many failures there were.
func TestEachFailoverHasItsOwnFailure(t *testing.T) {
	for _, failure := range []fault.Effect{fault.Crash, fault.Partition, fault.StoreRestart} {
		started := 0
		target := simulated(variant(t, "counted", func(*subject.Settings) { started++ }, nil))
		r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: target, Failures: []fault.Effect{failure}, Samples: 21, Parallel: 4}))
		if d := r.Cells[0].Distribution(); len(d.Samples) != 21 || started < 21+2*4 {
			t.Errorf("%s: %d samples from %d clients", failure, len(d.Samples), started)
		}
	}
}

// If the holders waited for a renewal before they fail, most of the lease would be over.
func TestFailoverOfUnrenewedLock(t *testing.T) {
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: simulated(unrenewed(t)), Failures: crash, Samples: forP99}))
	wantBetween(t, "p99", quantile(t, r.Cells[0], 0.99), lease-30*ms, lease+30*ms)
	wantText(t, strings.Join(r.Notes, "\n"), "not renewed")
}

// A lease that outlasts the ttl need not have been renewed.
func TestFailoverOfRoundedLease(t *testing.T) {
	target := simulated(variant(t, "rounded", func(s *subject.Settings) { s.TTL = ttl }, withoutRenewal))
	target.TTL = 1200 * ms
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: target, Failures: crash, Samples: forP99}))
	wantBetween(t, "p99", quantile(t, r.Cells[0], 0.99), lease-30*ms, lease+30*ms)
}

// overclaiming is a lease whose holder treats it as valid for too long.
type overclaiming struct{ subject.Lease }

func (l overclaiming) Lost() context.Context { return context.Background() }

func (l overclaiming) ValidUntil() (time.Duration, bool) { return math.MaxInt64 / 2, true }

func TestFailoverReportsOverlapWithoutFailure(t *testing.T) {
	subject := variant(t, "overclaiming", nil, func(ctx context.Context, l subject.Locker, name string) (subject.Lease, error) {
		lease, err := withoutRenewal(ctx, l, name)
		return overclaiming{lease}, err
	})
	if r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: simulated(subject), Failures: crash, Samples: 10})); !r.Failed {
		t.Error(r.Answer)
	}
}

func TestFailoverMeetsLongPartition(t *testing.T) {
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{
		Target: reference(t), Failures: crash, Parallel: 5, Faults: []fault.Plan{{}, {{Effect: fault.Partition, Duration: time.Minute}}, {{Effect: fault.Latency, Amount: int64(2 * ms)}}},
	}))
	wantBetween(t, "the slowest", time.Duration(r.Cells[1].Distributions[0].Max), 2*ttl, 70*time.Second)
	wantText(t, r.Answer, "With partition 1m0s") // the worst row, not the last
}

func TestFailoverFaultsReachTheTakeover(t *testing.T) {
	p99 := func(faults ...fault.Fault) time.Duration {
		c := bench.FailoverConfig{Target: reference(t), Failures: crash, Samples: forP99, Faults: []fault.Plan{faults}}
		return quantile(t, must(t)(bench.Failover(t.Context(), c)).Cells[0], 0.99)
	}
	calm := p99()
	faults := []fault.Fault{
		{Effect: fault.Latency, Amount: int64(50 * ms)}, {Effect: fault.Jitter, Amount: int64(100 * ms)}, {Effect: fault.Partition, Duration: 500 * ms},
	}
	for _, f := range slow.Size(faults[:1], faults) {
		if more := p99(f) - calm; more < 100*ms {
			t.Errorf("with %s it takes only %s longer", f.Effect, more)
		}
	}
}

func TestFailoverClockSkewReachesWallClockLock(t *testing.T) {
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{
		Target: simulated(builtIn(t, "lockgate-2020")), Failures: crash, Samples: 50, Faults: []fault.Plan{{}, {{Effect: fault.ClockOffset, Amount: int64(-ttl)}}, {{Effect: fault.ClockOffset, Amount: int64(2 * ttl)}}},
	}))
	// A holder whose clock is ahead writes a later expiry, and one that is behind loses the lock at once.
	wantBetween(t, "the delay", quantile(t, r.Cells[1], 0.5)-quantile(t, r.Cells[0], 0.5), ttl*3/4, ttl*5/4)
	if r.Cells[0].Overlaps != 0 || r.Cells[1].Overlaps != 0 || r.Cells[2].Overlaps == 0 || !r.Failed {
		t.Errorf("%+v", r.Cells)
	}
}

func TestFailoverChecksTheOldHolder(t *testing.T) {
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: simulated(builtIn(t, "lockgate-2020")), Failures: []fault.Effect{fault.Crash, fault.Pause}, Samples: 20}))
	if r.Cells[0].Overlaps != 0 || r.Cells[1].Overlaps == 0 {
		t.Errorf("%+v", r.Cells)
	}
}

func TestFailoverNotesIgnoredTTL(t *testing.T) {
	for _, own := range []time.Duration{300 * ms, 6 * time.Second, time.Minute} {
		r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: simulated(fixedTTL(t, own)), Samples: 20}))
		wantText(t, strings.Join(r.Notes, "\n"), "does not seem to use the ttl")
		if own == time.Minute && (!r.Incomplete || len(r.Cells[0].Distributions) > 0 || !strings.Contains(r.Answer, "8 of 8 took over 20s")) {
			t.Errorf("%+v", r)
		}
	}
}

func TestFailoverCountsFalseFailovers(t *testing.T) {
	r := must(t)(bench.Failover(t.Context(), bench.FailoverConfig{
		Target: reference(t), Failures: []fault.Effect{bench.NoFailure}, Parallel: 10, Faults: []fault.Plan{{}, {{Effect: fault.Partition, Duration: 2 * ttl}}},
	}))
	calm, _ := r.Cells[0].Metric(result.FalseFailoversName)
	rough, _ := r.Cells[1].Metric(result.FalseFailoversName)
	if calm.Value != 0 || calm.High == 0 || rough.Low <= calm.High || r.Failed || r.Incomplete {
		t.Errorf("%+v", r)
	}
}
