package lookup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// wasmProgram returns the subject that one of our programs for the simulator is.
func wasmProgram(ctx context.Context, name string, program wasm.Program) (subjects.Subject, error) {
	code, err := program.Load(ctx, func(line string) { fmt.Fprintln(os.Stderr, line) })
	if err != nil {
		return subjects.Subject{}, err
	}
	return wasm.Subject(ctx, name, code)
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
