package fleet

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness/search"
)

// pollInterval is how often the coordinator polls for results.
const pollInterval = 250 * time.Millisecond

// Progress describes the state of a sweep.
type Progress struct {
	// Seeds is the number of seeds that have run, and Failed the number that failed.
	Seeds, Failed int
	// InFlight is the number of ranges that workers are running.
	InFlight int
	// Dropped is the number of failed seeds whose run folders could not be stored.
	Dropped int
	// Last is when the last result was stored.
	Last time.Time
}

// Collector merges the workers' results as they arrive. All of its state can be rebuilt from the server.
type Collector struct {
	Sweep *Sweep
	// OnProgress, if set, is called after each poll, and OnResult with each new result.
	OnProgress func(p Progress)
	OnResult   func(p *search.ShardResult)

	found    *search.ShardResult
	done     map[int]bool // ranges that are merged into found
	progress Progress
	lastSeq  uint64 // sequence number of the last message read
}

// Collect fills the queue and waits until every range has a result, or until too many runs
// are stuck to continue. If ctx is done first, it returns the results so far and the
// context's error.
func (c *Collector) Collect(ctx context.Context) (*search.ShardResult, error) {
	c.found, c.done = search.NewShardResult(), map[int]bool{}
	err := c.poll(ctx)
	if err == nil && !c.complete() {
		err = c.enqueue(ctx)
	}
	for err == nil && !c.complete() {
		if err = sleep(ctx, pollInterval); err == nil {
			err = c.pollAndRefill(ctx)
		}
	}
	if err == nil && search.TooManyStuck(len(c.found.Stuck)) {
		err = c.Sweep.abort(ctx, "the coordinator", "") // or the workers would continue
	}
	return c.found, err
}

// Status returns the current progress of the sweep.
func (c *Collector) Status(ctx context.Context) (Progress, error) {
	c.found, c.done = search.NewShardResult(), map[int]bool{}
	if err := c.poll(ctx); err != nil {
		return c.progress, err
	}
	queue, err := c.Sweep.consumer(ctx)
	if err == nil {
		c.progress.InFlight = queue.CachedInfo().NumAckPending
	}
	return c.progress, err
}

func (c *Collector) complete() bool {
	return len(c.done) == c.Sweep.Spec.numRanges() || search.TooManyStuck(len(c.found.Stuck))
}

// pollAndRefill polls once. An empty queue means that every queued range has a result. If
// a result is missing anyway, the queue was filled only in part or the server lost
// messages, so it is refilled.
func (c *Collector) pollAndRefill(ctx context.Context) error {
	consumer, err := c.Sweep.consumer(ctx)
	if err != nil {
		return err
	}
	queue := consumer.CachedInfo()
	c.progress.InFlight = queue.NumAckPending
	if err := c.poll(ctx); err != nil || c.complete() || queue.NumAckPending > 0 || queue.NumPending > 0 {
		return err
	}
	c.lastSeq = 0 // a server that lost messages reuses their sequence numbers
	if err := c.poll(ctx); err != nil || c.complete() {
		return err
	}
	// Purge first: a message that the consumer considers acknowledged would block its subject.
	if _, err := retry(ctx, func(ctx context.Context) (jetstream.Stream, error) {
		queue, err := c.Sweep.js.Stream(ctx, queuePrefix+c.Sweep.Name)
		if err != nil {
			return nil, err
		}
		return queue, queue.Purge(ctx)
	}); err != nil {
		return wrapError(c.Sweep.Name, err)
	}
	return c.enqueue(ctx)
}

// consumer returns the consumer that all workers share, with its current state as CachedInfo.
func (s *Sweep) consumer(ctx context.Context) (queue jetstream.Consumer, err error) {
	queue, err = retry(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
		return s.js.Consumer(ctx, queuePrefix+s.Name, consumerName)
	})
	return queue, wrapError(s.Name, err)
}

// enqueue publishes each range that has no result and is not already queued.
func (c *Collector) enqueue(ctx context.Context) error {
	s := c.Sweep
	var sent []jetstream.PubAckFuture
	for n := range s.Spec.numRanges() {
		if c.done[n] {
			continue
		}
		f, err := retry(ctx, func(context.Context) (jetstream.PubAckFuture, error) {
			return s.js.PublishMsgAsync(&natsgo.Msg{Subject: queueSubject(s.Name, strconv.Itoa(n))}, jetstream.WithExpectLastSequencePerSubject(0))
		})
		if err != nil {
			return wrapError(s.Name, err)
		}
		sent = append(sent, f)
	}
	for _, f := range sent {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-f.Ok():
		case err := <-f.Err():
			if !isDuplicate(err) && !isTransient(err) { // a lost range is enqueued again once the queue is empty
				return wrapError(s.Name, err)
			}
		}
	}
	return nil
}

// info returns the current state of the result stream.
func (s *Sweep) info(ctx context.Context) (*jetstream.StreamInfo, error) {
	return retry(ctx, func(ctx context.Context) (*jetstream.StreamInfo, error) { return s.results.Info(ctx) })
}

// poll reads new results. It fetches them by sequence number, which keeps working across a
// server restart.
func (c *Collector) poll(ctx context.Context) error {
	s := c.Sweep
	info, err := s.info(ctx)
	if err != nil {
		return wrapError(s.Name, err)
	}
	if info.State.LastSeq < c.lastSeq {
		c.lastSeq = 0
	}
	for seq := c.lastSeq + 1; seq <= info.State.LastSeq; seq++ {
		m, err := retry(ctx, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
			return s.results.GetMsg(ctx, seq)
		})
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			continue // deleted
		}
		if err != nil {
			return wrapError(s.Name, err)
		}
		if err := c.add(m); err != nil {
			return err
		}
		c.lastSeq = seq
	}
	if c.OnProgress != nil {
		c.OnProgress(c.progress)
	}
	return nil
}

// add merges a result message, unless its range is already merged.
func (c *Collector) add(m *jetstream.RawStreamMsg) error {
	if strings.HasSuffix(m.Subject, ".end") {
		return decodeAbort(m)
	}
	n, err := c.Sweep.rangeOf(m.Subject)
	if err != nil {
		return err
	}
	r, err := decodeResult(m)
	if err != nil || c.done[n] {
		return err
	}
	c.done[n] = true
	c.found.Add(r.Shard)
	p := &c.progress
	p.Seeds += len(r.Shard.Hashes)
	p.Failed += len(r.Shard.Failed)
	p.Dropped += r.Dropped
	if m.Time.After(p.Last) {
		p.Last = m.Time
	}
	if c.OnResult != nil {
		c.OnResult(r.Shard)
	}
	return nil
}

// WaitForWorkers waits briefly for the workers to notice that the sweep is over. Call it
// before stopping the server.
func (c *Collector) WaitForWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*fetchTimeout)
	defer cancel()
	for {
		queue, err := c.Sweep.consumer(ctx)
		if err != nil || queue.CachedInfo().NumWaiting == 0 || sleep(ctx, retryInterval) != nil {
			return
		}
	}
}
