package fleet

import (
	"context"
	"errors"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// requestTimeout bounds one request. It is also the client library's default, for a context without a deadline.
	requestTimeout = 5 * time.Second
	// retryInterval is the delay between attempts.
	retryInterval = 200 * time.Millisecond
)

// retry repeats a request until it succeeds, fails permanently, or ctx is done.
func retry[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, requestTimeout)
		result, err := request(attempt)
		cancel()
		if err == nil || !isTransient(err) {
			return result, err
		}
		if err := sleep(ctx, retryInterval); err != nil {
			return result, err
		}
	}
}

// sleep waits for d, or returns the cause of ctx if it is done first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// isTransient reports whether a retry may succeed. That is the case for server errors of
// class 5xx, which include a full disk, and for every client error not listed here.
func isTransient(err error) bool {
	if apiErr, ok := errors.AsType[*jetstream.APIError](err); ok {
		return apiErr.Code >= 500
	}
	for _, final := range []error{
		natsgo.ErrConnectionClosed, natsgo.ErrMaxPayload, natsgo.ErrBadSubject, natsgo.ErrAuthorization, natsgo.ErrPermissionViolation,
		jetstream.ErrMsgNotFound, jetstream.ErrStreamNotFound, jetstream.ErrConsumerNotFound, jetstream.ErrBucketNotFound, jetstream.ErrObjectNotFound,
	} {
		if errors.Is(err, final) {
			return false
		}
	}
	return true
}

// isDuplicate reports whether a publish was rejected because the subject already has a message.
func isDuplicate(err error) bool {
	var apiErr *jetstream.APIError
	return errors.As(err, &apiErr) && apiErr.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence
}
