package search

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Summary is the result of many runs of one scenario with different seeds.
type Summary struct {
	Base  scenario.Scenario // with the first seed's plan
	Seeds int               // number of runs
	// Requested is the number of runs requested; 0 for a sweep with a time budget.
	Requested int
	// Groups lists the fault kinds of each scenario in Sweep.Rotation.
	Groups [][]fault.Effect
	// Verdict is the worst of all runs, and Properties the worst result for each property, with
	// the sum of its evidence.
	Verdict    verdict.Status
	Properties []verdict.Property
	// Coverage has counts only. The durations are in Latencies.
	Coverage  linearizability.Coverage
	Latencies Latencies
	Counters  executor.Counters
	// HashOfHashes is a hash of all trace hashes in the order of the seeds.
	HashOfHashes uint64
	// Sample is the run of the first seed.
	Sample *executor.Result
	// Failures are the first few failing runs, by seed. Failed is the total number.
	Failures []*executor.Result
	Failed   int
	// Gaps reports whether the sweep skipped seeds below the highest one it ran. Which ones depends on
	// the timing of its workers.
	Gaps bool
	// Mechanisms are the distinct ways in which runs failed, ordered by first seed.
	Mechanisms []Mechanism
	// Undecided are the first few runs with an unknown verdict, by seed. UndecidedCount is the
	// total number.
	Undecided      []*executor.Result
	UndecidedCount int
	// Vacuous says why an ok would prove nothing, or is "".
	Vacuous string
	// Interrupted reports that not all seeds were run. The verdict is then never ok.
	Interrupted bool
}

// Summarize returns the summary of a single run.
func Summarize(r *executor.Result) *Summary {
	s := &Summary{
		Base: r.Scenario, Seeds: 1, Requested: 1, Properties: r.Verdict.Properties,
		Coverage: withoutDurations(r.Coverage), Latencies: LatenciesOf(&r.Coverage), Counters: r.Counters,
		HashOfHashes: r.TraceHash, Interrupted: r.Interrupted, Sample: r,
	}
	switch r.Verdict.Verdict {
	case verdict.Violation:
		s.Failures, s.Failed = []*executor.Result{r}, 1
	case verdict.Unknown:
		s.Undecided, s.UndecidedCount = []*executor.Result{r}, 1
	}
	s.conclude()
	return s
}

// conclude sets the verdict from the properties. If the runs were vacuous or interrupted, it
// is unknown instead of ok.
func (s *Summary) conclude() {
	status, unchecked := verdict.Conclude(s.Properties)
	s.Verdict = status
	if status != verdict.OK && unchecked == "" {
		return
	}
	if s.Interrupted {
		s.Verdict = verdict.Unknown
		return
	}
	s.Vacuous = cmp.Or(vacuous(s), unchecked)
	if s.Vacuous != "" {
		s.Verdict = verdict.Unknown
	}
}

// fullCoverageSeeds is the number of simulated runs from which a sweep must cover every situation.
// Smaller sweeps need only contention and a takeover.
const fullCoverageSeeds = 50

// vacuous returns why a summary without a violation proves nothing, or "".
func vacuous(s *Summary) string {
	c, simulated := s.Coverage, s.Base.Backend == scenario.BackendSim
	if c.Grants == 0 {
		return "the lock was never granted"
	}
	if simulated && s.Seeds == 1 {
		return "" // a replay claims nothing about other runs
	}
	if c.Accesses == 0 {
		return "every lease was over before its holder could use it; check the unit and clock of its validity"
	}
	if s.Base.Clients > 1 && c.Contended == 0 {
		return "no two clients ever requested the lock at the same time"
	}
	var promises history.Promises
	if s.Sample != nil {
		promises = s.Sample.Params.Promises
	}
	abandons := promises.RenewalOff && s.Base.Workload.Abandon > 0
	endsLeases := s.Seeds > 1 && (s.Base.Workload.Die > 0 || slices.ContainsFunc(s.Base.Kinds, stopsRenewals))
	enough := !simulated || s.Seeds >= fullCoverageSeeds
	for _, need := range []struct {
		what           string
		expected, seen bool
	}{
		{"lease expired", enough && abandons, c.Expired > 0},
		{"lock was taken over", abandons || endsLeases, c.Takeovers > 0},
		{"holder was told of a loss", enough && abandons && promises.LossNotice, c.Lost > 0},
		{"request went unanswered", enough && simulated && slices.ContainsFunc(s.Base.Kinds, losesReplies), s.Counters.Indefinite > 0},
	} {
		if need.expected && !need.seen {
			return fmt.Sprintf("no %s in %d runs", need.what, s.Seeds)
		}
	}
	return ""
}

// stopsRenewals reports whether a kind of fault is meant to keep a holder from renewing its lease.
func stopsRenewals(k fault.Effect) bool {
	switch k {
	case fault.Partition, fault.PartitionRequests, fault.Hold, fault.Pause, fault.Suspend, fault.Crash, fault.StoreDown:
		return true
	}
	return false
}

// losesReplies reports whether a kind of fault can cause unanswered requests.
func losesReplies(k fault.Effect) bool {
	switch k {
	case fault.Partition, fault.PartitionRequests, fault.PartitionReplies, fault.Hold,
		fault.LoseRequest, fault.LoseReply, fault.StoreDown, fault.StoreRestart, fault.StoreFailover:
		return true
	}
	return false
}

// Mechanism is one way in which a lock failed in a sweep. Runs with the same mechanism differ only in
// times and clients.
type Mechanism struct {
	// Property is the violated property.
	Property string
	// Cause is the runs' Result.Cause, which may be empty.
	Cause string
	// Seeds is the number of runs that failed in this way, First the seed of the first, and Run that run.
	Seeds int
	First uint64
	Run   *executor.Result `json:"-"`
	// Shrunk is the smallest run found that fails in the same way. It is nil unless Sweep.Shrink is
	// set.
	Shrunk *executor.Result `json:"-"`
}

// brokenProperty returns the name of the property that decides the verdict of a failing run.
func brokenProperty(r *executor.Result) string {
	p, _ := verdict.Decisive(r.Verdict.Properties, verdict.Violation)
	return p.Name
}
