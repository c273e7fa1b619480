package fleet

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness/search"
)

// fetchTimeout is how long a worker waits for a range before it checks whether the sweep is over.
const fetchTimeout = 2 * time.Second

// maxDeliveries limits how often a range is started. Without it, a range that crashes its
// worker would kill all workers in turn.
const maxDeliveries = 20

// Worker runs ranges of a sweep.
type Worker struct {
	Sweep *Sweep
	// Name identifies the worker in messages.
	Name string
	// Run is the result of Spec.Sweep, with the subject and the backends added.
	Run search.Sweep
	// Log receives non-fatal errors.
	Log func(line string)

	timeout time.Duration
}

// Work runs ranges until none are left. build must identify this program.
func (w *Worker) Work(ctx context.Context, build Build) error {
	s := w.Sweep
	if err := s.Spec.Build.checkCompatible(build); err != nil {
		return fmt.Errorf("cannot join sweep %s: %w", s.Name, err)
	}
	queue, err := s.consumer(ctx)
	if err != nil {
		return err
	}
	w.timeout = queue.CachedInfo().Config.AckWait
	for {
		m, err := fetch(ctx, queue)
		if err == nil && m != nil {
			err = w.process(ctx, m)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		if finished, err := w.finished(ctx); finished || err != nil {
			return err
		}
	}
}

// fetch returns the next range, or nil if none is available or the connection is down.
func fetch(ctx context.Context, queue jetstream.Consumer) (jetstream.Msg, error) {
	waiting, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	m, err := queue.Next(jetstream.FetchContext(waiting))
	switch {
	case err == nil:
		return m, nil
	case errors.Is(err, jetstream.ErrConsumerDeleted):
		return nil, nil // the sweep was removed; finished detects that
	}
	return nil, sleep(ctx, retryInterval)
}

// finished reports whether the sweep is complete, aborted or removed.
func (w *Worker) finished(ctx context.Context) (bool, error) {
	s := w.Sweep
	info, err := s.info(ctx)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		w.Log("the sweep was removed")
		return true, nil
	}
	if err != nil || info.State.Msgs >= uint64(s.Spec.numRanges()) {
		return err == nil, wrapError(s.Name, err)
	}
	m, err := s.lastMessage(ctx, abortSubject(s.Name))
	return m != nil, wrapError(s.Name, err)
}

// process runs the range in m, stores its result, and then acknowledges m.
func (w *Worker) process(ctx context.Context, m jetstream.Msg) error {
	n, err := w.Sweep.rangeOf(m.Subject())
	if err != nil {
		return err
	}
	done, err := w.Sweep.resultOf(ctx, n)
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil // the sweep was removed; finished detects that
	case err != nil:
		return wrapError(w.Sweep.Name, err)
	case done != nil:
		_ = m.Ack() // the first ack was lost or never sent; if this one is lost, m is redelivered
		return nil
	}
	if meta, err := m.Metadata(); err == nil && meta.NumDelivered > maxDeliveries {
		return w.abort(ctx, fmt.Errorf("%s were started %d times and never finished", w.describe(n), maxDeliveries))
	}
	stopHeartbeat := w.heartbeat(ctx, m)
	r, err := w.run(ctx, n)
	if err == nil {
		err = w.store(ctx, n, r)
	}
	stopHeartbeat()
	switch {
	case ctx.Err() != nil:
		_ = m.Nak() // redeliver now instead of after the timeout
		return context.Cause(ctx)
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil
	case errors.Is(err, natsgo.ErrConnectionClosed):
		return wrapError(w.Sweep.Name, err)
	case err != nil:
		return w.abort(ctx, err)
	}
	_ = m.Ack()
	return nil
}

// abort ends the sweep with an error that every other worker would hit too.
func (w *Worker) abort(ctx context.Context, err error) error {
	if failed := w.Sweep.abort(ctx, w.Name, err.Error()); failed != nil {
		return errors.Join(err, failed)
	}
	return &AbortError{w.Name, err.Error()}
}

// heartbeat marks m as in progress until stop is called.
func (w *Worker) heartbeat(ctx context.Context, m jetstream.Msg) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for sleep(ctx, w.timeout/4) == nil {
			_ = m.InProgress() // if heartbeats are lost, another worker runs the range too
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func (w *Worker) run(ctx context.Context, n int) (*result, error) {
	from, seeds := w.Sweep.Spec.seeds(n)
	p, err := w.Run.RunShard(ctx, from, seeds)
	if err != nil {
		return nil, err
	}
	r := &result{Worker: w.Name, Shard: p}
	for _, run := range p.Failures() {
		if err := w.Sweep.storeRun(ctx, run); err != nil { // usually for lack of space; its seed recreates it
			r.Dropped++
			w.Log(fmt.Sprintf("the run folder of seed %d was not stored: %v", run.Scenario.Seed, err))
		}
	}
	return r, nil
}

// store stores the result of a range. If there is one already, the two must agree.
func (w *Worker) store(ctx context.Context, n int, r *result) error {
	s := w.Sweep
	stored, err := s.publishOnce(ctx, func(err error) {
		w.Log("retrying to store the result of " + w.describe(n) + ": " + err.Error())
	}, resultSubject(s.Name, strconv.Itoa(n)), r)
	if stored || err != nil {
		return err
	}
	other, err := s.resultOf(ctx, n)
	if other == nil || err != nil {
		return err
	}
	if seed, hash, otherHash, differs := r.Shard.Differs(other.Shard, s.Spec.First); differs {
		return fmt.Errorf("seed %d has the trace hash %016x on %s and %016x on %s: the simulation is not deterministic",
			seed, hash, w.Name, otherHash, other.Worker)
	}
	return nil
}

// describe formats the seeds of range n.
func (w *Worker) describe(n int) string {
	from, seeds := w.Sweep.Spec.seeds(n)
	first := w.Sweep.Spec.First + uint64(from)
	return fmt.Sprintf("seeds %d-%d", first, first+uint64(seeds-1))
}
