package wire

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestLease(t *testing.T) {
	overHTTP := func(path, body string) time.Duration {
		r := httptest.NewRequest(http.MethodPut, path, nil)
		return apiOf(r).request(r, []byte(body)).Lease
	}
	redis := func(text string) time.Duration { return command(strings.Fields(text)).Lease }
	const lease = "/apis/coordination.k8s.io/v1/namespaces/n/leases/a"
	for i, c := range []struct{ got, want time.Duration }{
		{redis("SET k v NX px 1500"), 1500 * time.Millisecond},
		{redis("SET k EX NX"), 0},
		{redis("EXPIRE k 3"), 3 * time.Second},
		{redis("PSETEX k 30 v"), 30 * time.Millisecond},
		{redis("GET k"), 0},
		{etcdLease("Lease/LeaseGrant", []byte("\x00\x00\x00\x00\x02\x08\x05")), 5 * time.Second},
		{etcdLease("Lease/LeaseKeepAlive", []byte("\x00\x00\x00\x00\x02\x08\x05")), 0},
		{overHTTP("/v1/session/create", `{"Name":"a","TTL":"15s","Behavior":"release"}`), 15 * time.Second},
		{overHTTP(lease, `{"spec":{"holderIdentity":"a","leaseDurationSeconds":15}}`), 15 * time.Second},
		{overHTTP(lease, `{"spec":{"holderIdentity":"","leaseDurationSeconds":1}}`), 0},
		{overHTTP(lease, "k8s\x00\x0a\x07\x12\x05Lease\x12\x07\x12\x05\x0a\x01a\x10\x0f"), 15 * time.Second},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %s, want %s", i, c.got, c.want)
		}
	}
}
