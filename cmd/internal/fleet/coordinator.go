package fleet

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// pollInterval is how often coordinators and workers read the state of a sweep.
const pollInterval = 250 * time.Millisecond

// specHeader has the hash of the Spec in each job. A worker may have missed that its sweep was replaced.
const specHeader = "Lockproof-Spec"

// A Coordinator has jobs done by the workers of a sweep. It is safe for concurrent use.
type Coordinator struct {
	sweep *Sweep
	// failed ends when the sweep is aborted or removed, or its server is lost.
	failed   context.Context
	waiting  sync.Map // for the key of each call of Do, a channel that makes it look again
	inFlight atomic.Int64
}

// Coordinate calls run, and returns its error. Unless ctx is done by then, it ends the sweep, so that the workers exit.
func (s *Sweep) Coordinate(ctx context.Context, run func(*Coordinator) error) error {
	failed, fail := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer fail(nil)
	c := &Coordinator{sweep: s, failed: failed}
	notices, err := s.js.Conn().Subscribe(noticeSubject(s.Name), func(m *natsgo.Msg) { c.wake(string(m.Data)) })
	if err != nil {
		return wrapError(s.Name, err)
	}
	defer func() { _ = notices.Unsubscribe() }() // fails only if the connection is closed
	watcher.Go(func() {
		for sleep(failed, pollInterval) == nil {
			if err := c.poll(failed); err != nil {
				fail(err)
			}
		}
	})
	err = run(c)
	if failed.Err() == nil {
		if ended := s.end(ctx, "the coordinator", ""); err == nil {
			return wrapError(s.Name, ended)
		}
	}
	return err
}

// Do returns the result that is stored for key. If there is none, it first queues job and waits for a worker. key must
// be one token of a NATS subject, and not in use by another call. If a worker gives up, the error is an *AbortError.
func (c *Coordinator) Do(ctx context.Context, key string, job []byte) ([]byte, error) {
	s, woken := c.sweep, make(chan struct{}, 1)
	c.waiting.Store(key, woken)
	defer c.waiting.Delete(key)
	for {
		r, err := s.resultOf(ctx, key)
		if r != nil {
			return r.Data, nil
		}
		if err == nil {
			_, err = s.publishOnce(ctx, nil, &natsgo.Msg{Subject: queueSubject(s.Name, key), Header: natsgo.Header{specHeader: {s.Spec.ShortHash()}}, Data: job})
		}
		if err != nil {
			return nil, wrapError(s.Name, err)
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-c.failed.Done():
			return nil, context.Cause(c.failed)
		}
	}
}

// maxOutstanding bounds the jobs that a coordinator waits for, and so the number of workers that it can keep busy.
const maxOutstanding = 2048

// Capacity returns how many calls of Do keep the workers busy: one for each job that they have taken, and a reserve
// from which they can take more. The reserve is small, since an urgent job has to wait behind it.
func (c *Coordinator) Capacity() int {
	const leastReserve = 32
	return min(int(c.inFlight.Load())*5/4+leastReserve, maxOutstanding)
}

func (c *Coordinator) wake(key any) {
	if woken, waits := c.waiting.Load(key); waits {
		select {
		case woken.(chan struct{}) <- struct{}{}:
		default:
		}
	}
}

// poll returns an error if the sweep cannot go on. If the queue is empty, any call that still waits has missed its
// notice, or the server has lost its job. So poll makes them all look again.
func (c *Coordinator) poll(ctx context.Context) error {
	s := c.sweep
	if _, err := s.ended(ctx); err != nil {
		return err
	}
	consumer, err := s.consumer(ctx)
	if err != nil {
		return err
	}
	queue := consumer.CachedInfo()
	c.inFlight.Store(int64(queue.NumAckPending))
	if queue.NumAckPending > 0 || queue.NumPending > 0 {
		return nil
	}
	// A server that lost messages reuses their numbers. A job that the consumer takes for acknowledged would block its key.
	if err := s.purge(ctx, queuePrefix, jetstream.WithPurgeSequence(queue.Delivered.Stream+1)); err != nil {
		return err
	}
	for key := range c.waiting.Range {
		c.wake(key)
	}
	return nil
}

// WaitForWorkers waits briefly for the workers to notice that the sweep is over. Call it before stopping the server.
func (s *Sweep) WaitForWorkers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*fetchTimeout)
	defer cancel()
	for sleep(ctx, 2*pollInterval) == nil { // a worker that is busy does not wait for a job
		if queue, err := s.consumer(ctx); err != nil || queue.CachedInfo().NumWaiting == 0 {
			return
		}
	}
}
