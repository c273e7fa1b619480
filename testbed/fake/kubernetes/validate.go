package kubernetes

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	maxName = 253 // of an object, and of the prefix of a key
	maxPart = 63  // of the name part of a key, and of a label value
	// maxAnnotations limits the total size of an object's annotations, in bytes.
	maxAnnotations = 256 << 10
)

var (
	subdomain = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	part      = regexp.MustCompile(`^([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]$`)
)

func isSubdomain(s string) bool { return len(s) <= maxName && subdomain.MatchString(s) }

func isPart(s string) bool { return len(s) <= maxPart && part.MatchString(s) }

// isKey reports whether s can be the key of a label or an annotation.
func isKey(s string) bool {
	prefix, name, found := strings.Cut(s, "/")
	if !found {
		return isPart(s)
	}
	return isSubdomain(prefix) && isPart(name)
}

const (
	valueInvalid  = "FieldValueInvalid"
	valueRequired = "FieldValueRequired"
	valueTooLong  = "FieldValueTooLong"
)

// check returns the invalid fields of o. old is nil for a new object.
func (o *object) check(old *object) (wrong []cause) {
	add := func(broken bool, reason, field, message string) {
		if broken {
			wrong = append(wrong, cause{reason, message, field})
		}
	}
	m := &o.Metadata
	if old == nil {
		add(m.Name == "", valueRequired, "metadata.name", "Required value: name or generateName is required")
		add(m.Name != "" && !isSubdomain(m.Name), valueInvalid, "metadata.name", "Invalid value: a lowercase RFC 1123 subdomain is needed")
	} else {
		add(m.UID != old.Metadata.UID, valueInvalid, "metadata.uid", "Invalid value: field is immutable")
	}
	for _, key := range slices.Sorted(maps.Keys(m.Labels)) {
		add(!isKey(key), valueInvalid, "metadata.labels", "Invalid value: "+key+" cannot be a key")
		add(m.Labels[key] != "" && !isPart(m.Labels[key]), valueInvalid, "metadata.labels", "Invalid value: "+m.Labels[key]+" cannot be a value")
	}
	size := 0
	for _, key := range slices.Sorted(maps.Keys(m.Annotations)) {
		add(!isKey(strings.ToLower(key)), valueInvalid, "metadata.annotations", "Invalid value: "+key+" cannot be a key")
		size += len(key) + len(m.Annotations[key])
	}
	add(size > maxAnnotations, valueTooLong, "metadata.annotations", "Too long: may not be more than 262144 bytes")
	if s := o.Spec; s != nil {
		add(s.LeaseDurationSeconds != nil && *s.LeaseDurationSeconds <= 0, valueInvalid,
			"spec.leaseDurationSeconds", "Invalid value: must be greater than 0")
		add(s.LeaseTransitions != nil && *s.LeaseTransitions < 0, valueInvalid, "spec.leaseTransitions",
			"Invalid value: must be greater than or equal to 0")
	}
	for _, key := range slices.Sorted(maps.Keys(o.Data)) {
		add(!configKey.MatchString(key) || len(key) > maxName ||
			strings.HasPrefix(key, ".."), valueInvalid, "data["+key+"]", "Invalid value: not a valid config key")
	}
	return wrong
}

var configKey = regexp.MustCompile(`^[-._a-zA-Z0-9]+$`)
