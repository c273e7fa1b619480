package fleet

import (
	"context"
	"errors"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// answerWithin bounds one request.
	answerWithin = 5 * time.Second
	// retryAfter is the time between two tries.
	retryAfter = 200 * time.Millisecond
)

// retry makes a request until it is answered, also while the server is away, or until ctx ends. tell, if set,
// is called with the first error.
func retry(ctx context.Context, tell func(error), request func(context.Context) error) error {
	for {
		err := once(ctx, request)
		if err == nil || !passing(err) {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if tell != nil {
			tell(err)
			tell = nil
		}
		if err := pause(ctx, retryAfter); err != nil {
			return err
		}
	}
}

// once makes one request.
func once(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	return request(ctx)
}

// pause waits, and returns an error if ctx ends before.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// passing reports whether the same request may succeed later. A server says so by the code of its answer,
// also when it has no space. Without an answer, only a connection that was given up stays as it is.
func passing(err error) bool {
	var answer *jetstream.APIError
	if errors.As(err, &answer) {
		return answer.Code >= 500
	}
	for _, final := range []error{
		natsgo.ErrConnectionClosed, natsgo.ErrMaxPayload, natsgo.ErrBadSubject, natsgo.ErrAuthorization, natsgo.ErrPermissionViolation,
		jetstream.ErrMsgNotFound, jetstream.ErrStreamNotFound, jetstream.ErrConsumerNotFound,
	} {
		if errors.Is(err, final) {
			return false
		}
	}
	return true
}

// taken reports whether a message was refused because its subject has one.
func taken(err error) bool {
	var answer *jetstream.APIError
	return errors.As(err, &answer) && answer.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence
}
