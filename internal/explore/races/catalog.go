package races

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// All returns the known races. There is one for each distinct way in which a lock fails.
func All() []Race { return slices.Concat(ofNATSLock(), ofDocLock(), ofDynamoLock(), ofLockGate()) }

// probe returns the probe that makes the given calls. The fault f hits c0 in the last of them, and the
// other clients then do what the reaction says. c0 makes the calls of A, and c1 those of B.
func probe(calls string, f fault.Fault, reaction script.Reaction) script.Probe {
	p := script.Probe{Script: calls, Fault: f, Reaction: reaction}
	p.Point = script.Point{Step: p.FindStep().Name, Index: f.Nth}
	return p
}

// atWrite returns a fault of the second request of a call, which is the write that follows its read.
func atWrite(e fault.Effect) fault.Fault {
	return fault.Fault{Effect: e, Nth: 2}
}

// clockAhead returns the probe in which c0 asks for a lock that c1 holds, with a wall clock that is two leases ahead.
func clockAhead() script.Probe {
	return probe("B.acquire+A.wait", fault.Fault{Effect: fault.ClockOffset, Amount: int64(2 * time.Second)}, script.Stays)
}

func ofNATSLock() []Race {
	afterRead := fault.Fault{Effect: fault.Pause, Nth: 1, Moment: fault.Applied}
	return []Race{{
		Name:    "nats-get-put",
		Summary: "two clients both Get no holder, and both Put themselves as the holder",
		Explain: "Both clients read before either had written. Put names no revision, so the second overwrote the first, " +
			"and each was told that it leads. The library's README warns of this race.",
		Subject: models.NATSLock(),
		Probe:   probe("A.acquire", atWrite(fault.DelayRequest), script.CutsIn),
		Symptom: verdict.TwoHolders,
		Correction: &Correction{models.NATSLockCorrected(),
			"The write is now conditional: in NATS, Create, or Update with the revision that was read. " +
				"The store refuses the second write, so c0 waits for its turn. Other bugs of the protocol remain."},
		Server: "nats",
	}, {
		Name:    "natslock-unanswered-put",
		Summary: "a Put without a response counts as a success",
		Explain: "The Put of c0 was lost. c0 assumed that it held the lock anyway, and so did c1, which had found no record.",
		Subject: models.NATSLock(),
		Probe:   probe("A.acquire", atWrite(fault.LoseRequest), script.Stays),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "natslock-expired-record",
		Summary: "the bucket removes the record of a holder that is paused",
		Explain: "c0 was paused in a renewal, just after it had read its own id. The bucket's ttl removed the record, and c1 " +
			"took the lock. When c0 resumed, it was told that it still leads.",
		Subject: models.NATSLock(),
		Probe:   probe("A.acquire+pass", afterRead, script.Stays),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "natslock-late-release",
		Summary: "a delayed release removes the record of a later holder",
		Explain: "The delete is unconditional. Its sender had timed out long before it arrived.",
		Subject: models.NATSLock(),
		Probe:   probe("A.acquire+A.release", atWrite(fault.DelayRequest), script.Stays),
		Symptom: verdict.TwoHolders,
		Correction: &Correction{models.NATSLockCorrected(),
			"The delete now names the revision that was read. The store refuses it, so c1 keeps the lock. " +
				"Other bugs of the protocol remain."},
	}}
}

func ofDocLock() []Race {
	return []Race{{
		Name:    "doclock-old-release",
		Summary: "a holder that was replaced removes the document of the next one",
		Explain: "Unlock deletes the document without checking its owner, however long ago the caller's lease expired.",
		Subject: models.DocLock(),
		Probe:   probe("A.acquire+pass", fault.Fault{Effect: fault.Pause}, script.Stays),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "doclock-blind-write",
		Summary: "two clients find no document, and each writes one",
		Explain: "The write is unconditional, so the second document replaced the first, and both clients held the lock.",
		Subject: models.DocLock(),
		Probe:   probe("A.acquire", atWrite(fault.DelayRequest), script.CutsIn),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "doclock-clock-ahead",
		Summary: "a wall clock that is ahead ends the lease of another client",
		Explain: "The document holds its expiry time. By the clock of c0, that time had passed.",
		Subject: models.DocLock(),
		Probe:   clockAhead(),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "doclock-same-id",
		Summary: "reused lock objects all have the same id",
		Explain: "Unlock sets the id to 0. From then on each client finds its own id in another client's document, " +
			"and assumes that it holds the lock.",
		Subject: models.DocLockReused(),
		Probe:   script.Probe{Script: "A.acquire+A.release+B.acquire+B.release+A.acquire+B.wait"},
		Symptom: verdict.TwoHolders,
	}}
}

func ofDynamoLock() []Race {
	return []Race{{
		Name:    "dynamolock-suspend",
		Summary: "a holder whose machine was suspended relies on an expired lease",
		Explain: "Go's monotonic clock stops while a Linux machine is suspended, and the lease was measured with it.",
		Subject: models.DynamoLock(),
		Probe:   probe("A.acquire+pass", fault.Fault{Effect: fault.Suspend}, script.Stays),
		Symptom: verdict.TwoHolders,
	}}
}

func ofLockGate() []Race {
	return []Race{{
		Name:    "lockgate-clock-ahead",
		Summary: "a wall clock that is ahead ends the lease of another client",
		Explain: "The record holds its expiry time. By the clock of c0, that time had passed.",
		Subject: models.LockGate2020(),
		Probe:   clockAhead(),
		Symptom: verdict.TwoHolders,
	}, {
		Name:    "lockgate-cut-off",
		Summary: "a holder that is cut off never gives the lock up",
		Explain: "The holder has no clock for its lease. It learns of the loss only when a renewal gets through, " +
			"and finds the record of another client.",
		Subject: models.LockGate2020(),
		Probe:   probe("A.acquire+pass", fault.Fault{Effect: fault.Partition}, script.Long),
		Symptom: verdict.ToldLate, // the overlap itself is only a limitation, because the lock promises no deadline
	}, {
		Name:    "lockgate-reader-joins-writer",
		Summary: "a reader joins a writer, if callers set AcquirerId",
		Explain: "When the last reader had left, the writer took over a record that still said shared. The next reader joined it.",
		Subject: models.LockGate(),
		Probe:   script.Probe{Script: "A.acquire-shared+A.release+A.acquire"},
		Symptom: verdict.TwoHolders,
	}}
}
