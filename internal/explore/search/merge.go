package search

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxFailures is the maximum number of failing runs that a sweep returns.
const maxFailures = 5

// ShardResult is the result of a range of a sweep's seeds, and can be encoded as JSON. Histories are
// large, so it names runs by seed, and Sweep.Merge simulates the ones it needs again.
type ShardResult struct {
	// Hashes has the trace hashes, keyed by the offset from the sweep's first seed.
	Hashes map[int]uint64 `json:"hashes"`
	// Stuck lists the seeds whose subject got stuck. Their hashes depend on the host.
	Stuck []uint64 `json:"stuck,omitempty"`
	// Failed are the seeds that failed.
	Failed []uint64 `json:"failed,omitempty"`
	// Undecided lists the first few seeds with an unknown verdict. UndecidedCount counts all of them.
	Undecided      []uint64 `json:"undecided,omitempty"`
	UndecidedCount int      `json:"undecided_count,omitempty"`

	Properties []propertyResult         `json:"properties"`
	Mechanisms []Mechanism              `json:"mechanisms,omitempty"`
	Coverage   linearizability.Coverage `json:"coverage"`
	Latencies  Latencies                `json:"latencies"`
	Counters   executor.Counters        `json:"counters"`

	// runs has, by seed, the runs that a summary may show. They are not part of the JSON.
	runs map[uint64]*executor.Result
}

// NewShardResult returns the result of no seeds, to which others can be added. It stores one trace hash
// per seed, and otherwise grows only with the number of runs that did not pass.
func NewShardResult() *ShardResult {
	return &ShardResult{Hashes: map[int]uint64{}, runs: map[uint64]*executor.Result{}}
}

// Failures returns the first few failing runs of a result from RunShard.
func (p *ShardResult) Failures() []*executor.Result { return p.runsOf(firstFew(p.Failed)) }

// record adds the n-th run of a sweep, and keeps it if a summary may show it. Runs must be
// recorded in the order of their seeds.
func (p *ShardResult) record(n int, r *executor.Result) {
	seed, keep := r.Scenario.Seed, n == 0
	p.Hashes[n] = r.TraceHash
	if r.Stuck != "" {
		p.Stuck = append(p.Stuck, seed)
	}
	p.Properties = mergeProperties(p.Properties, propertyResults(n, r.Verdict.Properties))
	p.Coverage.Add(withoutDurations(r.Coverage))
	p.Latencies.merge(new(LatenciesOf(&r.Coverage)))
	addCounters(&p.Counters, r.Counters)
	switch r.Verdict.Verdict {
	case verdict.Violation:
		p.Failed = append(p.Failed, seed)
		isNew := p.addMechanism(Mechanism{Property: brokenProperty(r), Cause: r.Cause, Seeds: 1, First: seed})
		keep = keep || isNew || len(p.Failed) <= maxFailures
	case verdict.Unknown:
		if r.Verdict.Vacuous != "" {
			break // evidence is summed over all runs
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

// propertyResult is the result of a property in the N-th run of a sweep.
type propertyResult struct {
	verdict.Property
	N int `json:"n"`
}

func propertyResults(n int, properties []verdict.Property) []propertyResult {
	all := make([]propertyResult, len(properties))
	for i, p := range properties {
		all[i] = propertyResult{Property: p, N: n}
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
		count, evidence := a[i].Count+b[i].Count, a[i].Plus(b[i].Evidence)
		if worse(b[i], a[i]) {
			a[i] = b[i]
		}
		a[i].Count, a[i].Evidence = count, evidence
	}
	return a
}

// worse reports whether b should replace a.
func worse(b, a propertyResult) bool {
	if a.Informational != b.Informational { // a limitation ranks above a pass, and below all else
		fails := func(p propertyResult) bool { return p.Verdict == verdict.Violation || p.Verdict == verdict.Unknown }
		if a.Informational {
			return fails(b)
		}
		return !fails(a)
	}
	if a.Verdict != b.Verdict {
		return verdict.Worst(a.Verdict, b.Verdict) == b.Verdict
	}
	if a.Verdict == verdict.Violation && a.Size != b.Size {
		return b.Size > a.Size
	}
	return b.N < a.N
}

// Add adds the result of other seeds to p, which must come from NewShardResult. The order of adding
// does not matter.
func (p *ShardResult) Add(o *ShardResult) {
	maps.Copy(p.Hashes, o.Hashes)
	maps.Copy(p.runs, o.runs)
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

// addMechanism merges m into the distinct mechanisms, and reports whether it is a new one.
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

// sort orders the lists by seed after calls of Add, and drops all but the first few undecided seeds.
func (p *ShardResult) sort() {
	slices.Sort(p.Stuck)
	slices.Sort(p.Failed)
	slices.Sort(p.Undecided)
	p.Undecided = firstFew(p.Undecided)
	slices.SortFunc(p.Mechanisms, func(a, b Mechanism) int { return cmp.Compare(a.First, b.First) })
}

func firstFew(seeds []uint64) []uint64 { return seeds[:min(len(seeds), maxFailures)] }

// shown returns the seeds whose runs the summary has. first is the sweep's first seed.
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

// runsOf returns the kept runs of the given seeds.
func (p *ShardResult) runsOf(seeds []uint64) []*executor.Result {
	var runs []*executor.Result
	for _, seed := range seeds {
		runs = append(runs, p.runs[seed])
	}
	return runs
}

// summary returns p as a Summary. p must be sorted, and have the runs that are shown. first is the
// scenario of the first seed.
func (p *ShardResult) summary(first scenario.Scenario) *Summary {
	s := &Summary{
		Base: first, Seeds: len(p.Hashes), Coverage: p.Coverage, Latencies: p.Latencies, Counters: p.Counters,
		Sample: p.runs[first.Seed], Failures: p.Failures(), Failed: len(p.Failed),
		Undecided: p.runsOf(p.Undecided), UndecidedCount: p.UndecidedCount,
	}
	for _, m := range p.Mechanisms {
		m.Run = p.runs[m.First]
		s.Mechanisms = append(s.Mechanisms, m)
	}
	for _, p := range p.Properties {
		s.Properties = append(s.Properties, p.Property)
	}
	for n := range s.Seeds {
		hash, ran := p.Hashes[n]
		s.HashOfHashes = (s.HashOfHashes ^ hash) * 0x100000001b3
		s.Gaps = s.Gaps || !ran
	}
	return s
}

func addCounters(c *executor.Counters, o executor.Counters) {
	c.StoreOps += o.StoreOps
	c.Events += o.Events
	c.Indefinite += o.Indefinite
	c.Virtual += o.Virtual
	c.Stalled += o.Stalled
	c.Wall += o.Wall
	c.CPUTime += o.CPUTime
}
