package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// wasmSubject returns the subject that a program for the simulator is: wasm:FILE, and if the backend is a
// server in the simulator, the reference lock. found is false for any other.
func wasmSubject(ctx context.Context, name, backend string) (s subjects.Subject, found bool, err error) {
	if file, ok := strings.CutPrefix(name, wasm.Prefix); ok {
		s, err = wasmFileSubject(ctx, name, file)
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

func wasmFileSubject(ctx context.Context, name, file string) (s subjects.Subject, err error) {
	code, err := resultfile.ReadFile(file, cli.MaxProgramSize)
	if err == nil {
		s, err = wasm.Subject(ctx, name, code)
	}
	if err == nil {
		s.File, err = filepath.Abs(file)
	}
	return s, err
}

// recordedSubject is scenarioSubject for a recorded run; recorded may be nil. If the
// subject's wasm file is not found from this directory, it uses the recorded path, but
// only if the file there has the recorded hash: that path is not shown in any report.
func recordedSubject(ctx context.Context, s scenario.Scenario, recorded *harness.Result, t trust) (subjects.Subject, error) {
	subject, err := scenarioSubject(ctx, s, t)
	if !errors.Is(err, fs.ErrNotExist) || !strings.HasPrefix(s.Subject, wasm.Prefix) || recorded == nil || recorded.SubjectFile == "" {
		return subject, err
	}
	digest, err := resultfile.Digest(recorded.SubjectFile, cli.MaxProgramSize)
	if err != nil {
		return subject, err
	}
	if digest != recorded.SubjectDigest {
		return subject, fmt.Errorf("%q is not the program that was recorded; to run another one, change to a directory that has %q",
			recorded.SubjectFile, strings.TrimPrefix(s.Subject, wasm.Prefix))
	}
	if subject, err = wasmFileSubject(ctx, s.Subject, recorded.SubjectFile); err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}
