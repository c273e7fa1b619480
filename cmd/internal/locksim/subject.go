package locksim

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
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
