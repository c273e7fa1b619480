package dynamodb

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// sendOnce turns the SDK's retries off, and notes and mends what is handed to
// the HTTP client.
func sendOnce(o *dynamodb.Options) {
	o.Retryer = aws.NopRetryer{}
	o.HTTPClient = sender{o.HTTPClient}
}

// sender stands right before the HTTP client.
type sender struct{ next dynamodb.HTTPClient }

// Do notes that the request was sent, and gives it a body of its own, for two reasons.
//
// Go's transport sends the header in a packet by itself unless it can see that the body is in memory.
//
// And the SDK closes its body once there is an answer, after which its WriteTo fails. The
// transport asks a body once more when all is written, to see whether there is
// too much; on a loaded machine that comes after the answer, and upon an error
// it closes the connection on which the answer is being read.
func (s sender) Do(request *http.Request) (*http.Response, error) {
	if request.ContentLength > 0 {
		body := make([]byte, request.ContentLength)
		if _, err := io.ReadFull(request.Body, body); err != nil {
			return nil, err
		}
		request.Body = io.NopCloser(bytes.NewReader(body))
	}
	if sent, ok := request.Context().Value(sentKey{}).(*bool); ok {
		*sent = true
	}
	return s.next.Do(request)
}

// sentKey is a context's key of a *bool: whether its request was sent.
type sentKey struct{}

// call makes one request and classifies its error, except for the failure of a
// condition, which stays as it is.
func call[In, Out any](ctx context.Context, method func(context.Context, *In, ...func(*dynamodb.Options)) (*Out, error), input *In) (*Out, error) {
	if err := outcome.Ended(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.Bound(ctx)
	defer cancel()
	var sent bool
	output, err := method(context.WithValue(ctx, sentKey{}, &sent), input)
	if err != nil {
		return nil, classify(ctx, err, sent)
	}
	return output, nil
}

// classify adds the class of a definite error.
func classify(ctx context.Context, err error, sent bool) error {
	var failed *types.ConditionalCheckFailedException
	if errors.As(err, &failed) {
		return err
	}
	return outcome.Judge(ctx, err, sent && !outcome.Dialling(err), turnedDown(err))
}

// turnedDown returns the class of an answer that says that the request was not
// carried out, or nil. DynamoDB answers so with status 400 alone; anything else
// of the kind may come from something in between. Source: "Error handling with
// DynamoDB" in its Developer Guide.
func turnedDown(err error) error {
	var answer *smithyhttp.ResponseError
	var api smithy.APIError
	if !errors.As(err, &answer) || answer.HTTPStatusCode() != http.StatusBadRequest || !errors.As(err, &api) {
		return nil
	}
	switch api.ErrorCode() {
	case "ProvisionedThroughputExceededException", "RequestLimitExceeded", "ThrottlingException", "Throttling", "LimitExceededException":
		return lock.ErrUnavailable
	case "TransactionConflictException", "ReplicatedWriteConflictException":
		return lock.ErrUnavailable // another write of the row was under way
	case "InvalidSignatureException", "RequestExpired", "RequestTimeTooSkewed", "RequestInTheFuture", "ExpiredTokenException":
		return lock.ErrUnavailable // the SDK learns the server's time, or new credentials, for the next call
	case "", "UnknownError":
		return nil // no answer of DynamoDB's
	}
	return lock.ErrRefused
}
