// Package testbed provides ready-made backends for testing locks: real servers that it
// finds or starts ([All]), and servers that run in the simulator ([Simulated]).
//
// With package locktest, a test runs a lock on a real server:
//
//	locktest.Run(t, subject, locktest.On(testbed.Backend(t, "nats")))
//
// or compiles the main package in its directory to WebAssembly and runs it in the
// simulator, where every run is reproducible:
//
//	locktest.Run(t, testbed.Wasm(t, "."), locktest.On(testbed.Backend(t, "sim:nats")))
//
// The package links the SDK of every backend, which is why it is a module of its own.
// The build tag lite keeps only memory, file, NATS and the simulated servers, and halves
// the first build.
package testbed

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// All returns the backends that run in real time. To add one, write a file for it and
// list it in sdkKinds.
func All() []backend.Kind {
	return slices.Concat([]backend.Kind{backend.Memory(), backend.File(), natsKind, natsClusterKind}, sdkKinds(), []backend.Kind{backend.None()})
}

// Stores returns the backends in [All] that have a lock.Store.
func Stores() []backend.Kind {
	return slices.DeleteFunc(All(), func(k backend.Kind) bool { return k.NoStore })
}

// Simulated returns the backends whose server runs in the simulator. Their subjects must
// be WebAssembly programs.
func Simulated() []backend.Kind {
	return []backend.Kind{simNATSKind, simNATSClusterKind, simDynamoDBKind, simKubernetesKind}
}

// Find returns the backend in [All] with the given name, or the one at tcp://HOST:PORT[,HOST:PORT...].
func Find(name string) (backend.Kind, error) { return find(All(), name) }

// FindStore is like [Find], but fails for a backend without a lock.Store.
func FindStore(name string) (backend.Kind, error) {
	if k, err := Find(name); err == nil && k.NoStore {
		return k, fmt.Errorf("backend %s has no store", name)
	}
	return find(Stores(), name)
}

func find(kinds []backend.Kind, name string) (backend.Kind, error) {
	k, err := backend.Find(kinds, name)
	if err != nil && !strings.HasPrefix(name, backend.TCPPrefix) {
		err = fmt.Errorf("%w%s", err, LiteHint)
	}
	return k, err
}

// Backend returns the real or simulated backend with the given name, for locktest.On.
// `locksim list` prints the names. Each run starts and stops its own server.
//
// If the server is not installed, Backend skips the test and says how to get it, or
// fails the test if the environment variable LOCKPROOF_REQUIRE lists the backend or its
// server.
func Backend(t testing.TB, name string) backend.Kind {
	t.Helper()
	k, err := find(append(All(), Simulated()...), name)
	if err != nil {
		t.Fatal(err)
	}
	if k.Server != "" {
		server, err := servers.FindKind(k.Server)
		if err == nil {
			_, err = server.Source(t.Context())
		}
		if !require.Required(name) {
			name = k.Server
		}
		require.Available(t, name, err)
	}
	return k
}

// Wasm compiles the main package in dir to WebAssembly with the given build tags, and
// returns it as a subject for the [Simulated] backends. The program is usually written
// with package locktest/guest. Wasm needs the go command, and fails the test if the
// package does not compile.
//
// The go test cache does not track the imports of a package other than the one under
// test. Put the test next to the main package, or pass -count=1.
func Wasm(t testing.TB, dir string, tags ...string) subjects.Subject {
	t.Helper()
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(dir) + ".wasm"
	file := filepath.Join(t.TempDir(), name)
	netPatched, err := wasm.Build(t.Context(), dir, file, tags...)
	if err != nil {
		t.Fatal(err)
	}
	if !netPatched {
		t.Log("package net cannot reach the simulated network with this version of Go; use Env.Server.Dial")
	}
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	subject, err := wasm.Subject(t.Context(), wasm.Prefix+name, code)
	if err != nil {
		t.Fatal(err)
	}
	return subject
}

// noWarnings is the logger of all stores. Their servers hold only test data, and
// every client of a run would repeat a warning.
var noWarnings = slog.New(slog.DiscardHandler)
