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

// ShardResult is what some seeds of a sweep came to, as JSON. It names the runs that a summary shows, and
// Merge simulates these again: a run is determined by its seed, and its history is large.
type ShardResult struct {
	// Hashes are the trace hashes. Their keys count from the first seed of the sweep.
	Hashes map[int]uint64 `json:"hashes"`
	// Stuck are the seeds whose subject got stuck. Their hashes depend on the machine.
	Stuck []uint64 `json:"stuck,omitempty"`
	// Failed are the seeds that failed.
	Failed []uint64 `json:"failed,omitempty"`
	// Undecided are the first few seeds that ended unknown, and UndecidedCount is the number of all.
	Undecided      []uint64 `json:"undecided,omitempty"`
	UndecidedCount int      `json:"gave_up,omitempty"`

	Properties []found                  `json:"properties"`
	Mechanisms []partMechanism          `json:"mechanisms,omitempty"`
	Coverage   linearizability.Coverage `json:"coverage"`
	Latencies  Latencies                `json:"latencies"`
	Counters   harness.Counters         `json:"counters"`

	// Failures are the first few failing runs. They are not part of the JSON.
	Failures []*harness.Result `json:"-"`
}

type partMechanism struct {
	Property string `json:"property"`
	Cause    string `json:"cause,omitempty"`
	Seeds    int    `json:"seeds"`
	First    uint64 `json:"first"`
}

// RunShard runs a number of the sweep's seeds, the first of which is the from-th. If ctx ends before they are
// all run, it returns its error.
func (sw Sweep) RunShard(ctx context.Context, from, seeds int) (*ShardResult, error) {
	if err := sw.check(); err != nil {
		return nil, err
	}
	if from < 0 || seeds < 1 || from > sw.Seeds-seeds {
		return nil, fmt.Errorf("%d seeds from number %d are not part of a sweep of %d", seeds, from, sw.Seeds)
	}
	watch := stopwatch.Start()
	parts, err := sw.run(ctx, &queue{next: from, limit: from + seeds, round: 1})
	if err != nil {
		return nil, err
	}
	s := merge(scenario.Scenario{}, parts)
	if s.Seeds < seeds && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.Counters.Wall, s.Counters.CPUTime = watch.Read(min(len(parts), s.Seeds))
	p := &ShardResult{
		Hashes: map[int]uint64{}, Failed: s.FailedSeeds, UndecidedCount: s.UndecidedCount, Coverage: s.Coverage, Latencies: s.Latencies, Counters: s.Counters,
		Failures: s.Failures,
	}
	for _, one := range parts {
		p.Properties = worstOf(p.Properties, one.properties)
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
		p.Mechanisms = append(p.Mechanisms, partMechanism{m.Property, m.Cause, m.Seeds, m.Run.Scenario.Seed})
	}
	return p, nil
}

// TooManyStuck reports whether so many subjects got stuck that a sweep ends.
func TooManyStuck(stuck int) bool { return stuck >= stuckAtMost }

// Differs returns the first seed that both parts have run, with different trace hashes.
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

// Merged is what several parts of a sweep came to together. Of each seed it keeps the trace hash; all else
// grows only with the number of failures. The zero value has no parts.
type Merged struct{ all partial }

// Add adds a part. Parts may come in any order and must not overlap.
func (m *Merged) Add(p *ShardResult) {
	if m.all.hashes == nil {
		m.all.hashes = map[int]uint64{}
	}
	m.all.join(p.partial())
}

// Seeds is the number of seeds that the parts have run.
func (m *Merged) Seeds() int { return m.all.seeds }

// Merge returns the summary of a sweep that was run in parts. It is that of Run, apart from Counters.Wall,
// which is the sum of the parts.
func (sw Sweep) Merge(ctx context.Context, parts *Merged) (*Summary, error) {
	if err := sw.check(); err != nil {
		return nil, err
	}
	first, err := sw.draw(0)
	if err != nil {
		return nil, err
	}
	again := runsAgain{sweep: &sw, hashes: parts.all.hashes, runs: map[uint64]*harness.Result{}}
	s := parts.all.summary(first)
	if _, ran := again.hashes[0]; ran {
		s.Sample = placeholder(sw.First)
	}
	// An interrupted sweep shows its findings too, and these few runs take a moment.
	if err := again.fill(context.WithoutCancel(ctx), s); err != nil {
		return nil, err
	}
	if err := sw.checkSetup(ctx, s); err != nil {
		return nil, err
	}
	sw.complete(ctx, s, s.Seeds == sw.Seeds)
	return s, nil
}

// partial returns the part as merge takes it, with placeholders for its runs.
func (p *ShardResult) partial() *partial {
	part := &partial{
		seeds: len(p.Hashes), hashes: p.Hashes, properties: slices.Clone(p.Properties), coverage: p.Coverage, latencies: p.Latencies,
		counters: p.Counters, failed: p.Failed, gaveUp: p.UndecidedCount, stuck: p.Stuck,
	}
	for _, seed := range p.Failed[:min(len(p.Failed), keptFailures)] {
		part.failures = append(part.failures, placeholder(seed))
	}
	for _, seed := range p.Undecided {
		part.undecided = append(part.undecided, placeholder(seed))
	}
	for _, m := range p.Mechanisms {
		part.mechanisms = append(part.mechanisms, Mechanism{Property: m.Property, Cause: m.Cause, Seeds: m.Seeds, Run: placeholder(m.First)})
	}
	return part
}

// placeholder stands for the run of a seed.
func placeholder(seed uint64) *harness.Result {
	return &harness.Result{Scenario: scenario.Scenario{Seed: seed}}
}

// runsAgain simulates runs of which only the seeds are known.
type runsAgain struct {
	sweep  *Sweep
	hashes map[int]uint64
	runs   map[uint64]*harness.Result
}

// fill replaces the placeholders in s.
func (a *runsAgain) fill(ctx context.Context, s *Summary) error {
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

func (a *runsAgain) run(ctx context.Context, seed uint64) (*harness.Result, error) {
	if r := a.runs[seed]; r != nil {
		return r, nil
	}
	n := int(seed - a.sweep.First)
	r, err := a.sweep.one(ctx, n, &harness.Runner{StuckAfter: a.sweep.stuckAfter, Backends: a.sweep.Backends})
	if err != nil {
		return nil, err
	}
	if r.Stuck == "" && r.TraceHash != a.hashes[n] {
		return nil, fmt.Errorf("seed %d has the trace hash %016x here, and had %016x where it was run first", seed, r.TraceHash, a.hashes[n])
	}
	a.runs[seed] = r
	return r, nil
}
