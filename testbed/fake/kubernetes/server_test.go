package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// clock is a fake clock that advances while a watch waits.
type clock struct{ now time.Duration }

func (c *clock) Wait(_ context.Context, d time.Duration) { c.now += d }
func (c *clock) Wake()                                   {}

// newServer returns a server with the namespace n, whose cache lags by *lag.
func newServer(lag *time.Duration) (*Server, *clock, *error) {
	c, reported := new(clock), new(error)
	s := New(Config{
		Now: func() time.Duration { return c.now }, Wall: func() time.Time { return time.Unix(0, 0) }, Lag: func() time.Duration { return *lag },
		NewWaiter: func() Waiter { return c }, Unsupported: func(err error) { *reported = err },
	})
	s.CreateNamespace("n")
	return s, c, reported
}

const path = "/apis/coordination.k8s.io/v1/namespaces/n/leases"

// send returns the status and body of the response to a request.
func send(s *Server, method, path, body string) string {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body.String())
}

const lease = `{"metadata":{"name":"a"}}`

// The first change has the version 1001.
func TestRestartExpiresWatches(t *testing.T) {
	s, _, _ := newServer(new(time.Duration))
	send(s, http.MethodPost, path, lease)
	watch := path + "?watch=1&timeoutSeconds=5&allowWatchBookmarks=true&resourceVersion="
	if got := send(s, http.MethodGet, watch+"1000", ""); strings.Count(got, "\n") != 2 || !strings.Contains(got, `"ADDED"`) || !strings.Contains(got, `"BOOKMARK"`) {
		t.Error("before:", got)
	}
	s.Restart()
	if got := send(s, http.MethodGet, watch+"1000", ""); !strings.HasPrefix(got, "200") || !strings.Contains(got, `"code":410`) {
		t.Error("from before the restart:", got)
	}
	if got := send(s, http.MethodGet, watch+"1001", ""); strings.Contains(got, "410") {
		t.Error("from the last version:", got)
	}
	if got := send(s, http.MethodGet, path+"/a", ""); !strings.HasPrefix(got, "200") {
		t.Error("the Lease is gone:", got)
	}
}

// A watch from a discarded version gets status 410.
func TestOldChangesExpire(t *testing.T) {
	s, c, _ := newServer(new(time.Duration))
	send(s, http.MethodPost, path, lease)
	for i := range 2 * minHistory {
		send(s, http.MethodPatch, path+"/a", fmt.Sprintf(`{"spec":{"leaseTransitions":%d}}`, i+1))
	}
	watch := path + "?watch=1&timeoutSeconds=1&resourceVersion=1001"
	if got := send(s, http.MethodGet, watch, ""); strings.Count(got, `"MODIFIED"`) != 2*minHistory {
		t.Error("before they expire:", got)
	}
	c.now += 2 * historyTTL
	if got := send(s, http.MethodGet, watch, ""); !strings.Contains(got, `"code":410`) {
		t.Error("later:", got)
	}
}

// Only reads from the cache may be stale.
func TestCacheLag(t *testing.T) {
	lag := time.Duration(0)
	s, c, _ := newServer(&lag)
	send(s, http.MethodPost, path, lease)
	lag = time.Hour // capped at MaxLag
	send(s, http.MethodPatch, path+"/a", `{"spec":{"holderIdentity":"b"}}`)
	knows := func(path string) bool { return strings.Contains(send(s, http.MethodGet, path, ""), `"b"`) }
	if !knows(path+"/a") || !knows(path) || knows(path+"/a?resourceVersion=0") || knows(path+"?resourceVersion=0") {
		t.Error("before the lag, only reads that bypass the cache should see the change")
	}
	c.now += MaxLag
	if !knows(path+"/a?resourceVersion=0") || !knows(path+"?resourceVersion=0") {
		t.Error("after the lag, cached reads should see the change")
	}
}

// An unsupported feature is reported to Config.Unsupported. A client's own error is
// not.
func TestUnsupportedFeaturesAreReported(t *testing.T) {
	s, _, reported := newServer(new(time.Duration))
	for _, c := range []struct{ method, path, body, want string }{
		{"GET", "/api/v1/namespaces/n/pods", "", "pods"},
		{"GET", path + "?continue=x", "", "continue"},
		{"GET", path + "?labelSelector=a+in+(b)", "", "labelSelector"},
		{"GET", path + "?watch=1&sendInitialEvents=true", "", "sendInitialEvents"},
		{"DELETE", path, "", "DELETE"},
		{"POST", path, `{"metadata":{"name":"a","finalizers":["x"]}}`, "finalizers"},
		{"POST", path, `{"metadata":{"name":"a"},"spec":{"strategy":"x"}}`, "strategy"},
		{"POST", path + "?pretty=true", lease, "pretty"},
		{"POST", path, `{"metadata":{"name":"A"}}`, ""},
		{"POST", path, `{`, ""},
		{"PUT", path + "/a", `{"metadata":{"name":"b"}}`, ""},
		{"GET", path + "/a", "", ""},
	} {
		*reported = nil
		resp := send(s, c.method, c.path, c.body)
		if !strings.Contains(resp, `"Failure"`) {
			t.Errorf("%s %s %s succeeded: %s", c.method, c.path, c.body, resp)
		}
		if (*reported != nil) != (c.want != "") || *reported != nil && !strings.Contains((*reported).Error(), c.want) {
			t.Errorf("%s %s: reported %v, want %q", c.method, c.path, *reported, c.want)
		}
	}
}
