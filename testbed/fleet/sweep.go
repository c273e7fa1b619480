package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The names on the server begin with these, and end with that of the sweep.
const (
	queuePrefix = "lockproof-queue-"
	sweepPrefix = "lockproof-sweep-"
	runsPrefix  = "lockproof-runs-"
	// specKey is the key of the Spec in the metadata of a sweep.
	specKey = "lockproof-sweep"
	// consumerName is the name of the consumer that all workers share.
	consumerName = "workers"
)

// Sweep is a sweep on a server.
type Sweep struct {
	Name string
	Spec Spec
	// Began is when it was created.
	Began time.Time

	js      jetstream.JetStream
	results jetstream.Stream
}

// Settings are those of a new sweep that have no effect on its result.
type Settings struct {
	// Patience is how long a worker may be silent before another gets its range.
	Patience time.Duration
	// RunBytes is how much space the run folders of failures may take.
	RunBytes int64
}

// Start creates a sweep, or continues the one of that name. It may be called again if this process, or the
// server, died in the middle.
func Start(ctx context.Context, conn *natsgo.Conn, name string, spec Spec, set Settings) (*Sweep, error) {
	js, err := jetstream.New(conn, jetstream.WithPublishAsyncTimeout(answerWithin))
	if err != nil {
		return nil, err
	}
	s, err := open(ctx, js, name)
	if errors.Is(err, ErrNoSweep) {
		err = once(ctx, func(ctx context.Context) error {
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{
				Name: sweepPrefix + name, Subjects: []string{resultSubject(name, "*"), endSubject(name)}, Metadata: map[string]string{specKey: string(spec.encode())},
				Description: "results of locksim sweep",
			})
			if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
				return nil // by another coordinator, in this moment
			}
			return err
		})
		if err != nil {
			return nil, explain(name, err)
		}
		s, err = open(ctx, js, name)
	}
	if err != nil {
		return nil, err
	}
	if err := s.Spec.Build.refuse(spec.Build); err != nil {
		return nil, fmt.Errorf("the sweep %s %w: %w", name, ErrForeign, err)
	}
	if s.Spec.Build.Binary != spec.Build.Binary {
		return nil, fmt.Errorf("the sweep %s %w: it was begun by another locksim binary", name, ErrForeign)
	}
	if !s.Spec.same(spec) {
		return nil, fmt.Errorf("the sweep %s %w: it has other settings", name, ErrForeign)
	}
	return s, explain(name, once(ctx, func(ctx context.Context) error { return s.createQueue(ctx, set) }))
}

// createQueue creates what a sweep needs besides its results.
func (s *Sweep) createQueue(ctx context.Context, set Settings) error {
	queue, err := s.js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: queuePrefix + s.Name, Subjects: []string{queueSubject(s.Name, "*")}, Retention: jetstream.WorkQueuePolicy,
		Description: "ranges of seeds of locksim sweep that have no result yet",
	})
	if err != nil {
		return err
	}
	if _, err := queue.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: consumerName, AckPolicy: jetstream.AckExplicitPolicy, AckWait: set.Patience, MaxDeliver: -1, MaxAckPending: -1,
	}); err != nil {
		return err
	}
	_, err = s.js.CreateOrUpdateObjectStore(ctx, jetstream.ObjectStoreConfig{
		Bucket: runsPrefix + s.Name, MaxBytes: set.RunBytes, Description: "run folders of locksim sweep",
	})
	return err
}

// Open returns a sweep that was started. Without a name, there must be only one.
func Open(ctx context.Context, conn *natsgo.Conn, name string) (*Sweep, error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	if name != "" {
		return open(ctx, js, name)
	}
	names, err := List(ctx, conn)
	switch {
	case err != nil:
		return nil, err
	case len(names) == 0:
		return nil, fmt.Errorf("%w: the server has none", ErrNoSweep)
	case len(names) > 1:
		return nil, fmt.Errorf("the server has several sweeps, and none was named: %s", strings.Join(names, ", "))
	}
	return open(ctx, js, names[0])
}

// List returns the names of all sweeps on a server.
func List(ctx context.Context, conn *natsgo.Conn) ([]string, error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	var names []string
	err = once(ctx, func(ctx context.Context) error {
		streams := js.StreamNames(ctx)
		for stream := range streams.Name() {
			if name, ours := strings.CutPrefix(stream, sweepPrefix); ours {
				names = append(names, name)
			}
		}
		return streams.Err()
	})
	slices.Sort(names)
	return names, explain("", err)
}

func open(ctx context.Context, js jetstream.JetStream, name string) (*Sweep, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	s := &Sweep{Name: name, js: js}
	err := once(ctx, func(ctx context.Context) (err error) {
		s.results, err = js.Stream(ctx, sweepPrefix+name)
		return err
	})
	if err != nil {
		return nil, explain(name, err)
	}
	info := s.results.CachedInfo()
	text, ours := info.Config.Metadata[specKey]
	if !ours {
		return nil, fmt.Errorf("the sweep %s %w: the stream %s says nothing of itself", name, ErrForeign, sweepPrefix+name)
	}
	if s.Spec, err = decodeSpec(text); err != nil {
		return nil, fmt.Errorf("the sweep %s %w: %w", name, ErrForeign, err)
	}
	s.Began = info.Created
	return s, nil
}

// Remove removes a sweep with its results. Its workers end. A sweep of another version can be removed too.
func Remove(ctx context.Context, conn *natsgo.Conn, name string) error {
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	if err := CheckName(name); err != nil {
		return err
	}
	// The results are removed last: while they are there, the sweep is, and this can be repeated.
	return explain(name, once(ctx, func(ctx context.Context) error {
		if err := js.DeleteStream(ctx, queuePrefix+name); err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		if err := js.DeleteObjectStore(ctx, runsPrefix+name); err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) && !errors.Is(err, jetstream.ErrBucketNotFound) {
			return err
		}
		return js.DeleteStream(ctx, sweepPrefix+name)
	}))
}

// explain says what an error of the server means here.
func explain(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return fmt.Errorf("%w: %s", ErrNoSweep, name)
	case errors.Is(err, jetstream.ErrJetStreamNotEnabled), errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount), errors.Is(err, natsgo.ErrNoResponders):
		return fmt.Errorf("the server has no JetStream for this user: %w", err)
	case errors.Is(err, natsgo.ErrConnectionClosed):
		return fmt.Errorf("the server was away for too long: %w", err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, natsgo.ErrTimeout):
		return fmt.Errorf("the server did not answer within %s; may this user use JetStream? %w", answerWithin, err)
	}
	return fmt.Errorf("nats: %w", err)
}

func queueSubject(name, n string) string  { return "lockproof.queue." + name + "." + n }
func resultSubject(name, n string) string { return "lockproof.sweep." + name + ".result." + n }

// endSubject is that of the message that ends a sweep before it is complete.
func endSubject(name string) string { return "lockproof.sweep." + name + ".end" }

// lastToken returns the number at the end of a subject.
func lastToken(subject string) (int, error) {
	return strconv.Atoi(subject[strings.LastIndexByte(subject, '.')+1:])
}
