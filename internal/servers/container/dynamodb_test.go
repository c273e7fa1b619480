//go:build sdk

package container

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// waitTimeout bounds waiting for something that must happen.
const waitTimeout = 30 * time.Second

// waitRefused waits until nothing listens at the endpoint.
func waitRefused(t *testing.T, endpoint string) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		conn, err := net.Dial("tcp", strings.TrimPrefix(endpoint, "http://"))
		if err != nil {
			return
		}
		conn.Close()
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("still there: " + endpoint)
}

func tempFiles(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "*"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestDynamoDBInDockerStartAndStop(t *testing.T) {
	slow.Test(t)
	t.Setenv("LOCKPROOF_DYNAMODB_ENDPOINT", "")
	t.Setenv("LOCKPROOF_DOCKER", "require")
	srv, err := Start(t.Context(), "dynamodb")
	require.Server(t, "docker", err)
	if srv.External() || srv.Describe() != dynamoDBImage.reference+" in Docker" {
		t.Errorf("Describe() = %q", srv.Describe())
	}
	client, closeIdle := srv.DynamoDB("")
	defer closeIdle()
	if _, err := client.ListTables(t.Context(), &dynamodb.ListTablesInput{}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := srv.Stop(); err != nil {
			t.Fatal(err)
		}
	}
	waitRefused(t, srv.URL())
}

func TestDynamoDBExternalServer(t *testing.T) {
	var target string
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target = r.Header.Get("X-Amz-Target")
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		fmt.Fprint(w, `{"TableNames":[]}`)
	}))
	defer own.Close()
	t.Setenv("LOCKPROOF_DYNAMODB_ENDPOINT", own.URL)
	srv, err := Start(t.Context(), "dynamodb")
	if err != nil {
		t.Fatal(err)
	}
	if srv.URL() != own.URL || !srv.External() || !strings.HasSuffix(target, ".ListTables") {
		t.Errorf("endpoint %s, external %v, asked for %q", srv.URL(), srv.External(), target)
	}
	if err := srv.Stop(); err != nil {
		t.Error(err)
	}
	if response, err := http.Get(own.URL); err != nil {
		t.Error("after Stop:", err)
	} else {
		response.Body.Close()
	}
	http.DefaultClient.CloseIdleConnections()
}

func TestDynamoDBExternalServerUnreachable(t *testing.T) {
	slow.Test(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener.Close()
	t.Setenv("LOCKPROOF_DYNAMODB_ENDPOINT", "http://"+listener.Addr().String())
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	_, err = Start(ctx, "dynamodb")
	if err == nil || !strings.Contains(err.Error(), listener.Addr().String()) || !strings.Contains(err.Error(), "LOCKPROOF_DYNAMODB_ENDPOINT") {
		t.Fatalf("want an error that names the address and the variable, got %v", err)
	}
}
