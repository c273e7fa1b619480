package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/topology"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// Server error codes (src/mongo/base/error_codes.yml).
const (
	codeBadValue             = 2
	codeUnauthorized         = 13
	codeAuthenticationFailed = 18
	codeIllegalOperation     = 20
	codeNamespaceNotFound    = 26
	codeNamespaceExists      = 48
	codeCommandNotFound      = 59
	codeInvalidOptions       = 72
	codeInvalidNamespace     = 73
	codeNotSupported         = 115
	codeValidationFailure    = 121
	codeNotSupportedOnView   = 166
	codeObjectTooLarge       = 10334
	codeDuplicateKey         = 11000
	codeKeyTooLong           = 17280
	codeUnknownStage         = 40324
	codeNoChangeStreams      = 40573
)

// The codes with which managed services reject a command that they do not offer.
const (
	codeDocumentDBUnsupported = 303
	codeAtlasDenied           = 8000
)

// call sends one command to the primary without retries and classifies its error.
// It ignores any session in ctx.
func (s *Store) call(ctx context.Context, command bson.D) (bson.Raw, error) {
	return call(ctx, s.collection.Database(), command)
}

func call(ctx context.Context, database *mongo.Database, command bson.D) (bson.Raw, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	resp, err := database.RunCommand(mongo.NewSessionContext(ctx, nil), command).Raw()
	if err != nil {
		return nil, classify(ctx, err)
	}
	return resp, nil
}

// write sends one command with one write and returns how many documents it
// matched.
func (s *Store) write(ctx context.Context, command bson.D) (n int64, err error) {
	resp, err := s.call(ctx, append(command,
		bson.E{Key: "writeConcern", Value: bson.D{{Key: "w", Value: "majority"}, {Key: "j", Value: true}}}))
	if err != nil {
		return 0, err
	}
	n, ok := resp.Lookup("n").AsInt64OK()
	if !ok {
		return 0, fmt.Errorf("malformed response: %v", resp)
	}
	return n, nil
}

// documents sends a command that returns a cursor, and decodes the first batch.
func documents[T any](ctx context.Context, database *mongo.Database, command bson.D) ([]T, error) {
	resp, err := call(ctx, database, command)
	if err != nil {
		return nil, err
	}
	batch := resp.Lookup("cursor", "firstBatch")
	var found []T
	if batch.Type != bson.TypeArray || batch.Unmarshal(&found) != nil {
		return nil, fmt.Errorf("malformed response: %v", resp)
	}
	return found, nil
}

// classify wraps err in its class if it is definite.
func classify(ctx context.Context, err error) error {
	outcome.AwaitDeadline(ctx)
	return outcome.Classify(ctx, err, !unsent(err), errorClass(err))
}

// unsent reports whether the driver failed before sending anything. In
// Operation.Execute of driver v2.9.3, that means: no server was selected; the pool
// was cleared or exhausted; the dial failed; no time was left for a round trip; or
// the client was disconnected. A failed handshake stays indefinite, because its
// error cannot be distinguished from others.
func unsent(err error) bool {
	var selection topology.ServerSelectionError
	var queue topology.WaitQueueTimeoutError
	var pool driver.RetryablePoolError
	return errors.As(err, &selection) || errors.As(err, &queue) || errors.As(err, &pool) && pool.Retryable() ||
		outcome.IsDialError(err) ||
		errors.Is(err, driver.ErrDeadlineWouldBeExceeded) || errors.Is(err, mongo.ErrClientDisconnected)
}

// errorClass returns the class of a response that proves that the command was not
// applied, or nil.
//
// A command error (ok: 0) is definite if the server raises its code during
// authorization, parsing or collection lookup. A write error is definite if its
// code concerns the document, because that aborts the storage transaction.
// Indefinite errors include "not primary" (10107, 13435), which some releases raise
// while waiting after the write; interruptions and timeouts; shard errors relayed
// by a router; and all write concern errors.
func errorClass(err error) error {
	if failed, ok := errors.AsType[mongo.WriteException](err); ok {
		if len(failed.WriteErrors) != 1 {
			return nil
		}
		return writeErrorClass(failed.WriteErrors[0])
	}
	var command mongo.CommandError
	if !errors.As(err, &command) {
		return nil
	}
	switch command.Code {
	case codeUnauthorized, codeAuthenticationFailed, codeCommandNotFound, codeNamespaceNotFound,
		codeInvalidOptions, codeInvalidNamespace, codeNotSupportedOnView, codeObjectTooLarge:
		return lock.ErrRefused
	}
	return nil
}

// writeErrorClass returns the class of a write error, or nil. A rejected write was
// not applied, whatever the write concern reports.
func writeErrorClass(failed mongo.WriteError) error {
	switch failed.Code {
	case codeDuplicateKey:
		// Servers since 4.2 name the index. A user-defined unique index would make
		// different locks exclude each other permanently.
		if pattern, ok := failed.Raw.Lookup("keyPattern").DocumentOK(); ok && pattern.Lookup(fieldID).IsZero() {
			return fmt.Errorf("%w: the write violates a unique index other than that of _id; drop the index", lock.ErrRefused)
		}
		return &lock.ConflictError{}
	case codeValidationFailure, codeObjectTooLarge, codeKeyTooLong, codeNotSupportedOnView, codeUnauthorized:
		return lock.ErrRefused
	}
	return nil
}

// hasCode reports whether err is a server error with one of the codes.
func hasCode(err error, codes ...int) bool {
	resp, ok := errors.AsType[mongo.ServerError](err)
	return ok && slices.ContainsFunc(codes, resp.HasErrorCode)
}

// isServerError reports whether err is an error response from a server.
func isServerError(err error) bool {
	var command mongo.CommandError
	return errors.As(err, &command) && !mongo.IsNetworkError(err)
}

// withCause adds the cause of ctx to err, because the driver reports only
// ctx.Err().
func withCause(ctx context.Context, err error) error {
	outcome.AwaitDeadline(ctx)
	return outcome.WithCause(ctx, err)
}
