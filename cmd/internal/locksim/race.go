package locksim

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/report"
)

// showRace shows a known race in the simulator and then, if it names one, on a real server.
func showRace(cmd *cobra.Command, r races.Race, o *outputFlags) error {
	if err := checkFolder(o.dir); err != nil {
		return err
	}
	lookup.Announce(cmd.Context(), r.Server)
	dir := filepath.Clean(cmp.Or(o.dir, filepath.Join("runs", r.Name)))
	simulated, err := showRaceOn(cmd, r, scenario.BackendSim, outputFlags{dir: cmp.Or(o.dir, dir+"-sim"), verbose: o.verbose})
	if err == nil && r.Server != "" {
		fmt.Fprintln(cmd.OutOrStdout())
		_, err = showRaceOn(cmd, r, r.Server, outputFlags{dir: dir + "-live", verbose: o.verbose})
	}
	return cmp.Or[error](err, cli.ExitError(report.ExitCode(nil, simulated)))
}

// showRaceOn plays a race on one backend, writes its run folder, and prints it.
func showRaceOn(cmd *cobra.Command, r races.Race, backend string, flags outputFlags) (s report.Section, err error) {
	out := &output{flags: flags, stdout: cmd.OutOrStdout()}
	stage := cli.StatusOf(cmd.Context()).Begin("playing", cli.Progress{What: "the race " + r.Name + " on " + backend})
	s.Race, err = r.Play(cmd.Context(), backend, lookup.Live()...)
	stage.End()
	switch {
	case cli.Interrupted(cmd.Context(), err):
		s.NotRun = &report.NotRun{Subject: "the known race " + r.Name, Backend: backend, Err: err, Interrupted: true}
		return s, cmp.Or[error](report.Terminal(out.stdout, out.terminalOptions(), s), cli.ExitError(exitUnknown))
	case err != nil:
		return s, fmt.Errorf("%s on %s: %w", r.Name, backend, err)
	}
	err = out.writeFolder(&s)
	return s, cmp.Or(report.Terminal(out.stdout, out.terminalOptions(), s), err)
}
