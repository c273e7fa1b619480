//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// rawAPI is an API client that bypasses the package under test.
type rawAPI struct {
	t      testing.TB
	client *rest.RESTClient
}

func rawClient(t testing.TB, config *rest.Config) rawAPI {
	t.Helper()
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.QPS = -1
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { utilnet.CloseIdleConnectionsFor(client.Client.Transport) })
	return rawAPI{t, client}
}

// try makes one request. An empty body is omitted.
func (r rawAPI) try(ctx context.Context, verb, path, contentType, body string) ([]byte, error) {
	request := r.client.Verb(verb).AbsPath(path).SetHeader("Content-Type", contentType)
	if body != "" {
		request.Body([]byte(body))
	}
	result := request.Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	return result.Raw()
}

func (r rawAPI) must(verb, path, contentType, body string) []byte {
	r.t.Helper()
	resp, err := r.try(r.t.Context(), verb, path, contentType, body)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp
}

const (
	typeJSON  = "application/json"
	typeMerge = "application/merge-patch+json"
)

// freshNamespace creates a namespace and deletes it after the test. Without
// controllers it stays in Terminating, which is good enough.
func freshNamespace(t testing.TB, srv *container.Server) string {
	t.Helper()
	name := "lockproof-" + strings.ToLower(rand.Text()[:10])
	client := rawClient(t, srv.RESTConfig(""))
	client.must(http.MethodPost, "/api/v1/namespaces", typeJSON, fmt.Sprintf(`{"apiVersion":"v1","kind":"Namespace","metadata":{"name":%q}}`, name))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Timeout)
		defer cancel()
		if _, err := client.try(ctx, http.MethodDelete, "/api/v1/namespaces/"+name, typeJSON, ""); err != nil {
			t.Log(err)
		}
	})
	return name
}

func leasePath(namespace, name string) string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases/" + name
}

func openLeases(t testing.TB, config *rest.Config, namespace string) *kubernetes.Store {
	t.Helper()
	store, err := kubernetes.Open(t.Context(), config, kubernetes.Config{Namespace: namespace})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshLeases creates a namespace for the test and opens it.
func freshLeases(t testing.TB) (*kubernetes.Store, string) {
	t.Helper()
	namespace := freshNamespace(t, shared(t, "kubernetes"))
	return openLeases(t, shared(t, "kubernetes").RESTConfig(""), namespace), namespace
}

// leaseObject holds the fields of a Lease that kubectl shows.
type leaseObject struct {
	Metadata struct {
		Annotations     map[string]string `json:"annotations"`
		Labels          map[string]string `json:"labels"`
		OwnerReferences []any             `json:"ownerReferences"`
		UID             string            `json:"uid"`
	} `json:"metadata"`
	Spec struct {
		HolderIdentity       *string `json:"holderIdentity"`
		LeaseDurationSeconds *int    `json:"leaseDurationSeconds"`
		LeaseTransitions     *int    `json:"leaseTransitions"`
		AcquireTime          *string `json:"acquireTime"`
		RenewTime            *string `json:"renewTime"`
	} `json:"spec"`
}

func readLease(t *testing.T, client rawAPI, namespace, name string) leaseObject {
	t.Helper()
	var l leaseObject
	if err := json.Unmarshal(client.must(http.MethodGet, leasePath(namespace, name), typeJSON, ""), &l); err != nil {
		t.Fatal(err)
	}
	return l
}

// configMaps returns the configuration for locks on a ConfigMap.
func configMaps(namespace, name string) kubernetes.AnnotationConfig {
	return kubernetes.AnnotationConfig{
		Resource:  schema.GroupVersionResource{Version: "v1", Resource: "configmaps"},
		Namespace: namespace, Name: name,
	}
}

func configMapPath(namespace, name string) string {
	return "/api/v1/namespaces/" + namespace + "/configmaps/" + name
}

func makeConfigMap(t testing.TB, client rawAPI, namespace, name string) {
	t.Helper()
	client.must(http.MethodPost, "/api/v1/namespaces/"+namespace+"/configmaps", typeJSON,
		fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":%q}}`, name))
}

func openAnnotations(t testing.TB, config *rest.Config, options kubernetes.AnnotationConfig) *kubernetes.Store {
	t.Helper()
	store, err := kubernetes.OpenAnnotations(t.Context(), config, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshAnnotations creates an object for the test and opens it.
func freshAnnotations(t testing.TB) (*kubernetes.Store, kubernetes.AnnotationConfig) {
	t.Helper()
	options := configMaps(freshNamespace(t, shared(t, "kubernetes")), "locks")
	makeConfigMap(t, rawClient(t, shared(t, "kubernetes").RESTConfig("")), options.Namespace, options.Name)
	return openAnnotations(t, shared(t, "kubernetes").RESTConfig(""), options), options
}
