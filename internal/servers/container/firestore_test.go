//go:build sdk

package container

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// startEmulator starts a local emulator, regardless of the environment.
func startEmulator(t *testing.T) *Server {
	t.Helper()
	slow.Test(t)
	t.Setenv("LOCKPROOF_FIRESTORE_HOST", "")
	srv, err := Start(t.Context(), "firestore")
	require.Server(t, "firestore", err)
	t.Cleanup(func() {
		if err := srv.Stop(); err != nil {
			t.Error(err)
		}
	})
	return srv
}

// getMissingDocument checks that the emulator reports a missing document.
func getMissingDocument(t *testing.T, host string) {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet,
		"http://"+host+"/v1/projects/p/databases/(default)/documents/c/d", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusNotFound || !strings.Contains(string(body), "NOT_FOUND") {
		t.Fatalf("status %d, %s, %v", response.StatusCode, body, err)
	}
}

func TestFirestoreStartAndStop(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	srv := startEmulator(t)
	if srv.External() {
		t.Errorf("Describe() = %q", srv.Describe())
	}
	getMissingDocument(t, srv.Address())
	for range 2 {
		if err := srv.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	waitRefused(t, srv.Address())
	if left := tempFiles(t); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestFirestoreExternalServer(t *testing.T) {
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "Ok") }))
	defer own.Close()
	host := strings.TrimPrefix(own.URL, "http://")
	t.Setenv("LOCKPROOF_FIRESTORE_HOST", host)
	srv, err := Start(t.Context(), "firestore")
	if err != nil {
		t.Fatal(err)
	}
	if srv.Address() != host || !srv.External() || !strings.Contains(srv.Describe(), host) {
		t.Errorf("host %s, external %v, described as %q", srv.Address(), srv.External(), srv.Describe())
	}
	if err := srv.Stop(); err != nil {
		t.Error(err)
	}
	if conn, err := net.Dial("tcp", host); err != nil {
		t.Error("after Stop:", err)
	} else {
		conn.Close()
	}
}

func TestFirestoreExternalServerUnreachable(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	for _, host := range []string{listener.Addr().String(), strings.TrimPrefix(other.URL, "http://")} {
		t.Setenv("LOCKPROOF_FIRESTORE_HOST", host)
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		_, err = Start(ctx, "firestore")
		if err == nil || !strings.Contains(err.Error(), host) || !strings.Contains(err.Error(), "LOCKPROOF_FIRESTORE_HOST") {
			t.Errorf("want an error that names the address and the variable, got %v", err)
		}
	}
}
