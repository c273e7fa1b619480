package lock

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// formatVersion is the "v" of every record. It changes only if an older client could do harm by
// ignoring what is new, so a client refuses every other version.
const formatVersion = 3

// maxTTL bounds a lease, so that arithmetic on durations cannot overflow.
const maxTTL = 366 * 24 * time.Hour

// A record is the value of a key, which is stored as JSON. The four rules concern only Token and
// Holder. Copies of a record share its slices and maps, so those are replaced and never modified.
type record struct {
	Version int `json:"v"`
	// Beat counts the writes. It makes each value differ from the last, since some stores keep the
	// revision if a write changes nothing.
	Beat   uint64  `json:"beat"`
	Token  uint64  `json:"token"`
	Holder *holder `json:"holder,omitempty"`
	// Evicted is the id of the last holder that was removed by another client.
	Evicted string `json:"evicted,omitempty"`

	// The core only carries these fields along. See shared.go and data.go.
	Readers    []string          `json:"readers,omitempty"`
	ReadToken  uint64            `json:"read_token,omitempty"`
	Data       []byte            `json:"data,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`

	unknown map[string]json.RawMessage // fields of a later release, which every write preserves

	// These belong to one write, and are not read back from the store.
	padding int    // the number of spaces that follow the JSON; see content.store
	edition uint64 // the content.edition that this write stores, or 0 if it leaves the content as it is
}

// knownFields are the JSON names in a record.
var knownFields = [...]string{"v", "beat", "token", "holder", "evicted", "readers", "read_token", "data", "attributes"}

// A holder is the part of a record that names the client that has the lease.
type holder struct {
	ID        string `json:"id"`
	Owner     string `json:"owner"`
	TTLMillis int64  `json:"ttl_ms"`
	// These are Unix times. RenewedMillis is when the write was sent, for operators. ExpiresMillis is
	// when the lease has certainly ended, or 0 if the holder does not trust its wall clock.
	RenewedMillis int64 `json:"renewed_ms,omitempty"`
	ExpiresMillis int64 `json:"expires_ms,omitempty"`
}

func (h *holder) ttl() time.Duration { return time.Duration(h.TTLMillis) * time.Millisecond }

// stamped returns a copy of h for a write that is sent at the given wall time, which is at most
// skew behind true time. A skew of 0 means that there is no such bound.
func (h holder) stamped(wall time.Time, skew time.Duration) *holder {
	h.RenewedMillis = wall.UnixMilli()
	if skew > 0 {
		h.ExpiresMillis = max(0, wall.Add(skew+h.ttl()).UnixMilli()+1)
	}
	return &h
}

// names reports whether the holder of r has the given id.
func (r *record) names(id string) bool { return r.Holder != nil && r.Holder.ID == id }

// clone returns a copy of r for the next write.
func (r record) clone() *record {
	r.padding = 0
	r.edition = 0
	return &r
}

// withoutHolder returns a copy of r from which another client has removed the holder, if there was one.
func (r *record) withoutHolder() *record {
	next := r.clone()
	if r.Holder != nil {
		next.Holder = nil
		next.Evicted = r.Holder.ID
	}
	return next
}

// encode returns r as one line of JSON.
func (r record) encode() []byte {
	r.Version = formatVersion
	value, _ := json.Marshal(r) // these types cannot fail
	if len(r.unknown) > 0 {
		fields := maps.Clone(r.unknown)
		_ = json.Unmarshal(value, &fields)
		value, _ = json.Marshal(fields)
	}
	return append(value, bytes.Repeat([]byte{' '}, r.padding)...)
}

// decodeRecord refuses a record that makes no sense, because a client that guesses at its meaning
// could take over from a live holder.
func decodeRecord(value []byte) (record, error) {
	r, err := unmarshalRecord(value)
	switch h := r.Holder; {
	case r.Version != 0 && r.Version != formatVersion:
		return r, fmt.Errorf("it has format version %d", r.Version)
	case err != nil:
		return r, err
	case r.Version == 0:
		return r, errors.New(`it has no "v"`)
	case r.Token > math.MaxInt64: // adding to it must not wrap around
		return r, fmt.Errorf("token %d is too great", r.Token)
	case h != nil && (h.ID == "" || r.Token == 0):
		return r, errors.New("its holder has no id or no token")
	case h != nil && (h.TTLMillis <= 0 || h.TTLMillis > maxTTL.Milliseconds()):
		return r, fmt.Errorf("ttl_ms %d is not between 1 and %d", h.TTLMillis, maxTTL.Milliseconds())
	case h != nil && h.ExpiresMillis < 0:
		return r, fmt.Errorf("expires_ms %d is negative", h.ExpiresMillis)
	}
	return r, nil
}

// unmarshalRecord decodes value and keeps its unknown fields. Most records have none, and take one pass.
func unmarshalRecord(value []byte) (r record, err error) {
	if jsonv2.Unmarshal(value, &r, jsonv2.RejectUnknownMembers(true)) == nil {
		return r, nil
	}
	r = record{}
	err = cmp.Or(json.Unmarshal(value, &r), json.Unmarshal(value, &r.unknown))
	maps.DeleteFunc(r.unknown, func(name string, _ json.RawMessage) bool { // Unmarshal ignores case
		return slices.ContainsFunc(knownFields[:], func(known string) bool { return strings.EqualFold(name, known) })
	})
	return r, err
}
