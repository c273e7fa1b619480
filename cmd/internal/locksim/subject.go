package locksim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// registerAllowExec registers the flag that lets a scenario file start a program.
func registerAllowExec(fl *pflag.FlagSet, allow *bool) {
	fl.BoolVar(allow, "allow-exec", false, "allow a scenario to start the programs that it names")
}

// scenarioSubject returns the subject that a scenario names, and checks that it can run on
// the scenario's backend.
func scenarioSubject(ctx context.Context, s scenario.Scenario, t lookup.Trust) (subjects.Subject, error) {
	if err := lookup.CheckBackend(s.Backend); err != nil {
		return subjects.Subject{}, err
	}
	if s.Application != nil {
		return lookup.StoredApplication(ctx, s.Application, s.Backend, t)
	}
	subject, err := lookup.Subject(ctx, s.Subject, s.Backend, s.Processes, t)
	if err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}

// recordedSubject is scenarioSubject for a recorded run; recorded may be nil. If the
// subject's wasm file is not found from this directory, it uses the recorded path, but
// only if the file there has the recorded hash: that path is not shown in any report.
func recordedSubject(ctx context.Context, s scenario.Scenario, recorded *harness.Result, t lookup.Trust) (subjects.Subject, error) {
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
	if subject, err = lookup.WasmFile(ctx, s.Subject, recorded.SubjectFile); err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}
