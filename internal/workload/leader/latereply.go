package leader

// This file has the probes that test from which moment a leader counts its lease.
//
// The server may begin a lease as soon as the request arrives, so a leader must count from when it
// sent the request. A leader that counts from the reply relies on its lease for too long, by the time
// that the reply took. One fault alone rarely shows that. After a short delay, the next renewal makes
// up for the mistake. During a long delay, the leader gives up, and then ignores the reply. So these
// probes delay one reply, deliver it while the victim still waits for it, and let no renewal follow.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// cutOff is the reaction in which the victim gets a delayed reply while its lease is still valid, and
// its later requests for the lock are held up until the contender has taken over.
const cutOff script.Reaction = "cut-off"

// lateReplyProbes returns a probe with the reaction cutOff for each of the given requests, which the
// victim sends in the given step. It returns none unless the leader
// keeps sending the lock's requests, because no other application is known to count a lease.
func lateReplyProbes(work history.Work, step string, requests ...fault.Trigger) (probes []script.Probe) {
	if !work.Leader.Lock {
		return nil
	}
	for i, t := range requests {
		delay := fault.Fault{Effect: fault.DelayReply, Target: script.Victim, Trigger: t}
		probes = append(probes, replica.FaultProbe(step, i+1, delay, cutOff))
	}
	return probes
}

// renewalSite returns a trigger for the last request of the leader's next renewal. A renewal may take
// several requests, such as a read and a write, and could not succeed if the leader were cut off after
// the read. The last request is the one after which the leader was silent for the longest time.
// The argument has the lock's requests that the leader sent in a run without faults.
func renewalSite(leading []wire.Request) fault.Trigger {
	site := fault.Trigger{Class: fault.LockRequests, Nth: 1}
	sent := slices.DeleteFunc(slices.Clone(leading), func(q wire.Request) bool { return q.Pushed })
	longest := time.Duration(0)
	for i := 1; i < len(sent); i++ {
		if silence := sent[i].Sent - sent[i-1].Sent; silence > longest {
			longest = silence
			site.Op = sent[i-1].Op
		}
	}
	return site
}

// deliverAndCutOff plays the reaction cutOff, once the probe's fault has begun to delay a reply. The
// deliver function ends that fault.
func (g *group) deliverAndCutOff(deliver func()) {
	victim := g.Replicas()[script.Victim]
	contender := g.Replicas()[script.Contender]
	m := g.probe.Profile
	lease := g.lease
	if !g.Params().Contract.Lease.Expires() {
		// The lease is unknown, and its substitute may be much too long.
		lease = min(lease, m.Takeover.D())
	}
	if g.probe.Point.Step == Leader {
		g.Wait(timing.LateRenewal(lease, m.RenewEvery.D(), m.Work.Every.D()))
	} else {
		// The victim may give up on the reply, ask again, find its own record, and count a lease from
		// then. So cut the victim off as soon as it works. A stall must not prolong this wait, because the
		// lease runs meanwhile; see awaitAttempt.
		works := g.Progressed(victim)
		g.Driver().Until(timing.LateGrant(lease), func() bool { return g.Until(0, works) })
	}
	// Unlike a partition, this fault lets the delayed reply through, and the requests of the work too.
	reconnect := g.Inject(delayLockRequests(script.Victim), nil)
	defer reconnect()
	deliver()
	if g.Until(g.takeoverLimit(), g.Progressed(contender)) {
		g.Wait(timing.SuccessorWork(g.lease))
	}
}
