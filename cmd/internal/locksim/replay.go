package locksim

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
)

// replayFlags are the flags of locksim replay.
type replayFlags struct {
	shrink, allowExec bool
	backend           string
	output            outputFlags

	// The remaining flags are for a race.
	subjectFlags
	ttl           time.Duration
	seed          uint64
	strict, print bool
}

func replayCommand() *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay FILE|RACE|DIR",
		Short: "Play a race file or a known race, or rerun a recorded run",
		Long: `Replay plays a race file against the lock that --subject names. Such a file
lists calls, and what happens to their requests:

  A acquire
  hold A every write as renewal    # waits until A sends one
  B acquire                        # waits until A's lease has expired
  deliver renewal
  C try -> refused

If a step is never reached, the exit code is 2. The format is described in
docs/reference/races.md.

A known race from locksim list races is played against our model of a library,
unless you name another lock or server. --print shows its file.

A run folder or a scenario file is run again. A simulated run is repeated
exactly: if it differs from its recording, replay shows where and exits with 2,
unless another version of Lockproof recorded it. A fault that you have written
into a scenario must fire, or the exit code is 2.

FILE may be - for standard input.`,
		Example: `  locksim replay incident.race --backend nats --subject exec:./adapter
  locksim replay nats-get-put
  locksim replay nats-get-put --print
  locksim replay runs/natslock-sim-6 --shrink --out small`,
		Args: cli.Args("FILE|RACE|DIR"),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return raceNames(), cobra.ShellCompDirectiveDefault
		},
	}
	cmd.Flags().BoolVar(&f.shrink, "shrink", false, "remove faults, clients and time from a failing simulated run, as long as it still fails")
	f.output.register(cmd.Flags())
	cmd.Flags().BoolVar(&f.allowExec, "allow-exec", false, "allow a scenario to start the programs that it names")
	lookup.BackendVar(cmd.Flags(), &f.backend, "",
		"server on which to play a race (default sim); for a run that was on a server of yours, that server as "+lookup.TCPBackend)
	f.registerSubject(cmd.Flags())
	cmd.Flags().DurationVar(&f.ttl, "ttl", 0, "lease duration for a race (default that of its file, or 1s)")
	cmd.Flags().Uint64Var(&f.seed, "seed", 0, "seed for a race in the simulator")
	cmd.Flags().BoolVar(&f.strict, "strict", false, "treat the warnings and limitations of a race as violations")
	cmd.Flags().BoolVar(&f.print, "print", false, "print the file of a race, and play nothing")
	return cmd
}

// chooseServer gives s the server in --backend. A file may come from anywhere, so the addresses in it are never used.
func (f *replayFlags) chooseServer(s *scenario.Scenario) error {
	switch given := strings.HasPrefix(s.Backend, backend.TCPPrefix); {
	case given && !strings.HasPrefix(f.backend, backend.TCPPrefix):
		return fmt.Errorf("the scenario ran on the server %s; name yours with --backend %s", s.Backend, lookup.TCPBackend)
	case given:
		s.Backend = f.backend
	case f.backend != "":
		return errors.New("--backend is only for a scenario that ran on " + lookup.TCPBackend)
	}
	return nil
}

func (f *replayFlags) run(cmd *cobra.Command, path string) error {
	info, err := os.Stat(path)
	switch {
	case path != stdinPath && errors.Is(err, fs.ErrNotExist):
		return f.knownRace(cmd, path)
	case path != stdinPath && err == nil && info.IsDir():
		if err := checkOneRun(path); err != nil {
			return err
		}
		recorded, err := report.ReadFolder(path)
		if err != nil {
			return err
		}
		return f.rerun(cmd, path, recorded.Scenario, recorded)
	}
	file, err := readInput(cmd.Context(), path)
	if err != nil {
		return err
	}
	if !isScenario(path, file) {
		race, err := racefile.Parse(file)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return f.playRace(cmd, path, race)
	}
	s, err := decodeScenario(path, file)
	if err != nil {
		return err
	}
	return f.rerun(cmd, path, s, nil)
}

