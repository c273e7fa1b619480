package lookup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	if file, ok := strings.CutPrefix(name, wasm.Prefix); ok {
		s, err = WasmFile(ctx, name, file)
		return s, true, err
	}
	program, ok := wasm.Reference(backend)
	if !ok || name != reference.Name {
		return s, false, nil
	}
	code, err := program.Load(ctx, func(line string) { fmt.Fprintln(os.Stderr, line) })
	if err == nil {
		s, err = wasm.Subject(ctx, name, code)
	}
	return s, true, err
}

// WasmFile returns the subject that the WebAssembly program in file is.
func WasmFile(ctx context.Context, name, file string) (s subjects.Subject, err error) {
	code, err := resultfile.ReadFile(file, cli.MaxProgramSize)
	if err == nil {
		s, err = wasm.Subject(ctx, name, code)
	}
	if err == nil {
		s.File, err = filepath.Abs(file)
	}
	return s, err
}
