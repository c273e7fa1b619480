package harness

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
)

// modelRaces returns the known races of the models of published protocols. Each is one mechanism.
func modelRaces() []Repro {
	return append(protocolRaces(), sourceRaces()...)
}

// sourceRaces returns those of the models that were made from the sources of libraries.
func sourceRaces() []Repro {
	election, etcd := models.LeaderElectionAlone(), models.EtcdMutexAlone()
	cutOff := race("leaderelection-late-release", models.LeaderElection(), "", "client-go v0.36.3: a leader that was cut off gives up the lease of the next one",
		"It stops renewing in time and begins to release. The network holds its read back until another client leads, and it gives up what it then reads.", fault.Hold)
	cutOff.Sim = cutOff.Sim.WithLongHolds()
	return []Repro{
		cutOff.from(101),
		race("leaderelection-old-release", models.LeaderElection(), "", "client-go v0.36.3: a leader that was paused gives up the lease of the next one",
			"When it stops, it reads the Lease, and gives up what it has read. It does not look whose that is, but at what it knew before.", fault.Pause),
		race("leaderelection-stops-last", election, causeOverstayed, "client-go v0.36.3: a leader that is cut off tries to release before it stops",
			"It gives up renewing in time. But the context of its work ends only after the release, which gets no answer either.", fault.Partition).from(264),
		race("leaderelection-paused", election, causePaused, "client-go v0.36.3: a leader that was paused believes in a lease that is over",
			"Nothing tells it that the lease is over but a renewal that fails for RenewDeadline.", fault.Pause),
		race("etcd-session-expired", etcd, causeStoreExpired, "etcd v3.7.3: the server ends the session of a holder that is paused",
			"The holder learns of it by the channel Done, once its process goes on and has looked.", fault.Pause),
	}
}

// protocolRaces returns those of the models that were made from descriptions.
func protocolRaces() []Repro {
	return []Repro{
		race("natslock-unanswered-put", models.NATSLock(), causeNoWrite, "natslock v0.1.1: a Put without an answer counts as a success",
			"The request of the Put was lost. The client took the lock for its own all the same, and so did the next one, which found no record.", fault.LoseRequest),
		race("natslock-expired-record", models.NATSLock(), causeStoreExpired, "natslock v0.1.1: the bucket removes the record of a holder that is paused",
			"The bucket's time to live ended the record while its holder stood still. When it went on, it still believed that it held the lock.", fault.Pause),
		race("natslock-late-release", models.NATSLock(), causeLateRemoval, "natslock v0.1.1: a release that the network kept removes the record of a later holder",
			"The removal has no condition. Its sender had given up on it long before it arrived.", fault.TargetedDelay).from(43),
		race("doclock-old-release", models.DocLock(), causeOldRelease, "doclock e207442: a holder that was replaced removes the document of the next one",
			"Unlock deletes the document without a look at whose it is, however long ago its own lease ended.", fault.TargetedPause),
		race("doclock-blind-write", models.DocLock(), causeOverwritten, "doclock e207442: two clients find no document, and each writes one",
			"The write has no condition, so the second document replaced the first, and both clients held the lock."),
		race("doclock-clock-ahead", models.DocLock(), causeEarlyGrant, "doclock e207442: a wall clock that is ahead ends the lease of another client",
			"The document holds the time at which it expires. By the clock of the second client that time had passed.", fault.ClockJump),
		race("doclock-same-id", models.DocLockReused(), causeNoWrite, "doclock e207442: lock objects that are used again all have the same id",
			"Unlock sets the id to 0. From then on each client finds its own id in the document of another, and takes the lock for its own."),
		race("dynamolock-suspend", models.DynamoLock(), causeSuspended, "dynamolock v5: a holder whose machine was suspended believes in a lease that is over",
			"Go's monotonic clock stands still while a Linux machine is suspended, and the lease was measured with it.", fault.Suspend),
		race("lockgate-clock-ahead", models.LockGate2020(), causeEarlyGrant, "lockgate 32bcf5a: a wall clock that is ahead ends the lease of another client",
			"The record holds the time at which it expires. By the clock of the second client that time had passed.", fault.ClockJump),
		race("lockgate-cut-off", models.LockGate2020(), causeOverstayed, "lockgate 32bcf5a: a holder that is cut off never stops believing",
			"The holder has no clock for its lease. It learns of the loss when a renewal gets through, and finds the record of another client.", fault.Partition).from(41),
		race("lockgate-reader-joins-writer", models.LockGate(), causeEarlyGrant, "lockgate a030172 with AcquirerId: a reader joins a writer",
			"When the last reader had left, the writer took over a record that still said shared. The next reader joined it."),
	}
}

// race is a race that the simulator finds with the default settings and these kinds of faults.
func race(name string, subject subjects.Subject, cause, summary, explain string, kinds ...fault.Kind) Repro {
	return Repro{
		Name: name, Subject: subject, Cause: cause, Summary: summary, Explain: explain,
		Sim: scenario.Scenario{Subject: subject.Name, Backend: scenario.BackendSim, Kinds: kinds}.WithDefaults(),
	}
}

// from returns r with the first seed to try, for a race that is rare.
func (r Repro) from(seed uint64) Repro {
	r.Sim.Seed = seed
	return r
}
