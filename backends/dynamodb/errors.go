package dynamodb

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// SendOnce is an option of dynamodb.New that disables the SDK's retries, and avoids a race in the SDK that
// they would hide. Open and package docstore apply it by themselves.
func SendOnce(o *dynamodb.Options) {
	o.Retryer = aws.NopRetryer{}
	o.HTTPClient = sender{o.HTTPClient}
}

// sender wraps the HTTP client.
type sender struct{ next dynamodb.HTTPClient }

// Do records that the request was sent, and replaces its body with an in-memory
// copy, for two reasons.
//
// First, Go's transport sends the header in a separate packet unless it knows that
// the body is in memory.
//
// Second, the SDK closes its body as soon as a response arrives, after which the
// body's WriteTo fails. The transport reads the body once more after writing it, to
// check for excess data. On a loaded host that read can follow the response, and
// its error closes the connection while the response is being read.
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

// sentKey is the context key of a *bool that is set when the request is sent.
type sentKey struct{}

// call makes one request and classifies its error. A failed condition is returned
// unchanged.
func call[In, Out any](ctx context.Context, method func(context.Context, *In, ...func(*dynamodb.Options)) (*Out, error), input *In,
	options ...func(*dynamodb.Options),
) (*Out, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	var sent bool
	output, err := method(context.WithValue(ctx, sentKey{}, &sent), input, options...)
	if err != nil {
		return nil, classify(ctx, err, sent)
	}
	return output, nil
}

// classify wraps err in its class if it is definite.
func classify(ctx context.Context, err error, sent bool) error {
	if _, ok := errors.AsType[*types.ConditionalCheckFailedException](err); ok {
		return err
	}
	return outcome.Classify(ctx, err, sent && !outcome.IsDialError(err), errorClass(err))
}

// errorClass returns the class of a response that proves that the request was not
// applied, or nil. DynamoDB rejects requests only with status 400; other statuses
// may come from a proxy. Source: "Error handling with DynamoDB" in the Developer
// Guide.
func errorClass(err error) error {
	var resp *smithyhttp.ResponseError
	var api smithy.APIError
	if !errors.As(err, &resp) || resp.HTTPStatusCode() != http.StatusBadRequest || !errors.As(err, &api) {
		return nil
	}
	if (retry.RetryableError{}).IsErrorRetryable(err).Bool() {
		return lock.ErrUnavailable // the SDK has found a clock skew, which can also cause AccessDeniedException
	}
	switch api.ErrorCode() {
	case "ProvisionedThroughputExceededException", "RequestLimitExceeded", "ThrottlingException", "Throttling", "LimitExceededException":
		return lock.ErrUnavailable
	case "TransactionConflictException", "ReplicatedWriteConflictException":
		return lock.ErrUnavailable // a concurrent write of the item
	case "InvalidSignatureException", "RequestExpired", "RequestTimeTooSkewed", "RequestInTheFuture", "ExpiredTokenException":
		return lock.ErrUnavailable // the SDK corrects its clock skew or refreshes credentials for the next call
	case "", "UnknownError":
		return nil // not a response from DynamoDB
	}
	return lock.ErrRefused
}
