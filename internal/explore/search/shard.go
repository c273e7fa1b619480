package search

import (
	"context"
	"fmt"
	"math"
	"slices"
)

// RunShard runs the given number of seeds, starting at offset from. If ctx ends first, it returns the
// cause.
func (sw Sweep) RunShard(ctx context.Context, from, seeds int) (*ShardResult, error) {
	if err := sw.validate(); err != nil {
		return nil, err
	}
	if from < 0 || seeds < 1 || from > sw.Seeds-seeds {
		return nil, fmt.Errorf("%d seeds from offset %d are outside a sweep of %d", seeds, from, sw.Seeds)
	}
	p, err := sw.runWorkers(ctx, &seedQueue{next: from, limit: from + seeds, round: 1})
	if err != nil {
		return nil, err
	}
	if len(p.Hashes) < seeds && ctx.Err() != nil {
		return nil, context.Cause(ctx)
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

// Merge returns the summary of a sweep that was run in shards, given their sum. It equals the summary
// from Run, except that Counters.Wall is the sum over the shards.
func (sw Sweep) Merge(ctx context.Context, shards *ShardResult) (*Summary, error) {
	if err := sw.validate(); err != nil {
		return nil, err
	}
	shards.sort()
	// An interrupted sweep reports its failures too, and these few runs are quick.
	if err := sw.rerun(context.WithoutCancel(ctx), shards); err != nil {
		return nil, err
	}
	return sw.complete(ctx, shards, len(shards.Hashes) == sw.Seeds)
}

// rerun simulates the runs that the summary of p shows, and of which p has only the seeds.
func (sw *Sweep) rerun(ctx context.Context, p *ShardResult) error {
	for _, seed := range p.shown(sw.First) {
		if p.runs[seed] != nil {
			continue
		}
		n := int(seed - sw.First)
		r, err := sw.runSeed(ctx, n)
		if err != nil {
			return err
		}
		if r.Stuck == "" && r.TraceHash != p.Hashes[n] {
			return fmt.Errorf("seed %d has the trace hash %016x here, but had %016x in its shard",
				seed, r.TraceHash, p.Hashes[n])
		}
		p.runs[seed] = r
	}
	return nil
}
