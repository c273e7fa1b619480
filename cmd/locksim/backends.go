package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
)

// stores lists the real servers, on this machine and in the simulator.
func stores() []backend.Kind { return append(testbed.All(), testbed.Simulated()...) }

// backends lists what a lock can run on.
func backends() []string {
	names := []string{harness.BackendSim}
	for _, k := range stores() {
		names = append(names, k.Name)
	}
	return names
}

// realBackends lists the stores that do not run in the simulator.
func realBackends() []string {
	return slices.DeleteFunc(backends(), harness.Simulated)
}

// describeBackend describes a backend in one line.
func describeBackend(name string) string {
	if name == harness.BackendSim {
		return "the deterministic simulator"
	}
	k, err := backend.Find(stores(), name)
	if err != nil {
		return ""
	}
	return k.Summary
}

// checkBackend returns an error that lists the backends if name is none of them.
func checkBackend(name string) error {
	if !slices.Contains(backends(), name) {
		return fmt.Errorf("unknown backend %q; there are %s%s", name, strings.Join(backends(), ", "), testbed.LeftOut)
	}
	return nil
}

// known returns the subject that a scenario names, and checks that it can run on the
// scenario's backend.
func known(ctx context.Context, s harness.Scenario, t trust) (subjects.Subject, error) {
	if err := checkBackend(s.Backend); err != nil {
		return subjects.Subject{}, err
	}
	subject, err := findSubject(ctx, s.Subject, s.Backend, s.Processes, t)
	if err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}
