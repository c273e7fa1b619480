//go:build naive

package etcdmutex

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/locktest"
)

// TestNaive judges the same lock by what its name says: that no two hold it at once.
// It fails, as etcd's documentation says that it must.
func TestNaive(t *testing.T) {
	subject := Subject()
	subject.Promises = nil // mutual exclusion and no more
	locktest.Run(t, subject, locktest.On(backend.Server("etcd", startEtcd(t))),
		locktest.Faults("latency,partition-requests"), locktest.Scenario(cutOffByTurns), locktest.Seeds(5))
}

// cutOffByTurns makes the answers to one client late, and then its requests get lost. If
// it holds the lock, it believes in its session for so much longer:
//
//	c0 holds, its last renewal arrives |---- ttl ----| the next one is let in
//	               the answer to that, 0.7 s later |---- ttl ----| c0 is told
func cutOffByTurns(s *scenario.Scenario) {
	const turn, turns = 6 * time.Second, 4
	s.Clients, s.Duration = 2, scenario.Duration(turns*turn)
	*s = s.WithDefaults()
	s.Workload.HoldMax, s.Workload.ThinkMax = s.Duration, scenario.Duration(100*time.Millisecond)
	for i := range turns {
		start := time.Duration(i) * turn
		s.Plan = append(s.Plan,
			fault.Fault{Kind: fault.Latency, Target: i % 2, Start: start, Duration: turn, Amount: int64(700 * time.Millisecond)},
			fault.Fault{Kind: fault.PartitionRequests, Target: i % 2, Start: start + turn/3, Duration: 2 * turn / 3})
	}
}
