package dynamodb

import (
	"errors"
	"fmt"
	"net/http"
)

// Kinds of errors, as they stand in an answer.
const (
	validation      = "com.amazon.coral.validate#ValidationException"
	serialization   = "com.amazon.coral.service#SerializationException"
	unknown         = "com.amazon.coral.service#UnknownOperationException"
	conditionFailed = "com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException"
	notFound        = "com.amazonaws.dynamodb.v20120810#ResourceNotFoundException"
	inUse           = "com.amazonaws.dynamodb.v20120810#ResourceInUseException"
	// unsupported is no error of DynamoDB.
	unsupported = "com.github.lockproof#UnsupportedBySimulation"
)

// failure is an answer that is an error.
type failure struct {
	kind    string
	message string
	item    item // that did not fulfil a condition, if the client wants to see it
}

func (f *failure) Error() string { return f.message }

// answer returns the failure as JSON, and its HTTP status.
func (f *failure) answer() (status int, body any) {
	text := map[string]any{"__type": f.kind, "message": f.message}
	if f.item != nil {
		text["Item"] = f.item
	}
	return http.StatusBadRequest, text
}

func invalid(format string, args ...any) error {
	return &failure{kind: validation, message: fmt.Sprintf(format, args...)}
}

// cannot says what a client asked for that DynamoDB has and this package has not.
func cannot(format string, args ...any) error {
	return &failure{kind: unsupported, message: "the DynamoDB of the simulator does not support " + fmt.Sprintf(format, args...)}
}

// asFailure returns what to answer to a request that could not be read, or not be carried out.
func asFailure(err error) *failure {
	var f *failure
	if errors.As(err, &f) {
		return f
	}
	return &failure{kind: serialization, message: err.Error()}
}
