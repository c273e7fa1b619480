// Package gotest runs locks on the ready-made servers of package testbed, from go test in
// a module of its own:
//
//	go test -C examples/gotest -run TestInProcess
//	go test -C examples/gotest -run TestProgram -locktest.probe=acquire/2/delay-request
package gotest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"example.com/ownlock"

	"github.com/lockproof/lockproof/locktest"
	_ "github.com/lockproof/lockproof/testbed" // adds the servers to locktest.On
)

// TestInProcess runs the lock of the example ownlock in this process, against an embedded NATS
// server. Clock faults are left out, because that lock trusts the wall clock.
func TestInProcess(t *testing.T) {
	locktest.Run(t, ownlock.Spec(), locktest.On("nats"), locktest.Faults("network"))
}

// TestProgram builds an adapter and probes it. Its clients are processes, so they can be paused
// and killed. The test fails, because that lock has a race.
func TestProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "natslock")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../natslock", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	locktest.RunProgram(t, []string{program}, locktest.On("nats"), locktest.Faults("probe"))
}
