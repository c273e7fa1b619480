package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Stream and bucket names are these prefixes followed by the name of the sweep.
const (
	queuePrefix = "lockproof-queue-"
	sweepPrefix = "lockproof-sweep-"
	runsPrefix  = "lockproof-runs-"
	// specKey is the key of the Spec in the metadata of a sweep.
	specKey = "lockproof-sweep"
	// consumerName is the name of the consumer that all workers share.
	consumerName = "workers"
)

// Sweep is a handle to a sweep on a server.
type Sweep struct {
	Name string
	Spec Spec
	// Created is when the sweep was first started.
	Created time.Time

	js      jetstream.JetStream
	results jetstream.Stream
}

// Config holds the settings of a sweep that do not affect its result.
type Config struct {
	// WorkerTimeout is how long a worker may be silent before its job is redelivered.
	WorkerTimeout time.Duration
	// MaxRunBytes limits the total size of the stored run folders.
	MaxRunBytes int64
}

// Start creates a sweep, or resumes the one with that name. It is idempotent, so it can be
// called again after a crash of this process or the server. A sweep of probes that has ended starts
// over, since its subject may have changed in ways that no Spec shows.
func Start(ctx context.Context, conn *natsgo.Conn, name string, spec Spec, cfg Config) (*Sweep, error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	s, err := open(ctx, js, name)
	if errors.Is(err, ErrNoSweep) {
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{
			Name: sweepPrefix + name, Subjects: []string{resultSubject(name, "*"), endSubject(name)},
			Metadata:    map[string]string{specKey: string(spec.encode())},
			Description: "results of locksim sweep",
		})
		if err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) { // another coordinator may have just created it
			return nil, wrapError(name, err)
		}
		s, err = open(ctx, js, name)
	}
	if err == nil && s.Spec.Probes != "" {
		err = s.startOverIfEnded(ctx, spec)
	}
	if err != nil {
		return nil, err
	}
	if err := s.Spec.Build.checkCompatible(spec.Build); err != nil {
		return nil, fmt.Errorf("sweep %s %w: %w", name, ErrIncompatible, err)
	}
	if s.Spec.Build.Binary != spec.Build.Binary {
		return nil, fmt.Errorf("sweep %s %w: it was started by another locksim binary", name, ErrIncompatible)
	}
	if s.Spec.Probes == spec.Probes && s.Spec.Files != spec.Files {
		return nil, fmt.Errorf("sweep %s %w: the files of its program have changed", name, ErrIncompatible)
	}
	if !s.Spec.equal(spec) {
		return nil, fmt.Errorf("sweep %s %w: it has other settings", name, ErrIncompatible)
	}
	return s, wrapError(name, s.createQueue(ctx, cfg))
}

// startOverIfEnded empties a sweep that has ended, and gives it a new Spec.
func (s *Sweep) startOverIfEnded(ctx context.Context, spec Spec) error {
	if ended, err := s.ended(ctx); !ended {
		return err
	}
	config := s.results.CachedInfo().Config
	s.Spec, config.Metadata[specKey] = spec, string(spec.encode())
	if _, err := s.js.UpdateStream(ctx, config); err != nil {
		return wrapError(s.Name, err)
	}
	// The results go last, because they include the mark of the end.
	for _, prefix := range []string{queuePrefix, "OBJ_" + runsPrefix, sweepPrefix} {
		if err := s.purge(ctx, prefix); err != nil {
			return err
		}
	}
	return nil
}

// purge deletes messages from the sweep's stream with a prefix.
func (s *Sweep) purge(ctx context.Context, prefix string, options ...jetstream.StreamPurgeOpt) error {
	_, err := retry(ctx, func(ctx context.Context) (jetstream.Stream, error) {
		stream, err := s.js.Stream(ctx, prefix+s.Name)
		if err != nil {
			return nil, err
		}
		return stream, stream.Purge(ctx, options...)
	})
	return wrapError(s.Name, err)
}

// consumer returns the consumer that all workers share, with its current state as CachedInfo.
func (s *Sweep) consumer(ctx context.Context) (queue jetstream.Consumer, err error) {
	queue, err = retry(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
		return s.js.Consumer(ctx, queuePrefix+s.Name, consumerName)
	})
	return queue, wrapError(s.Name, err)
}

