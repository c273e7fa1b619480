package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
)

// tcpBackend stands for the backends that are named by their addresses.
const tcpBackend = backend.TCPPrefix + "HOST:PORT"

// backendKinds lists the backends with a server, live or in the simulator.
func backendKinds() []backend.Kind { return append(testbed.All(), testbed.Simulated()...) }

// backendNames lists the values of --backend.
func backendNames() []string {
	names := []string{scenario.BackendSim}
	for _, k := range backendKinds() {
		names = append(names, k.Name)
	}
	return names
}

// liveBackendNames lists the backends that do not run in the simulator.
func liveBackendNames() []string {
	return slices.DeleteFunc(backendNames(), scenario.Simulated)
}

// describeBackend describes a backend in one line.
func describeBackend(name string) string {
	if name == scenario.BackendSim {
		return "the deterministic simulator"
	}
	k, err := backend.Find(backendKinds(), name)
	if err != nil {
		return ""
	}
	return k.Summary
}

// checkBackend returns an error that lists the backends if name is unknown.
func checkBackend(name string) error {
	if strings.HasPrefix(name, backend.TCPPrefix) {
		_, err := backend.Find(nil, name)
		return err
	}
	if !slices.Contains(backendNames(), name) {
		return fmt.Errorf("unknown backend %q; available: %s, %s%s", name, strings.Join(backendNames(), ", "), tcpBackend, testbed.LiteHint)
	}
	return nil
}

// scenarioSubject returns the subject that a scenario names, and checks that it can run on
// the scenario's backend.
func scenarioSubject(ctx context.Context, s scenario.Scenario, t trust) (subjects.Subject, error) {
	if err := checkBackend(s.Backend); err != nil {
		return subjects.Subject{}, err
	}
	subject, err := findSubject(ctx, s.Subject, s.Backend, s.Processes, t)
	if err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}
