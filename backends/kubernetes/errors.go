package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// textNotReady is in the transient 403 response of a server that has just started
// and whose admission plugins have not synced the namespaces yet (apiserver,
// pkg/admission).
const textNotReady = "not yet ready to handle request"

// classify wraps err in its class if it is definite. It returns statuses 404, 409
// and 422 unchanged, because their meaning depends on the request.
//
// If a request got no response, the other connections may be dead too, so the idle
// ones are closed.
func (a *api) classify(ctx context.Context, err error, sent bool) error {
	if verb := missingVerb(err); verb != "" {
		return fmt.Errorf("%w: the Role lacks the verb %s: %w", lock.ErrRefused, verb, err)
	}
	if status := apiStatus(err); status != nil {
		if class := errorClass(status); class != nil {
			return outcome.Classify(ctx, err, true, class)
		}
		return err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w: the server's certificate does not match the configuration: %w", lock.ErrRefused, err)
	}
	sent = sent && !outcome.IsDialError(err)
	if sent {
		a.closeIdle()
	}
	return outcome.Classify(ctx, err, sent, nil)
}

// apiStatus returns the API server's own response in err, or nil. That is either a
// Status or its plain-text 429, which precedes any processing. Any other text may
// come from a proxy.
func apiStatus(err error) *metav1.Status {
	var statusErr apierrors.APIStatus
	if !errors.As(err, &statusErr) {
		return nil
	}
	status := statusErr.Status()
	if status.Code != http.StatusTooManyRequests && apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) {
		return nil
	}
	return &status
}

// errorClass returns the class of a status that proves that a request was not
// applied, or nil. Rate limiting, authentication, authorization, decoding and
// admission all precede storage. Source: "Controlling Access to the Kubernetes API"
// and "API Priority and Fairness" in the Kubernetes documentation. Status 5xx is
// excluded: it reports storage timeouts, and the write may be applied later.
func errorClass(status *metav1.Status) error {
	if status.Code == http.StatusForbidden && strings.Contains(status.Message, textNotReady) {
		return lock.ErrUnavailable
	}
	switch status.Code {
	case http.StatusTooManyRequests:
		return lock.ErrUnavailable
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed,
		http.StatusNotAcceptable, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType:
		return lock.ErrRefused
	}
	return nil
}

// statusCode returns the HTTP status of the API server's response in err, or 0.
func statusCode(err error) int32 {
	if status := apiStatus(err); status != nil {
		return status.Code
	}
	return 0
}

// forbiddenVerb matches the server's message for a request that is not authorized (apiserver,
// pkg/endpoints/handlers/responsewriters). Quotas and admission also use status 403.
var forbiddenVerb = regexp.MustCompile(`" cannot (\w+) resource "`)

// missingVerb returns the verb that the user was not authorized for, or "" if err is another error.
func missingVerb(err error) string {
	if statusCode(err) != http.StatusForbidden {
		return ""
	}
	if match := forbiddenVerb.FindStringSubmatch(apiStatus(err).Message); match != nil {
		return match[1]
	}
	return ""
}

// lacksVerb reports whether the user is known to lack the right to a request that failed with err.
func lacksVerb(err error) bool { return isDenial(err) && missingVerb(err) != "" }

// isAbout reports whether err concerns the named object rather than something else,
// such as its namespace or a quota.
func isAbout(err error, name string) bool {
	status := apiStatus(err)
	return status != nil && status.Details != nil && status.Details.Name == name && status.Details.Kind != "namespaces"
}

// isInvalid reports whether the object failed the server's field validation.
func isInvalid(err error) bool {
	status := apiStatus(err)
	return status != nil && status.Code == http.StatusUnprocessableEntity && status.Details != nil && len(status.Details.Causes) > 0
}
