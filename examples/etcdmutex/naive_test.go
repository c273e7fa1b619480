//go:build naive

package etcdmutex

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/locktest"
)

// TestNaive checks the same lock for plain mutual exclusion. It fails, as etcd's documentation
// predicts.
func TestNaive(t *testing.T) {
	spec := Spec()
	spec.Promises = nil      // mutual exclusion and no more
	spec.Contract.Lease = "" // and no lease whose expiry could excuse an overlap
	locktest.Run(t, spec, locktest.OnServer("etcd", startEtcd(t)),
		locktest.Faults("latency,partition-requests"), locktest.Plan(partitionInTurn()), locktest.Seeds(5),
		locktest.Clients(2), locktest.Duration(turns*turn), locktest.Turns(turns*turn, 100*time.Millisecond))
}

// The two clients take turns at being partitioned.
const turn, turns = 6 * time.Second, 4

// partitionInTurn delays the responses to each client in turn, and then drops its requests. A
// holder then treats its session as valid for that much longer than the server:
//
//	c0's last renewal arrives |---- ttl ----| the server grants the lock to c1
//	       the response, 0.7s later |---- ttl ----| c0 learns of its loss
func partitionInTurn() (plan fault.Plan) {
	for i := range turns {
		start := time.Duration(i) * turn
		plan = append(plan,
			fault.Fault{Effect: fault.Latency, Target: i % 2, Trigger: fault.Trigger{Start: start}, Duration: turn, Amount: int64(700 * time.Millisecond)},
			fault.Fault{Effect: fault.PartitionRequests, Target: i % 2, Trigger: fault.Trigger{Start: start + turn/3}, Duration: 2 * turn / 3})
	}
	return plan
}
