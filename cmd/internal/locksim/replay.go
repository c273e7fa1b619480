package locksim

import (
	"context"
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
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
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
}

func replayCommand() *cobra.Command {
	var f replayFlags
	cmd := &cobra.Command{
		Use:   "replay DIR|FILE|RACE",
		Short: "Rerun or shrink a recorded run, or show a known race",
		Long: `Replay reruns the scenario in a run folder, a scenario file, or - for standard
input.

A simulated run is repeated exactly. If its trace hash or history differs from
the recording, replay shows where and exits with code 2. But if another version
of Lockproof recorded it, replay says so, and gives the new run's verdict.
A live run cannot be repeated exactly; replay runs the same scenario again.

A fault that you have written into a scenario must fire, or the exit code is 2.

The replay of a probe prints its steps, and exits with 0 for a limitation.

A race from locksim list races is a short script for our model of a library. It
is shown step by step, in the simulator. For some races, a corrected protocol
then plays the same script. nats-get-put also runs on a real server.`,
		Example: `  locksim replay runs/natslock-sim-2
  locksim replay runs/natslock-sim-6 --shrink --out small
  locksim replay nats-get-put`,
		Args: cli.Args("DIR|FILE|RACE"),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return raceNames(), cobra.ShellCompDirectiveDefault
		},
	}
	cmd.Flags().BoolVar(&f.shrink, "shrink", false, "remove faults, clients and time from a failing simulated run, as long as it still fails")
	f.output.register(cmd.Flags())
	cmd.Flags().BoolVar(&f.allowExec, "allow-exec", false, "allow a scenario to start the programs that it names")
	cmd.Flags().StringVar(&f.backend, "backend", "", "your server, as "+lookup.TCPBackend+", if the run was on one")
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
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) && path != stdinPath {
		race, ok := races.Find(path)
		if !ok {
			return fmt.Errorf("%s: no such file or directory, nor a race in locksim list races", path)
		}
		return showRace(cmd, race, &f.output)
	}
	s, recorded, err := readRecording(cmd.Context(), path)
	if err != nil {
		return err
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
	if path == stdinPath && errors.As(err, new(*cli.HandOverError)) {
		return fmt.Errorf("this scenario needs %s, which cannot read standard input again; pass it as a file", lookup.Full)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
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

// readRecording reads a scenario file, or a run folder with its recorded result.
func readRecording(ctx context.Context, path string) (scenario.Scenario, *executor.Result, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		s, err := readScenario(ctx, path)
		return s, nil, err
	}
	if err := checkOneRun(path); err != nil {
		return scenario.Scenario{}, nil, err
	}
	folder, err := report.ReadFolder(path)
	if err != nil {
		return scenario.Scenario{}, nil, err
	}
	return folder.Scenario, folder, nil
}
