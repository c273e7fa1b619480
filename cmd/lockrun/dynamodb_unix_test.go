//go:build sdk && unix

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
)

func startDynamoDB(t *testing.T) testServer {
	t.Helper()
	t.Setenv("LOCKPROOF_DYNAMODB_ENDPOINT", "") // this server will be stopped
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "lockproof", "AWS_SECRET_ACCESS_KEY": "lockproof", "AWS_REGION": "us-east-1"} {
		t.Setenv(name, value)
	}
	server, err := container.Start(t.Context(), "dynamodb")
	require.Server(t, "dynamodb", err)
	t.Cleanup(func() { _ = server.Stop() })
	process := server.Local()
	if process == nil {
		t.Skip("a server in Docker cannot be restarted")
	}
	return testServer{
		backend: "dynamodb", address: server.Address(), scheme: "http", stop: process.Kill,
		restart: func(t testing.TB) { // with no memory of any lock
			t.Helper()
			tables, _ := filepath.Glob(filepath.Join(process.Dir(), "*.db*"))
			for _, file := range tables {
				_ = os.Remove(file)
			}
			if err := process.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
	}
}
