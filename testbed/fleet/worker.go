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

	"github.com/lockproof/lockproof/harness"
)

// askFor is how long a worker waits for a range before it looks whether the sweep is over.
const askFor = 2 * time.Second

// mostTries is how often a range is begun. One that kills whoever runs it would otherwise end the workers one
// after the other.
const mostTries = 20

// Worker runs ranges of a sweep.
type Worker struct {
	Sweep *Sweep
	// Name is shown to people.
	Name string
	// Run is Spec.Sweep with its subject and its stores.
	Run harness.Sweep
	// Log is told what went wrong and is not the end.
	Log func(line string)

	patience time.Duration
}

// Work runs ranges until there are none left. build is that of this program.
func (w *Worker) Work(ctx context.Context, build Build) error {
	s := w.Sweep
	if err := s.Spec.Build.refuse(build); err != nil {
		return fmt.Errorf("this worker cannot join the sweep %s: %w", s.Name, err)
	}
	var queue jetstream.Consumer
	if err := retry(ctx, nil, func(ctx context.Context) (err error) {
		queue, err = s.js.Consumer(ctx, queuePrefix+s.Name, consumerName)
		return err
	}); err != nil {
		return explain(s.Name, err)
	}
	w.patience = queue.CachedInfo().Config.AckWait
	for {
		m, err := next(ctx, queue)
		if err == nil && m != nil {
			err = w.take(ctx, m)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return err
		}
		if over, err := w.over(ctx); over || err != nil {
			return err
		}
	}
}

// next returns the next range, or nil if there is none now, or no connection.
func next(ctx context.Context, queue jetstream.Consumer) (jetstream.Msg, error) {
	waiting, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	m, err := queue.Next(jetstream.FetchContext(waiting))
	switch {
	case err == nil:
		return m, nil
	case errors.Is(err, jetstream.ErrConsumerDeleted):
		return nil, nil // with its sweep, as over finds out
	}
	return nil, pause(ctx, min(retryAfter, askFor))
}

// over reports whether the sweep has ended: it is complete, was ended early, or removed.
func (w *Worker) over(ctx context.Context) (bool, error) {
	s := w.Sweep
	state, err := s.state(ctx, s.results)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		w.Log("the sweep was removed")
		return true, nil
	}
	if err != nil || state.Msgs >= uint64(s.Spec.Ranges()) {
		return err == nil, explain(s.Name, err)
	}
	m, err := s.last(ctx, endSubject(s.Name))
	return m != nil, explain(s.Name, err)
}

// take runs the range of a message, stores its result, and then acknowledges the message.
func (w *Worker) take(ctx context.Context, m jetstream.Msg) error {
	n, err := lastToken(m.Subject())
	if err != nil || n < 0 || n >= w.Sweep.Spec.Ranges() {
		return fmt.Errorf("the queue of the sweep %s has a message %s, which is no range of it", w.Sweep.Name, m.Subject())
	}
	done, err := w.Sweep.resultOf(ctx, n)
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil // the sweep was removed, as over finds out
	case err != nil:
		return explain(w.Sweep.Name, err)
	case done != nil:
		_ = m.Ack() // its worker died before it could, or that was lost; if this is too, the message comes again
		return nil
	}
	if about, err := m.Metadata(); err == nil && about.NumDelivered > mostTries {
		return w.give(ctx, fmt.Errorf("%s were begun %d times, and no worker has finished them", w.seeds(n), mostTries))
	}
	working := w.keepBusy(ctx, m)
	r, err := w.run(ctx, n)
	if err == nil {
		err = w.store(ctx, n, r)
	}
	working()
	switch {
	case ctx.Err() != nil:
		_ = m.Nak() // another worker gets it at once; if this is lost, later
		return context.Cause(ctx)
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil
	case errors.Is(err, natsgo.ErrConnectionClosed):
		return explain(w.Sweep.Name, err)
	case err != nil:
		return w.give(ctx, err)
	}
	_ = m.Ack()
	return nil
}

// give ends the sweep with an error, because every other worker would fail too.
func (w *Worker) give(ctx context.Context, err error) error {
	if failed := w.Sweep.stop(ctx, w.Name, err.Error()); failed != nil {
		return errors.Join(err, failed)
	}
	return &EndedError{w.Name, err.Error()}
}

// keepBusy tells the server that the range is being worked on, until the returned function is called.
func (w *Worker) keepBusy(ctx context.Context, m jetstream.Msg) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var told sync.WaitGroup
	told.Go(func() { // ends with stop
		for pause(ctx, w.patience/4) == nil {
			_ = m.InProgress() // if none arrives, another worker runs the range too
		}
	})
	return func() {
		cancel()
		told.Wait()
	}
}

func (w *Worker) run(ctx context.Context, n int) (*result, error) {
	from, seeds := w.Sweep.Spec.seeds(n)
	p, err := w.Run.Part(ctx, from, seeds)
	if err != nil {
		return nil, err
	}
	r := &result{Worker: w.Name, Part: p}
	if r.NotKept, err = w.Sweep.keep(ctx, p.Failures); err != nil {
		w.Log(fmt.Sprintf("%d run folders of %s were not kept: %v", r.NotKept, w.seeds(n), err))
	}
	return r, nil
}

// store stores the result of a range. If there is one already, the two must agree.
func (w *Worker) store(ctx context.Context, n int, r *result) error {
	s := w.Sweep
	stored, err := s.add(ctx, func(err error) {
		w.Log("the server does not take the result of " + w.seeds(n) + " yet: " + err.Error())
	}, resultSubject(s.Name, strconv.Itoa(n)), r)
	if stored || err != nil {
		return err
	}
	other, err := s.resultOf(ctx, n)
	if other == nil || err != nil {
		return err
	}
	if seed, hash, otherHash, differs := r.Part.Differs(other.Part, s.Spec.First); differs {
		return fmt.Errorf("seed %d has the trace hash %016x on %s and %016x on %s: the same build must simulate the same", seed, hash, w.Name, otherHash, other.Worker)
	}
	return nil
}

// seeds names the seeds of a range.
func (w *Worker) seeds(n int) string {
	from, seeds := w.Sweep.Spec.seeds(n)
	first := w.Sweep.Spec.First + uint64(from)
	return fmt.Sprintf("seeds %d-%d", first, first+uint64(seeds-1))
}
