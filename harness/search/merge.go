package search

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
)

// tally accumulates the results of a worker or shard.
type tally struct {
	seeds          int
	hashes         map[int]uint64
	properties     []propertyResult
	coverage       linearizability.Coverage // without durations
	latencies      Latencies
	counters       harness.Counters
	failures       []*harness.Result
	failed         []uint64 // seeds
	mechanisms     []Mechanism
	undecided      []*harness.Result
	undecidedCount int
	stuck          []uint64        // seeds
	sample         *harness.Result // the run of the first seed, if it is in this tally
}

func (p *tally) add(n int, r *harness.Result) {
	p.seeds++
	if n == 0 {
		p.sample = cloneResult(r)
	}
	p.hashes[n] = r.TraceHash
	if r.Stuck != "" {
		p.stuck = append(p.stuck, r.Scenario.Seed)
	}
	p.properties = mergeProperties(p.properties, propertyResults(n, r.Verdict.Properties))
	p.coverage.Add(withoutDurations(r.Coverage))
	p.latencies.add(&r.Coverage)
	addCounters(&p.counters, r.Counters)
	switch r.Verdict.Verdict {
	case linearizability.Violation:
		p.failed = append(p.failed, r.Scenario.Seed)
		p.mechanisms = addMechanism(p.mechanisms, mechanismOf(r))
		if len(p.failures) < maxFailures {
			p.failures = append(p.failures, cloneResult(r))
		}
	case linearizability.Unknown:
		if r.Verdict.Vacuous != "" {
			return // evidence is summed over all runs
		}
		p.undecidedCount++
		if len(p.undecided) < maxFailures {
			p.undecided = append(p.undecided, cloneResult(r))
		}
	}
}

// cloneResult returns a copy of r that shares no memory with its Runner.
func cloneResult(r *harness.Result) *harness.Result {
	kept := *r
	kept.History = slices.Clone(r.History)
	return &kept
}

// propertyResult is the result of a property in the N-th run of a sweep.
type propertyResult struct {
	linearizability.Property
	N int `json:"n"`
	// Violations is the number of runs that violated the property, and First is the earliest of them.
	Violations int             `json:"broken,omitempty"`
	First      *propertyResult `json:"first,omitempty"`
}

func propertyResults(n int, properties []linearizability.Property) []propertyResult {
	all := make([]propertyResult, len(properties))
	for i, p := range properties {
		all[i] = propertyResult{Property: p, N: n}
		if p.Verdict == linearizability.Violation && !p.Informational {
			all[i].Violations, all[i].First = 1, &propertyResult{Property: p, N: n}
		}
	}
	return all
}

// mergeProperties keeps the worse result for each property. Ties go to the larger violation and then
// to the earlier run, so the order of merging does not matter. Either list may be empty.
func mergeProperties(a, b []propertyResult) []propertyResult {
	if len(a) == 0 || len(b) == 0 {
		return append(a, b...)
	}
	for i := range a {
		count, broken, first := a[i].Count+b[i].Count, a[i].Violations+b[i].Violations, a[i].First
		if first == nil || b[i].First != nil && b[i].First.N < first.N {
			first = b[i].First
		}
		evidence := a[i].Plus(b[i].Evidence)
		if worse(b[i], a[i]) {
			a[i] = b[i]
		}
		a[i].Count, a[i].Violations, a[i].First, a[i].Evidence = count, broken, first, evidence
	}
	return a
}

// worse reports whether b should replace a.
func worse(b, a propertyResult) bool {
	if a.Verdict != b.Verdict {
		return linearizability.Worst(a.Verdict, b.Verdict) == b.Verdict
	}
	if a.Verdict == linearizability.Violation && a.Size != b.Size {
		return b.Size > a.Size
	}
	return b.N < a.N
}

// merge adds o to p. The order of merging does not matter.
func (p *tally) merge(o *tally) {
	p.seeds += o.seeds
	for n, h := range o.hashes {
		p.hashes[n] = h
	}
	p.properties = mergeProperties(p.properties, o.properties)
	p.coverage.Add(o.coverage)
	p.latencies.merge(&o.latencies)
	addCounters(&p.counters, o.counters)
	p.failed = append(p.failed, o.failed...)
	p.failures = lowestSeeds(append(p.failures, o.failures...))
	for _, m := range o.mechanisms {
		p.mechanisms = addMechanism(p.mechanisms, m)
	}
	p.undecidedCount += o.undecidedCount
	p.undecided = lowestSeeds(append(p.undecided, o.undecided...))
	p.stuck = append(p.stuck, o.stuck...)
	if o.sample != nil {
		p.sample = o.sample
	}
}

// merge combines tallies into a summary. first is the scenario of the first seed.
func merge(first scenario.Scenario, tallies []*tally) *Summary {
	all := &tally{hashes: map[int]uint64{}}
	for _, p := range tallies {
		all.merge(p)
	}
	return all.summary(first)
}

// summary returns the tally as a Summary, ordered by seed.
func (p *tally) summary(first scenario.Scenario) *Summary {
	s := &Summary{
		Base: first, Seeds: p.seeds, Coverage: p.coverage, Latencies: p.latencies, Counters: p.counters, Sample: p.sample,
		Failures: p.failures, Failed: len(p.failed), FailedSeeds: p.failed, Mechanisms: p.mechanisms,
		Undecided: p.undecided, UndecidedCount: p.undecidedCount,
	}
	for _, p := range p.properties {
		s.Properties = append(s.Properties, p.Property)
		if p.Violations > 0 {
			s.Broken = append(s.Broken, Broken{Property: p.First.Property, Seeds: p.Violations, First: uint64(p.First.N)})
		}
	}
	slices.Sort(s.FailedSeeds)
	slices.SortFunc(s.Mechanisms, byFirstSeed)
	for n := range s.Seeds {
		s.HashOfHashes = (s.HashOfHashes ^ p.hashes[n]) * 0x100000001b3
	}
	s.Next = first.Seed
	for n := 0; ; n++ {
		if _, ran := p.hashes[n]; !ran {
			return s
		}
		s.Next++
	}
}

// lowestSeeds returns the runs with the lowest seeds.
func lowestSeeds(all []*harness.Result) []*harness.Result {
	slices.SortFunc(all, func(a, b *harness.Result) int { return cmp.Compare(a.Scenario.Seed, b.Scenario.Seed) })
	return all[:min(len(all), maxFailures)]
}

// addMechanism merges m into a list of distinct mechanisms. It copies m's run only if that has the
// lowest seed so far.
func addMechanism(all []Mechanism, m Mechanism) []Mechanism {
	i := slices.IndexFunc(all, func(o Mechanism) bool { return o.same(&m) })
	if i < 0 {
		m.Run = cloneResult(m.Run)
		return append(all, m)
	}
	all[i].Seeds += m.Seeds
	if m.Run.Scenario.Seed < all[i].Run.Scenario.Seed {
		all[i].Run = cloneResult(m.Run)
	}
	return all
}

// byFirstSeed orders mechanisms by their first seed.
func byFirstSeed(a, b Mechanism) int {
	return cmp.Compare(a.Run.Scenario.Seed, b.Run.Scenario.Seed)
}

func addCounters(c *harness.Counters, o harness.Counters) {
	c.StoreOps += o.StoreOps
	c.Events += o.Events
	c.Indefinite += o.Indefinite
	c.Virtual += o.Virtual
	c.Stalled += o.Stalled
	c.Wall += o.Wall
	c.CPUTime += o.CPUTime
}
