package mongodb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits of a Store share one change stream of the collection, which the driver
// resumes after an interruption. If that fails or the server stops responding, all
// waits fail with [lock.ErrUnavailable]; the caller should then read the record and
// wait again. After Close, waits fail with [lock.ErrRefused].
//
// Without change streams, Wait polls ten times a second and the Store does not
// declare Watch.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	v, err := s.wait(ctx, key, after)
	return s.place.Read("wait", key, v.Record(), err)
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (version.Version, error) {
	if err := checkKey(key); err != nil {
		return version.Version{}, err
	}
	return version.Wait(ctx, s.watch, key, after, func(ctx context.Context) (version.Version, error) { return s.read(ctx, key) })
}

const (
	// maxAwaitTime is how long the server waits for a change before it returns an
	// empty batch.
	maxAwaitTime = time.Second
	// idleTimeout is how long the server has to return a batch.
	idleTimeout = maxAwaitTime + 5*time.Second/2
	// minPollInterval rate-limits requests to a server that ignores maxAwaitTime.
	minPollInterval = 2 * time.Millisecond
)

var errStreamClosed = errors.New("the server closed the change stream: the collection was dropped or renamed")

// openStream opens a change stream that starts now. Its insert and replace events,
// the only writes that this package makes, carry the full document.
func (s *Store) openStream(ctx context.Context) (*mongo.ChangeStream, error) {
	// Change streams support only the read concern majority.
	concerns := options.Collection().SetReadConcern(readconcern.Majority()).SetReadPreference(readpref.Primary())
	return s.collection.Clone(concerns).Watch(mongo.NewSessionContext(ctx, nil), mongo.Pipeline{},
		options.ChangeStream().SetMaxAwaitTime(maxAwaitTime))
}

// runWatch feeds session from a change stream. Any error that the driver cannot
// resume from ends the session and its waits.
func (s *Store) runWatch(session *watch.Session[version.Version]) {
	opening, cancel := outcome.WithDefaultTimeout(session.Context())
	defer cancel()
	stream, err := s.openStream(opening)
	if err != nil {
		session.Fail(withCause(opening, err))
		return
	}
	defer closeStream(stream)
	session.Ready()
	for session.Context().Err() == nil {
		if err := receive(session, stream); err != nil {
			session.Fail(err)
		}
	}
}

func closeStream(stream *mongo.ChangeStream) {
	ctx, cancel := context.WithTimeout(context.Background(), outcome.CloseTimeout)
	defer cancel()
	_ = stream.Close(ctx)
}

// receive waits for the next change and delivers it.
func receive(session *watch.Session[version.Version], stream *mongo.ChangeStream) error {
	ctx, cancel := context.WithTimeoutCause(session.Context(), idleTimeout, fmt.Errorf("no response within %v", idleTimeout))
	defer cancel()
	start := time.Now()
	if stream.TryNext(ctx) {
		deliver(session, stream.Current)
		return nil
	}
	switch {
	case stream.Err() != nil:
		return withCause(ctx, stream.Err())
	case stream.ID() == 0:
		return errStreamClosed
	}
	// MongoDB has waited for maxAwaitTime, but a compatible server may not have.
	time.Sleep(minPollInterval - time.Since(start))
	return nil
}

// deliver passes an event to session. Only an event with a document written by this
// package is delivered as a version. After a delete or a foreign write the key's
// waiters read the store, and after an event without a key all waiters do.
func deliver(session *watch.Session[version.Version], event bson.Raw) {
	key, ok := event.Lookup("documentKey", fieldID).StringValueOK()
	if !ok {
		session.WakeAll()
		return
	}
	if document, ok := event.Lookup("fullDocument").DocumentOK(); ok {
		if v, err := decode(document); err == nil {
			session.Deliver(key, v)
			return
		}
	}
	session.Wake(key)
}
