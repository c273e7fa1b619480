package workload

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An Origin says where a failure may come from. Package explore uses it to tell one bug from two, and to
// find out which faults a failure needs.
type Origin struct {
	// Request names the request that the fault has hit, by its purpose, such as "release". Failures with the same
	// symptom at the same request are one finding.
	Request string
	// Parts names the probes that each leave out some of what came before the symptom. Those that are in
	// the plan are run, even if the user has not selected them. If a part has the same symptom, what it
	// leaves out is not needed, and the failure belongs to the finding of that part.
	Parts []string
}

// ClockReading stands in Origin.Request for the reading of a clock. A wrong clock disturbs no request,
// so what it shows is another bug than what a lost or late request shows.
const ClockReading = "clock"

// WithoutAdditions returns the names of the probes that have the first fault of p, but lack its
// follow-up, or its reaction too.
func WithoutAdditions(p script.Probe) (names []string) {
	first := script.Probe{Script: p.Script, Point: p.Point, Fault: p.Fault, Reaction: p.Reaction}
	if p.IsFollowUp() {
		names = append(names, first.Name())
	}
	if p.Reaction != script.Stays {
		first.Reaction = script.Stays
		names = append(names, first.Name())
	}
	return names
}

// ProbeName returns the name of the probe with one fault at the given point.
func ProbeName(at script.Point, effect fault.Effect, r script.Reaction) string {
	return script.Probe{Point: at, Fault: fault.Fault{Effect: effect}, Reaction: r}.Name()
}

// OtherFaults returns the faults that had fired by the time of the symptom s of r, apart from the first
// fault of the probe. Scripts add such faults to bring harm to light, for example by killing a leader.
func OtherFaults(r *executor.Result, s verdict.Symptom) (fired []fault.Fault) {
	p := r.Scenario.Probe
	if !p.HasFault() {
		return nil
	}
	for _, e := range r.History {
		if e.Op == history.OpFault && e.Phase == history.Invoke && e.Time() <= s.At {
			fired = append(fired, *e.Fault)
		}
	}
	if i := slices.IndexFunc(fired, hasEffect(p.Fault.Effect)); i >= 0 {
		return slices.Delete(fired, i, i+1)
	}
	return fired
}
