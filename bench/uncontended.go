package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
)

// pairedRun measures an uncontended cell. It alternates acquires with baseline writes so
// that both see the same machine load.
type pairedRun struct {
	candidate Candidate
	cell      result.Cell
	swap      backend.Swap // baseline; may be nil
	// next returns the client and the lock of the next acquire.
	next func(ctx context.Context) (*Client, string, error)

	acquires, releases, baseline result.Histogram
	ratios                       []float64
	counts                       Counts
	counted                      bool
	grants                       int64
	unconfirmed                  int64
}

func (r *acquireRun) uncontended(ctx context.Context) (result.Cell, error) {
	s, swap, err := r.client(ctx, 0)
	if err != nil {
		return result.Cell{}, err
	}
	return r.paired(ctx, "uncontended", swap, func(context.Context) (*Client, string, error) {
		return s, r.key("new"), nil
	})
}

func (r *acquireRun) reacquire(ctx context.Context) (result.Cell, error) {
	s, swap, err := r.client(ctx, 0)
	if err != nil {
		return result.Cell{}, err
	}
	name := r.key("again")
	return r.paired(ctx, "reacquire", swap, func(context.Context) (*Client, string, error) { return s, name, nil })
}

// byTurns times the first client's acquires; a second client takes the lock before each.
func (r *acquireRun) byTurns(ctx context.Context) (result.Cell, error) {
	first, swap, err := r.client(ctx, 0)
	if err != nil {
		return result.Cell{}, err
	}
	second, _, err := r.client(ctx, 1)
	if err != nil {
		return result.Cell{}, err
	}
	name := r.key("turns")
	return r.paired(ctx, "by-turns", swap, func(ctx context.Context) (*Client, string, error) {
		ctx, cancel := r.c.Candidate.withAcquireTimeout(ctx)
		defer cancel()
		l, err := second.Locker.Acquire(ctx, name, noOptions)
		if err != nil {
			return nil, "", fmt.Errorf("acquire %s: %w", name, err)
		}
		_, err = release(ctx, l)
		return first, name, err
	})
}

// paired measures a cell in rounds. An unrecorded warm-up round determines the number of
// samples per round.
func (r *acquireRun) paired(ctx context.Context, name string, swap backend.Swap, next func(context.Context) (*Client, string, error)) (result.Cell, error) {
	p := &pairedRun{
		candidate: r.c.Candidate, cell: r.c.Candidate.cell(name), swap: swap, next: next,
		acquires: result.NewHistogram(), releases: result.NewHistogram(), baseline: result.NewHistogram(),
	}
	const warmUp = 5
	start := time.Now()
	_, err := p.round(ctx, warmUp)
	each := max(time.Since(start)/warmUp, time.Nanosecond)
	samples := min(max(int(r.c.Duration/time.Duration(r.c.Rounds)/each), 5), r.c.Samples)
	for round := 0; round < r.c.Rounds && err == nil; round++ {
		var taken pairedSamples
		if taken, err = p.round(ctx, samples); err == nil {
			p.add(taken)
		}
	}
	return p.summarize(r.c.Rounds), err
}

// pairedSamples are the samples of one round.
type pairedSamples struct {
	acquires, releases, baseline []time.Duration
	counts                       Counts
}

// round takes samples, alternating whether the acquire or the baseline goes first. It
// returns no samples on error.
func (p *pairedRun) round(ctx context.Context, samples int) (r pairedSamples, err error) {
	value := recordValue()
	swap := func() error {
		d, err := timedSwap(ctx, p.swap, value)
		r.baseline = append(r.baseline, d)
		return err
	}
	for i := range samples {
		if p.swap != nil && i%2 == 0 {
			if err := swap(); err != nil {
				return pairedSamples{}, err
			}
		}
		client, name, err := p.next(ctx)
		if err != nil {
			return pairedSamples{}, err
		}
		acquired, released, used, err := p.timedAcquire(ctx, client, name)
		if err != nil {
			return pairedSamples{}, err
		}
		r.acquires, r.releases, r.counts = append(r.acquires, acquired), append(r.releases, released), r.counts.Add(used)
		p.counted = client.Counts != nil
		if p.swap != nil && i%2 == 1 {
			if err := swap(); err != nil {
				return pairedSamples{}, err
			}
		}
	}
	return r, nil
}

