// Package probe tests a lock by systematic fault injection. It runs short scripts without faults,
// records their requests, and then runs each script once for every request and fault.
package probe

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
)

// Config configures Run. The zero value works on the simulated store.
type Config struct {
	// Backends must contain the scenario's backend, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// Strict makes every limitation a violation.
	Strict bool
	// Accepted lists the IDs of known findings.
	Accepted []string
	// Only, if set, selects the probes whose name begins with one of these prefixes.
	Only []string
	// Memory is how many bytes the clients' processes may use together. The default is 1.5 GB.
	Memory uint64
	// Progress, if set, is called after each probe, by one goroutine at a time.
	Progress func(Progress)
	// Notify, if set, receives messages that should be shown at once, such as an estimate of the
	// duration.
	Notify func(message string)
}

// Progress is the state of Run. Planned is 0 while the lock is being measured.
type Progress struct {
	Done, Planned, Violations int
}

// Run probes subject. Of s it uses the backend, the seed and the lease settings, with defaults for
// those that are zero; the default ttl is 1 s. If ctx ends first, the summary has Interrupted set. If
// the lock does not work without faults, the error wraps harness.ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, c Config) (*Summary, error) {
	return nil, errors.ErrUnsupported
}
