package fleet

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// rangeResult is the result of a range of seeds. Its job is the number of the range.
type rangeResult struct {
	Shard *search.ShardResult `json:"part"`
	// Dropped is the number of run folders that could not be stored.
	Dropped int `json:"not_kept,omitempty"`
	// Finished is by the worker's clock.
	Finished time.Time `json:"finished"`
}

func decodeRange(data []byte) (r rangeResult, err error) {
	if err := json.Unmarshal(data, &r); err != nil || r.Shard == nil {
		return r, fmt.Errorf("decode the result of a range: %w", cmp.Or(err, errors.New(`missing field "part"`)))
	}
	return r, nil
}

// rangeKey returns the key of range n, such as "seeds-1-100".
func (s Spec) rangeKey(n int) string {
	from, seeds := s.seeds(n)
	first := s.First + uint64(from)
	return fmt.Sprintf("seeds-%d-%d", first, first+uint64(seeds-1))
}

// Progress describes the state of a sweep of seeds.
type Progress struct {
	// Seeds is the number of seeds that have run, and Failed the number that failed.
	Seeds, Failed int
	// InFlight is the number of ranges that workers are running.
	InFlight int
	// Dropped is the number of failed seeds whose run folders could not be stored.
	Dropped int
	// Last is when the last range was finished.
	Last time.Time
}

// Collector merges the results of a sweep of seeds as they arrive.
type Collector struct {
	Sweep *Sweep
	// OnResult, if set, is called with each result. OnProgress is called once the stored results are read, and after each new one.
	OnProgress func(p Progress)
	OnResult   func(p *search.ShardResult)

	found    *search.ShardResult
	missing  []int // the ranges for which Status found no result
	progress Progress
}

// Status reads the stored results, and returns the progress of the sweep.
func (c *Collector) Status(ctx context.Context) (Progress, error) {
	c.found, c.missing, c.progress = search.NewShardResult(), nil, Progress{}
	s := c.Sweep
	unread, inFlight, err := s.Count(ctx)
	c.progress.InFlight = inFlight
	for n := 0; n < s.Spec.numRanges() && err == nil; n++ {
		var r *Result
		if unread > 0 {
			r, err = s.resultOf(ctx, s.Spec.rangeKey(n))
		}
		if r == nil {
			c.missing = append(c.missing, n)
		} else {
			unread--
			err = c.add(n, r.Data)
		}
	}
	return c.progress, err
}

// Collect waits until every range has a result, or until too many runs are stuck to continue. After an error, such as
// that of ctx, it also returns the results so far.
func (c *Collector) Collect(ctx context.Context) (*search.ShardResult, error) {
	_, err := c.Status(ctx)
	if err == nil {
		err = c.Sweep.Coordinate(ctx, func(workers *Coordinator) error { return c.collect(ctx, workers) })
	}
	return c.found, err
}

// collect has the missing ranges run.
func (c *Collector) collect(ctx context.Context, workers *Coordinator) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	type result struct {
		n    int // the number of the range
		data []byte
	}
	results := make(chan result, maxOutstanding)
	queued := 0
	for done := 0; ; done++ {
		if c.OnProgress != nil {
			c.OnProgress(c.progress)
		}
		if done == len(c.missing) || search.TooManyStuck(len(c.found.Stuck)) {
			return nil
		}
		for ; queued < min(len(c.missing), done+maxOutstanding); queued++ {
			n := c.missing[queued]
			calls.Go(func() {
				if data, err := workers.Do(ctx, c.Sweep.Spec.rangeKey(n), []byte(strconv.Itoa(n))); err != nil {
					fail(err)
				} else {
					results <- result{n, data}
				}
			})
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case r := <-results:
			c.progress.InFlight = int(workers.inFlight.Load())
			if err := c.add(r.n, r.data); err != nil {
				return err
			}
		}
	}
}

// add adds the result of range n.
func (c *Collector) add(n int, data []byte) error {
	spec := c.Sweep.Spec
	r, err := decodeRange(data)
	if err == nil {
		from, seeds := spec.seeds(n)
		err = spec.Campaign().AddShard(c.found, r.Shard, from, seeds)
	}
	if err != nil {
		return c.Sweep.invalidResult(spec.rangeKey(n), err)
	}
	p := &c.progress
	p.Seeds += len(r.Shard.Hashes)
	p.Failed += len(r.Shard.Failed)
	p.Dropped += r.Dropped
	if r.Finished.After(p.Last) {
		p.Last = r.Finished
	}
	if c.OnResult != nil {
		c.OnResult(r.Shard)
	}
	return nil
}

// RunSeeds makes w run ranges of seeds, one at a time. run is the result of Spec.Sweep, with the subject added.
func (w *Worker) RunSeeds(run search.Campaign) {
	w.Compare = w.Sweep.Spec.compareRanges
	w.Run = func(ctx context.Context, job []byte, _ func()) ([]byte, error) {
		n, err := strconv.Atoi(string(job))
		if err != nil {
			return nil, fmt.Errorf("decode a range: %w", err)
		}
		from, seeds := w.Sweep.Spec.seeds(n)
		shard, err := run.RunShard(ctx, from, seeds)
		if err != nil {
			return nil, err
		}
		r := rangeResult{Shard: shard, Finished: time.Now()}
		for _, failed := range shard.Failures() {
			if err := w.Sweep.storeRun(ctx, failed); err != nil { // usually for lack of space; its seed recreates it
				r.Dropped++
				w.Log(fmt.Sprintf("the run folder of seed %d was not stored: %v", failed.Scenario.Seed, err))
			}
		}
		return json.Marshal(r)
	}
}

// compareRanges returns an error if two results of one range differ.
func (s Spec) compareRanges(a, b Result) error {
	first, err := decodeRange(a.Data)
	second, otherErr := decodeRange(b.Data)
	if err := cmp.Or(err, otherErr); err != nil {
		return err
	}
	if seed, hash, otherHash, differs := first.Shard.Differs(second.Shard, s.First); differs {
		return fmt.Errorf("seed %d has the trace hash %016x on %s and %016x on %s: the simulation is not deterministic",
			seed, hash, a.Worker, otherHash, b.Worker)
	}
	return nil
}

// storeRun stores the run folder of a failed seed as seed-N.tar.gz.
func (s *Sweep) storeRun(ctx context.Context, r *executor.Result) (err error) {
	dir, err := tempdir.New("sweep")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	name := fmt.Sprintf("seed-%d", r.Scenario.Seed)
	if _, err := report.WriteFolder(filepath.Join(dir.Path(), name), report.Section{Result: r}); err != nil {
		return err
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	archive := tar.NewWriter(z)
	if err := errors.Join(archive.AddFS(os.DirFS(dir.Path())), archive.Close(), z.Close()); err != nil {
		return err
	}
	return s.putObject(ctx, name+".tar.gz", packed.Bytes())
}
