package harness

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
)

// Result is the result of one run of a scenario.
type Result struct {
	Scenario scenario.Scenario
	// Seeded: the seed and the flags of "locksim run" describe the scenario. That is not so if it
	// was shrunk, explored or edited. A sweep sets it only for runs that did not pass.
	Seeded bool
	// SubjectDigest is the Digest of the subject that was run.
	SubjectDigest string
	// Server is the name and version of the server.
	Server  string
	Params  history.Params
	History history.Events
	Verdict linearizability.Verdict
	// Coverage counts what the history covered, and contains its latencies.
	Coverage linearizability.Coverage
	// TraceHash is a hash of every decision of a simulated run; 0 for a live one.
	TraceHash uint64
	Counters  Counters
	// Cause says in one clause what let a simulated run violate mutual exclusion. It is ""
	// for other runs, and if the store's writes do not establish a cause.
	Cause string
	// StoreOps are the store operations that led to the violation, in the order of their ends;
	// nil where they were not logged.
	StoreOps []StoreOp
	// Strikes are the targeted faults that have struck in a simulated run.
	Strikes []sim.Firing
	// Stuck describes how the subject got stuck, with the stacks of its goroutines; "" if it
	// did not.
	Stuck string
	// Interrupted: the run ended early. The verdict applies to the part that was run, and is
	// never ok.
	Interrupted bool
	// Bypassed: the subject of a live run did not use its proxy, so no network fault reached it.
	Bypassed bool
}

// overrule replaces the result of a property by one that the history alone does not show.
func (r *Result) overrule(name string, status linearizability.Status, detail string) {
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == name {
			*p = linearizability.Property{Name: name, Class: p.Class, Verdict: status, Detail: detail}
			if status == linearizability.Violation {
				p.At = int64(r.Params.End)
			}
		}
	}
	r.Verdict.Verdict = linearizability.Worst(r.Verdict.Verdict, status)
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
	// CPUTime is what Wall would have been on a single dedicated core. It is the processor
	// time of the whole process, including the garbage collector, or, if that is not available,
	// Wall times the number of cores used. It is 0 for a live run, which mostly waits, and for
	// a single run of a sweep.
	CPUTime time.Duration `json:"CoreTime"`
}

func (c *Counters) add(o Counters) {
	c.StoreOps += o.StoreOps
	c.Events += o.Events
	c.Indefinite += o.Indefinite
	c.Virtual += o.Virtual
	c.Stalled += o.Stalled
	c.Wall += o.Wall
	c.CPUTime += o.CPUTime
}

// Broken says how often a sweep found a property violated.
type Broken struct {
	// Property is the result of the first run that violated it, and First the seed of that run.
	linearizability.Property
	First uint64
	// Seeds is the number of runs that violated it.
	Seeds int
}

// Summary is the result of many runs of one scenario with different seeds.
type Summary struct {
	Base  scenario.Scenario // with the first seed's plan
	Seeds int               // number of runs
	// Requested is the number of runs requested; 0 for a sweep with a time budget.
	Requested int
	// Groups are the groups of faults among which a sweep divided its seeds, if it did.
	Groups [][]fault.Kind
	// Verdict is the worst of all runs, and Properties the worst result for each property, with
	// the sum of its evidence.
	Verdict    linearizability.Status
	Properties []linearizability.Property
	// Broken are the properties that a sweep found violated, without informational ones.
	Broken []Broken
	// Coverage has no durations: these are in Latencies.
	Coverage  linearizability.Coverage
	Latencies Latencies
	Counters  Counters
	// HashOfHashes is a hash of all trace hashes in the order of the seeds.
	HashOfHashes uint64
	// Sample is the run of the first seed.
	Sample *Result
	// Failures are the first few failing runs, by seed. Failed is the total number.
	Failures []*Result
	Failed   int
	// FailedSeeds are the seeds of all failing runs of a sweep, rising.
	FailedSeeds []uint64
	// Next is the first seed that a sweep has not run. One that ended early may have run some beyond it.
	Next uint64
	// Mechanisms are the ways in which runs failed, by their first seeds.
	Mechanisms []Mechanism
	// Undecided are the first few runs with an unknown verdict, by seed. UndecidedCount is the
	// total number.
	Undecided      []*Result
	UndecidedCount int
	// Vacuous says why an ok would prove nothing, or is "".
	Vacuous string
	// Interrupted: not all seeds were run, and the verdict is never ok.
	Interrupted bool
}

// Gaps reports whether a sweep left out seeds before the last that it ran. Which ones is chance.
func (s *Summary) Gaps() bool { return s.Next-s.Base.Seed < uint64(s.Seeds) }

// check sets the verdict and coverage of the run's result. A promise that cannot be checked in this run is
// taken out of the parameters, and reported with the reason.
func (r *run) check(ctx context.Context, result *Result, c *linearizability.Checker) {
	p := &result.Params.Promises
	var unchecked [][2]string
	skip := func(property, why string) { unchecked = append(unchecked, [2]string{property, why}) }
	late := r.scenario.World != nil && (r.scenario.World.WatchLag > 0 || r.scenario.World.PreemptEvery > 0)
	if r.service != nil && r.service.WatchLag > 0 {
		late = true
		if p.HandOff > 0 {
			p.HandOff += 2 * r.service.WatchLag // as in Variant.allow
		}
	}
	if p.FairAfter > 0 && late {
		p.FairAfter = 0
		skip(linearizability.Fairness, "in this world a waiter may be passed because it learns late of a free lock")
	}
	if p.TasksEnd > 0 && r.external() {
		p.TasksEnd = 0
		skip(linearizability.NoTaskLeak, "the tasks of a library or program are not visible")
	}
	if p.Requests != (history.RequestBudget{}) && r.external() {
		p.Requests = history.RequestBudget{}
		skip(linearizability.RequestBudget, "the requests of a library or program are not visible")
	}
	result.judge(ctx, c)
	if off, _ := result.Verdict.Property(linearizability.RenewalOff); off.Verdict == linearizability.OK && r.external() && !reportsRenewals(result.History) {
		skip(linearizability.RenewalOff, "the lock reports no renewals")
	}
	for _, u := range unchecked {
		result.overrule(u[0], linearizability.NotApplicable, "cannot be checked: "+u[1])
	}
}
