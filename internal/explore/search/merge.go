package search

// This file adds up the results of a campaign's runs. Each worker goroutine, and each shard in another
// process, collects its runs in a ShardResult. These are added together, and the sum becomes the
// Summary. The sum does not depend on how the seeds were divided.

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxFailures is how many failing runs a Summary lists. It also limits the undecided runs that are
// listed and the mechanisms that are shrunk.
const maxFailures = 5

// A ShardResult is the combined result of some of a campaign's seeds. It can be encoded as JSON, to be
// sent to another process. The JSON refers to runs only by their seeds, because their histories are
// large. [Campaign.Merge] simulates again the few runs that the summary shows.
type ShardResult struct {
	// Hashes has the trace hash of every run, keyed by the offset of its seed from the campaign's
	// first seed. Its length is therefore the number of runs.
	Hashes map[int]uint64 `json:"hashes"`
	// Stuck lists the seeds with which the subject got stuck. Their trace hashes cannot be
	// compared, because a timeout in real time ends such a run.
	Stuck []uint64 `json:"stuck,omitempty"`
	// Failed lists all seeds whose runs violated a property.
	Failed []uint64 `json:"failed,omitempty"`
	// Undecided lists the first few seeds whose verdict is unknown.
	Undecided []uint64 `json:"undecided,omitempty"`
	// UndecidedCount is the number of all seeds whose verdict is unknown, other than those whose
	// runs were merely vacuous.
	UndecidedCount int `json:"undecided_count,omitempty"`

	// Properties has the worst result of each property; see mergeProperties.
	Properties []propertyResult `json:"properties"`
	// Mechanisms lists the distinct ways in which runs failed.
	Mechanisms []Mechanism `json:"mechanisms,omitempty"`
	// Coverage counts what happened in the runs. Its lists of durations are empty.
	Coverage linearizability.Coverage `json:"coverage"`
	// Latencies has the durations that Coverage leaves out.
	Latencies Latencies `json:"latencies"`
	// Counters has the total work and time of the runs.
	Counters executor.Counters `json:"counters"`

	// runs has the complete results of the runs that a summary may show, keyed by seed. It is not
	// part of the JSON.
	runs map[uint64]*executor.Result
	// misses counts the runs in which each fault of a fixed plan did not fire. A sweep has no such plan.
	misses map[fault.Fault]int
}

// NewShardResult returns an empty result, to which other results can be added. A result needs
// little memory even for a long campaign: it stores one trace hash for each seed, and otherwise grows
// only with the number of runs that did not pass.
func NewShardResult() *ShardResult {
	return &ShardResult{Hashes: map[int]uint64{}, runs: map[uint64]*executor.Result{}, misses: map[fault.Fault]int{}}
}

// Failures returns the first few failing runs. p must come directly from [Campaign.RunShard], because
// a result that was decoded from JSON has only the seeds of its runs.
func (p *ShardResult) Failures() []*executor.Result { return p.runsOf(firstFew(p.Failed)) }

// record adds r, the run of the seed at offset n. It keeps the whole run only if a summary may show
// it: the campaign's first run, the first few failing and undecided runs, and the first run of each
// mechanism. Runs must be recorded in the order of their seeds, so that the runs kept are the
// first.
func (p *ShardResult) record(n int, r *executor.Result) {
	seed := r.Scenario.Seed
	keep := n == 0
	p.Hashes[n] = r.TraceHash
	if r.Stuck != "" {
		p.Stuck = append(p.Stuck, seed)
	}
	p.Properties = mergeProperties(p.Properties, propertyResults(n, r.Verdict.Properties))
	p.Coverage.Add(withoutDurations(r.Coverage))
	p.Latencies.merge(new(LatenciesOf(&r.Coverage)))
	addCounters(&p.Counters, r.Counters)
	for _, m := range r.Misses {
		p.misses[m.Fault]++
	}
	switch r.Verdict.Verdict {
	case verdict.Violation:
		p.Failed = append(p.Failed, seed)
		isNew := p.addMechanism(Mechanism{Property: brokenProperty(r), Cause: r.Cause, Seeds: 1, First: seed})
		keep = keep || isNew || len(p.Failed) <= maxFailures
	case verdict.Unknown:
		if r.Verdict.Vacuous != "" {
			// A run that merely tested nothing is not undecided, because other runs may
			// make up for it. Summary.conclude judges the evidence of all runs together.
			break
		}
		p.UndecidedCount++
		if len(p.Undecided) < maxFailures {
			p.Undecided = append(p.Undecided, seed)
			keep = true
		}
	}
	if keep {
		p.runs[seed] = r
	}
}

