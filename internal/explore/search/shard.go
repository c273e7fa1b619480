package search

// This file lets several processes share a campaign. Each process runs shards, which are ranges of
// consecutive seeds, with RunShard. One process adds up their results with ShardResult.Add, and
// passes the sum to Merge.

import (
	"context"
	"fmt"
	"math"
	"slices"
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
// see [ShardResult.Add]. The summary is the same as [Campaign.Run] would return, except that
// Counters.Wall is the sum of the shards' times.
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
	return cp.complete(ctx, shards, len(shards.Hashes) == cp.Seeds)
}

// rerun simulates again the runs that the summary of p shows but that p lacks, because a shard from
// another process has only their seeds. It stores the runs in p. It returns an error if a run has a
// different trace hash than it had in its shard, because it is then not the same run.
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
		p.runs[seed] = r
	}
	return nil
}
