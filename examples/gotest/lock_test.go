// Package gotest runs locks on the ready-made servers of package testbed, from go test in
// a module of its own:
//
//	GOWORK=off go test -C examples/gotest -run TestInProcess
//	GOWORK=off go test -C examples/gotest -run TestProgram -locktest.probe=acquire/2/delay-request
package gotest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest"
)

// TestInProcess runs a lock in this process against an embedded NATS server.
func TestInProcess(t *testing.T) {
	locktest.Run(t, reference.Subject(), locktest.On(servers.Backend(t, "nats")), locktest.Faults("all"))
}

// TestProgram builds an adapter and probes it. Its clients are processes, so they can be paused
// and killed. The test fails, because that lock has a race.
func TestProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "natslock")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../natslock", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	locktest.Run(t, locktest.Program(t, program), locktest.On(servers.Backend(t, "nats")), locktest.Faults("probe"))
}
