package executor

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// A Result describes one run of a scenario. Driver.Record fills in what happened, and the workload
// adds the verdict and its explanation.
type Result struct {
	Scenario scenario.Scenario
	// Seeded reports that "locksim run" can reproduce the scenario from the seed and flags alone.
	// That is not possible if the scenario was shrunk or edited.
	//
	// Working out Seeded takes time. So a simulated campaign leaves it false for the runs that
	// passed.
	Seeded bool
	// RecordedBy is the version of Lockproof that wrote the run folder from which this result was read. It is empty
	// for a new run, and if the folder does not say.
	RecordedBy string
	// SubjectDigest identifies the code of the subject that was run; see subjects.Subject.Digest.
	SubjectDigest string
	// Library is the name and version that the subject gives itself, if it is a program or a linked library.
	Library string
	// Model names the library that the subject is a model of, if it is one; see subjects.Subject.Model.
	Model string
	// Server is the name and version of the server.
	Server string
	// Params has what the checker must know besides the events, such as the ttl, the lock's
	// promises, and the times at which faults disturbed each client.
	Params history.Params
	// History has the recorded events, ordered by time.
	History history.Events
	// Verdict is the checker's judgment of the history. It is zero until the history has been
	// checked. Nothing else may change it: whoever knows more adds that to Params or History, and checks again.
	Verdict verdict.Verdict
	// Coverage says how much the run tested, for example how many grants it had. It also has the
	// latencies of the calls.
	Coverage linearizability.Coverage
	// TraceHash is a hash of every decision that the simulator made, so equal hashes show that a
	// run was repeated exactly. TraceHash is 0 for a live run.
	TraceHash uint64
	Counters  Counters
	// Cause says in one clause why a simulated run violated mutual exclusion. The explanation is
	// derived from the writes to the store. Cause is empty if those writes explain nothing, and for
	// all other runs.
	Cause string
	// Race and NoRace are those of the finding of a random run, if a race was sought; see explore.Retell.
	Race, NoRace string
	// Requests are the requests that the clients sent to the store, if the run logged them. A run
	// of an external subject always logs them.
	//
	// Which requests are kept depends on the kind of run:
	//   - A probe of a library keeps all requests, in the order of sending.
	//   - A probe of an application keeps only the lock's requests and those that a fault hit.
	//   - A random run that has a violation keeps the last requests before and during that
	//     violation, in the order of their arrival at the store.
	Requests []wire.Request
	// Outcome is nil unless the run is a probe.
	Outcome *Outcome
	// Firings are the faults that fired, with the times at which they began and ended.
	Firings []sim.Firing
	// Misses are the faults of a random run's plan that never fired, if the run was asked to list them.
	Misses []Miss
	// Stuck is set if a simulated subject looped forever, or blocked outside the simulator's
	// control. The text describes what happened, and includes the stacks of the subject's
	// goroutines.
	Stuck string
	// Interrupted reports that the run was canceled before its end. The verdict then covers the
	// part that was run, and is never ok. [Result.Interrupt] sets it.
	Interrupted bool
	// Bypassed reports that the subject of a live run did not send its requests through its proxy,
	// so that no network fault could reach it.
	Bypassed bool
}

// Counters say how much work was done and how long it took, either in one run or in all the runs of
// a campaign.
type Counters struct {
	// StoreOps is the number of operations that the clients sent to the store.
	StoreOps int64
	// Events is the number of events that the simulator processed. For a live run, it is the number
	// of events in the history.
	Events int64
	// Indefinite is the number of store operations whose outcome the client could not know.
	Indefinite int64
	// Virtual is the total length of the runs, in true time. For simulated runs, that is simulated
	// time.
	Virtual time.Duration
	// Stalled is the part of Virtual in which the host did not run the executor or a client. It is
	// 0 in the simulator.
	Stalled time.Duration `json:",omitempty"`
	// Wall is the real time from the start of the first run to the end of the last run.
	Wall time.Duration
	// CPUTime is the CPU time that the whole process used, including the garbage collector. If the
	// system does not report CPU time, CPUTime is estimated as Wall times the number of cores used.
	//
	// CPUTime is 0 for a live run, which mostly waits, and for an individual run within a campaign.
	CPUTime time.Duration `json:"CoreTime"`
}

// Violated returns the violated property that a report should explain, or nil if there is none.
// That is the first violated property, unless one with DespiteStore is violated. Violated
// ignores informational properties, which do not affect the verdict, and violations that point to
// no events in r.History.
func (r *Result) Violated() *verdict.Property {
	var first *verdict.Property
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		// p.Events has the indexes in r.History of the events that show the violation. A report
		// prints those events, so there must be some, and every index must be valid.
		located := len(p.Events) > 0 && slices.Min(p.Events) >= 0 && slices.Max(p.Events) < len(r.History)
		if p.Verdict == verdict.Violation && !p.Informational && located {
			// After a store has broken its contract, even a correct lock may violate other properties.
			if first == nil || p.DespiteStore {
				first = p
			}
		}
	}
	return first
}

// Interrupt records that r was canceled at the given true time.
func (r *Result) Interrupt(at time.Duration) {
	r.Interrupted, r.Params.InterruptedAt = true, max(1, at)
}

// Clone returns a copy of r that can be checked again, with another profile or further events, without
// changing r.
func (r *Result) Clone() *Result {
	c := *r
	c.History = slices.Clone(r.History)
	c.Outcome = new(*r.Outcome)
	c.Scenario.Probe = new(*r.Scenario.Probe)
	return &c
}
