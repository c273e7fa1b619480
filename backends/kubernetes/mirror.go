package kubernetes

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// mirroredFormat is the version of the lock's record format that recordSummary describes.
const mirroredFormat = 3

// recordSummary is the part of a lock record that the spec mirrors.
type recordSummary struct {
	V      int    `json:"v"`
	Token  uint64 `json:"token"`
	Holder *struct {
		ID    string `json:"id"`
		Owner string `json:"owner"`
		TTLms int64  `json:"ttl_ms"`
	} `json:"holder"`
	Readers []string `json:"readers"`
}

// mirror returns the spec before with its informational fields set from the lock
// record in value. A record that cannot be parsed shows as not held. So does a
// shared lock, because only the readers' own keys tell whether they still hold it.
func mirror(before map[string]json.RawMessage, value []byte) map[string]any {
	spec := make(map[string]any)
	for name, field := range before {
		spec[name] = field
	}
	for _, name := range []string{"holderIdentity", "leaseDurationSeconds", "renewTime", "leaseTransitions", "acquireTime"} {
		delete(spec, name)
	}
	var record recordSummary
	if err := json.Unmarshal(value, &record); err != nil || record.V != mirroredFormat {
		return spec
	}
	now, token := time.Now().UTC().Format(metav1.RFC3339Micro), min(record.Token, math.MaxInt32)
	spec["renewTime"], spec["leaseTransitions"] = now, token
	if record.Holder == nil || len(record.Readers) > 0 { // a writer that waits for readers holds nothing
		return spec
	}
	spec["holderIdentity"] = cmp.Or(record.Holder.Owner, record.Holder.ID)
	spec["leaseDurationSeconds"] = seconds(record.Holder.TTLms)
	spec["acquireTime"] = now
	acquired, held := before["acquireTime"]
	if held && string(before["leaseTransitions"]) == strconv.FormatUint(token, 10) {
		spec["acquireTime"] = acquired // a renewal
	}
	return spec
}

// seconds returns a ttl rounded up, because the field must be a positive number of seconds.
func seconds(milliseconds int64) int64 {
	return min((max(milliseconds, 1)-1)/1000+1, math.MaxInt32)
}
