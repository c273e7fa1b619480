// Package require decides whether a test whose server is missing is skipped or fails.
//
// By default the test is skipped with a message that says how to get the server. It fails
// instead if the environment variable LOCKPROOF_REQUIRE, a comma-separated list such as
// "nats,dynamodb", names the server; CI sets it. A server that is installed but broken always
// fails the test.
//
// [Enabled] and [Server] are for this repository's tests, which use external servers only with
// LOCKPROOF_FULL=1.
package require

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

const variable = "LOCKPROOF_REQUIRE"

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
	return true, err.Error()
}
