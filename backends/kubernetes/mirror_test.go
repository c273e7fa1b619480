//go:build sdk

package kubernetes

import (
	"encoding/json"
	"math"
	"testing"
)

// roundTrip returns spec as the server would return it.
func roundTrip(t *testing.T, spec map[string]any) (stored map[string]json.RawMessage) {
	t.Helper()
	text, err := json.Marshal(spec)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestMirror(t *testing.T) {
	held := []byte(`{"v":3,"token":7,"beat":4,"holder":{"id":"i-1","owner":"worker-3","ttl_ms":2500}}`)
	grant := mirror(nil, held)
	if grant["holderIdentity"] != "worker-3" || grant["leaseDurationSeconds"] != int64(3) || grant["leaseTransitions"] != uint64(7) ||
		grant["renewTime"] == nil || grant["acquireTime"] != grant["renewTime"] {
		t.Errorf("a grant shows as %v", grant)
	}
	grant["acquireTime"], grant["renewTime"] = "then", "then"
	renewed := roundTrip(t, mirror(roundTrip(t, grant), held))
	if string(renewed["acquireTime"]) != `"then"` || string(renewed["renewTime"]) == `"then"` {
		t.Errorf("a renewal shows as %s", renewed)
	}
	if next := mirror(renewed, []byte(`{"v":3,"token":8,"holder":{"id":"b","ttl_ms":1}}`)); next["acquireTime"] != next["renewTime"] {
		t.Errorf("the grant that follows shows as %v", next)
	}
	free := roundTrip(t, mirror(renewed, []byte(`{"v":3,"token":7}`)))
	if len(free) != 2 || free["renewTime"] == nil || string(free["leaseTransitions"]) != "7" {
		t.Errorf("a free lock shows as %s", free)
	}
	shared := mirror(nil, []byte(`{"v":3,"token":8,"holder":{"id":"w","ttl_ms":1},"readers":["a"],"read_token":7}`))
	if shared["holderIdentity"] != nil {
		t.Errorf("a writer that waits for readers shows as %v", shared)
	}
}

// Later versions of Kubernetes have more fields, which other clients may set.
func TestMirrorKeepsOtherFields(t *testing.T) {
	before := map[string]json.RawMessage{"strategy": json.RawMessage(`"Old"`), "holderIdentity": json.RawMessage(`"a liar"`)}
	for _, record := range []string{`{"v":3,"token":7}`, `{"v":4}`, `{"v":3,"token":7,"holder":{"id":"a"}}`} {
		after := roundTrip(t, mirror(before, []byte(record)))
		if string(after["strategy"]) != `"Old"` || string(after["holderIdentity"]) == `"a liar"` {
			t.Errorf("%s after %s: %s", record, before, after)
		}
	}
}

// The mirror of any record must be a spec that the server accepts.
func FuzzMirror(f *testing.F) {
	f.Add([]byte(`{"v":3,"token":18446744073709551615,"holder":{"id":"a","owner":"o","ttl_ms":9223372036854775807}}`))
	f.Add([]byte(`{"v":3,"holder":{}}`))
	f.Add([]byte(`{"v":4,"token":1}`))
	f.Add([]byte(`[`))
	f.Fuzz(func(t *testing.T, value []byte) {
		spec := mirror(nil, value)
		if s, ok := spec["leaseDurationSeconds"].(int64); ok && (s < 1 || s > math.MaxInt32) {
			t.Errorf("leaseDurationSeconds %d", s)
		}
		if n, ok := spec["leaseTransitions"].(uint64); ok && n > math.MaxInt32 {
			t.Errorf("leaseTransitions %d", n)
		}
		if len(spec) != 0 && len(spec) != 2 && len(spec) != 5 {
			t.Errorf("fields are missing: %v", spec)
		}
	})
}
