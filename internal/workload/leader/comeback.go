package leader

// This file has the probes that test what a former leader does to the lock of its successor.
//
// For example, c0 is paused, and c1 takes over. When c0 runs again, it steps down and deletes the lock,
// which by now belongs to c1. That alone causes no overlap: a third replica must take the free lock
// before the next renewal tells c1 of the loss. So these probes have a third replica, and hold up the
// successor's renewals for a while. They need no knowledge of the server's protocol.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// comesBack is the reaction in which the victim's fault ends while a successor leads and cannot renew,
// and a third replica stands by.
const comesBack script.Reaction = "comes-back"

// comebackProbes returns the probes with the reaction comesBack, one for each way in which a leader's
// requests can be late. It returns none unless the leader keeps
// sending the lock's requests, because no other leader is known to have a lease that can run out.
func comebackProbes(work history.Work) (probes []script.Probe) {
	if !work.Leader.Lock {
		return nil
	}
	// The probe with SIGTERM also delays a request; see delayRelease.
	for _, effect := range []fault.Effect{fault.Partition, fault.Pause, fault.Terminate} {
		probes = append(probes, replica.FaultProbe(Leader, 0, fault.Fault{Effect: effect, Target: script.Victim}, comesBack))
	}
	return append(probes, replica.FaultProbe(Leader, classIndex[fault.LockRequests], delayLockRequests(script.Victim), comesBack))
}

// delayLockRequests returns a fault that holds up all of a replica's requests for the lock.
func delayLockRequests(target int) fault.Fault {
	return fault.Fault{Effect: fault.DelayRequest, Target: target, Class: fault.LockRequests, Every: true}
}

// delayRelease returns a fault that holds up the victim's second request for the lock. It is injected just
// before the victim is terminated.
//
// That tests whether a release is atomic. For example, c0 reads the lock, finds its own name, and sends
// a deletion, which arrives after c1 has taken over. A release in one request is not delayed. The
// probe misses the bug if another request, such as a last renewal, comes before the read.
func delayRelease() fault.Fault {
	return fault.Fault{Effect: fault.DelayRequest, Target: script.Victim, Class: fault.LockRequests, Nth: 2}
}

// letBack calls "end", which ends the fault that holds up the victim. If another replica leads, letBack
// keeps that leader from learning the state of its lock for most of a lease. If the victim frees the
// lock in that time, a standby takes it and works beside the leader.
func (g *group) letBack(end func()) {
	leader := slices.MaxFunc(g.Replicas(), func(a, b *replica.Replica) int {
		return cmp.Compare(a.Status().Progress, b.Status().Progress)
	})
	if leader.Index() == script.Victim || !g.probe.Profile.Work.Leader.Lock {
		end()
		return
	}
	g.awaitRenewal(leader)
	reconnect := g.Inject(delayLockRequests(leader.Index()), nil)
	defer reconnect()
	end()
	g.Wait(timing.WithoutRenewal(g.lease))
}
