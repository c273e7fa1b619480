//go:build sdk

package conformance_test

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// makeLease creates a Lease as a deployment tool would.
func makeLease(t *testing.T, namespace, name string) {
	t.Helper()
	rawClient(t, shared(t, "kubernetes").RESTConfig("")).must(http.MethodPost, strings.TrimSuffix(leasePath(namespace, ""), "/"), typeJSON,
		`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"`+name+`","labels":{"team":"a"}}}`)
}

// checkRecreation has two stores create and delete key in turn. No earlier revision may work again.
func checkRecreation(t *testing.T, a, b lock.Store, key string) {
	t.Helper()
	var used []lock.Revision
	for _, store := range []lock.Store{a, b, b, a} {
		revision := storetest.Create(t, store, key)
		for _, old := range append(used, "") {
			if _, err := a.CompareAndSwap(t.Context(), key, old, nil); !errors.Is(err, lock.ErrConflict) {
				t.Fatalf("a write with revision %q over %q: %v", old, revision, err)
			}
		}
		used = append(used, revision)
		storetest.Must(t, store.Delete(t.Context(), key, revision))
		for _, s := range []lock.Store{a, b} {
			if err := s.Delete(t.Context(), key, revision); !errors.Is(err, lock.ErrNotFound) {
				t.Fatal("a second delete:", err)
			}
			if _, err := s.CompareAndSwap(t.Context(), key, revision, nil); !errors.Is(err, lock.ErrConflict) {
				t.Fatal("an update after the delete:", err)
			}
			if _, err := s.Get(t.Context(), key); !errors.Is(err, lock.ErrNotFound) {
				t.Fatal("a read after the delete:", err)
			}
		}
	}
}

func TestKubernetesVacantLeaseOutlivesItsRecords(t *testing.T) {
	store, namespace := freshLeases(t)
	makeLease(t, namespace, "k")
	kubectl := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	before := readLease(t, kubectl, namespace, "k").Metadata
	checkRecreation(t, store, openLeases(t, shared(t, "kubernetes").RESTConfig(""), namespace), "k")
	if after := readLease(t, kubectl, namespace, "k").Metadata; after.UID != before.UID || after.Labels["team"] != "a" || len(after.Annotations) > 0 {
		t.Errorf("the Lease went from %+v to %+v", before, after)
	}
	if keys, err := store.List(t.Context(), ""); err != nil || len(keys) > 0 {
		t.Errorf("List returned %q, %v", keys, err)
	}
}

// The store has read the vacant Lease, which then changes.
func TestKubernetesCreateAfterVacantLeaseChanged(t *testing.T) {
	store, namespace := freshLeases(t)
	kubectl := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	for name, c := range map[string]struct {
		verb, body string
		want       error
	}{
		"labeled": {http.MethodPatch, `{"metadata":{"labels":{"team":"b"}}}`, nil},
		"deleted": {http.MethodDelete, "", nil},
		"elected": {http.MethodPatch, `{"spec":{"holderIdentity":"node-1"}}`, lock.ErrConflict},
	} {
		makeLease(t, namespace, name)
		if _, err := store.Get(t.Context(), name); !errors.Is(err, lock.ErrNotFound) {
			t.Fatal(err)
		}
		kubectl.must(c.verb, leasePath(namespace, name), typeMerge, c.body)
		if _, err := store.CompareAndSwap(t.Context(), name, "", nil); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// There are enough keys that some of them share the watch of the namespace.
func TestKubernetesLeasesNeedNoLabels(t *testing.T) {
	store, namespace := freshLeases(t)
	kubectl := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	var keys []string
	for i := range 10 {
		key := "k" + strconv.Itoa(i)
		keys = append(keys, key)
		makeLease(t, namespace, key)
		created := storetest.StartWait(t.Context(), store, key, "")
		revision := storetest.Create(t, store, key)
		storetest.Must(t, storetest.Await(t, created))
		changed := storetest.StartWait(t.Context(), store, key, revision)
		kubectl.must(http.MethodPatch, leasePath(namespace, key), typeMerge, `{"metadata":{"labels":null}}`)
		storetest.Must(t, storetest.Await(t, changed))
	}
	if listed, err := store.List(t.Context(), ""); err != nil || !slices.Equal(listed, keys) {
		t.Errorf("List returned %q, %v", listed, err)
	}
}
