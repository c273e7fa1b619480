package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
)

// status is the equivalent of metav1.Status.
type status struct {
	Kind       string   `json:"kind"`
	APIVersion string   `json:"apiVersion"`
	Metadata   struct{} `json:"metadata"`
	Status     string   `json:"status"`
	Message    string   `json:"message,omitempty"`
	Reason     string   `json:"reason,omitempty"`
	Details    *details `json:"details,omitempty"`
	Code       int      `json:"code,omitempty"`
}

type details struct {
	Name   string  `json:"name,omitempty"`
	Group  string  `json:"group,omitempty"`
	Kind   string  `json:"kind,omitempty"`
	UID    string  `json:"uid,omitempty"`
	Causes []cause `json:"causes,omitempty"`
}

// cause describes one invalid field.
type cause struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Field   string `json:"field"`
}

// Error implements error.
func (s *status) Error() string { return s.Message }

func failed(code int, reason string, d *details, format string, args ...any) *status {
	return &status{
		Kind: "Status", APIVersion: "v1", Status: "Failure", Code: code, Reason: reason, Details: d,
		Message: fmt.Sprintf(format, args...),
	}
}

func badRequest(format string, args ...any) *status {
	return failed(http.StatusBadRequest, "BadRequest", nil, format, args...)
}

// details returns the details of an error about the named object.
func (k *kind) details(name string) *details {
	return &details{Group: k.group, Kind: k.resource, Name: name}
}

// qualified returns the resource name as it appears in messages.
func (k *kind) qualified() string { return strings.TrimSuffix(k.resource+"."+k.group, ".") }

func (k *kind) notFound(name string) *status {
	return failed(http.StatusNotFound, "NotFound", k.details(name), "%s %q not found", k.qualified(), name)
}

func (k *kind) exists(name string) *status {
	return failed(http.StatusConflict, "AlreadyExists", k.details(name), "%s %q already exists", k.qualified(), name)
}

func (k *kind) conflict(name, why string) *status {
	return failed(http.StatusConflict, "Conflict", k.details(name), "Operation cannot be fulfilled on %s %q: %s", k.qualified(), name, why)
}

const modified = "the object has been modified; please apply your changes to the latest version and try again"

// invalid returns the response to an object with invalid fields.
func invalid(d details, causes []cause) *status {
	d.Causes = causes
	says := make([]string, len(causes))
	for i, c := range causes {
		says[i] = c.Field + ": " + c.Message
	}
	kind := strings.TrimSuffix(d.Kind+"."+d.Group, ".")
	return failed(http.StatusUnprocessableEntity, "Invalid", &d, "%s %q is invalid: %s", kind, d.Name, strings.Join(says, ", "))
}

// unsupported is the error for a feature of the real server that this package
// lacks.
type unsupported struct{ what string }

func notSupported(format string, args ...any) *unsupported {
	return &unsupported{fmt.Sprintf(format, args...)}
}

// Error implements error.
func (u *unsupported) Error() string {
	return "the fake Kubernetes API server does not support " + u.what
}
