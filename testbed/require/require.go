// Package require decides whether a test without its server is skipped or
// fails.
//
// Set LOCKPROOF_REQUIRE to the servers that must be there, separated by commas
// ("nats,dynamodb"), as CI does; a test that cannot have one of them fails.
// Without that, it is skipped and says what to start. A server that is there
// and does not work fails a test in any case.
//
// Tests on external servers run only with LOCKPROOF_FULL=1; see package slow.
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

// Server ends the test unless err, the outcome of starting the server, is nil.
// If err says that the server is missing (it, or one that it wraps, has a
// method Missing that returns true), the test is skipped, or fails where the
// server is required; any other error fails it. It also skips as Enabled does.
func Server(t testing.TB, server string, err error) {
	t.Helper()
	Enabled(t, server)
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