func (p *pairedRun) add(r pairedSamples) {
	for i := range r.acquires {
		p.acquires.Add(r.acquires[i])
		p.releases.Add(r.releases[i])
	}
	for _, d := range r.baseline {
		p.baseline.Add(d)
	}
	if len(r.baseline) > 0 {
		p.ratios = append(p.ratios, result.MedianDuration(r.acquires)/result.MedianDuration(r.baseline))
	}
	p.counts = p.counts.Add(r.counts)
	p.grants += int64(len(r.acquires))
}

// timedAcquire acquires and releases a lock. used counts the store operations of the
// acquire only.
func (p *pairedRun) timedAcquire(ctx context.Context, s *Client, name string) (acquired, released time.Duration, used Counts, err error) {
	ctx, cancel := p.candidate.withAcquireTimeout(ctx)
	defer cancel()
	var before Counts
	if s.Counts != nil {
		before = s.Counts()
	}
	start := time.Now()
	l, err := s.Locker.Acquire(ctx, name, noOptions)
	acquired = time.Since(start)
	if err != nil {
		return 0, 0, used, fmt.Errorf("acquire %s: %w", name, err)
	}
	if s.Counts != nil {
		used = s.Counts().Sub(before)
	}
	start = time.Now()
	confirmed, err := release(ctx, l)
	if !confirmed {
		p.unconfirmed++
	}
	return acquired, time.Since(start), used, err
}

func timedSwap(ctx context.Context, swap backend.Swap, value []byte) (time.Duration, error) {
	start := time.Now()
	if err := swap(ctx, value); err != nil {
		return 0, fmt.Errorf("raw compare-and-swap: %w", err)
	}
	return time.Since(start), nil
}

// result summarizes the completed rounds.
func (p *pairedRun) summarize(rounds int) result.Cell {
	c := p.cell
	c.AddDistribution(p.acquires.Distribution("acquire"))
	c.AddDistribution(p.baseline.Distribution("raw CAS"))
	c.AddDistribution(p.releases.Distribution("release"))
	addRatio(&c, "acquire/CAS", p.ratios)
	if p.grants > 0 {
		c.Metrics = append(c.Metrics, result.Metric{Name: "grants", Unit: "grants", Value: float64(p.grants)})
	}
	if p.counted && p.grants > 0 {
		addCounts(&c, p.counts, p.grants)
	}
	noteUnconfirmed(&c, p.unconfirmed)
	if n := len(p.ratios); p.swap != nil && n < rounds {
		c.Notes = append(c.Notes, fmt.Sprintf("%d of %d rounds", n, rounds))
	}
	return c
}

func addRatio(c *result.Cell, name string, ratios []float64) {
	if len(ratios) > 0 {
		c.Metrics = append(c.Metrics, result.MedianMetric(name, "x", ratios))
	}
}

// addCounts adds the store operations per acquire to c.
func addCounts(c *result.Cell, counts Counts, grants int64) {
	per := func(n int64) float64 { return float64(n) / float64(grants) }
	c.Metrics = append(c.Metrics,
		result.Metric{Name: "requests/acquire", Unit: "requests", Value: per(counts.Requests), Better: result.LowerIsBetter},
		result.Metric{Name: "conflicts/acquire", Unit: "conflicts", Value: per(counts.Conflicts), Better: result.LowerIsBetter},
		result.Metric{Name: "waits/acquire", Unit: "waits", Value: per(counts.Waits)})
}
