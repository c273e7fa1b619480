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

// clock is the time of a test, which passes while a watch waits.
type clock struct{ now time.Duration }

func (c *clock) Wait(_ context.Context, d time.Duration) { c.now += d }
func (c *clock) Wake()                                   {}

// newServer returns a server with the namespace n. Its cache learns of changes after lag.
func newServer(lag *time.Duration) (*Server, *clock, *error) {
	c, told := new(clock), new(error)
	s := New(Config{
		Now: func() time.Duration { return c.now }, Wall: func() time.Time { return time.Unix(0, 0) }, Lag: func() time.Duration { return *lag },
		NewWaiter: func() Waiter { return c }, Unsupported: func(err error) { *told = err },
	})
	s.CreateNamespace("n")
	return s, c, told
}

const path = "/apis/coordination.k8s.io/v1/namespaces/n/leases"

// ask returns the answer to a request as text.
func ask(s *Server, method, path, body string) string {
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
func TestAWatchBeginsAnewAfterARestart(t *testing.T) {
	s, _, _ := newServer(new(time.Duration))
	ask(s, http.MethodPost, path, lease)
	watch := path + "?watch=1&timeoutSeconds=5&allowWatchBookmarks=true&resourceVersion="
	if got := ask(s, http.MethodGet, watch+"1000", ""); strings.Count(got, "\n") != 2 || !strings.Contains(got, `"ADDED"`) || !strings.Contains(got, `"BOOKMARK"`) {
		t.Error("before:", got)
	}
	s.Restart()
	if got := ask(s, http.MethodGet, watch+"1000", ""); !strings.HasPrefix(got, "200") || !strings.Contains(got, `"code":410`) {
		t.Error("from before the restart:", got)
	}
	if got := ask(s, http.MethodGet, watch+"1001", ""); strings.Contains(got, "410") {
		t.Error("from the last version:", got)
	}
	if got := ask(s, http.MethodGet, path+"/a", ""); !strings.HasPrefix(got, "200") {
		t.Error("the Lease is gone:", got)
	}
}

// A watch whose version is so old that changes were forgotten is told so.
func TestOldChangesAreForgotten(t *testing.T) {
	s, c, _ := newServer(new(time.Duration))
	ask(s, http.MethodPost, path, lease)
	for i := range 2 * keptChanges {
		ask(s, http.MethodPatch, path+"/a", fmt.Sprintf(`{"spec":{"leaseTransitions":%d}}`, i+1))
	}
	watch := path + "?watch=1&timeoutSeconds=1&resourceVersion=1001"
	if got := ask(s, http.MethodGet, watch, ""); strings.Count(got, `"MODIFIED"`) != 2*keptChanges {
		t.Error("while they are young:", got)
	}
	c.now += 2 * keptFor
	if got := ask(s, http.MethodGet, watch, ""); !strings.Contains(got, `"code":410`) {
		t.Error("later:", got)
	}
}

// Reads from the cache may be old, and others are not.
func TestTheCacheIsLate(t *testing.T) {
	lag := time.Duration(0)
	s, c, _ := newServer(&lag)
	ask(s, http.MethodPost, path, lease)
	lag = time.Hour // as late as can be
	ask(s, http.MethodPatch, path+"/a", `{"spec":{"holderIdentity":"b"}}`)
	knows := func(path string) bool { return strings.Contains(ask(s, http.MethodGet, path, ""), `"b"`) }
	if !knows(path+"/a") || !knows(path) || knows(path+"/a?resourceVersion=0") || knows(path+"?resourceVersion=0") {
		t.Error("at once")
	}
	c.now += MostLag
	if !knows(path+"/a?resourceVersion=0") || !knows(path+"?resourceVersion=0") {
		t.Error("later")
	}
}

// What a cluster has and this server has not ends a run, and mistakes of a client do not.
func TestWhatIsNotSupportedIsRefusedAndTold(t *testing.T) {
	s, _, told := newServer(new(time.Duration))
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
		*told = nil
		answer := ask(s, c.method, c.path, c.body)
		if !strings.Contains(answer, `"Failure"`) {
			t.Errorf("%s %s %s was answered: %s", c.method, c.path, c.body, answer)
		}
		if (*told != nil) != (c.want != "") || *told != nil && !strings.Contains((*told).Error(), c.want) {
			t.Errorf("%s %s: told %v, want %q", c.method, c.path, *told, c.want)
		}
	}
}
