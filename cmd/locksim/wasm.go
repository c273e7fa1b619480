package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// wasmSubject returns the subject that a program for the simulator is: wasm:FILE, and if the backend is a
// server in the simulator, the reference lock. found is false for any other.
func wasmSubject(ctx context.Context, name, backend string) (s subjects.Subject, found bool, err error) {
	file, isFile := strings.CutPrefix(name, wasm.Prefix)
	ref, known := wasm.Reference(backend)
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
	s, err = wasm.Subject(ctx, name, code)
	return s, true, err
}
