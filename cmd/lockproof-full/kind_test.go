//go:build sdk

package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// TestKind runs the backend kind without Docker. The API server is real, and knows its administrator
// by a client certificate, as kind's does. The engine and the program kind are stubs.
func TestKind(t *testing.T) {
	slow.Test(t)
	kubeconfig := startAPIServer(t)
	adapter := require.Adapter(t, "client-go")
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/containers/") {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, "{}")
	}))
	t.Cleanup(engine.Close)
	params := clitest.ScriptParams()
	params.Dir = filepath.Join("testdata", "kind")
	setUp := params.Setup
	params.Setup = func(env *testscript.Env) error {
		err := setUp(env)
		env.Setenv(local.DockerVariable, "")
		env.Setenv("DOCKER_HOST", "tcp://"+engine.Listener.Addr().String())
		env.Setenv("CLUSTER", kubeconfig)
		env.Setenv("ADAPTER", adapter)
		return err
	}
	testscript.Run(t, params)
}

// startAPIServer returns the path of a kubeconfig file that has a client certificate, and no token.
func startAPIServer(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	admin := &x509.Certificate{ // it is its own authority
		Subject:   pkix.Name{CommonName: "kubernetes-admin", Organization: []string{"system:masters"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	certificateDER, certificateErr := x509.CreateCertificate(rand.Reader, admin, admin, &key.PublicKey, key)
	keyDER, keyErr := x509.MarshalECPrivateKey(key)
	user := &api.AuthInfo{
		ClientCertificateData: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificateDER}),
		ClientKeyData:         pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}),
	}
	authority := filepath.Join(t.TempDir(), "ca.crt")
	if err := errors.Join(certificateErr, keyErr, os.WriteFile(authority, user.ClientCertificateData, 0o600)); err != nil {
		t.Fatal(err)
	}
	kind, _ := local.FindKind(local.Kinds(), "kubernetes")
	server, err := kind.Start(t.Context(), "--client-ca-file="+authority)
	require.Server(t, kind.Name, err)
	t.Cleanup(func() { _ = server.Stop() })
	path := filepath.Join(t.TempDir(), "kubeconfig")
	err = clientcmd.WriteToFile(api.Config{
		CurrentContext: "kind",
		Contexts:       map[string]*api.Context{"kind": {Cluster: "kind", AuthInfo: "kind"}},
		Clusters: map[string]*api.Cluster{
			"kind": {Server: "https://" + server.Address(), CertificateAuthorityData: []byte(server.Access.PEM.Roots)},
		},
		AuthInfos: map[string]*api.AuthInfo{"kind": user},
	}, path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// leader is an application that works while it holds a Lease. Like many controllers, it has a fixed name and namespace
// for that Lease, so two probes at once would disturb each other.
func leader() {
	ctx := context.Background()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	store, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: "default"})
	if err != nil {
		log.Fatal(err)
	}
	client, err := lock.New(store, lock.Config{TTL: 2 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(client.Do(ctx, "leader", func(_ context.Context, lease *lock.Lease) error {
		for ; lease.Remaining() > time.Second/4; time.Sleep(50 * time.Millisecond) {
			fmt.Println("tick")
		}
		return errors.New("the lease is about to end")
	}))
}
