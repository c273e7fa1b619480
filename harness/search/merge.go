package search

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
)

// partial is the result of one worker of a sweep so far.
type partial struct {
	seeds      int
	hashes     map[int]uint64
	properties []found
	coverage   linearizability.Coverage // without durations
	latencies  Latencies
	counters   harness.Counters
	failures   []*harness.Result
	failed     []uint64 // seeds
	mechanisms []Mechanism
	undecided  []*harness.Result
	gaveUp     int
	stuck      []uint64        // seeds
	sample     *harness.Result // of the first seed, if this worker ran it
}

func (p *partial) add(n int, r *harness.Result) {
	p.seeds++
	if n == 0 {
		p.sample = cloneResult(r)
	}
	p.hashes[n] = r.TraceHash
	if r.Stuck != "" {
		p.stuck = append(p.stuck, r.Scenario.Seed)
	}
	p.properties = worstOf(p.properties, foundIn(n, r.Verdict.Properties))
	p.coverage.Add(counts(r.Coverage))
	latencies := LatenciesOf(&r.Coverage)
	p.latencies.merge(&latencies)
	addCounters(&p.counters, r.Counters)
	switch r.Verdict.Verdict {
	case linearizability.Violation:
		p.failed = append(p.failed, r.Scenario.Seed)
		p.mechanisms = addMechanism(p.mechanisms, mechanismOf(r))
		if len(p.failures) < keptFailures {
			p.failures = append(p.failures, cloneResult(r))
		}
	case linearizability.Unknown:
		if r.Verdict.Vacuous != "" {
			return // the evidence of all runs counts together
		}
		p.gaveUp++
		if len(p.undecided) < keptFailures {
			p.undecided = append(p.undecided, cloneResult(r))
		}
	}
}

// keep returns a copy of r that does not use the worker's scratch memory.
func cloneResult(r *harness.Result) *harness.Result {
	kept := *r
	kept.History = slices.Clone(r.History)
	return &kept
}

// found is a property of the n-th run of a sweep.
type found struct {
	linearizability.Property
	N int `json:"n"`
	// Broken is the number of runs that violated the property, and First the first of them.
	Broken int    `json:"broken,omitempty"`
	First  *found `json:"first,omitempty"`
}

func foundIn(n int, properties []linearizability.Property) []found {
	all := make([]found, len(properties))
	for i, p := range properties {
		all[i] = found{Property: p, N: n}
		if p.Verdict == linearizability.Violation && !p.Informational {
			all[i].Broken, all[i].First = 1, &found{Property: p, N: n}
		}
	}
	return all
}

// worstOf keeps the worse result for each property: of two violations the larger, and of two
// equal ones that of the earlier run. So the order of merging makes no difference. A worker
// that ran nothing has no properties.
func worstOf(a, b []found) []found {
	if len(a) == 0 || len(b) == 0 {
		return append(a, b...)
	}
	for i := range a {
		count, broken, first := a[i].Count+b[i].Count, a[i].Broken+b[i].Broken, a[i].First
		if first == nil || b[i].First != nil && b[i].First.N < first.N {
			first = b[i].First
		}
		evidence := a[i].Plus(b[i].Evidence)
		if preferred(b[i], a[i]) {
			a[i] = b[i]
		}
		a[i].Count, a[i].Broken, a[i].First, a[i].Evidence = count, broken, first, evidence
	}
	return a
}

func preferred(b, a found) bool {
	if a.Verdict != b.Verdict {
		return linearizability.Worst(a.Verdict, b.Verdict) == b.Verdict
	}
	if a.Verdict == linearizability.Violation && a.Size != b.Size {
		return b.Size > a.Size
	}
	return b.N < a.N
}

// join adds what another worker found. The order makes no difference.
func (p *partial) join(o *partial) {
	p.seeds += o.seeds
	for n, h := range o.hashes {
		p.hashes[n] = h
	}
	p.properties = worstOf(p.properties, o.properties)
	p.coverage.Add(o.coverage)
	p.latencies.merge(&o.latencies)
	addCounters(&p.counters, o.counters)
	p.failed = append(p.failed, o.failed...)
	p.failures = firstFew(append(p.failures, o.failures...))
	for _, m := range o.mechanisms {
		p.mechanisms = addMechanism(p.mechanisms, m)
	}
	p.gaveUp += o.gaveUp
	p.undecided = firstFew(append(p.undecided, o.undecided...))
	p.stuck = append(p.stuck, o.stuck...)
	if o.sample != nil {
		p.sample = o.sample
	}
}

// merge combines the parts of a sweep.
func merge(first scenario.Scenario, parts []*partial) *Summary {
	all := &partial{hashes: map[int]uint64{}}
	for _, p := range parts {
		all.join(p)
	}
	return all.summary(first)
}

// summary returns what was found, in the order of the seeds.
func (p *partial) summary(first scenario.Scenario) *Summary {
	s := &Summary{
		Base: first, Seeds: p.seeds, Coverage: p.coverage, Latencies: p.latencies, Counters: p.counters, Sample: p.sample,
		Failures: p.failures, Failed: len(p.failed), FailedSeeds: p.failed, Mechanisms: p.mechanisms, Undecided: p.undecided, UndecidedCount: p.gaveUp,
	}
	for _, p := range p.properties {
		s.Properties = append(s.Properties, p.Property)
		if p.Broken > 0 {
			s.Broken = append(s.Broken, Broken{Property: p.First.Property, Seeds: p.Broken, First: uint64(p.First.N)})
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

// firstFew returns the runs with the lowest seeds.
func firstFew(all []*harness.Result) []*harness.Result {
	slices.SortFunc(all, func(a, b *harness.Result) int { return cmp.Compare(a.Scenario.Seed, b.Scenario.Seed) })
	return all[:min(len(all), keptFailures)]
}

// addMechanism adds one to a list, which has each once. It keeps a copy of the run only if
// that is the first.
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

// byFirstSeed sorts mechanisms by their first seeds.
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
