//go:build sdk

package conformance_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestKubernetesLeaseSpecShowsHolder(t *testing.T) {
	store, namespace := freshLeases(t)
	c := storetest.Client(t, store, "worker-3", lock.Config{TTL: 2500 * time.Millisecond})
	first, err := c.Acquire(t.Context(), "report", lock.WithManualRenewal())
	if err != nil {
		t.Fatal(err)
	}
	kubectl := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	held := readLease(t, kubectl, namespace, "report").Spec
	if held.HolderIdentity == nil || *held.HolderIdentity != "worker-3" || held.LeaseDurationSeconds == nil || *held.LeaseDurationSeconds != 3 ||
		held.LeaseTransitions == nil || *held.LeaseTransitions != 1 || held.AcquireTime == nil || held.RenewTime == nil {
		t.Errorf("a held lock shows as %+v", held)
	}
	if err := first.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	renewed := readLease(t, kubectl, namespace, "report").Spec
	if *renewed.AcquireTime != *held.AcquireTime || *renewed.RenewTime <= *held.RenewTime {
		t.Errorf("after a renewal acquireTime went from %s to %s, renewTime from %s to %s", *held.AcquireTime, *renewed.AcquireTime, *held.RenewTime, *renewed.RenewTime)
	}
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	free := readLease(t, kubectl, namespace, "report").Spec
	if free.HolderIdentity != nil || free.LeaseDurationSeconds != nil || free.AcquireTime != nil || *free.LeaseTransitions != 1 {
		t.Errorf("a free lock shows as %+v", free)
	}
}

// Another client's change to a Lease creates a new version and is preserved.
func TestKubernetesLeaseKeepsForeignFields(t *testing.T) {
	store, namespace := freshLeases(t)
	direct, revision := openLeases(t, shared(t, "kubernetes").RESTConfig(""), namespace), storetest.Create(t, store, "k")
	other := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	makeConfigMap(t, other, namespace, "owner")
	var owner leaseObject
	if err := json.Unmarshal(other.must(http.MethodGet, configMapPath(namespace, "owner"), typeJSON, ""), &owner); err != nil {
		t.Fatal(err)
	}
	other.must(http.MethodPatch, leasePath(namespace, "k"), typeMerge, `{"metadata":{"labels":{"team":"a"},"annotations":{"note":"n"},
		"ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"owner","uid":"`+owner.Metadata.UID+`"}]},"spec":{"holderIdentity":"a liar"}}`)
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); !errors.Is(err, lock.ErrConflict) {
		t.Fatal("with the revision before the change:", err)
	}
	record, err := store.Get(t.Context(), "k")
	if err != nil || string(record.Value) != "v" {
		t.Fatal(string(record.Value), err)
	}
	revision = record.Revision
	for _, value := range []string{"w", "\xff", "x"} { // after a read, and after writes
		if revision, err = store.CompareAndSwap(t.Context(), "k", revision, []byte(value)); err != nil {
			t.Fatal(err)
		}
		l := readLease(t, other, namespace, "k")
		if l.Metadata.Labels["team"] != "a" || l.Metadata.Annotations["note"] != "n" || len(l.Metadata.OwnerReferences) != 1 || l.Spec.HolderIdentity != nil {
			t.Errorf("after %q: %+v", value, l)
		}
		if record, err := direct.Get(t.Context(), "k"); err != nil || string(record.Value) != value {
			t.Errorf("got %q, %v; want %q", record.Value, err, value)
		}
	}
}

// An update recreates a deleted Lease unless it names the UID.
func TestKubernetesLeaseUpdateDoesNotRecreate(t *testing.T) {
	store, namespace := freshLeases(t)
	direct := openLeases(t, shared(t, "kubernetes").RESTConfig(""), namespace)
	revision := storetest.Create(t, store, "k")
	if err := direct.Delete(t.Context(), "k", revision); err != nil {
		t.Fatal(err)
	}
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); !errors.Is(err, lock.ErrConflict) {
		t.Error("an update of a deleted Lease:", err)
	}
	if _, err := direct.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Error("after it:", err)
	}
	made := storetest.Create(t, direct, "k")
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); !errors.Is(err, lock.ErrConflict) {
		t.Error("an update of a recreated Lease:", err)
	}
	if record, err := direct.Get(t.Context(), "k"); err != nil || record.Revision != made {
		t.Errorf("after it: %+v, %v", record, err)
	}
}

