package lookup

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// ApplicationFlags are the flags and arguments that describe an application.
type ApplicationFlags struct{ subjects.Application }

// Register registers the flags.
func (f *ApplicationFlags) Register(fl *pflag.FlagSet) {
	fl.StringVar(&f.Work, "work", "", "a `regexp` for the lines or requests that are the leader's work")
	fl.StringVar(&f.Task, "task", "", "a `regexp` for the beginning of a job or task; a group is the ID")
	fl.StringVar(&f.Done, "done", "", "a `regexp` for its end, with the same group")
	fl.StringVar((*string)(&f.Delivery), "delivery", "", "the `guarantee`: at-least-once (default), at-most-once")
	fl.BoolVar(&f.Exclusive, "exclusive", false, "the tasks are runs of one job, and must not overlap")
	fl.DurationVar((*time.Duration)(&f.LongestTask), "longest-task", 0, "how long a task may take without harm")
	fl.StringVar((*string)(&f.Lease), "lease", "", "the `kind` of lease: fixed, renewed, connection or permanent")
	fl.DurationVar((*time.Duration)(&f.MaxClockSkew), "max-clock-skew", 0, "how far the wall clocks of its hosts may differ")
	fl.StringVar(&f.Setup, "setup", "", "a shell `command` that prepares the server")
	fl.StringVar(&f.Load, "load", "", "a shell `command`, repeated, that gives it work")
	fl.StringArrayVar(&f.Env, "env", nil, "pass `NAME[=VALUE]` to all commands (repeatable)")
}

// Args is a cobra.PositionalArgs that takes the arguments after "--" for the command, and --ttl for its lease.
func (f *ApplicationFlags) Args(cmd *cobra.Command, args []string) error {
	f.Command = args
	f.Unmatched = tellUnmatched(cmd.ErrOrStderr(), cmd.Root().Name())
	// Without a pattern, only Kubernetes has a default for the work of a leader.
	backendName, _ := cmd.Flags().GetString("backend") // every command that takes a program has the flag
	hasLeader := backend.StandsFor(backendName) == backend.Kubernetes
	f.Timed = f.Work == "" && f.Task == "" && (f.DescribesTasks() || !hasLeader)
	changed := cmd.Flags().Changed
	described := slices.ContainsFunc([]string{"work", "task", "done", "delivery", "exclusive", "longest-task", "setup", "load", "env"}, changed)
	switch {
	case len(args) > 0 && cmd.ArgsLenAtDash() != 0:
		return fmt.Errorf("%s takes no argument, but got %q; a program follows --", cmd.CommandPath(), args[0])
	case len(args) == 0 && changed("lease"):
		return errors.New("--lease describes a program after --; a library declares its lease in its adapter")
	case len(args) == 0 && changed("max-clock-skew"):
		return errors.New("--max-clock-skew describes a program after --; a library declares max_clock_skew in its adapter")
	case changed("max-clock-skew") && f.MaxClockSkew <= 0:
		return fmt.Errorf("--max-clock-skew is %s and must be positive, since no two clocks agree exactly", f.MaxClockSkew)
	case changed("longest-task") && f.LongestTask <= 0:
		return fmt.Errorf("--longest-task is %s and must be positive", f.LongestTask)
	case len(args) == 0 && (cmd.ArgsLenAtDash() == 0 || described):
		return errors.New("flags such as --work, --task and --env describe a program, which must follow --")
	case len(args) > 0 && (changed("subject") || changed("processes")):
		return errors.New("the program after -- is the subject; drop --subject and --processes")
	case len(args) > 0 && changed("ttl") && cmd.Flag("ttl").Value.Type() == "duration":
		// The default declares nothing, and neither does a list of ttls to choose from.
		ttl, err := cmd.Flags().GetDuration("ttl")
		f.TTL = scenario.Duration(ttl)
		return err
	}
	return nil
}

// Files returns the words of the application's commands, any of which may name one of its files.
func (f *ApplicationFlags) Files() []string {
	return slices.Concat(f.Command, strings.Fields(f.Setup), strings.Fields(f.Load))
}

// Given reports whether there is a command.
func (f *ApplicationFlags) Given() bool { return len(f.Command) > 0 }

// Subject returns the application as a subject for a backend. It calls [UseOwnServers], so only tcp:// can
// lead an application to a server of the user's.
func (f *ApplicationFlags) Subject(ctx context.Context, backendName string) (s subjects.Subject, err error) {
	if err := f.Validate(); err != nil {
		return s, err
	}
	if scenario.Simulated(backendName) {
		return s, errors.New("an application needs a real server: select one with --backend")
	}
	if err := replica.CheckEnv(&f.Application, backendName); err != nil {
		return s, err
	}
	if _, err := exec.LookPath(f.Command[0]); err != nil {
		return s, fmt.Errorf("the program cannot be started: %w", err)
	}
	err = UseOwnServers() // the program chooses its own keys, and nobody would remove them
	words := replica.WithoutSecrets(&f.Application).Command
	for len(words) > 1 && (words[0] == "env" || strings.Contains(words[0], "=")) {
		words = words[1:]
	}
	name := filepath.Base(words[0])
	if len(words) > 1 && !strings.HasPrefix(words[1], "-") && !strings.ContainsAny(words[1], " {=:") {
		name += " " + filepath.Base(words[1])
	}
	s = subjects.Subject{Name: scenario.ApplicationPrefix + name, Summary: name, Application: &f.Application}
	s.Source = s.Name
	if err != nil {
		return s, err
	}
	return s, CheckLinked(ctx, s.Name, backendName)
}

// StoredApplication is like ApplicationFlags.Subject, for the application of a scenario.
func StoredApplication(ctx context.Context, a *subjects.Application, backendName string, t Trust) (subjects.Subject, error) {
	commands := slices.DeleteFunc([]string{strings.Join(a.Command, " "), a.Setup, a.Load}, func(c string) bool { return c == "" })
	if t == Untrusted {
		what := fmt.Sprintf("the programs %q", commands)
		if len(a.Env) > 0 {
			what += fmt.Sprintf(" with the variables %q", a.Env)
		}
		return subjects.Subject{}, fmt.Errorf("the scenario starts %s; allow that with --allow-exec", what)
	}
	if strings.Contains(strings.Join(slices.Concat(commands, a.Env), " ")+a.Work+a.Task+a.Done, redact.Mask) {
		return subjects.Subject{}, errors.New("a secret was removed from the scenario's command; run locksim probe again, with --only")
	}
	return (&ApplicationFlags{*a}).Subject(ctx, backendName)
}
