package search

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
)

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
	UndecidedCount int      `json:"gave_up,omitempty"`

	Properties []propertyResult         `json:"properties"`
	Mechanisms []shardMechanism         `json:"mechanisms,omitempty"`
	Coverage   linearizability.Coverage `json:"coverage"`
	Latencies  Latencies                `json:"latencies"`
	Counters   harness.Counters         `json:"counters"`

	// Failures are the first few failing runs. They are not part of the JSON.
	Failures []*harness.Result `json:"-"`
}

type shardMechanism struct {
	Property string `json:"property"`
	Cause    string `json:"cause,omitempty"`
	Seeds    int    `json:"seeds"`
	First    uint64 `json:"first"`
}

// RunShard runs the given number of seeds, starting at offset from. If ctx ends first, it returns the
// cause.
func (sw Sweep) RunShard(ctx context.Context, from, seeds int) (*ShardResult, error) {
	if err := sw.validate(); err != nil {
		return nil, err
	}
	if from < 0 || seeds < 1 || from > sw.Seeds-seeds {
		return nil, fmt.Errorf("%d seeds from offset %d are outside a sweep of %d", seeds, from, sw.Seeds)
	}
	watch := stopwatch.Start()
	tallies, err := sw.runWorkers(ctx, &seedQueue{next: from, limit: from + seeds, round: 1})
	if err != nil {
		return nil, err
	}
	s := merge(scenario.Scenario{}, tallies)
	if s.Seeds < seeds && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.Counters.Wall, s.Counters.CPUTime = watch.Read(min(len(tallies), s.Seeds))
	p := &ShardResult{
		Hashes: map[int]uint64{}, Failed: s.FailedSeeds, UndecidedCount: s.UndecidedCount,
		Coverage: s.Coverage, Latencies: s.Latencies, Counters: s.Counters,
		Failures: s.Failures,
	}
	for _, one := range tallies {
		p.Properties = mergeProperties(p.Properties, one.properties)
		p.Stuck = append(p.Stuck, one.stuck...)
		for n, hash := range one.hashes {
			p.Hashes[n] = hash
		}
	}
	slices.Sort(p.Stuck)
	for _, r := range s.Undecided {
		p.Undecided = append(p.Undecided, r.Scenario.Seed)
	}
	for _, m := range s.Mechanisms {
		p.Mechanisms = append(p.Mechanisms, shardMechanism{m.Property, m.Cause, m.Seeds, m.Run.Scenario.Seed})
	}
	return p, nil
}

// TooManyStuck reports whether a sweep should stop after this many stuck runs.
func TooManyStuck(stuck int) bool { return stuck >= maxStuck }

// Differs returns the lowest seed for which both shards have different trace hashes. first is the
// sweep's first seed.
func (p *ShardResult) Differs(o *ShardResult, first uint64) (seed, hash, other uint64, differs bool) {
	seed = math.MaxUint64
	for n, h := range p.Hashes {
		at := first + uint64(n)
		if slices.Contains(p.Stuck, at) || slices.Contains(o.Stuck, at) {
			continue
		}
		if oh, ran := o.Hashes[n]; ran && oh != h && at <= seed {
			seed, hash, other, differs = at, h, oh, true
		}
	}
	return seed, hash, other, differs
}

// Merged accumulates shard results. It stores one trace hash per seed, and otherwise grows only with
// the number of failures. The zero value is empty and ready to use.
type Merged struct{ all tally }

// Add adds a shard's result. Shards may be added in any order, and must not overlap.
func (m *Merged) Add(p *ShardResult) {
	if m.all.hashes == nil {
		m.all.hashes = map[int]uint64{}
	}
	m.all.merge(p.tally())
}

// Seeds returns the number of seeds in the shards added so far.
func (m *Merged) Seeds() int { return m.all.seeds }

// Merge returns the summary of a sweep that was run in shards. It equals the summary from Run, except
// that Counters.Wall is the sum over the shards.
func (sw Sweep) Merge(ctx context.Context, shards *Merged) (*Summary, error) {
	if err := sw.validate(); err != nil {
		return nil, err
	}
	first, err := sw.draw(0)
	if err != nil {
		return nil, err
	}
	again := rerunner{sweep: &sw, hashes: shards.all.hashes, runs: map[uint64]*harness.Result{}}
	s := shards.all.summary(first)
	if _, ran := again.hashes[0]; ran {
		s.Sample = placeholder(sw.First)
	}
	// An interrupted sweep reports its failures too, and these few runs are quick.
	if err := again.fill(context.WithoutCancel(ctx), s); err != nil {
		return nil, err
	}
	if err := sw.checkSetup(ctx, s); err != nil {
		return nil, err
	}
	sw.complete(ctx, s, s.Seeds == sw.Seeds)
	return s, nil
}

// tally converts the result to a tally, with placeholders for its runs.
func (p *ShardResult) tally() *tally {
	t := &tally{
		seeds: len(p.Hashes), hashes: p.Hashes, properties: slices.Clone(p.Properties), coverage: p.Coverage, latencies: p.Latencies,
		counters: p.Counters, failed: p.Failed, undecidedCount: p.UndecidedCount, stuck: p.Stuck,
	}
	for _, seed := range p.Failed[:min(len(p.Failed), maxFailures)] {
		t.failures = append(t.failures, placeholder(seed))
	}
	for _, seed := range p.Undecided {
		t.undecided = append(t.undecided, placeholder(seed))
	}
	for _, m := range p.Mechanisms {
		t.mechanisms = append(t.mechanisms, Mechanism{Property: m.Property, Cause: m.Cause, Seeds: m.Seeds, Run: placeholder(m.First)})
	}
	return t
}

// placeholder returns a Result that has only its seed.
func placeholder(seed uint64) *harness.Result {
	return &harness.Result{Scenario: scenario.Scenario{Seed: seed}}
}

// rerunner simulates runs of which only the seeds are known.
type rerunner struct {
	sweep  *Sweep
	hashes map[int]uint64
	runs   map[uint64]*harness.Result
}

// fill replaces the placeholders in s.
func (a *rerunner) fill(ctx context.Context, s *Summary) error {
	all := []**harness.Result{}
	if s.Sample != nil {
		all = append(all, &s.Sample)
	}
	for i := range s.Failures {
		all = append(all, &s.Failures[i])
	}
	for i := range s.Undecided {
		all = append(all, &s.Undecided[i])
	}
	for i := range s.Mechanisms {
		all = append(all, &s.Mechanisms[i].Run)
	}
	for _, r := range all {
		var err error
		if *r, err = a.run(ctx, (*r).Scenario.Seed); err != nil {
			return err
		}
	}
	return nil
}

func (a *rerunner) run(ctx context.Context, seed uint64) (*harness.Result, error) {
	if r := a.runs[seed]; r != nil {
		return r, nil
	}
	n := int(seed - a.sweep.First)
	r, err := a.sweep.runSeed(ctx, n, &harness.Runner{StuckAfter: a.sweep.stuckAfter, Backends: a.sweep.Backends})
	if err != nil {
		return nil, err
	}
	if r.Stuck == "" && r.TraceHash != a.hashes[n] {
		return nil, fmt.Errorf("seed %d has the trace hash %016x here, but had %016x in its shard", seed, r.TraceHash, a.hashes[n])
	}
	a.runs[seed] = r
	return r, nil
}