// Count returns the number of jobs that have a result, and of those that workers have taken. If the sweep was aborted,
// the error is an *AbortError.
func (s *Sweep) Count(ctx context.Context) (done, inFlight int, err error) {
	queue, err := s.consumer(ctx)
	if err != nil {
		return 0, 0, err
	}
	results, err := retry(ctx, func(ctx context.Context) (jetstream.Stream, error) { return s.js.Stream(ctx, sweepPrefix+s.Name) })
	if err != nil {
		return 0, 0, wrapError(s.Name, err)
	}
	done = int(results.CachedInfo().State.Msgs)
	ended, err := s.ended(ctx)
	if ended {
		return done - 1, 0, err
	}
	return done, queue.CachedInfo().NumAckPending, err
}

// createQueue creates the work queue, its consumer and the object store.
func (s *Sweep) createQueue(ctx context.Context, cfg Config) error {
	queue, err := s.js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: queuePrefix + s.Name, Subjects: []string{queueSubject(s.Name, "*")}, Retention: jetstream.WorkQueuePolicy,
		Description: "jobs of locksim sweep that have no result yet",
	})
	if err != nil {
		return err
	}
	if _, err := queue.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: consumerName, AckPolicy: jetstream.AckExplicitPolicy, AckWait: cfg.WorkerTimeout, MaxDeliver: -1, MaxAckPending: -1,
	}); err != nil {
		return err
	}
	_, err = s.js.CreateOrUpdateObjectStore(ctx, jetstream.ObjectStoreConfig{
		Bucket: runsPrefix + s.Name, MaxBytes: cfg.MaxRunBytes, Description: "run folders of locksim sweep",
	})
	return err
}

// Open returns an existing sweep. If name is empty, the server must have exactly one.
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
		return nil, fmt.Errorf("the server has several sweeps; name one of %s", strings.Join(names, ", "))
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
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	streams := js.StreamNames(ctx)
	for stream := range streams.Name() {
		if name, ours := strings.CutPrefix(stream, sweepPrefix); ours {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, wrapError("", streams.Err())
}

func open(ctx context.Context, js jetstream.JetStream, name string) (*Sweep, error) {
	if err := ValidateName(name); err != nil {
		return nil, err
	}
	results, err := js.Stream(ctx, sweepPrefix+name)
	if err != nil {
		return nil, wrapError(name, err)
	}
	info := results.CachedInfo()
	s := &Sweep{Name: name, Created: info.Created, js: js, results: results}
	text, ours := info.Config.Metadata[specKey]
	if !ours {
		return nil, fmt.Errorf("sweep %s %w: stream %s has no sweep metadata", name, ErrIncompatible, sweepPrefix+name)
	}
	if s.Spec, err = decodeSpec(text); err != nil {
		return nil, fmt.Errorf("sweep %s %w: %w", name, ErrIncompatible, err)
	}
	return s, nil
}

// Remove deletes a sweep and its results, which stops its workers. It also works on a
// sweep of another version.
func Remove(ctx context.Context, conn *natsgo.Conn, name string) error {
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	if err := ValidateName(name); err != nil {
		return err
	}
	// Delete the results last: the sweep exists as long as they do, so a failed Remove can be retried.
	for _, err := range []error{js.DeleteStream(ctx, queuePrefix+name), js.DeleteObjectStore(ctx, runsPrefix+name)} {
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) && !errors.Is(err, jetstream.ErrBucketNotFound) {
			return wrapError(name, err)
		}
	}
	return wrapError(name, js.DeleteStream(ctx, sweepPrefix+name))
}

// wrapError adds to a NATS error what it means for the sweep.
func wrapError(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return fmt.Errorf("%w: %s was never started, or was stopped", ErrNoSweep, name)
	case errors.Is(err, jetstream.ErrJetStreamNotEnabled), errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount),
		errors.Is(err, natsgo.ErrNoResponders):
		return fmt.Errorf("the server has no JetStream for this user: %w", err)
	case errors.Is(err, natsgo.ErrConnectionClosed):
		return fmt.Errorf("the server was unreachable for too long: %w", err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, natsgo.ErrTimeout):
		return fmt.Errorf("the server did not respond within %s; check this user's JetStream permissions: %w", requestTimeout, err)
	}
	return fmt.Errorf("nats: %w", err)
}

func queueSubject(name, key string) string  { return "lockproof.queue." + name + "." + key }
func resultSubject(name, key string) string { return "lockproof.sweep." + name + ".result." + key }
func endSubject(name string) string         { return "lockproof.sweep." + name + ".end" }

// noticeSubject is where a worker announces the key of a result. No stream keeps these messages.
func noticeSubject(name string) string { return "lockproof.sweep." + name + ".notice" }
