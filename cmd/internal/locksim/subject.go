package locksim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
)

// subjectFlags is the flag --subject, which may be given twice.
type subjectFlags struct {
	given []string
	// subject and other are set by parseSubjects. other is "" if there is only one.
	subject, other string
}

func (f *subjectFlags) registerSubject(fl *pflag.FlagSet) {
	fl.StringArrayVar(&f.given, "subject", []string{"reference"},
		"a `name` from locksim list, or exec:COMMAND for an adapter; if given twice, the clients alternate")
	fl.Lookup("subject").DefValue = `"reference"`
}

func (f *subjectFlags) parseSubjects() error {
	f.subject = f.given[0]
	switch {
	case slices.Contains(f.given, ""):
		return errors.New("--subject is empty; give it a value, or omit it")
	case len(f.given) == 1:
		return nil
	case len(f.given) > 2:
		return fmt.Errorf("--subject is given %d times, and a run takes one or two; test them in pairs", len(f.given))
	case f.given[1] == f.subject:
		return fmt.Errorf("the second --subject is %q and must name another lock", f.given[1])
	}
	f.other = f.given[1]
	return nil
}

// checkLinked is lookup.CheckLinked for both subjects.
func (f *subjectFlags) checkLinked(ctx context.Context, backend string) error {
	if err := lookup.CheckLinked(ctx, f.subject, backend); err != nil || f.other == "" {
		return err
	}
	return lookup.CheckLinked(ctx, f.other, backend)
}

// subjectFiles is lookup.SubjectFiles for two subjects, of which the other may be "".
func subjectFiles(subject, other string) []string {
	return append(lookup.SubjectFiles(subject), lookup.SubjectFiles(other)...)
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
	subject, err := lookup.Subjects(ctx, s, t)
	if err != nil {
		return subject, err
	}
	return subject, s.ValidateFor(subject)
}
