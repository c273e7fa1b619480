package executor

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// Result is the result of one run of a scenario.
type Result struct {
	Scenario scenario.Scenario
	// Seeded reports that the seed and the flags of "locksim run" reproduce the scenario. It is false
	// if the scenario was shrunk or edited. A simulated sweep sets it only for runs that did
	// not pass.
	Seeded bool
	// SubjectDigest is the Digest of the subject that was run.
	SubjectDigest string
	// Server is the name and version of the server.
	Server  string
	Params  history.Params
	History history.Events
	Verdict verdict.Verdict
	// Coverage counts what the history covered, and contains its latencies.
	Coverage linearizability.Coverage
	// TraceHash is a hash of every decision in a simulated run, and 0 for a live run.
	TraceHash uint64
	Counters  Counters
	// Cause says in one clause why a simulated run violated mutual exclusion. It is empty for other
	// runs, and if the store's writes do not establish a cause.
	Cause string
	// Requests are the requests of all clients. For a probe they are complete, and in the order of sending.
	// For another run they are the last ones before its violation, in the order of arrival, if they were
	// logged. Those of a library or a program always are.
	Requests []wire.Request
	// Outcome is set for a probe.
	Outcome *Outcome
	// Unchecked says, for each promised property that this run cannot check, why not.
	Unchecked map[string]string
	// Oracle has the checks that the subject has made itself.
	Oracle call.OracleChecks
	// Firings are the faults that happened.
	Firings []sim.Firing
	// Stuck describes how the subject got stuck, with the stacks of its goroutines; "" if it
	// did not.
	Stuck string
	// Interrupted reports that the run ended early. The verdict covers what was run, and is never ok.
	Interrupted bool
	// Bypassed reports that the subject of a live run did not use its proxy, so no network fault
	// reached it.
	Bypassed bool
}

// Counters count what was done and how long it took.
type Counters struct {
	StoreOps   int64
	Events     int64
	Indefinite int64
	// Virtual is the sum of the true time of all runs.
	Virtual time.Duration
	// Stalled is the part of Virtual in which the host did not run the harness or a client. It is 0 in
	// the simulator.
	Stalled time.Duration `json:",omitempty"`
	// Wall is the time from the start of the first run to the end of the last one.
	Wall time.Duration
	// CPUTime is the CPU time of the whole process, including the garbage collector. Where that is not
	// available, it is Wall times the number of cores used. It is 0 for a live run, which mostly
	// waits, and for an individual run of a sweep.
	CPUTime time.Duration `json:"CoreTime"`
}

// Violated returns the first violated property that is not informational and has events in r's
// history, or nil. Recovery comes before all others, which the store may have caused.
func (r *Result) Violated() *verdict.Property {
	var first *verdict.Property
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		located := len(p.Events) > 0 && slices.Min(p.Events) >= 0 && slices.Max(p.Events) < len(r.History)
		if p.Verdict == verdict.Violation && !p.Informational && located {
			if first == nil || p.Name == verdict.Recovery {
				first = p
			}
		}
	}
	return first
}
