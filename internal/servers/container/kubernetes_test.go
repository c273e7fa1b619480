//go:build sdk

package container

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// startKubernetes starts a local server, regardless of LOCKPROOF_KUBECONFIG.
func startKubernetes(t *testing.T) *Server {
	t.Helper()
	slow.Test(t)
	t.Setenv("LOCKPROOF_KUBECONFIG", "")
	srv, err := Start(t.Context(), "kubernetes")
	require.Server(t, "kubernetes", err)
	t.Cleanup(func() {
		if err := srv.Stop(); err != nil {
			t.Error(err)
		}
	})
	return srv
}

// doRequest sends one request with config.
func doRequest(t *testing.T, config *rest.Config, verb, path, body string) (status int, text string, err error) {
	t.Helper()
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	defer utilnet.CloseIdleConnectionsFor(client.Transport)
	request, err := http.NewRequestWithContext(t.Context(), verb, config.Host+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	return response.StatusCode, string(data), err
}

const leasesOfDefault = "/apis/coordination.k8s.io/v1/namespaces/default/leases"

func TestKubernetesKeepsAddressAndDataAcrossRestart(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	srv := startKubernetes(t)
	if srv.External() || !strings.Contains(srv.Describe(), "kube-apiserver v1.") || !strings.Contains(srv.Describe(), "etcd") {
		t.Errorf("Describe() = %q", srv.Describe())
	}
	address := srv.Address()
	body := `{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{"name":"a"}}`
	if status, text, err := doRequest(t, srv.RESTConfig(""), http.MethodPost, leasesOfDefault, body); status != http.StatusCreated {
		t.Fatal(status, text, err)
	}
	_ = srv.Local().Shutdown()
	waitRefused(t, "http://"+address)
	for range 2 {
		if err := srv.Local().Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if srv.Address() != address {
		t.Errorf("after a restart it is at %s, it was at %s", srv.Address(), address)
	}
	if status, text, err := doRequest(t, srv.RESTConfig(""), http.MethodGet, leasesOfDefault+"/a", ""); status != http.StatusOK {
		t.Error("after a restart:", status, text, err)
	}
	for range 2 {
		if err := srv.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	waitRefused(t, "http://"+address)
	if err := srv.Local().Start(t.Context()); err == nil {
		t.Error("started after Stop")
	}
	if left := tempFiles(t); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestKubernetesAuthentication(t *testing.T) {
	srv := startKubernetes(t)
	nobody := srv.RESTConfig("")
	nobody.BearerToken = local.UnprivilegedToken(nobody.BearerToken)
	if status, text, err := doRequest(t, nobody, http.MethodGet, leasesOfDefault, ""); status != http.StatusForbidden {
		t.Error("a user without rights:", status, text, err)
	}
	stranger := srv.RESTConfig("")
	stranger.BearerToken = "made up"
	if status, text, err := doRequest(t, stranger, http.MethodGet, leasesOfDefault, ""); status != http.StatusUnauthorized {
		t.Error("a stranger:", status, text, err)
	}
	_, port, err := net.SplitHostPort(srv.Address())
	if err != nil {
		t.Fatal(err)
	}
	// All of 127.0.0.0/8 is local on Linux, but only 127.0.0.1 was asked
	// for: a server that listens everywhere would answer here too.
	if conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.2", port)); err == nil {
		conn.Close()
		t.Error("it listens on more than 127.0.0.1")
	}
	// Through a proxy, the certificate is verified against the server's name.
	via := srv.RESTConfig("localhost:" + port)
	if status, text, err := doRequest(t, via, http.MethodGet, leasesOfDefault, ""); via.ServerName != "127.0.0.1" || status != http.StatusOK {
		t.Error("through another name:", via.ServerName, status, text, err)
	}
	impostor := httptest.NewUnstartedServer(http.NotFoundHandler())
	impostor.Config.ErrorLog = log.New(io.Discard, "", 0)
	impostor.StartTLS()
	defer impostor.Close()
	if _, _, err := doRequest(t, srv.RESTConfig(impostor.Listener.Addr().String()), http.MethodGet, "/", ""); err == nil {
		t.Error("another server's certificate was accepted")
	}
}

// kubeconfig writes a file for a server and returns its name.
func kubeconfig(t *testing.T, url string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf(`{"apiVersion":"v1","kind":"Config","current-context":"c",
		"clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"c","context":{"cluster":"c","user":"u"}}],"users":[{"name":"u","user":{}}]}`, url)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestKubernetesExternalCluster(t *testing.T) {
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/k8s/version" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, `{"gitVersion":"v1.2.3"}`)
	}))
	defer own.Close()
	t.Setenv("LOCKPROOF_KUBECONFIG", kubeconfig(t, own.URL+"/k8s"))
	srv, err := Start(t.Context(), "kubernetes")
	if err != nil {
		t.Fatal(err)
	}
	if !srv.External() || srv.Address() != own.Listener.Addr().String() || srv.Describe() != "Kubernetes v1.2.3 at "+srv.Address() {
		t.Errorf("local %v, at %s: %s", srv.Local(), srv.Address(), srv.Describe())
	}
	if host := srv.RESTConfig("127.0.0.1:1").Host; host != "http://127.0.0.1:1/k8s" {
		t.Errorf("through a proxy it is %s", host)
	}
	if err := srv.Stop(); err != nil {
		t.Error(err)
	}
	response, err := http.Get(own.URL)
	if err != nil {
		t.Fatal("after Stop:", err)
	}
	response.Body.Close()
	http.DefaultClient.CloseIdleConnections()
}

func TestKubernetesExternalClusterUnreachable(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, file := range []string{kubeconfig(t, "http://"+listener.Addr().String()), filepath.Join(t.TempDir(), "missing")} {
		t.Setenv("LOCKPROOF_KUBECONFIG", file)
		_, err = Start(ctx, "kubernetes")
		if err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "LOCKPROOF_KUBECONFIG") {
			t.Errorf("want an error that names the file and the variable, got %v", err)
		}
	}
}
