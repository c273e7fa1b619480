package docstore

import (
	"context"
	"errors"
	"fmt"

	"gocloud.dev/docstore"
	"gocloud.dev/gcerrors"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// errInvalidRevision means that no document can have the revision, so the write was
// not sent.
var errInvalidRevision = errors.New("not a revision of this collection")

// errRevisionUnset means that a write succeeded but the driver returned no
// revision.
var errRevisionUnset = errors.New("the collection set no revision")

// readAfterConflict returns the current document if err is a failed condition, or
// the zero storedDoc if there is none. It classifies and returns any other error.
//
// The code of a failed condition varies. Create returns AlreadyExists. Replace
// returns FailedPrecondition for a different revision, and for a missing document
// either NotFound (memdocstore, Firestore) or FailedPrecondition (awsdynamodb).
// NotFound can also mean a missing table or database, and FailedPrecondition a
// closed collection; the read then reports that.
func (s *Store) readAfterConflict(ctx context.Context, name string, err error) (storedDoc, error) {
	switch gcerrors.Code(err) {
	case gcerrors.AlreadyExists, gcerrors.FailedPrecondition, gcerrors.NotFound:
	default:
		if !errors.Is(err, errInvalidRevision) {
			return storedDoc{}, classifyWrite(ctx, err)
		}
	}
	current, readErr := s.read(ctx, name)
	switch {
	case readErr == nil:
		return current, nil
	case errors.Is(readErr, lock.ErrNotFound):
		return storedDoc{}, nil
	case errors.Is(readErr, lock.ErrRefused):
		return storedDoc{}, readErr
	}
	return storedDoc{}, fmt.Errorf("%w; reading the current record failed: %v", &lock.ConflictError{}, readErr)
}

// classifyWrite wraps err in its class if it is definite. The service checks for
// the following errors before it touches the document, and returns them for every
// attempt that the driver makes:
//
//   - InvalidArgument: a request that is malformed or too large;
//   - PermissionDenied, and DynamoDB's equivalents, for which docstore has no code;
//   - Unimplemented: there is no such operation.
//
// ResourceExhausted is indefinite: throttling may hit the retry of an applied
// write, and gRPC also uses the code for an oversized response.
func classifyWrite(ctx context.Context, err error) error {
	var class error
	switch gcerrors.Code(err) {
	case gcerrors.InvalidArgument, gcerrors.PermissionDenied, gcerrors.Unimplemented:
		class = lock.ErrRefused
	}
	if isPermissionError(err) {
		class = lock.ErrRefused
	}
	return outcome.Classify(ctx, err, true, class)
}

// classifyRead classifies the error of a read. NotFound without a cause comes from
// the driver and means a missing document. With a cause, it comes from the service
// and means a missing table or database.
func classifyRead(ctx context.Context, err error) error {
	switch gcerrors.Code(err) {
	case gcerrors.NotFound:
		if isDriverError(err) {
			return lock.ErrNotFound
		}
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	case gcerrors.FailedPrecondition: // the collection was closed
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	case gcerrors.ResourceExhausted:
		return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
	}
	return classifyWrite(ctx, err)
}

// isDriverError reports whether err comes from the driver rather than the service,
// in which case it wraps only its code.
func isDriverError(err error) bool {
	var list docstore.ActionListError
	if !errors.As(err, &list) || len(list) != 1 {
		return false
	}
	wraps, ok := list[0].Err.(interface{ Unwrap() []error })
	return ok && len(wraps.Unwrap()) > 0 && wraps.Unwrap()[0] == nil
}

// isPermissionError recognizes DynamoDB's permission errors without importing its
// SDK.
func isPermissionError(err error) bool {
	var api interface {
		error
		ErrorCode() string
	}
	if !errors.As(err, &api) {
		return false
	}
	switch api.ErrorCode() {
	case "AccessDeniedException", "UnrecognizedClientException", "MissingAuthenticationTokenException", "IncompleteSignatureException":
		return true
	}
	return false
}