// A propertyResult is the result of checking one property, together with the run that it comes
// from.
type propertyResult struct {
	verdict.Property
	// N is the offset of the run's seed. It breaks ties between equally bad results.
	N int `json:"n"`
}

// propertyResults pairs each of the properties with n, the offset of their run's seed.
func propertyResults(n int, properties []verdict.Property) []propertyResult {
	all := make([]propertyResult, len(properties))
	for i, p := range properties {
		all[i] = propertyResult{Property: p, N: n}
	}
	return all
}

// mergeProperties combines two lists of results, and returns the combined list, for which it reuses
// a. For each property it keeps the worse result, with the sum of both results' violation counts
// and evidence. The lists must have the same properties in the same order, unless one list is
// empty.
func mergeProperties(a, b []propertyResult) []propertyResult {
	if len(a) == 0 || len(b) == 0 {
		return append(a, b...)
	}
	for i := range a {
		count := a[i].Count + b[i].Count
		evidence := a[i].Evidence.Plus(b[i].Evidence)
		passed := a[i].Verdict == verdict.OK || b[i].Verdict == verdict.OK
		if worse(b[i], a[i]) {
			a[i] = b[i]
		}
		if passed && a[i].Verdict == verdict.NotApplicable {
			a[i].Verdict = verdict.OK // the result with the limitation checked no case, but the other passed
		}
		a[i].Count = count
		a[i].Evidence = evidence
	}
	return a
}

// worse reports whether b is a worse result than a for the same property. Of two violations, the
// one that lasted longer is worse. Any remaining tie goes to the earlier run, so that the order in
// which results are merged does not matter.
func worse(b, a propertyResult) bool {
	// An informational result, such as a known limitation of the lock, does not affect the verdict.
	// It is worse than a pass, so that the summary shows it. It is better than a violation or an
	// unknown result that does affect the verdict, so that it cannot hide one.
	fails := func(p propertyResult) bool { return p.Verdict == verdict.Violation || p.Verdict == verdict.Unknown }
	if a.Informational != b.Informational {
		if a.Informational {
			return fails(b)
		}
		return !fails(a)
	}
	// A result with Lacks set has not failed, but only because a limitation excuses what happened. It
	// too is worse than a pass, and better than a failure.
	if (a.Lacks == "") != (b.Lacks == "") && !fails(a) && !fails(b) {
		return b.Lacks != ""
	}
	if a.Verdict != b.Verdict && (a.Lacks == "" || b.Lacks == "") {
		return verdict.Worst(a.Verdict, b.Verdict) == b.Verdict
	}
	if a.Verdict == verdict.Violation && a.Size != b.Size {
		return b.Size > a.Size
	}
	return b.N < a.N
}

// Add adds o, the result of other seeds, to p. p must come from NewShardResult. The order in which
// results are added does not affect the summary.
func (p *ShardResult) Add(o *ShardResult) {
	maps.Copy(p.Hashes, o.Hashes)
	maps.Copy(p.runs, o.runs)
	for f, runs := range o.misses {
		p.misses[f] += runs
	}
	p.Stuck = append(p.Stuck, o.Stuck...)
	p.Failed = append(p.Failed, o.Failed...)
	p.Undecided = append(p.Undecided, o.Undecided...)
	p.UndecidedCount += o.UndecidedCount
	p.Properties = mergeProperties(p.Properties, o.Properties)
	for _, m := range o.Mechanisms {
		p.addMechanism(m)
	}
	p.Coverage.Add(o.Coverage)
	p.Latencies.merge(&o.Latencies)
	addCounters(&p.Counters, o.Counters)
}

