package locksim

import (
	"slices"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
)

// liveBackendNames lists the backends that do not run in the simulator.
func liveBackendNames() []string {
	return slices.DeleteFunc(lookup.BackendNames(), scenario.Simulated)
}

// describeBackend describes a backend in one line.
func describeBackend(name string) string {
	if name == scenario.BackendSim {
		return "the deterministic simulator"
	}
	k, err := backend.Find(lookup.Backends(), name)
	if err != nil {
		return ""
	}
	return k.Summary
}
