//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// countingTransport counts the lists and watches of a configuration's clients, and can
// modify watch requests.
type countingTransport struct {
	base    http.RoundTripper
	lists   atomic.Int64
	watches atomic.Int64
	modify  func(r *http.Request)
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	switch {
	case query.Get("watch") != "":
		if c.modify != nil {
			r = r.Clone(r.Context())
			c.modify(r)
		}
		c.watches.Add(1)
	case r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/leases"):
		c.lists.Add(1)
	}
	return c.base.RoundTrip(r)
}

func counted(config *rest.Config) (*rest.Config, *countingTransport) {
	c := &countingTransport{}
	config.Wrap(func(base http.RoundTripper) http.RoundTripper {
		c.base = base
		return c
	})
	return config, c
}

// Eight locks get a watch each, and all others share one.
func TestKubernetesWaitsShareWatches(t *testing.T) {
	const keys, watches = 20, 8 + 1
	_, namespace := freshLeases(t)
	config, count := counted(shared(t, "kubernetes").RESTConfig(""))
	store := openLeases(t, config, namespace)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var waits []<-chan error
	for i := range 2 * keys {
		waits = append(waits, storetest.StartWait(ctx, store, "k"+strconv.Itoa(i%keys), ""))
	}
	// A watch is renewed every few seconds without a list.
	storetest.Eventually(t, "the next watches", func() bool { return count.watches.Load() >= 2*watches })
	for i := range keys {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	if n := count.lists.Load(); n != watches {
		t.Errorf("%d lists for %d waits", n, len(waits))
	}
}

// The cost of a waiter must not grow with the other locks in its namespace.
func TestKubernetesWaitWatchesOnlyItsLease(t *testing.T) {
	_, namespace := freshLeases(t)
	config, count := counted(shared(t, "kubernetes").RESTConfig(""))
	var selector atomic.Value
	count.modify = func(r *http.Request) { selector.Store(r.URL.Query().Get("fieldSelector")) }
	store := openLeases(t, config, namespace)
	done := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Eventually(t, "a watch", func() bool { return count.watches.Load() > 0 })
	storetest.Create(t, store, "k")
	if err := storetest.Await(t, done); err != nil || selector.Load() != "metadata.name=k" {
		t.Errorf("the wait watched %q: %v", selector.Load(), err)
	}
}

func TestKubernetesCloseEndsWaits(t *testing.T) {
	store, _ := freshLeases(t)
	done := storetest.StartWait(t.Context(), store, "k", "")
	storetest.CloseEndsWaits(t, store, done)
}

func TestKubernetesWaitSurvivesRestart(t *testing.T) {
	if shared(t, "kubernetes").Local() == nil {
		t.Skip("cannot restart an external server")
	}
	srv, err := container.Start(t.Context(), "kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = srv.Stop() })
	namespace := freshNamespace(t, srv)
	config, count := counted(srv.RESTConfig(""))
	store := openLeases(t, config, namespace)
	revision := storetest.Create(t, store, "k")
	changed, created := storetest.StartWait(t.Context(), store, "k", revision), storetest.StartWait(t.Context(), store, "new", "")
	storetest.Eventually(t, "a watch", func() bool { return count.watches.Load() > 0 })
	if err := errors.Join(srv.Local().Shutdown(), srv.Local().Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	record, err := store.Get(t.Context(), "k")
	if err != nil || record.Revision != revision {
		t.Fatalf("after a restart: %+v, %v; want revision %q", record, err, revision)
	}
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); err != nil {
		t.Fatal(err)
	}
	storetest.Create(t, store, "new")
	for _, done := range []<-chan error{changed, created} {
		if err := storetest.Await(t, done); err != nil {
			t.Error("a wait across a restart:", err)
		}
	}
	checkExpiredWatch(t, srv, namespace)
}

// After a restart the server has no history, so a watch from an old version gets
// status 410.
func checkExpiredWatch(t *testing.T, srv *container.Server, namespace string) {
	config, count := counted(srv.RESTConfig(""))
	var modified atomic.Int64
	count.modify = func(r *http.Request) {
		if modified.Add(1) > 2 {
			return
		}
		query := r.URL.Query()
		query.Set("resourceVersion", "1")
		r.URL.RawQuery = query.Encode()
	}
	store := openLeases(t, config, namespace)
	done := storetest.StartWait(t.Context(), store, "later", "")
	storetest.Eventually(t, "a third list", func() bool { return count.lists.Load() >= 3 })
	storetest.Create(t, store, "later")
	if err := storetest.Await(t, done); err != nil {
		t.Fatal("a wait after an expired watch:", err)
	}
	resp, err := rawClient(t, srv.RESTConfig("")).client.Get().AbsPath("/apis/coordination.k8s.io/v1/leases").
		Param("watch", "1").Param("resourceVersion", "1").Param("timeoutSeconds", "1").DoRaw(t.Context())
	if !strings.Contains(string(resp), `"code":410`) {
		t.Errorf("the server did not return status 410: %s %v", resp, err)
	}
}

func kubernetesProxy(t *testing.T) *live.Proxy {
	t.Helper()
	return storetest.Proxy(t, shared(t, "kubernetes").Address())
}

// The network silently drops packets. A request ends with its context, and the next
// request and a pending wait both work afterward.
func TestKubernetesWaitSurvivesPartition(t *testing.T) {
	direct, namespace := freshLeases(t)
	proxy := kubernetesProxy(t)
	store := openLeases(t, shared(t, "kubernetes").RESTConfig(proxy.Addr()), namespace)
	revision := storetest.Create(t, store, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	for range 3 { // fill the idle pool
		if _, err := store.Get(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
	}
	proxy.Partition(live.Requests, live.Replies)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := store.CompareAndSwap(ctx, "k", revision, []byte("lost")); err == nil || lock.Definite(err) {
		t.Fatal("a write during the partition:", err)
	}
	proxy.Heal(live.Requests, live.Replies)
	if _, err := store.Get(t.Context(), "k"); err != nil {
		t.Error("the first read after the partition:", err)
	}
	if _, err := direct.CompareAndSwap(t.Context(), "k", revision, []byte("w")); err != nil && !errors.Is(err, lock.ErrConflict) {
		t.Error(err)
	}
	if err := storetest.Await(t, done); err != nil {
		t.Error("a wait across a partition:", err)
	}
}
