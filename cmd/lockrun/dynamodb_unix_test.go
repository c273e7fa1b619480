//go:build unix && !lite

package main

import (
	"net"
	"net/url"
	"strconv"
	"testing"

	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
)

func startDynamoDB(t *testing.T) testServer {
	t.Helper()
	t.Setenv("LOCKPROOF_DYNAMODB_ENDPOINT", "") // this server will be stopped
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "lockproof", "AWS_SECRET_ACCESS_KEY": "lockproof", "AWS_REGION": "us-east-1"} {
		t.Setenv(name, value)
	}
	server, err := servers.StartDynamoDB(t.Context(), servers.DynamoDBConfig{})
	require.Server(t, "dynamodb", err)
	t.Cleanup(func() { _ = server.Stop() })
	u, err := url.Parse(server.Endpoint())
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(u.Port())
	if err != nil {
		t.Fatal(err)
	}
	return testServer{
		backend: "dynamodb", address: net.JoinHostPort(u.Hostname(), u.Port()), scheme: "http", stop: func() { _ = server.Stop() },
		restart: func(t testing.TB) { // with no memory of any lock
			t.Helper()
			again, err := servers.StartDynamoDB(t.Context(), servers.DynamoDBConfig{Port: port})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = again.Stop() })
		},
	}
}
