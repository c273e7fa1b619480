package bench_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/locktest/subject"
)

func TestAcquireLatencyIsPaidForEachRequest(t *testing.T) {
	target := reference(t)
	target.TTL = 20 * time.Second // so that few releases meet a heartbeat
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{
		Target: target, Cases: []bench.Case{bench.Uncontended, bench.Reacquire, bench.FirstUse, bench.HandOff}, Clients: []int{2},
		Faults: []fault.Plan{{}, {{Effect: fault.Latency, Amount: int64(50 * ms)}}}, Samples: 100,
	}))
	// A hand-off is half of the release's round trip, half of the watch's, and the waiter's write.
	for i, roundTrips := range []time.Duration{2, 1, 1, 2} {
		fast, slow := r.Cells[2*i], r.Cells[2*i+1]
		if got := slow.Value(result.RequestsName); i < 3 && got != float64(roundTrips) {
			t.Errorf("%s: %v requests, want %d", slow.Name, got, roundTrips)
		}
		wantBetween(t, slow.Name, quantile(t, slow, 0.5)-quantile(t, fast, 0.5), roundTrips*99*ms, roundTrips*101*ms)
	}
	wantText(t, r.Answer, ". With latency 50ms: p50 ")
}

// The row lasts several ttls, and the reference lock trusts what it remembers of a lock for only half of one.
func TestReacquireFollowsARelease(t *testing.T) {
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{
		Target: reference(t), Cases: []bench.Case{bench.Reacquire}, Faults: []fault.Plan{{}, {{Effect: fault.Latency, Amount: int64(50 * ms)}}},
	}))
	for _, c := range r.Cells {
		if got := c.Value(result.RequestsName); got != 1 {
			t.Errorf("%s: %v requests, want 1", c.Name, got)
		}
	}
	wantBetween(t, "p99 with a round trip of 100ms", quantile(t, r.Cells[1], 0.99), 100*ms, 110*ms)
}

// The bounds are those of one request, which is what the first use of a lock takes.
func TestAcquireJitterAndPartitionsShow(t *testing.T) {
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{
		Target: reference(t), Cases: []bench.Case{bench.FirstUse}, Faults: []fault.Plan{{{Effect: fault.Jitter, Amount: int64(40 * ms)}}, {{Effect: fault.Partition, Duration: 3 * time.Second}}},
	}))
	wantBetween(t, "p50 with jitter", quantile(t, r.Cells[0], 0.5), 35*ms, 50*ms)
	wantBetween(t, "p99 with jitter", quantile(t, r.Cells[0], 0.99), 65*ms, 90*ms)
	// A closed loop would have one slow sample for each partition, too few for the p90.
	wantBetween(t, "p50 with partitions", quantile(t, r.Cells[1], 0.5), ms, 5*ms)
	wantBetween(t, "p90 with partitions", quantile(t, r.Cells[1], 0.9), time.Second, 4*time.Second)
}

func TestAcquireBurstIncludesArrival(t *testing.T) {
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{Target: reference(t), Cases: []bench.Case{bench.HandOff, bench.Burst}, Clients: []int{2, 16}, Samples: 64}))
	handOff, burst := quantile(t, r.Cells[1], 0.5), quantile(t, r.Cells[3], 0.5)
	wantBetween(t, "hand-off among 16", handOff, 2*ms, 8*ms) // two round trips
	if burst < 8*handOff || burst < 4*quantile(t, r.Cells[2], 0.5) {
		t.Errorf("the middle one of 16 waits for %s, with hand-offs of %s", burst, handOff)
	}
}

// The holds must not be in step with the polls, or every hand-off would take nearly a whole one.
func TestAcquireHandOffOfPollingLock(t *testing.T) {
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{Target: simulated(builtIn(t, "dynamolock")), Cases: []bench.Case{bench.HandOff}, Clients: []int{2}}))
	const poll = bench.DefaultTTL / 20 // of this model
	wantBetween(t, "p50", quantile(t, r.Cells[0], 0.5), poll*4/10, poll*7/10)
}

func TestAcquireTooFewSamplesGiveNoFigure(t *testing.T) {
	r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{Target: reference(t), Cases: []bench.Case{bench.Uncontended}, Rates: []float64{1}, Duration: 3 * s}))
	if !r.Incomplete || len(r.Cells[0].Distributions[0].Quantiles) > 0 || r.Answer != "Uncontended acquire: too few samples." {
		t.Errorf("%+v", r)
	}
}

func TestPeersSaysWhoIsFaster(t *testing.T) {
	r := must(t)(bench.Peers(t.Context(), bench.PeersConfig{
		Target: simulated(builtIn(t, "dynamolock")), Peers: []subjects.Subject{builtIn(t, "reference"), grantAll(t)}, Samples: 100,
	}))
	if !r.Failed || r.Answer != "grant-all had two holders at once in hand-off, burst and failover." {
		t.Errorf("failed %v: %s", r.Failed, r.Answer)
	}
	for _, c := range r.Cells {
		_, compared := c.Metric(result.ReferenceRatioName)
		if c.Overlaps > 0 && compared || strings.HasPrefix(c.Name, "case=hand-off/subject=reference/") && (c.Remark != "faster" || !compared) {
			t.Errorf("%+v", c)
		}
	}
}

func TestPeersSaysWhichSettingsWereUsed(t *testing.T) {
	described := variant(t, "described", nil, nil)
	described.DescribeSettings = func(s subject.Settings) string { return "Lease " + s.TTL.String() }
	r := must(t)(bench.Peers(t.Context(), bench.PeersConfig{
		Target: reference(t), Peers: []subjects.Subject{described, builtIn(t, "dynamolock")},
		Cases: []bench.Case{bench.Uncontended}, Samples: 6,
	}))
	wantText(t, strings.Join(r.Notes, "\n"), "described: with Lease 2s.\ndynamolock model: offered a poll interval of 200ms")
}
