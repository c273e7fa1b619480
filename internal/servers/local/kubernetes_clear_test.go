package local

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

const (
	definitionsPath  = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	widgetDefinition = `{"metadata": {"name": "widgets.example.com"}, "spec": {"group": "example.com", "scope": "Namespaced",
		"names": {"kind": "Widget", "plural": "widgets"},
		"versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}`
)

// ask sends an administrator's request to the API server p.
func ask(t *testing.T, p *Process, method, path, body string) (string, error) {
	r := (&apiServer{access: p.Access}).request(p.Address(), path, body)
	r.method = method
	reply, err := r.send(t.Context())
	return string(reply), err
}

func mustAsk(t *testing.T, p *Process, method, path, body string) string {
	t.Helper()
	reply, err := ask(t, p, method, path, body)
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

func TestKubernetesIsClearedOfANamespaceAndItsDefinitions(t *testing.T) {
	slow.Test(t)
	p := start(t, kubernetesKind)
	const stubborn = `"metadata": {"name": "leftover", "finalizers": ["example.com/never"]}`
	for _, namespace := range []string{"run-1", "run-2"} {
		if err := p.CreateNamespace(t.Context(), namespace); err != nil {
			t.Fatal(err)
		}
		mustAsk(t, p, "", "/api/v1/namespaces/"+namespace+"/configmaps", "{"+stubborn+"}")
		mustAsk(t, p, "", definitionsPath, widgetDefinition) // which fails if it exists
		for !strings.Contains(mustAsk(t, p, "", "/apis", ""), "example.com") {
			// The definition is not served yet.
		}
		if list := mustAsk(t, p, "", "/apis/example.com/v1/widgets", ""); strings.Contains(list, "leftover") {
			t.Errorf("the definition has brought back %s", list)
		}
		mustAsk(t, p, "", "/apis/example.com/v1/namespaces/"+namespace+"/widgets", `{"apiVersion": "example.com/v1", "kind": "Widget", `+stubborn+"}")
		if err := p.Clear(t.Context(), namespace); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/api/v1/configmaps", "/api/v1/namespaces", definitionsPath, "/apis"} {
			if list := mustAsk(t, p, "", path+"?resourceVersion=0", ""); strings.Contains(list, namespace) || strings.Contains(list, "example.com") {
				t.Errorf("%s has a leftover: %.500s", path, list)
			}
		}
	}
	if err := cmp.Or(p.Shutdown(), p.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := p.Clear(t.Context()); err == nil || !strings.Contains(err.Error(), "has been down") {
		t.Errorf("after a restart: %v", err)
	}
}

// Each change stays on the server, and Clear names the first key that it cannot clear. So the keys descend.
func TestKubernetesIsNotClearedOfOtherChanges(t *testing.T) {
	slow.Test(t)
	p := start(t, kubernetesKind)
	const object = `{"metadata": {"name": "run"}}`
	for _, c := range []struct{ method, path, body, key string }{
		{"POST", "/api/v1/namespaces", `{"metadata": {"name": "run-2"}}`, "namespaces/run-2"},
		{"POST", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", object, "leases/kube-system/run"},
		{"POST", "/api/v1/namespaces/default/configmaps", object, "configmaps/default/run"},
		{"PUT", "/apis/rbac.authorization.k8s.io/v1/clusterroles/view", `{"metadata": {"name": "view"}}`, "clusterroles/view"},
		{"POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles", object, "clusterroles/run"},
		{"DELETE", "/apis/rbac.authorization.k8s.io/v1/clusterroles/edit", "", "clusterroles/edit"},
	} {
		mustAsk(t, p, c.method, c.path, c.body)
		if err := p.Clear(t.Context(), "run"); err == nil || !strings.Contains(err.Error(), objectKeys+c.key+" ") {
			t.Errorf("%s %s: got %v, want an error about %s", c.method, c.path, err, c.key)
		}
	}
}

// A real server's caches catch up too soon for a test to see them behind.
func TestKubernetesIsNotClearWhileItsCachesAreBehind(t *testing.T) {
	var definition, object atomic.Value
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RequestURI() {
		case "/api", "/apis":
			fmt.Fprintf(w, `{"items": [{"metadata": {"name": "example.com"}, "versions": [{"version": "v1",
				"resources": [{"resource": %q, "scope": "Namespaced", "verbs": ["list"]}]}]}]}`, definition.Load())
		case "/apis/example.com/v1/gadgets?resourceVersion=0":
			_ = json.NewEncoder(w).Encode(map[string]any{"namespace": object.Load()})
		default:
			fmt.Fprint(w, "{}")
		}
	})
	api, etcd := httptest.NewTLSServer(handler), httptest.NewServer(handler)
	defer api.Close()
	defer etcd.Close()
	s := &apiServer{etcd: etcd.Listener.Addr().String()}
	s.access.TLS = api.Client().Transport.(*http.Transport).TLSClientConfig
	for _, c := range []struct {
		definition, namespace string
		forgotten             bool
	}{{"widgets", "default", false}, {"gadgets", "run", false}, {"gadgets", "default", true}} {
		definition.Store(c.definition)
		object.Store(c.namespace)
		err := s.checkForgotten(t.Context(), api.Listener.Addr().String(), []string{"widgets.example.com"}, []string{"run"})
		if (err == nil) != c.forgotten {
			t.Errorf("%s in %s: %v", c.definition, c.namespace, err)
		}
	}
}
