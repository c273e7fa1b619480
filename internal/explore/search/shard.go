package search

// This file lets several processes share a campaign. Each process runs shards, which are ranges of
// consecutive seeds, with RunShard. One process adds up their results with AddShard, and
// passes the sum to Merge.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

// RunShard runs one shard of the campaign: the given number of seeds, beginning with the seed
// cp.First+from. If ctx ends before all of them have run, RunShard returns no result, and
// context.Cause(ctx) as the error.
func (cp Campaign) RunShard(ctx context.Context, from, seeds int) (*ShardResult, error) {
	if err := cp.validate(); err != nil {
		return nil, err
	}
	if from < 0 || seeds < 1 || from > cp.Seeds-seeds {
		return nil, fmt.Errorf("%d seeds from offset %d are outside a campaign of %d", seeds, from, cp.Seeds)
	}
	p, err := cp.runWorkers(ctx, &seedQueue{next: from, limit: from + seeds, round: 1})
	if err != nil {
		return nil, err
	}
	if len(p.Hashes) < seeds && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return p, nil
}

// AddShard adds p to sum. p comes from another process, which was asked for the result of
// [Campaign.RunShard] with the same arguments. If p cannot be that result, AddShard returns an error,
// and leaves sum as it is.
func (cp Campaign) AddShard(sum, p *ShardResult, from, seeds int) error {
	if err := cmp.Or(p.checkSeeds(cp.First, from, seeds), p.checkVerdicts()); err != nil {
		return err
	}
	if len(sum.Properties) > 0 && !sameProperties(sum.Properties, p.Properties) {
		return errors.New("it has other properties than the results before it")
	}
	sum.Add(p)
	return nil
}

// checkSeeds returns an error if the seeds in p do not match the shard that begins at the offset
// "from". Seeds may be missing only if the shard was stopped because too many runs got stuck. first
// is the campaign's first seed.
func (p *ShardResult) checkSeeds(first uint64, from, seeds int) error {
	for n := range p.Hashes {
		if n < from || n >= from+seeds {
			return fmt.Errorf("it has seed %d, which is that of another job", first+uint64(n))
		}
	}
	for _, listed := range [][]uint64{p.Stuck, p.Failed, p.Undecided} {
		for i, seed := range listed {
			if _, ran := p.Hashes[int(seed-first)]; !ran || i > 0 && seed <= listed[i-1] {
				return fmt.Errorf("it lists seed %d out of order, or without having run it", seed)
			}
		}
	}
	if len(p.Hashes) < seeds && !TooManyStuck(len(p.Stuck)) {
		return fmt.Errorf("it has only %d of its %d seeds", len(p.Hashes), seeds)
	}
	return nil
}

// checkVerdicts returns an error if the properties of p contradict its lists of failed and
// undecided seeds. The two must agree, because the verdict comes from the properties, and the
// report from the lists.
func (p *ShardResult) checkVerdicts() error {
	var properties []verdict.Property
	for _, r := range p.Properties {
		properties = append(properties, r.Property)
	}
	status, _ := verdict.Conclude(properties)
	explained := 0
	for _, m := range p.Mechanisms {
		if !slices.Contains(p.Failed, m.First) {
			return fmt.Errorf("it explains a failure of seed %d, which it does not list as failed", m.First)
		}
		explained += m.Seeds
	}
	switch {
	case len(properties) == 0:
		return errors.New("it has no properties")
	case explained != len(p.Failed), len(p.Undecided) != min(p.UndecidedCount, maxFailures):
		return errors.New("its counts of seeds contradict its lists")
	case (status == verdict.Violation) != (len(p.Failed) > 0), status == verdict.OK && p.UndecidedCount > 0:
		return fmt.Errorf("its verdict is %s, with %d failed and %d undecided seeds", status, len(p.Failed), p.UndecidedCount)
	}
	return nil
}

// sameProperties reports whether a and b are results for the same properties, in the same order.
func sameProperties(a, b []propertyResult) bool {
	return slices.EqualFunc(a, b, func(a, b propertyResult) bool { return a.Name == b.Name })
}

// TooManyStuck reports whether a campaign should stop after the given number of stuck runs. It lets a
// caller that hands out shards apply the same limit as [Campaign.Run].
func TooManyStuck(stuck int) bool { return stuck >= maxStuck }

// Differs compares two results of the same seeds, to detect a simulation that is not deterministic.
// It returns the lowest seed whose trace hashes differ, with the hash in p and the other hash in o.
// differs is false if there is no such seed. first is the campaign's first seed.
//
// Stuck runs are not compared, because their hashes depend on the speed of the host.
func (p *ShardResult) Differs(o *ShardResult, first uint64) (seed, hash, other uint64, differs bool) {
	seed = math.MaxUint64
	for n, h := range p.Hashes {
		at := first + uint64(n)
		if slices.Contains(p.Stuck, at) || slices.Contains(o.Stuck, at) {
			continue
		}
		if oh, ran := o.Hashes[n]; ran && oh != h && at <= seed {
			seed = at
			hash, other = h, oh
			differs = true
		}
	}
	return seed, hash, other, differs
}

// Merge returns the summary of a campaign that was run in shards. shards is the sum of their results;
// see [Campaign.AddShard]. The summary is the same as [Campaign.Run] would return, except that
// Counters.Wall is the sum of the shards' times. If seeds are missing, the verdict is never ok.
func (cp Campaign) Merge(ctx context.Context, shards *ShardResult) (*Summary, error) {
	if err := cp.validate(); err != nil {
		return nil, err
	}
	shards.sort()
	// Rerun even if ctx has ended, because an interrupted campaign must still report its failures.
	// There are only a few runs to repeat, so they do not take long.
	if err := cp.rerun(context.WithoutCancel(ctx), shards); err != nil {
		return nil, err
	}
	finished := len(shards.Hashes) == cp.Seeds
	s, err := cp.complete(ctx, shards, finished)
	if err == nil && !finished && s.Verdict == verdict.OK {
		s.Verdict = verdict.Unknown
		s.Vacuous = fmt.Sprintf("only %d of %d seeds have a result", s.Seeds, cp.Seeds)
	}
	return s, err
}

// rerun simulates again the runs that the summary of p shows but that p lacks, because a shard from
// another process has only their seeds. It stores the runs in p. It returns an error if a run
// differs from the one in its shard: in its trace hash, in whether it fails, or in which properties
// were checked.
func (cp *Campaign) rerun(ctx context.Context, p *ShardResult) error {
	for _, seed := range p.shown(cp.First) {
		if p.runs[seed] != nil {
			continue
		}
		n := int(seed - cp.First)
		r, err := cp.runSeed(ctx, n)
		if err != nil {
			return err
		}
		if r.Stuck == "" && r.TraceHash != p.Hashes[n] {
			return fmt.Errorf("seed %d has the trace hash %016x here, but had %016x in its shard",
				seed, r.TraceHash, p.Hashes[n])
		}
		failed := r.Verdict.Verdict == verdict.Violation
		stuck := r.Stuck != "" || slices.Contains(p.Stuck, seed) // which depends on the speed of the host
		if failed != slices.Contains(p.Failed, seed) && !stuck {
			return fmt.Errorf("seed %d has the verdict %s here, but had another in its shard", seed, r.Verdict.Verdict)
		}
		if !sameProperties(p.Properties, propertyResults(n, r.Verdict.Properties)) {
			return fmt.Errorf("seed %d has other properties here than in its shard", seed)
		}
		p.runs[seed] = r
	}
	return nil
}
