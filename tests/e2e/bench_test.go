//go:build sdk

package e2e_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A fault can only add to a time, so a busy host cannot break these lower bounds.
func TestBenchmarkFaultsReachRequests(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	t.Run("latency", func(t *testing.T) {
		t.Parallel()
		c := measureOnNATS(t, fault.Plan{{Effect: fault.Latency, Amount: int64(50 * time.Millisecond)}})
		roundTrips := c.Value(result.RequestsName)
		if fastest := time.Duration(c.Distributions[0].Min); roundTrips < 2 || fastest < time.Duration(roundTrips)*100*time.Millisecond {
			t.Errorf("%v round trips took %s", roundTrips, fastest)
		}
		if _, ok := c.Metric(result.BaselineRatioName); !ok {
			t.Error("there is no baseline")
		}
	})
	for name, f := range map[string]fault.Plan{"loss": {{Effect: fault.PacketLoss, Amount: int64(100)}}, "partition": {{Effect: fault.Partition, Duration: 500 * time.Millisecond}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if slowest := time.Duration(measureOnNATS(t, f).Distributions[0].Max); slowest < 200*time.Millisecond {
				t.Errorf("the slowest acquire took %s", slowest)
			}
		})
	}
}

// measureOnNATS measures uncontended acquires of the reference lock under faults.
func measureOnNATS(t *testing.T, f fault.Plan) result.Cell {
	t.Helper()
	target := bench.Target{Subject: reference.Subject(), Backend: "nats", Backends: servers.All()}
	r, err := bench.Acquire(t.Context(), bench.AcquireConfig{Target: target, Cases: []bench.Case{bench.Uncontended}, Faults: []fault.Plan{f}, Samples: 80})
	if err == nil {
		err = r.Validate()
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.Cells[0]
}