// A Store updates any version that it has seen in one request, and reads other
// versions first.
func TestKubernetesLeaseUpdateIsOneRequest(t *testing.T) {
	direct, namespace := freshLeases(t)
	config := shared(t, "kubernetes").RESTConfig("")
	var updates, reads atomic.Int64
	config.Wrap(func(base http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Path != leasePath(namespace, "k"):
			case r.Method == http.MethodPut:
				updates.Add(1)
			default:
				reads.Add(1)
			}
			return base.RoundTrip(r)
		})
	})
	store := openLeases(t, config, namespace)
	revision := storetest.Create(t, direct, "k")
	update := func(seen string, readsToo int64) {
		t.Helper()
		updates.Store(0)
		reads.Store(0)
		var err error
		if revision, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); err != nil {
			t.Fatal(err)
		}
		if updates.Load() != 1 || reads.Load() != readsToo {
			t.Errorf("a version %s: %d updates, %d other requests", seen, updates.Load(), reads.Load())
		}
	}
	again := func() {
		t.Helper()
		var err error
		if revision, err = direct.CompareAndSwap(t.Context(), "k", revision, []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	update("that was not seen", 1)
	update("that was written", 0)
	again()
	if _, err := store.Get(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	update("that was read", 0)
	last := revision
	again()
	if record, err := store.Wait(t.Context(), "k", last); err != nil || record.Revision != revision {
		t.Fatal(record, err)
	}
	update("that was waited for", 0)
	last = revision
	again()
	var conflict *lock.ConflictError
	other := openLeases(t, shared(t, "kubernetes").RESTConfig(""), namespace)
	if _, err := other.CompareAndSwap(t.Context(), "k", last, []byte("w")); !errors.As(err, &conflict) || conflict.Current.Revision != revision {
		t.Error("a stale version that was never seen:", err)
	}
}

type roundTripper func(r *http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestKubernetesForeignLeasesAreRefused(t *testing.T) {
	store, namespace := freshLeases(t)
	other := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	for i, metadata := range []string{
		`{"name":"k0"},"spec":{"holderIdentity":"node-1"}`,
		`{"name":"k1","annotations":{"lockproof.dev/lock":"\"k1\""}}`,
		`{"name":"k2","annotations":{"lockproof.dev/lock":"\"another\"","lockproof.dev/record":"v"}}`,
		`{"name":"k3","annotations":{"lockproof.dev/lock":"\"k3\"","lockproof.dev/record":"v","lockproof.dev/record-base64":"dg=="}}`,
		`{"name":"k4","annotations":{"lockproof.dev/lock":"\"k4\"","lockproof.dev/record-base64":"?"}}`,
		`{"name":"k5","annotations":{"lockproof.dev/record":"v"}}`,
	} {
		key := fmt.Sprint("k", i)
		other.must(http.MethodPost, strings.TrimSuffix(leasePath(namespace, ""), "/"), typeJSON,
			`{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":`+metadata+`}`)
		if _, err := store.Get(t.Context(), key); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), key) || !strings.Contains(err.Error(), namespace) {
			t.Error("get:", err)
		}
		if _, err := store.CompareAndSwap(t.Context(), key, "", []byte("v")); !errors.Is(err, lock.ErrConflict) {
			t.Error("create:", err)
		}
		if _, err := storetest.Client(t, store, "c", lock.Config{}).TryAcquire(t.Context(), key); !errors.Is(err, lock.ErrRefused) {
			t.Error("acquire:", err)
		}
	}
}

func TestKubernetesValueSizeLimit(t *testing.T) {
	leases, _ := freshLeases(t)
	annotations, options := freshAnnotations(t)
	for name, store := range map[string]lock.Store{"lease": leases, "annotations": annotations} {
		for _, size := range []int{256 << 10, 8 << 20} {
			_, err := store.CompareAndSwap(t.Context(), "k", "", []byte(strings.Repeat("v", size)))
			if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "262144") {
				t.Errorf("%s, %d bytes: %v", name, size, err)
			}
		}
		if _, err := store.CompareAndSwap(t.Context(), "k", "", []byte(strings.Repeat("v", 255<<10))); err != nil {
			t.Errorf("%s, 255 KiB: %v", name, err)
		}
	}
	// The server also counts the existing annotations.
	_, err := annotations.CompareAndSwap(t.Context(), "second", "", []byte(strings.Repeat("v", 2<<10)))
	if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), options.Name) || !strings.Contains(err.Error(), "second") {
		t.Error("too large together:", err)
	}
	if _, err := annotations.Get(t.Context(), "second"); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
}

func TestKubernetesInvalidKeysAreRefused(t *testing.T) {
	store, _ := freshLeases(t)
	for name, key := range map[string]string{"empty": "", "too long": strings.Repeat("k", 1025)} {
		if _, err := store.CompareAndSwap(t.Context(), key, "", nil); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := store.CompareAndSwap(t.Context(), strings.Repeat("\xff", 1024), "", nil); err != nil {
		t.Error("the longest:", err)
	}
}