// knownRace plays the known race with the given name. Unless a flag says otherwise, its model plays it.
func (f *replayFlags) knownRace(cmd *cobra.Command, name string) error {
	race, ok := races.Find(name)
	switch {
	case !ok:
		hint := ""
		if near := fault.Nearest(name, raceNames()); near != "" {
			hint = "; did you mean " + near + "?"
		}
		return fmt.Errorf("%s: no such file or directory, nor a race in locksim list races%s", name, hint)
	case firstGiven(cmd, slices.Concat(raceOnlyFlags, []string{"backend", "json", "junit", "shrink", "allow-exec"})...) == "":
		return showRace(cmd, race, &f.output)
	case !cmd.Flags().Changed("subject"):
		f.given = []string{race.Subject.Name}
	}
	return f.playRace(cmd, name, race.File)
}

// notFromStdin returns err, the error of looking up a subject. If that asks for another program, which could not
// read the input again, it returns an error that says so.
func notFromStdin(path string, err error) error {
	if path == stdinPath && errors.As(err, new(*cli.HandOverError)) {
		return fmt.Errorf("this run needs %s, which cannot read standard input again; pass it as a file", lookup.Full)
	}
	return err
}

// rerun runs the scenario s again, which was read from path. recorded is the result that was saved with it, or nil.
func (f *replayFlags) rerun(cmd *cobra.Command, path string, s scenario.Scenario, recorded *executor.Result) error {
	if flag := firstGiven(cmd, raceOnlyFlags...); flag != "" {
		return fmt.Errorf("--%s is for a race file, and %s is a recorded run", flag, path)
	}
	if err := f.chooseServer(&s); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	switch {
	case f.shrink && s.Kind.IsProbe():
		return errors.New("a probe needs no shrinking: its run has shrunk it already")
	case f.shrink && !scenario.Simulated(s.Backend):
		return errors.New("only a simulated run can be shrunk; a live run cannot be repeated exactly")
	}
	subject, err := scenarioSubject(cmd.Context(), s, lookup.Trust(f.allowExec))
	if err != nil {
		return fmt.Errorf("%s: %w", path, notFromStdin(path, err))
	}
	out, err := f.output.open(cmd, append(subjectFiles(s.Subject, s.OtherSubject), path)...)
	if err != nil {
		return err
	}
	defer out.close()
	run := random.Run
	if s.Kind.IsProbe() {
		run = explore.Replay
	}
	stage := cli.StatusOf(cmd.Context()).Begin("replaying", replayProgress(s, recorded))
	r, err := run(cmd.Context(), subject, s, lookup.Live()...)
	stage.End()
	if err != nil {
		return out.finishEarly(cmd.Context(), s.Subject, s.Backend, err)
	}
	compared := compareRecording(recorded, r)
	if f.shrink && !r.Interrupted {
		for _, line := range compared.warnings {
			fmt.Fprintln(cmd.ErrOrStderr(), line)
		}
		return out.shrinkRun(cmd.Context(), subject, r)
	}
	section := report.Section{Result: r}
	if r.Outcome == nil {
		section = report.Section{Summary: search.Summarize(r)}
	}
	section.Misses = writtenMisses(subject, s, r)
	section.Mismatch, section.Warnings = compared.mismatch, compared.warnings
	err = out.finish([]report.Section{section})
	fmt.Fprintln(cmd.ErrOrStderr(), compared.note)
	if recorded != nil && recorded.SubjectDigest != "" && recorded.SubjectDigest != r.SubjectDigest {
		fmt.Fprintln(cmd.ErrOrStderr(), "the subject's program has changed since this run was recorded")
	}
	return err
}

// writtenMisses returns the faults that never fired in r, a run of s, apart from those that were drawn at random.
func writtenMisses(subject subjects.Subject, s scenario.Scenario, r *executor.Result) []executor.Miss {
	if len(r.Misses) == 0 {
		return nil
	}
	drawn := s.Drawn(subject)
	return slices.DeleteFunc(slices.Clone(r.Misses), func(m executor.Miss) bool { return slices.Contains(drawn, m.Fault) })
}

// replayProgress returns the progress of a replay that begins now. A probe has no set length, so only its
// recording, which may be nil, tells how long it takes.
func replayProgress(s scenario.Scenario, recorded *executor.Result) cli.Progress {
	if !s.Kind.IsProbe() || s.Probe == nil {
		return runProgress(s)
	}
	p := cli.Progress{What: s.Probe.Name()}
	if recorded != nil && !scenario.Simulated(s.Backend) {
		p.End = time.Now().Add(recorded.Params.End)
	}
	return p
}
