package fleet

import (
	"context"
	"errors"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// requestTimeout bounds one request.
	requestTimeout = 5 * time.Second
	// retryInterval is the delay between attempts.
	retryInterval = 200 * time.Millisecond
)

// retry repeats a request until it succeeds, fails permanently, or ctx is done. onError,
// if set, is called with the first transient error.
func retry(ctx context.Context, onError func(error), request func(context.Context) error) error {
	for {
		err := withTimeout(ctx, request)
		if err == nil || !isTransient(err) {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if onError != nil {
			onError(err)
			onError = nil
		}
		if err := sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// withTimeout makes one request, bounded by requestTimeout.
func withTimeout(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return request(ctx)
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
	var apiErr *jetstream.APIError
	if errors.As(err, &apiErr) {
		return apiErr.Code >= 500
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

// isDuplicate reports whether a publish was rejected because the subject already has a message.
func isDuplicate(err error) bool {
	var apiErr *jetstream.APIError
	return errors.As(err, &apiErr) && apiErr.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence
}
