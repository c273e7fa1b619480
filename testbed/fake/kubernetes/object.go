package kubernetes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	kjson "sigs.k8s.io/json"
)

// kind describes a resource type.
type kind struct {
	group, version, resource, name string
	// createOnUpdate means that an update creates a missing object.
	createOnUpdate bool
	// unconditional means that an update may omit the resourceVersion.
	unconditional bool
}

var (
	leases     = &kind{group: "coordination.k8s.io", version: "v1", resource: "leases", name: "Lease", createOnUpdate: true}
	configMaps = &kind{version: "v1", resource: "configmaps", name: "ConfigMap", unconditional: true}
)

func (k *kind) apiVersion() string {
	if k.group == "" {
		return k.version
	}
	return k.group + "/" + k.version
}

// object is a Lease or a ConfigMap. A stored object must not be modified.
type object struct {
	Kind       string            `json:"kind,omitempty"`
	APIVersion string            `json:"apiVersion,omitempty"`
	Metadata   metadata          `json:"metadata"`
	Spec       *leaseSpec        `json:"spec,omitempty"` // not nil in a Lease
	Data       map[string]string `json:"data,omitempty"`
}

type metadata struct {
	Name              string            `json:"name,omitempty"`
	Namespace         string            `json:"namespace,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	CreationTimestamp string            `json:"creationTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

type leaseSpec struct {
	HolderIdentity       *string    `json:"holderIdentity,omitempty"`
	LeaseDurationSeconds *int32     `json:"leaseDurationSeconds,omitempty"`
	AcquireTime          *microTime `json:"acquireTime,omitempty"`
	RenewTime            *microTime `json:"renewTime,omitempty"`
	LeaseTransitions     *int32     `json:"leaseTransitions,omitempty"`
}

// microTime is the equivalent of metav1.MicroTime.
type microTime struct{ time.Time }

const microFormat = "2006-01-02T15:04:05.000000Z07:00"

// UnmarshalJSON implements json.Unmarshaler.
func (t *microTime) UnmarshalJSON(b []byte) error {
	var text string
	err := json.Unmarshal(b, &text)
	if err == nil {
		t.Time, err = time.Parse(microFormat, text)
	}
	return err
}

// MarshalJSON implements json.Marshaler.
func (t *microTime) MarshalJSON() ([]byte, error) { return json.Marshal(t.UTC().Format(microFormat)) }

// decode parses an object of the kind. Unknown fields are reported as unsupported.
func (k *kind) decode(body []byte) (*object, error) {
	o := new(object)
	unknown, err := kjson.UnmarshalStrict(body, o)
	switch {
	case err != nil:
		return nil, err
	case len(unknown) > 0:
		return nil, notSupported("a %s with %v", k.name, errors.Join(unknown...))
	case o.Kind != "" && o.Kind != k.name, o.APIVersion != "" && o.APIVersion != k.apiVersion():
		return nil, notSupported("a body of kind %s %s for %s", o.APIVersion, o.Kind, k.resource)
	case k == leases && o.Data != nil, k != leases && o.Spec != nil:
		return nil, notSupported("these fields of a %s: %s", k.name, body)
	}
	o.Kind, o.APIVersion = k.name, k.apiVersion()
	if k == leases && o.Spec == nil {
		o.Spec = new(leaseSpec)
	}
	return o, nil
}

// same reports whether a and b are equal apart from their resource versions.
func same(a, b *object) bool {
	x, y := *a, *b
	x.Metadata.ResourceVersion, y.Metadata.ResourceVersion = "", ""
	return bytes.Equal(encode(x), encode(y))
}

func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("fake kubernetes: %v", err)) // all types here can be marshalled
	}
	return text
}
