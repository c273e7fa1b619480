package locksim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/testbed"
)

// textWidth is the width at which text is wrapped.
const textWidth = 80

func reproCommand() *cobra.Command {
	var dir string
	var all bool
	cmd := &cobra.Command{
		Use:   "repro NAME | --all",
		Short: "Reproduce a known race, step by step",
		Long: `Repro reproduces a race from locksim list. It shows the smallest simulated
run step by step, and then the same race on a real server if it needs no faults.
With --all it reproduces every race in the simulator and prints one line each.

Exit codes:
  0  the simulator reproduced the race
  2  it did not, or was interrupted
  3  could not run, or could not write a run folder`,
		Example: `  locksim repro nats-get-put
  locksim repro --all`,
		Args: func(cmd *cobra.Command, args []string) error {
			if all {
				return namedArgs()(cmd, args)
			}
			return namedArgs("NAME")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if all {
				return reproduceAll(cmd)
			}
			r, err := search.FindRepro(args[0])
			if err != nil {
				return err
			}
			return showRace(cmd, r, dir)
		},
	}
	cmd.ValidArgsFunction = completeNames(raceNames())
	cmd.Flags().StringVar(&dir, "out", "runs", "directory for the run folders")
	cmd.Flags().BoolVar(&all, "all", false, "reproduce every known race in the simulator")
	return cmd
}

// reproduceAll reproduces every known race in the simulator.
func reproduceAll(cmd *cobra.Command) error {
	missing := 0
	for _, race := range search.Repros() {
		r, err := race.Simulate(cmd.Context())
		if interrupted(cmd.Context(), err) {
			return err
		}
		if err != nil {
			missing++
			fmt.Fprintf(cmd.OutOrStdout(), "NOT FOUND  %s: %s\n", race.Name, errorLine(err))
			continue
		}
		fmt.Fprintf(cmd.OutOrStdout(), "found      %-29s %s\n", race.Name, describeShrunk(r))
	}
	if missing > 0 {
		return exitWith(exitUnknown)
	}
	return nil
}

// describeShrunk summarizes the clients and faults of a shrunk run.
func describeShrunk(r *harness.Result) string {
	faults := "no faults"
	if n := len(r.Scenario.Plan); n > 0 {
		faults = humanize.Counted(int64(n), "fault")
	}
	return fmt.Sprintf("shrunk to %d clients, %s", r.Scenario.Clients, faults)
}

// showRace shows a race in the simulator and, if it has a live scenario, on a real server.
func showRace(cmd *cobra.Command, r search.Repro, dir string) error {
	w := cmd.OutOrStdout()
	fmt.Fprintln(w, humanize.Wrap(r.Name+": "+r.Summary, textWidth))
	simulated, err := r.Simulate(cmd.Context())
	if errors.Is(err, search.ErrNotReproduced) {
		fmt.Fprintln(w, "NOT FOUND ", err)
		return exitWith(exitUnknown)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "\nIn the simulator (%s; trace hash %016x)\n", describeShrunk(simulated), simulated.TraceHash)
	err = printRace(w, simulated, filepath.Join(dir, r.Name+"-sim"))
	if r.Live.Backend != "" {
		err = cmp.Or(err, showLive(cmd, r, dir))
	}
	fmt.Fprintf(w, "\n%s\n", humanize.Wrap(r.Explain, textWidth))
	return err
}

// showLive shows a race on a real server. That depends on timing, so a miss is not an error.
func showLive(cmd *cobra.Command, r search.Repro, dir string) error {
	w := cmd.OutOrStdout()
	live, err := r.RunLive(cmd.Context(), testbed.All()...)
	switch {
	case err != nil && interrupted(cmd.Context(), err):
		fmt.Fprintln(w, "\nInterrupted before the race occurred on a real server.")
		return exitWith(exitUnknown)
	case err != nil:
		return fmt.Errorf("on a real server: %w", err)
	case live == nil:
		fmt.Fprintln(w, "\nThe race did not occur on a real server this time. Try again.")
		return nil
	}
	fmt.Fprintf(w, "\nOn %s (%d clients, 5 ms of latency each way)\n", live.Server, live.Scenario.Clients)
	return printRace(w, live, filepath.Join(dir, r.Name+"-live"))
}

func printRace(w io.Writer, r *harness.Result, dir string) error {
	sentence := humanize.Wrap(failureReason(r), textWidth-2)
	fmt.Fprintf(w, "  %s\n\n", strings.ReplaceAll(sentence, "\n", "\n  "))
	fmt.Fprint(w, report.Story(r))
	folder, err := (&output{flags: outputFlags{dir: dir}}).runFolder(r)
	if err != nil {
		return fmt.Errorf("run folder: %w", err)
	}
	if folder.HasReport() {
		fmt.Fprintf(w, "\n  report: %s\n", filepath.Join(folder.Dir, report.ReportFile))
	}
	fmt.Fprintf(w, "  replay: %s\n", folder.Replay)
	return folder.Missing
}
