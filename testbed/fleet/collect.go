package fleet

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness"
)

// lookEvery is how often the coordinator looks for results.
const lookEvery = 250 * time.Millisecond

// Progress is how far a sweep is.
type Progress struct {
	// Seeds were run, of which Failed failed.
	Seeds, Failed int
	// Busy is the number of ranges that workers have now.
	Busy int
	// NotKept is the number of failures whose run folders found no space.
	NotKept int
	// Last is when the last result was stored.
	Last time.Time
}

// Collector puts together what the workers found, as it comes. It keeps nothing that is not on the server.
type Collector struct {
	Sweep *Sweep
	// Tell, if set, is called after each look at the server, and Found with each part that it has found there.
	Tell  func(p Progress)
	Found func(p *harness.Part)

	found    *harness.Merged
	done     map[int]bool // by range: it is part of found
	progress Progress
	stuck    int
	read     uint64 // the last message
}

// Collect fills the queue and waits until each range has a result, or so many runs got stuck that it is not
// worth going on. If ctx ends before, it returns what there is, and the error of ctx.
func (c *Collector) Collect(ctx context.Context) (*harness.Merged, error) {
	c.found, c.done = new(harness.Merged), map[int]bool{}
	err := c.look(ctx)
	if err == nil && !c.complete() {
		err = c.offer(ctx)
	}
	for err == nil && !c.complete() {
		if err = pause(ctx, lookEvery); err == nil {
			err = c.again(ctx)
		}
	}
	if err == nil && harness.Enough(c.stuck) {
		err = c.Sweep.stop(ctx, "the coordinator", "") // the workers would go on
	}
	return c.found, err
}

// Look returns how far the sweep is now.
func (c *Collector) Look(ctx context.Context) (Progress, error) {
	c.found, c.done = new(harness.Merged), map[int]bool{}
	if err := c.look(ctx); err != nil {
		return c.progress, err
	}
	queue, err := c.queue(ctx)
	if err == nil {
		c.progress.Busy = queue.NumAckPending
	}
	return c.progress, err
}

func (c *Collector) complete() bool {
	return len(c.done) == c.Sweep.Spec.Ranges() || harness.Enough(c.stuck)
}

// again looks once more. If the queue is empty, every range that was in it has its result. If one has none
// all the same, the queue was not filled completely, or a server has lost messages: it is filled again.
func (c *Collector) again(ctx context.Context) error {
	queue, err := c.queue(ctx)
	if err != nil {
		return err
	}
	c.progress.Busy = queue.NumAckPending
	if err := c.look(ctx); err != nil || c.complete() || queue.NumAckPending > 0 || queue.NumPending > 0 {
		return err
	}
	c.read = 0 // a server that lost messages has given their numbers to others
	if err := c.look(ctx); err != nil || c.complete() {
		return err
	}
	// A message that the consumer takes for acknowledged would be in the way.
	if err := retry(ctx, nil, func(ctx context.Context) error {
		queue, err := c.Sweep.js.Stream(ctx, queuePrefix+c.Sweep.Name)
		if err != nil {
			return err
		}
		return queue.Purge(ctx)
	}); err != nil {
		return explain(c.Sweep.Name, err)
	}
	return c.offer(ctx)
}

// queue returns the state of the queue's consumer.
func (c *Collector) queue(ctx context.Context) (info *jetstream.ConsumerInfo, err error) {
	s := c.Sweep
	err = retry(ctx, nil, func(ctx context.Context) error {
		queue, err := s.js.Consumer(ctx, queuePrefix+s.Name, consumerName)
		if err == nil {
			info = queue.CachedInfo()
		}
		return err
	})
	return info, explain(s.Name, err)
}

// offer puts each range without a result into the queue, unless it is there.
func (c *Collector) offer(ctx context.Context) error {
	s := c.Sweep
	var sent []jetstream.PubAckFuture
	for n := range s.Spec.Ranges() {
		if c.done[n] {
			continue
		}
		var f jetstream.PubAckFuture
		err := retry(ctx, nil, func(context.Context) (err error) {
			f, err = s.js.PublishMsgAsync(&natsgo.Msg{Subject: queueSubject(s.Name, strconv.Itoa(n))}, jetstream.WithExpectLastSequencePerSubject(0))
			return err
		})
		if err != nil {
			return explain(s.Name, err)
		}
		sent = append(sent, f)
	}
	for _, f := range sent {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-f.Ok():
		case err := <-f.Err():
			if !taken(err) && !passing(err) { // what did not arrive is offered again, when the queue is empty
				return explain(s.Name, err)
			}
		}
	}
	return nil
}

// state returns the state of a stream.
func (s *Sweep) state(ctx context.Context, stream jetstream.Stream) (state jetstream.StreamState, err error) {
	err = retry(ctx, nil, func(ctx context.Context) error {
		info, err := stream.Info(ctx)
		if err == nil {
			state = info.State
		}
		return err
	})
	return state, err
}

// look reads the results that it has not read yet. It asks for them one by one, because that works the same
// before and after a restart of the server.
func (c *Collector) look(ctx context.Context) error {
	s := c.Sweep
	state, err := s.state(ctx, s.results)
	if err != nil {
		return explain(s.Name, err)
	}
	if state.LastSeq < c.read {
		c.read = 0
	}
	for seq := c.read + 1; seq <= state.LastSeq; seq++ {
		var m *jetstream.RawStreamMsg
		err := retry(ctx, nil, func(ctx context.Context) (err error) {
			m, err = s.results.GetMsg(ctx, seq)
			return err
		})
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			continue // somebody has removed it
		}
		if err != nil {
			return explain(s.Name, err)
		}
		if err := c.add(m); err != nil {
			return err
		}
		c.read = seq
	}
	if c.Tell != nil {
		c.Tell(c.progress)
	}
	return nil
}

// add adds a message of the results, unless its range was added before.
func (c *Collector) add(m *jetstream.RawStreamMsg) error {
	if strings.HasSuffix(m.Subject, ".end") {
		return endedBy(m)
	}
	n, err := lastToken(m.Subject)
	if err != nil || n < 0 || n >= c.Sweep.Spec.Ranges() {
		return fmt.Errorf("the results of the sweep %s have a message %s, which is no range of it", c.Sweep.Name, m.Subject)
	}
	r, err := decodeResult(m)
	if err != nil || c.done[n] {
		return err
	}
	c.done[n] = true
	c.found.Add(r.Part)
	c.stuck += len(r.Part.Stuck)
	p := &c.progress
	p.Seeds += len(r.Part.Hashes)
	p.Failed += len(r.Part.Failed)
	p.NotKept += r.NotKept
	if m.Time.After(p.Last) {
		p.Last = m.Time
	}
	if c.Found != nil {
		c.Found(r.Part)
	}
	return nil
}

// Dismiss waits until the workers have found out that the sweep is over, but not for long. It is for who is
// about to stop the server.
func (c *Collector) Dismiss(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*askFor)
	defer cancel()
	for {
		queue, err := c.queue(ctx)
		if err != nil || queue.NumWaiting == 0 || pause(ctx, retryAfter) != nil {
			return
		}
	}
}
