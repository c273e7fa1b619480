package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// fetchTimeout bounds one request for a job.
const fetchTimeout = 2 * time.Second

// maxDeliveries limits how often a job is started. Without it, a job that crashes its
// worker would kill all workers in turn.
const maxDeliveries = 20

// Worker runs the jobs of a sweep.
type Worker struct {
	Sweep *Sweep
	// Name identifies the worker in messages.
	Name string
	// Run returns the result of a job. An error aborts the sweep. The worker takes a further job when Run returns or, if
	// it has room for several, when it calls started.
	Run func(ctx context.Context, job []byte, started func()) ([]byte, error)
	// Prefetch is how many more jobs the worker takes while one has not started.
	Prefetch int
	// Compare, if set, is called if a job has been run twice. An error aborts the sweep.
	Compare func(a, b Result) error
	// Log receives non-fatal errors.
	Log func(line string)
	// OnDone, if set, is called after each job that this worker has run. Calls may be concurrent.
	OnDone func()

	timeout time.Duration
}

// errOver stops a worker whose sweep is complete, aborted or removed.
var errOver = errors.New("the sweep is over")

// Work runs jobs until the sweep is over. build must identify this program. If this worker aborts the sweep, the error is an *AbortError.
func (w *Worker) Work(ctx context.Context, build Build) error {
	s := w.Sweep
	if err := s.Spec.Build.checkCompatible(build); err != nil {
		return fmt.Errorf("cannot join sweep %s: %w", s.Name, err)
	}
	queue, err := s.consumer(ctx)
	if err != nil {
		return err
	}
	if ended, _ := s.ended(ctx); ended && s.Spec.Probes != "" { // so that a supervisor tries again, as if there were no sweep yet
		return fmt.Errorf("sweep %s has ended; run locksim sweep start first", s.Name)
	}
	w.timeout = queue.CachedInfo().Config.AckWait
	switch err := w.serve(ctx, queue); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errOver):
		return nil
	case errors.Is(err, ErrNoSweep):
		w.Log("the sweep was removed")
		return nil
	case errors.Is(err, natsgo.ErrConnectionClosed):
		return err
	default:
		return w.abort(ctx, err)
	}
}

// serve takes jobs until one fails or the sweep is over, and returns the reason.
func (w *Worker) serve(ctx context.Context, queue jetstream.Consumer) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	tasks.Go(func() { stop(w.awaitEnd(ctx)) })
	unstarted := make(chan struct{}, 1+w.Prefetch)
	for ctx.Err() == nil {
		unstarted <- struct{}{}
		started := sync.OnceFunc(func() { <-unstarted })
		m := fetch(ctx, queue)
		if m == nil {
			started()
			continue
		}
		tasks.Go(func() {
			defer started()
			if err := w.process(ctx, m, started); err != nil {
				stop(err)
				_ = m.Nak() // redeliver now instead of after the timeout
			}
		})
	}
	return context.Cause(ctx)
}

// fetch returns the next job, or nil if none is available or the connection is down.
func fetch(ctx context.Context, queue jetstream.Consumer) jetstream.Msg {
	if ctx.Err() != nil {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	m, err := queue.Next(jetstream.FetchContext(waiting))
	if err != nil {
		_ = sleep(waiting, retryInterval) // awaitEnd notices an error that lasts
		return nil
	}
	return m
}

// awaitEnd returns errOver once the sweep has ended, or the error that keeps it from knowing.
func (w *Worker) awaitEnd(ctx context.Context) error {
	for {
		ended, err := w.Sweep.ended(ctx)
		if ended {
			return errOver
		}
		if err := cmp.Or(err, sleep(ctx, pollInterval)); err != nil {
			return err
		}
	}
}

// process runs the job in m unless it has a result, stores that, and then acknowledges m.
func (w *Worker) process(ctx context.Context, m jetstream.Msg, started func()) error {
	defer w.heartbeat(ctx, m)()
	s := w.Sweep
	if m.Headers().Get(specHeader) != s.Spec.ShortHash() {
		return ErrNoSweep
	}
	key := strings.TrimPrefix(m.Subject(), queueSubject(s.Name, ""))
	earlier, err := s.resultOf(ctx, key)
	if err != nil {
		return wrapError(s.Name, err)
	}
	if earlier == nil {
		if meta, err := m.Metadata(); err == nil && meta.NumDelivered > maxDeliveries {
			return fmt.Errorf("the job %s was started %d times and never finished", key, maxDeliveries)
		}
		data, err := w.Run(ctx, m.Data(), started)
		if err != nil {
			return err
		}
		if err := w.store(ctx, key, data); err != nil {
			return err
		}
		if w.OnDone != nil {
			w.OnDone()
		}
	}
	_ = s.js.Conn().Publish(noticeSubject(s.Name), []byte(key)) // if this is lost, the coordinator looks once the queue is empty
	_ = m.Ack()                                                 // if this is lost, m is redelivered
	return nil
}

// abort ends the sweep with an error that every other worker would hit too.
func (w *Worker) abort(ctx context.Context, err error) error {
	if failed := w.Sweep.end(ctx, w.Name, err.Error()); failed != nil {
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
			_ = m.InProgress() // if heartbeats are lost, another worker runs the job too
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// store stores the result of a job. If there is one already, that counts.
func (w *Worker) store(ctx context.Context, key string, data []byte) error {
	s, r := w.Sweep, Result{w.Name, data}
	stored, err := s.storeResult(ctx, func(err error) { w.Log("retrying to store the result of " + key + ": " + err.Error()) }, key, r)
	if stored || err != nil || w.Compare == nil {
		return wrapError(s.Name, err)
	}
	other, err := s.resultOf(ctx, key)
	if other == nil || err != nil {
		return wrapError(s.Name, err)
	}
	return w.Compare(r, *other)
}
