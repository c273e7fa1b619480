//go:build sdk

package conformance_test

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestKubernetesOpenAndScanAreOneRequest(t *testing.T) {
	_, options := freshAnnotations(t)
	config := shared(t, "kubernetes").RESTConfig("")
	var requests atomic.Int64
	config.Wrap(func(base http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			requests.Add(1)
			return base.RoundTrip(r)
		})
	})
	for layout, open := range map[string]func() *kubernetes.Store{
		"leases":      func() *kubernetes.Store { return openLeases(t, config, options.Namespace) },
		"annotations": func() *kubernetes.Store { return openAnnotations(t, config, options) },
	} {
		requests.Store(0)
		store := open()
		if n := requests.Load(); n != 1 {
			t.Errorf("%s: Open took %d requests", layout, n)
		}
		storetest.Create(t, store, "dir/a")
		storetest.Create(t, store, "dir/b")
		requests.Store(0)
		if records, err := store.Scan(t.Context(), "dir/"); err != nil || len(records) != 2 || requests.Load() != 1 {
			t.Errorf("%s: Scan took %d requests for %v, %v", layout, requests.Load(), records, err)
		}
	}
}

// The pages are made smaller on the way. Only the directory's Leases may fill them.
func TestKubernetesScanReadsAllPages(t *testing.T) {
	const keys, pageSize = 5, 2
	namespace := freshNamespace(t, shared(t, "kubernetes"))
	config, count := counted(shared(t, "kubernetes").RESTConfig(""))
	config.Wrap(func(base http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			if query := r.URL.Query(); query.Has("limit") {
				query.Set("limit", strconv.Itoa(pageSize))
				r = r.Clone(r.Context())
				r.URL.RawQuery = query.Encode()
			}
			return base.RoundTrip(r)
		})
	})
	store := openLeases(t, config, namespace)
	for i := range keys {
		storetest.Create(t, store, "dir/"+strconv.Itoa(i))
		storetest.Create(t, store, "another/"+strconv.Itoa(i))
	}
	if records, err := store.Scan(t.Context(), "dir/"); err != nil || len(records) != keys || count.lists.Load() != keys/pageSize+1 {
		t.Errorf("%d lists returned %v, %v", count.lists.Load(), records, err)
	}
}

func TestKubernetesCancelWhileServerHangs(t *testing.T) {
	_, options := freshAnnotations(t)
	proxy := kubernetesProxy(t)
	config := shared(t, "kubernetes").RESTConfig(proxy.Addr())
	revisions := make(map[*kubernetes.Store]lock.Revision)
	for _, store := range []*kubernetes.Store{openLeases(t, config, options.Namespace), openAnnotations(t, config, options)} {
		revisions[store] = storetest.Create(t, store, "k")
	}
	proxy.Hold()
	for store, revision := range revisions {
		storetest.CancelEndsCalls(t, store, revision)
		storetest.Returns(t, "Close", store.Close)
	}
	storetest.CancelEnds(t, map[string]func(context.Context) error{"Open": func(ctx context.Context) error {
		_, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: options.Namespace})
		return err
	}})
}
