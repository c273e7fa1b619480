//go:build sdk

package e2e_test

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// This file runs the examples of the backends that need a server. Their own modules cannot start one.

// onAServer stands in such an example where "Output:" would.
const onAServer = "// On a server it prints:"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runExamples lets go test run the examples of a backend and compare what they print. setting is NAME=value.
func runExamples(t *testing.T, backend, setting string) {
	t.Helper()
	file, err := filepath.Abs(filepath.Join("..", "..", "backends", backend, "example_test.go"))
	must(t, err)
	text, err := os.ReadFile(file)
	must(t, err)
	runnable := strings.ReplaceAll(string(text), onAServer, "// Output:")
	changed, overlay := filepath.Join(t.TempDir(), "example_test.go"), filepath.Join(t.TempDir(), "overlay.json")
	list, err := json.Marshal(map[string]any{"Replace": map[string]string{file: changed}})
	must(t, err)
	must(t, os.WriteFile(changed, []byte(runnable), 0o600))
	must(t, os.WriteFile(overlay, list, 0o600))
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-count=1", "-v", "-run", "^Example", ".")
	cmd.Dir, cmd.Env = filepath.Dir(file), append(os.Environ(), setting)
	out, err := cmd.CombinedOutput()
	if want := strings.Count(runnable, "// Output:"); err != nil || strings.Count(string(out), "--- PASS: Example") != want {
		t.Errorf("%d examples should pass: %v\n%s", want, err, out)
	}
}

// started starts a server and stops it when the test ends. users is the address of a
// server supplied by the user, if any.
func started[S interface{ Stop() error }](t *testing.T, name, users string, start func() (S, error)) S {
	t.Helper()
	slow.Test(t)
	if users != "" {
		t.Skip("the examples would leave their locks on your server")
	}
	server, err := start()
	require.Server(t, name, err)
	t.Cleanup(func() { must(t, server.Stop()) })
	return server
}

func TestExamplesDynamoDB(t *testing.T) {
	server := started(t, "dynamodb", os.Getenv(local.DynamoDBVariable), func() (*container.Server, error) {
		return container.Start(t.Context(), "dynamodb")
	})
	runExamples(t, "dynamodb", "AWS_ENDPOINT_URL="+server.URL())
}

func TestExamplesPostgres(t *testing.T) {
	server := started(t, "postgres", os.Getenv(local.PostgresVariable), func() (*container.Server, error) { return container.Start(t.Context(), "postgres") })
	runExamples(t, "postgres", "DATABASE_URL="+server.URL())
}

func TestExamplesRedis(t *testing.T) {
	server := started(t, "redis", os.Getenv(local.RedisVariable), func() (*container.Server, error) { return container.Start(t.Context(), "redis") })
	runExamples(t, "redis", "REDIS_ADDR="+server.Address())
}

func TestExamplesEtcd(t *testing.T) {
	server := started(t, "etcd", os.Getenv(local.EtcdVariable), func() (*container.Server, error) { return container.Start(t.Context(), "etcd") })
	runExamples(t, "etcd", "ETCD_ENDPOINT="+server.Address())
}

func TestExamplesKubernetes(t *testing.T) {
	config := started(t, "kubernetes", os.Getenv(local.KubernetesVariable), func() (*container.Server, error) {
		return container.Start(t.Context(), "kubernetes")
	}).RESTConfig("")
	create(t, config, "/api/v1/namespaces", `{"metadata": {"name": "jobs"}}`)
	create(t, config, "/api/v1/namespaces", `{"metadata": {"name": "shop"}}`)
	create(t, config, "/apis/apps/v1/namespaces/shop/deployments", `{"metadata": {"name": "frontend"}, "spec": {"replicas": 0,
		"selector": {"matchLabels": {"app": "x"}},
		"template": {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [{"name": "x", "image": "x"}]}}}}`)
	must(t, rest.LoadTLSFiles(config))
	file := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, clientcmd.WriteToFile(api.Config{
		Clusters:  map[string]*api.Cluster{"x": {Server: config.Host, TLSServerName: config.ServerName, CertificateAuthorityData: config.CAData}},
		AuthInfos: map[string]*api.AuthInfo{"x": {Token: config.BearerToken, ClientCertificateData: config.CertData, ClientKeyData: config.KeyData}},
		Contexts:  map[string]*api.Context{"x": {Cluster: "x", AuthInfo: "x"}}, CurrentContext: "x",
	}, file))
	runExamples(t, "kubernetes", "KUBECONFIG="+file)
}

func create(t *testing.T, config *rest.Config, path, object string) {
	t.Helper()
	client, err := rest.HTTPClientFor(config)
	must(t, err)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, config.Host+path, strings.NewReader(object))
	must(t, err)
	answer, err := client.Do(request)
	must(t, err)
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusCreated {
		t.Fatalf("%s: %s", path, answer.Status)
	}
}
