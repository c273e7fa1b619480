// Package outcome classifies the errors of store requests as definite (the write
// was not applied) or indefinite (it may have been). See [lock.Definite].
//
// A backend knows two things about a failed request: whether its client library
// sent anything, and whether the server's response proves that nothing was applied.
// This package combines them with the state of the context, in the same way for all
// backends.
package outcome

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Timeout is the default timeout of a request whose context has no deadline.
const Timeout = 5 * time.Second

// CloseTimeout limits each step of closing a store or a client that waits for the server.
// Such steps are a courtesy, and a server that hangs must not keep a program from exiting.
const CloseTimeout = 250 * time.Millisecond

// ErrTimeout is the context cause when Timeout expires.
var ErrTimeout = fmt.Errorf("no response within %v", Timeout)

// WithDefaultTimeout applies Timeout to ctx if ctx has no deadline.
func WithDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, Timeout, ErrTimeout)
}

// CheckContext returns nil if ctx is not done. Otherwise it returns
// lock.ErrUnavailable wrapped with the cause, and the caller must not send the
// request.
func CheckContext(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return &notSentError{lock.CauseOf(ctx)}
}

// notSentError is the error of CheckContext. A client library never returns this
// value directly, even if it wraps one as the cause of a context.
type notSentError struct{ cause error }

func (e *notSentError) Error() string   { return fmt.Sprintf("%v: %v", lock.ErrUnavailable, e.cause) }
func (e *notSentError) Unwrap() []error { return []error{lock.ErrUnavailable, e.cause} }

// Classify returns err, the error of a request made with ctx, wrapped in its class.
//
// A request that was not sent is lock.ErrUnavailable. Otherwise class is what the
// server's response proves, such as lock.ErrRefused, or nil if it proves nothing.
// If ctx is done, its cause is included but does not determine the class: the cause
// may be the error of another request, as with an errgroup.
func Classify(ctx context.Context, err error, sent bool, class error) error {
	switch {
	case !sent:
		return fmt.Errorf("%w: %w", lock.ErrUnavailable, WithCause(ctx, err))
	case class != nil:
		return fmt.Errorf("%w: %w", class, err)
	}
	return WithCause(ctx, err)
}

// NotApplied makes the error of a read definite when the write that needed the read
// was not applied.
func NotApplied(err error) error {
	if lock.Definite(err) {
		return err
	}
	return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
}

// WithCause adds the cause of ctx to err if ctx is done. Most client libraries
// report only ctx.Err().
func WithCause(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	cause := lock.CauseOf(ctx)
	switch own, _ := err.(*notSentError); { //nolint:errorlint // the value itself, not one that is wrapped
	case own != nil:
		return own
	case lock.Definite(err): // net/http returned the cause itself
		return fmt.Errorf("%w: %v", cause, err)
	case errors.Is(err, cause):
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// AwaitDeadline blocks until ctx is done if its deadline has passed. Some client
// libraries set the same deadline on their sockets, which may time out before the
// context's timer fires.
func AwaitDeadline(ctx context.Context) {
	if deadline, has := ctx.Deadline(); has && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
}

// IsDialError reports whether err is a failure to connect. That proves that nothing
// was sent only if the client library does not retry.
func IsDialError(err error) bool {
	var dial *net.OpError
	return errors.As(err, &dial) && dial.Op == "dial"
}
