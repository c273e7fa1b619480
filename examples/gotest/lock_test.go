// Package gotest runs locks on the ready-made servers of package testbed, from go test in
// a module of its own:
//
//	GOWORK=off go test -C examples/gotest
package gotest

import (
	"testing"

	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed"
)

// TestWasm compiles a lock and its unmodified client library to WebAssembly, and runs them
// against the real NATS server in the simulator. It fails, because that lock has a race.
// In your own repository, put the test next to the main package and pass ".".
func TestWasm(t *testing.T) {
	locktest.Run(t, testbed.Wasm(t, "../natslock"), locktest.On(testbed.Backend(t, "sim:nats")))
}

// TestNative runs a lock in this process against an embedded NATS server, in real time.
func TestNative(t *testing.T) {
	locktest.Run(t, reference.Subject(), locktest.On(testbed.Backend(t, "nats")), locktest.Faults("all"))
}
