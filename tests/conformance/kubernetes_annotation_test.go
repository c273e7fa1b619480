//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// Another client keeps changing the object, which must not affect the lock's
// writes.
func TestKubernetesAnnotationsIgnoreUnrelatedChanges(t *testing.T) {
	store, options := freshAnnotations(t)
	other := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	ctx, cancel := context.WithCancel(t.Context())
	var changes atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			body := fmt.Sprintf(`{"data":{"n":"%d"},"metadata":{"annotations":{"n":"%d"}}}`, i, i)
			if _, err := other.try(ctx, http.MethodPatch, configMapPath(options.Namespace, options.Name), typeMerge, body); err == nil {
				changes.Add(1)
			}
		}
	}()
	revision := lock.Revision("")
	for i := range 50 {
		var err error
		if revision, err = store.CompareAndSwap(t.Context(), "k", revision, fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	<-done
	if changes.Load() == 0 {
		t.Error("the object was never changed")
	}
	if record, err := store.Get(t.Context(), "k"); err != nil || record.Revision != revision || string(record.Value) != "49" {
		t.Errorf("got %q at %q, %v", record.Value, record.Revision, err)
	}
}

// The first lock creates the object's annotations, and deleting the last one leaves
// none.
func TestKubernetesAnnotationsMayBeAbsent(t *testing.T) {
	store, options := freshAnnotations(t)
	other := openAnnotations(t, shared(t, "kubernetes").RESTConfig(""), options)
	for range 3 {
		revision := storetest.Create(t, store, "k")
		second := storetest.Create(t, other, "l")
		if err := other.Delete(t.Context(), "k", revision); err != nil {
			t.Fatal(err)
		}
		if err := store.Delete(t.Context(), "l", second); err != nil {
			t.Fatal(err)
		}
	}
}

func TestKubernetesAnnotationsRefuseRecreatedObject(t *testing.T) {
	store, options := freshAnnotations(t)
	revision := storetest.Create(t, store, "k")
	other := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	path := configMapPath(options.Namespace, options.Name)
	refused := func(says string) {
		t.Helper()
		_, getErr := store.Get(t.Context(), "k")
		_, createErr := store.CompareAndSwap(t.Context(), "k", "", []byte("v"))
		_, updateErr := store.CompareAndSwap(t.Context(), "k", revision, []byte("v"))
		_, waitErr := store.Wait(t.Context(), "k", revision)
		for _, err := range []error{getErr, createErr, updateErr, store.Delete(t.Context(), "k", revision), waitErr} {
			if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), says) {
				t.Errorf("want %q, got %v", says, err)
			}
		}
	}
	waits := storetest.StartWait(t.Context(), store, "k", revision)
	other.must(http.MethodDelete, path, typeJSON, "")
	if err := storetest.Await(t, waits); !errors.Is(err, lock.ErrRefused) {
		t.Error("a wait when the object is deleted:", err)
	}
	refused("")
	makeConfigMap(t, other, options.Namespace, options.Name)
	refused("recreated")
	storetest.Create(t, openAnnotations(t, shared(t, "kubernetes").RESTConfig(""), options), "k")
}

func TestKubernetesAnnotationsRefuseForeignRecords(t *testing.T) {
	store, options := freshAnnotations(t)
	other := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	for i, annotations := range []string{
		`{"lock.lockproof.dev/k0":"v"}`,
		`{"revision.lockproof.dev/k1":"tX \"k1\""}`,
		`{"lock.lockproof.dev/k2":"v","revision.lockproof.dev/k2":"tX \"another\""}`,
		`{"lock.lockproof.dev/k3":"v","revision.lockproof.dev/k3":"X"}`,
		`{"lock.lockproof.dev/k4":"?","revision.lockproof.dev/k4":"bX \"k4\""}`,
	} {
		key := fmt.Sprint("k", i)
		other.must(http.MethodPatch, configMapPath(options.Namespace, options.Name), typeMerge, `{"metadata":{"annotations":`+annotations+`}}`)
		_, getErr := store.Get(t.Context(), key)
		if !errors.Is(getErr, lock.ErrRefused) || !strings.Contains(getErr.Error(), key) {
			t.Errorf("get of %s: %v", annotations, getErr)
		}
		if i == 0 {
			continue // without a revision there is nothing to test for
		}
		if _, err := store.CompareAndSwap(t.Context(), key, "", []byte("v")); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("create over %s: %v", annotations, err)
		}
	}
}

func TestKubernetesAnnotationsRefuseObjectsThatOthersRewrite(t *testing.T) {
	const (
		pod      = `{"containers":[{"name":"c","image":"i"}]}`
		workload = `"metadata":{"name":"x","annotations":{"a":"b"}},"spec":{"selector":{"matchLabels":{"a":"b"}},` +
			`"template":{"metadata":{"labels":{"a":"b"}},"spec":` + pod + `}}`
		owner   = `"metadata":{"name":"x","ownerReferences":[{"apiVersion":"v1","kind":"Pod","name":"boss","uid":"1","controller":%t}]}`
		applied = `"metadata":{"name":"x","annotations":{"kubectl.kubernetes.io/last-applied-configuration":%q}}`
		plain   = `"metadata":{"name":"x"}`
	)
	config := shared(t, "kubernetes").RESTConfig("")
	admin := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	for _, c := range []struct{ group, resource, body, says string }{
		{"", "configmaps", plain, ""},
		{"", "secrets", plain, ""},
		{"", "configmaps", fmt.Sprintf(owner, false), ""},
		{"", "configmaps", fmt.Sprintf(applied, `{"data":{}}`), ""},
		{"coordination.k8s.io", "leases", plain, ""},
		{"", "configmaps", fmt.Sprintf(owner, true), `Pod "boss"`},
		{"", "configmaps", fmt.Sprintf(applied, `{"metadata":{"annotations":{"lock.lockproof.dev/k":"v"}}}`), "kubectl apply"},
		{"", "pods", plain + `,"spec":` + pod, "pods"},
		{"", "endpoints", plain, "endpoints"},
		{"apps", "deployments", workload, "rollout undo"},
		{"apps", "daemonsets", workload, "daemonsets.apps"},
		{"apps", "statefulsets", workload, "statefulsets.apps"},
		{"apps", "replicasets", workload, "replicasets.apps"},
	} {
		options := kubernetes.AnnotationConfig{
			Resource: schema.GroupVersionResource{Group: c.group, Version: "v1", Resource: c.resource}, Name: "x",
			Namespace: freshNamespace(t, shared(t, "kubernetes")),
		}
		root := "/apis/" + c.group
		if c.group == "" {
			root = "/api"
		}
		admin.must(http.MethodPost, root+"/v1/namespaces/"+options.Namespace+"/"+c.resource, typeJSON, "{"+c.body+"}")
		var warnings []string
		if c.says != "" {
			if _, err := kubernetes.OpenAnnotations(t.Context(), config, options); !errors.Is(err, lock.ErrUnsafe) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s with %s: %v", c.resource, c.body, err)
			}
			options.AllowUnsafe, warnings = true, []string{c.says}
		}
		storetest.WantWarnings(t, func(logger *slog.Logger) {
			options.Logger = logger
			storetest.Create(t, openAnnotations(t, config, options), "k")
		}, warnings...)
	}
}

func TestKubernetesAnnotationsOnNamespace(t *testing.T) {
	storetest.Create(t, openAnnotations(t, shared(t, "kubernetes").RESTConfig(""), kubernetes.AnnotationConfig{
		Resource: schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}, Name: freshNamespace(t, shared(t, "kubernetes")),
	}), "k")
}