// addMechanism adds m to p.Mechanisms, and reports whether m is new. If the list already has a
// mechanism with the same property and cause, m's seeds are counted toward that entry.
func (p *ShardResult) addMechanism(m Mechanism) (isNew bool) {
	for i := range p.Mechanisms {
		if known := &p.Mechanisms[i]; known.Property == m.Property && known.Cause == m.Cause {
			known.Seeds += m.Seeds
			known.First = min(known.First, m.First)
			return false
		}
	}
	p.Mechanisms = append(p.Mechanisms, m)
	return true
}

// sort orders the lists of p by seed, and drops all but the first few undecided seeds. It must be
// called after the last call of Add.
func (p *ShardResult) sort() {
	slices.Sort(p.Stuck)
	slices.Sort(p.Failed)
	slices.Sort(p.Undecided)
	p.Undecided = firstFew(p.Undecided)
	slices.SortFunc(p.Mechanisms, func(a, b Mechanism) int { return cmp.Compare(a.First, b.First) })
}

// firstFew returns the first maxFailures seeds, or all of them if there are fewer.
func firstFew(seeds []uint64) []uint64 { return seeds[:min(len(seeds), maxFailures)] }

// shown returns the seeds whose complete runs the summary of p includes. A seed may occur more than
// once. first is the campaign's first seed.
func (p *ShardResult) shown(first uint64) []uint64 {
	var seeds []uint64
	if _, ran := p.Hashes[0]; ran {
		seeds = append(seeds, first)
	}
	seeds = slices.Concat(seeds, firstFew(p.Failed), p.Undecided)
	for _, m := range p.Mechanisms {
		seeds = append(seeds, m.First)
	}
	return seeds
}

// runsOf returns the runs of the given seeds from p.runs.
func (p *ShardResult) runsOf(seeds []uint64) []*executor.Result {
	var runs []*executor.Result
	for _, seed := range seeds {
		runs = append(runs, p.runs[seed])
	}
	return runs
}

// summary converts p to a Summary, whose verdict is not yet set. p must be sorted, and p.runs must
// have the runs of all seeds that p.shown returns. first is the scenario of the campaign's first seed.
func (p *ShardResult) summary(first scenario.Scenario) *Summary {
	s := &Summary{
		Base:           first,
		Seeds:          len(p.Hashes),
		Coverage:       p.Coverage,
		Latencies:      p.Latencies,
		Counters:       p.Counters,
		Sample:         p.runs[first.Seed],
		Failures:       p.Failures(),
		Failed:         len(p.Failed),
		Undecided:      p.runsOf(p.Undecided),
		UndecidedCount: p.UndecidedCount,
	}
	for _, m := range p.Mechanisms {
		m.Run = p.runs[m.First]
		s.Mechanisms = append(s.Mechanisms, m)
	}
	if s.Sample != nil {
		s.Misses = slices.DeleteFunc(slices.Clone(s.Sample.Misses), func(m executor.Miss) bool { return p.misses[m.Fault] < s.Seeds })
	}
	for _, p := range p.Properties {
		s.Properties = append(s.Properties, p.Property)
	}
	// Combine the trace hashes in the order of their seeds, in the manner of the FNV-1a hash, whose
	// 64-bit prime is the multiplier. An offset without a hash is a seed that was skipped.
	for n := range s.Seeds {
		hash, ran := p.Hashes[n]
		s.HashOfHashes = (s.HashOfHashes ^ hash) * 0x100000001b3
		s.Gaps = s.Gaps || !ran
	}
	return s
}

// addCounters adds each counter of o to the same counter of c.
func addCounters(c *executor.Counters, o executor.Counters) {
	c.StoreOps += o.StoreOps
	c.Events += o.Events
	c.Indefinite += o.Indefinite
	c.Virtual += o.Virtual
	c.Stalled += o.Stalled
	c.Wall += o.Wall
	c.CPUTime += o.CPUTime
}
