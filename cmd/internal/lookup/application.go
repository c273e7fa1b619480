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

// ApplicationHelp describes the command after "--".
const ApplicationHelp = `After --, an unmodified program runs as replicas, of which only one may work.
Each has its own proxy, which it finds in the usual variables, such as
KUBECONFIG, DATABASE_URL and REDIS_URL, or by these placeholders:

  {url} {address} {host} {port} {user} {password} {kubeconfig}   its server
  {lock} {namespace} {shared}     names and a directory that the replicas share
  {name} {dir} {free-port}        its own name, directory and port
  {ttl} {ttl-ms}                  --ttl as a number of seconds or milliseconds

--load finds the first {free-port} of each replica in {dir}/../*/port-1.

--ttl declares the length of the program's lease. Work after a lease has ended
is a violation; where that end is only a guess, a rival must work beside it.
--lease declares its kind. Harm that this kind cannot prevent is a limitation.
--work matches a request as TEXT and as "TEXT -> REPLY". A write that the store
refuses is no work, and neither is the start of an SQL transaction.

Without --work, the replicas take turns at tasks, as schedulers and queue
workers do. A task posts its ID to the URL in LOCKPROOF_WORK, which answers when
the task is done, or else prints lines that match --task and --done. Each task
must run once, none may be lost, and each replica must go on taking tasks. --ttl
is then how long the task of a dead replica may wait. If --load prints the ID of
each task that it has submitted, each must begin. On Kubernetes, a program has
a leader unless a flag such as --delivery says that it has tasks.

The program, --setup and --load get an empty HOME and few of your variables,
such as PATH. --env passes more. This is no sandbox.`

// ApplicationFlags are the flags and arguments that describe an application.
type ApplicationFlags struct{ subjects.Application }

// Register registers the flags.
func (f *ApplicationFlags) Register(fl *pflag.FlagSet) {
	fl.StringVar(&f.Work, "work", "", "a `regexp` for the lines of output, or the requests, that are the program's work")
	fl.StringVar(&f.Task, "task", "", "like --work, a `regexp` for the beginning of a task; its group is the task's ID")
	fl.StringVar(&f.Done, "done", "", "like --task, a `regexp` for the end of a task")
	fl.StringVar((*string)(&f.Delivery), "delivery", "", "the `guarantee` for an interrupted task: at-least-once (default) or at-most-once")
	fl.BoolVar(&f.Exclusive, "exclusive", false, "the tasks are runs of one job, and no two of them may overlap")
	fl.DurationVar((*time.Duration)(&f.LongestTask), "longest-task", 0, "how long a task may take; harm from a task that is no slower is a violation")
	fl.StringVar((*string)(&f.Lease), "lease", "", "the `kind` of the program's lease: fixed, renewed, connection or permanent")
	fl.DurationVar((*time.Duration)(&f.MaxClockSkew), "max-clock-skew", 0, "how far the wall clocks of the program's hosts may differ, if it needs synchronized clocks")
	fl.StringVar(&f.Setup, "setup", "", "a shell `command` that prepares the server for the program")
	fl.StringVar(&f.Load, "load", "", "a shell `command` that gives the program work; it is repeated when it exits")
	fl.StringArrayVar(&f.Env, "env", nil, "pass the variable `NAME[=VALUE]` to the program, --setup and --load (repeatable)")
}

// Args is a cobra.PositionalArgs that takes the arguments after "--" for the command, and --ttl for its lease.
func (f *ApplicationFlags) Args(cmd *cobra.Command, args []string) error {
	f.Command = args
	f.Unmatched = tellUnmatched(cmd.ErrOrStderr(), cmd.Root().Name())
	// Without a pattern, only Kubernetes has a default for the work of a leader.
	backendName, _ := cmd.Flags().GetString("backend") // every command that takes a program has the flag
	hasLeader := backend.StandsFor(backendName) == backend.Kubernetes || f.Lease != ""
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
