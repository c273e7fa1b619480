package nats

import (
	"context"
	"errors"
	"fmt"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// errWriteInFlight means that the leader of a replicated stream has an unapplied
// write of the same subject. It cannot check the expected sequence, and proposes
// nothing (nats-server 2.15, jetstream_batching.go,
// checkMsgHeadersPreClusteredProposal).
var errWriteInFlight = errors.New("another write of this key is in flight")

// API error codes that the client library does not name (nats-server 2.15,
// jetstream_errors_generated.go).
const (
	codeAccountLimits   jetstream.ErrorCode = 10002
	codeNoPeers         jetstream.ErrorCode = 10005
	codeServerLimits    jetstream.ErrorCode = 10023
	codeOtherStream     jetstream.ErrorCode = 10060
	codeNotClustered    jetstream.ErrorCode = 10074
	codeStoreFailed     jetstream.ErrorCode = 10077
	codeHeaderTooLarge  jetstream.ErrorCode = 10097
	codeSealed          jetstream.ErrorCode = 10109
	codeTooManyRequests jetstream.ErrorCode = 10167
)

func hasCode(err error, code jetstream.ErrorCode) bool {
	resp, ok := errors.AsType[*jetstream.APIError](err)
	return ok && resp.ErrorCode == code
}

// writeError classifies the error of a publish to a stream, which may be replicated.
//
// An error is definite if the client returns it before sending, or the server
// before storing or proposing anything (stream.go, processJetStreamMsg;
// jetstream_cluster.go, processClusteredInboundMsg). Everything else is indefinite.
// That includes "sequence not match" (10063) and, unless it names a limit of the
// stream, "store failed" (10077): a leader may return them for a message that its
// followers keep. It also includes ErrConnectionClosed, which the client returns both
// before and after sending.
//
// "No responders" is definite, because the message was delivered to no one.
func writeError(ctx context.Context, err error, replicated bool) error {
	if resp, ok := errors.AsType[*jetstream.APIError](err); ok {
		switch resp.ErrorCode {
		case jetstream.JSErrCodeStreamWrongLastSequence:
			return fmt.Errorf("%w (%s)", &lock.ConflictError{}, resp.Description)
		case jetstream.JSErrCodeStreamWrongLastSequenceConstant:
			return fmt.Errorf("%w: %w", lock.ErrUnavailable, errWriteInFlight)
		case jetstream.JSErrCodeStreamMessageExceedsMaximum, codeHeaderTooLarge, codeOtherStream, codeSealed:
			return fmt.Errorf("%w: %w", lock.ErrRefused, err)
		case codeStoreFailed:
			if resp.Description == "maximum bytes exceeded" || resp.Description == "maximum messages exceeded" {
				return fmt.Errorf("%w: the bucket is full; raise its limit with `nats stream edit`: %w", lock.ErrRefused, err)
			}
		case codeAccountLimits:
			return fmt.Errorf("%w: the account's JetStream storage is full; free some, or raise its limit: %w", lock.ErrRefused, err)
		case codeServerLimits:
			class := lock.ErrRefused
			if replicated {
				class = lock.ErrUnavailable // the leader steps down, and the next one may have room
			}
			return fmt.Errorf("%w: the server's JetStream storage is full; free some, or raise its limit: %w", class, err)
		case codeTooManyRequests:
			return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
		}
		return err
	}
	return outcome.Classify(ctx, err, true, unsent(err))
}

// readError classifies the error of a read. For a read, the class only says whether
// a retry may help.
func readError(ctx context.Context, err error) error {
	if resp, ok := errors.AsType[*jetstream.APIError](err); ok {
		if resp.Code == 404 || resp.Code == 400 {
			return fmt.Errorf("%w: %w", lock.ErrRefused, err)
		}
		return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
	}
	return outcome.Classify(ctx, err, true, unsent(err))
}

// unsent returns the class of an error that proves that no server acted on the
// request, or nil.
func unsent(err error) error {
	for _, refused := range []error{
		natsgo.ErrMaxPayload, natsgo.ErrBadSubject, natsgo.ErrHeadersNotSupported, natsgo.ErrConnectionDraining,
	} {
		if errors.Is(err, refused) {
			return lock.ErrRefused
		}
	}
	for _, unavailable := range []error{
		natsgo.ErrNoResponders, jetstream.ErrNoStreamResponse, natsgo.ErrReconnectBufExceeded,
	} {
		if errors.Is(err, unavailable) {
			return lock.ErrUnavailable
		}
	}
	return nil
}
