package dynamodb

import (
	"errors"
	"fmt"
	"net/http"
)

// Error types, as they appear in a response.
const (
	validation      = "com.amazon.coral.validate#ValidationException"
	serialization   = "com.amazon.coral.service#SerializationException"
	unknown         = "com.amazon.coral.service#UnknownOperationException"
	conditionFailed = "com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException"
	notFound        = "com.amazonaws.dynamodb.v20120810#ResourceNotFoundException"
	inUse           = "com.amazonaws.dynamodb.v20120810#ResourceInUseException"
	// unsupported is specific to this fake.
	unsupported = "com.github.lockproof#UnsupportedBySimulation"
)

// apiError is an error response.
type apiError struct {
	kind    string
	message string
	item    item // the item that failed the condition, if requested
}

func (f *apiError) Error() string { return f.message }

// response returns the HTTP status and the JSON body.
func (f *apiError) response() (status int, body any) {
	text := map[string]any{"__type": f.kind, "message": f.message}
	if f.item != nil {
		text["Item"] = f.item
	}
	return http.StatusBadRequest, text
}

func invalid(format string, args ...any) error {
	return &apiError{kind: validation, message: fmt.Sprintf(format, args...)}
}

// notSupported returns the error for a DynamoDB feature that this package lacks.
func notSupported(format string, args ...any) error {
	return &apiError{kind: unsupported, message: "the fake DynamoDB does not support " + fmt.Sprintf(format, args...)}
}

// asAPIError converts err to a response. Any other error is a malformed request.
func asAPIError(err error) *apiError {
	var f *apiError
	if errors.As(err, &f) {
		return f
	}
	return &apiError{kind: serialization, message: err.Error()}
}
