package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/wasm"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/sim/wasi"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	wasmbuild "github.com/lockproof/lockproof/testbed/wasm"
)

// wasmPrefix begins the name of a subject that is a program for the simulator.
const wasmPrefix = "wasm:"

// references are the programs that the reference lock is on the servers in the simulator.
var references = map[string]wasmbuild.Node{
	backend.SimulatedPrefix + "nats":         wasmbuild.Reference,
	backend.SimulatedPrefix + "nats-cluster": wasmbuild.Reference,
	backend.SimulatedPrefix + "dynamodb":     wasmbuild.ReferenceOnDynamoDB,
	backend.SimulatedPrefix + "kubernetes":   wasmbuild.ReferenceOnKubernetes,
}

// wasmSubject returns the subject that a program for the simulator is: wasm:FILE, and if the backend is a
// server in the simulator, the reference lock. found is false for any other.
func wasmSubject(ctx context.Context, name, backend string) (s subjects.Subject, found bool, err error) {
	file, isFile := strings.CutPrefix(name, wasmPrefix)
	ref, known := references[backend]
	var code []byte
	switch {
	case isFile:
		code, err = resultfile.ReadFile(file, cli.MaxProgramSize)
	case name == reference.Name && known:
		code, err = ref.Load(ctx, func(line string) { fmt.Fprintln(os.Stderr, line) })
	default:
		return s, false, nil
	}
	if err != nil {
		return s, true, err
	}
	m, err := wasi.Compile(ctx, filepath.Base(file), code, wasi.Config{})
	if err != nil {
		return s, true, err
	}
	s, err = wasm.Lock(ctx, name, m) // the module is used until this process ends
	s.Digest = fmt.Sprintf("%x", sha256.Sum256(code))
	return s, true, err
}
