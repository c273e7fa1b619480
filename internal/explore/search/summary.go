package search

// This file has the summary of a campaign, and decides its verdict. Finding no violation is not enough
// for the verdict ok: the runs must also have put the lock to the test; see vacuous.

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

// A Summary is the result of many runs of one scenario with different seeds.
type Summary struct {
	// Base is the scenario of the first seed, including the faults that were drawn for that seed.
	Base scenario.Scenario
	// Seeds is the number of runs that finished.
	Seeds int
	// Requested is the number of runs that were asked for. It is 0 if only a time budget limited
	// the campaign.
	Requested int
	// Groups has, for each scenario in Campaign.Rotation, the kinds of fault that the scenario
	// injects. It is nil if the campaign has no rotation.
	Groups [][]fault.Effect
	// Verdict is the worst verdict of all runs. It is unknown instead of ok if the runs were
	// vacuous or the campaign was interrupted.
	Verdict verdict.Status
	// Properties has the worst result of each property, with the property's evidence summed over
	// all runs.
	Properties []verdict.Property
	// Coverage counts what happened in the runs, such as grants and takeovers. Its lists of
	// durations are empty.
	Coverage linearizability.Coverage
	// Latencies has the durations that Coverage leaves out, as histograms.
	Latencies Latencies
	// Counters has the total work and time of the runs.
	Counters executor.Counters
	// HashOfHashes is a hash of all trace hashes in the order of their seeds, so two campaigns with
	// the same value made the same runs. It is 0 for a campaign that was interrupted or has Gaps.
	HashOfHashes uint64
	// Sample is the run of the first seed, or nil if that run did not finish.
	Sample *executor.Result
	// Failures has the first few failing runs, in the order of their seeds. Summary.Shrink replaces
	// the first element by the simplest shrunk run.
	Failures []*executor.Result
	// Failed is the total number of failing runs.
	Failed int
	// Gaps reports that the campaign did not finish some seeds below the highest seed that it
	// finished. This happens when a campaign stops early while several workers are running.
	Gaps bool
	// Mechanisms lists the distinct ways in which runs failed, ordered by the first seed of each.
	Mechanisms []Mechanism
	// Undecided has the first few runs whose verdict is unknown, in the order of their seeds.
	Undecided []*executor.Result
	// UndecidedCount is the total number of undecided runs.
	UndecidedCount int
	// Vacuous is the reason why the runs prove nothing although they found no violation, such as
	// "the lock was never granted". It is "" if there is no such reason.
	Vacuous string
	// Misses has the faults of a campaign with FixedPlan that fired in none of the runs. They do not
	// affect Verdict.
	Misses []executor.Miss
	// Interrupted reports that the context ended before all seeds had run. The verdict is then
	// never ok.
	Interrupted bool
}

// Summarize returns the summary of a single run.
func Summarize(r *executor.Result) *Summary {
	s := &Summary{
		Base:         r.Scenario,
		Seeds:        1,
		Requested:    1,
		Properties:   r.Verdict.Properties,
		Coverage:     withoutDurations(r.Coverage),
		Latencies:    LatenciesOf(&r.Coverage),
		Counters:     r.Counters,
		HashOfHashes: r.TraceHash,
		Interrupted:  r.Interrupted,
		Sample:       r,
	}
	switch r.Verdict.Verdict {
	case verdict.Violation:
		s.Failures = []*executor.Result{r}
		s.Failed = 1
	case verdict.Unknown:
		s.Undecided = []*executor.Result{r}
		s.UndecidedCount = 1
	}
	s.conclude()
	return s
}

// conclude sets s.Verdict from s.Properties. If the runs were interrupted or vacuous, the verdict
// is unknown instead of ok. For vacuous runs, conclude also sets s.Vacuous.
func (s *Summary) conclude() {
	status, unchecked := verdict.Conclude(s.Properties)
	s.Verdict = status
	// If a property is violated or undecided, that settles the verdict, however little else the
	// runs tested.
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

// fullCoverageSeeds is the number of seeds from which a simulated campaign must also have met the
// rarer situations that its scenario provokes: an expired lease, a notice of loss, and an
// unanswered request. A smaller campaign could miss those by chance, so it need only show contention
// and a takeover.
const fullCoverageSeeds = 50

// vacuous returns the reason why the runs of s prove nothing although they found no violation, or
// "" if they did test the lock. Runs prove nothing if a situation that the scenario is meant to
// provoke never occurred.
func vacuous(s *Summary) string {
	c := s.Coverage
	simulated := s.Base.Backend == scenario.BackendSim
	if c.Grants == 0 {
		return "the lock was never granted"
	}
	if simulated && s.Seeds == 1 {
		// A single simulated run is a replay of one seed. Its verdict is about that run alone,
		// so the run need not have covered anything more.
		return ""
	}
	if c.Accesses == 0 {
		return "every lease was over before its holder could use it; check the unit and clock of its validity"
	}
	if s.Base.Clients > 1 && c.Contended == 0 {
		return "no two clients ever requested the lock at the same time"
	}
	var promises history.Promises
	expires := true
	if s.Sample != nil {
		promises = s.Sample.Params.Promises
		expires = s.Sample.Params.Contract.Lease != history.Permanent
	}
	// abandons says that the workload sometimes stops renewing a lease and lets it expire.
	abandons := promises.RenewalOff && s.Base.Workload.Abandon > 0
	// endsLeases says that crashes or faults should have ended a lease in at least one of several
	// runs.
	endsLeases := expires && s.Seeds > 1 && (s.Base.Workload.Die > 0 || slices.ContainsFunc(s.Base.Kinds, stopsRenewals))
	// enough says that the rarer situations can be expected too; see fullCoverageSeeds.
	enough := !simulated || s.Seeds >= fullCoverageSeeds
	for _, need := range []struct {
		what           string
		expected, seen bool
	}{
		{"lease expired", enough && abandons, c.Expired > 0},
		{"lock was taken over", abandons || endsLeases, c.Takeovers > 0},
		{"holder was told of a loss", enough && abandons && promises.LossNotice, c.Lost > 0},
		{
			"request went unanswered",
			enough && simulated && slices.ContainsFunc(s.Base.Kinds, losesReplies),
			s.Counters.Indefinite > 0,
		},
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
		fault.LoseRequest, fault.LoseReply, fault.StoreDown, fault.StoreRestart, fault.StoreFailover, fault.StoreReplace:
		return true
	}
	return false
}

// A Mechanism is one way in which a lock failed in a campaign. Failing runs have the same mechanism if
// they violate the same property with the same cause, so that a report can show one run for each
// bug instead of one for each seed.
type Mechanism struct {
	// Property is the name of the violated property.
	Property string
	// Cause is the executor.Result.Cause that the runs share. It is empty if no cause was
	// established.
	Cause string
	// Seeds is the number of runs that failed in this way.
	Seeds int
	// First is the lowest seed that failed in this way.
	First uint64
	// Run is the run of the seed First. It is set only in a Summary.
	Run *executor.Result `json:"-"`
	// Shrunk is the smallest run that shrinking found to fail in the same way. Summary.Shrink sets
	// it, for the first few mechanisms.
	Shrunk *executor.Result `json:"-"`
}

// brokenProperty returns the name of the property that decides the verdict of a failing run.
func brokenProperty(r *executor.Result) string {
	p, _ := verdict.Decisive(r.Verdict.Properties, verdict.Violation)
	return p.Name
}
