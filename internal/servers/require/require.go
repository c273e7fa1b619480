// Package require decides whether a test whose server is missing is skipped or fails.
//
// By default the test is skipped with a message that says how to get the server. It fails
// instead if the environment variable LOCKPROOF_REQUIRE, a comma-separated list such as
// "nats,dynamodb", names the server; CI sets it. A server that is installed but broken always
// fails the test, and so does a missing one if the list has a name that is not known.
//
// [Enabled] and [Server] are for this repository's tests, which use external servers only with
// LOCKPROOF_FULL=1.
package require

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

const variable = "LOCKPROOF_REQUIRE"

// names are the valid entries of the variable: all servers and backends, including those that a
// build tag leaves out. Package sdk, which imports this one, tests that none is missing.
var names = []string{
	"consul", "docker", "docstore", "docstore-dynamodb", "docstore-firestore", "docstore-mem", "dynamodb", "etcd",
	"file", "firestore", "kind", "kubernetes", "kubernetes-annotation", "mariadb", "memory", "mongodb",
	"nats", "nats-cluster", "none", "pgbouncer", "postgres", "redis", "redis-quorum", "redis-replica", "s3",
	"zookeeper",
	// Not servers, but tests are skipped without them too:
	"java", "node", "python",
}

// Validate returns an error if LOCKPROOF_REQUIRE has a name that is neither a server nor a backend.
// A misspelled name would let the tests that it was meant to require be skipped.
func Validate() error {
	for name := range strings.SplitSeq(os.Getenv(variable), ",") {
		name = strings.TrimSpace(name)
		if name != "" && !slices.Contains(names, name) {
			return fmt.Errorf("%s: unknown server %q; available: %s", variable, name, strings.Join(names, ", "))
		}
	}
	return nil
}

// Required reports whether LOCKPROOF_REQUIRE names the server.
func Required(server string) bool {
	for name := range strings.SplitSeq(os.Getenv(variable), ",") {
		if strings.TrimSpace(name) == server {
			return true
		}
	}
	return false
}

// Enabled skips the test if the server is external and slow tests are off. Call it
// before starting the server. NATS is embedded, and "" is a store without a server.
func Enabled(t testing.TB, server string) {
	t.Helper()
	if server != "" && server != "nats" {
		slow.Test(t)
	}
}

// Server calls [Enabled] and then [Available].
func Server(t testing.TB, server string, err error) {
	t.Helper()
	Enabled(t, server)
	Available(t, server, err)
}

// Available ends the test unless err, the result of finding or starting the server, is
// nil. It skips the test if the server is missing and not required, and fails it
// otherwise. The server is missing if err wraps an error whose Missing method is true.
func Available(t testing.TB, server string, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if skip, text := decide(server, err); skip {
		t.Skip(text)
	} else {
		t.Fatal(text)
	}
}

func decide(server string, err error) (skip bool, text string) {
	var missing interface {
		error
		Missing() bool
	}
	switch {
	case !errors.As(err, &missing) || !missing.Missing():
		return false, err.Error()
	case Required(server):
		return false, fmt.Sprintf("%s contains %s: %v", variable, server, err)
	}
	if invalid := Validate(); invalid != nil {
		return false, fmt.Sprintf("%v\n%v", invalid, err)
	}
	return true, err.Error()
}
