package locksim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
)

// indented wraps text, and indents it by two columns.
func indented(text string) string {
	return "  " + strings.ReplaceAll(humanize.Wrap(text, cli.Width-2), "\n", "\n  ")
}

// showRace shows a race in the simulator and, if it has a live scenario, on a real server.
func showRace(cmd *cobra.Command, r search.Repro, o *outputFlags) error {
	if o.json != "" || o.junit != "" {
		return errors.New("--json and --junit need a recorded run: replay the race first, and then its folder")
	}
	if err := checkFolder(o.dir); err != nil {
		return err
	}
	dir := cmp.Or(o.dir, filepath.Join("runs", r.Name))
	w := cmd.OutOrStdout()
	stage := cli.StatusOf(cmd.Context()).Begin("simulating", cli.Progress{What: "the race " + r.Name})
	simulated, err := r.Simulate(cmd.Context())
	stage.End()
	if errors.Is(err, search.ErrNotReproduced) {
		fmt.Fprintln(w, "UNKNOWN ", r.Name+":", err)
		return cli.ExitError(exitUnknown)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "VIOLATION  the known race %s\n%s\n", r.Name, humanize.Wrap(r.Summary, cli.Width))
	fmt.Fprintf(w, "\nIn the simulator (trace hash %016x)\n", simulated.TraceHash)
	err = printRace(w, simulated, cmp.Or(o.dir, dir+"-sim"))
	if r.Live.Backend != "" {
		err = cmp.Or(err, showLive(cmd, r, dir))
	}
	fmt.Fprintf(w, "\n%s\n", humanize.Wrap(r.Explain, cli.Width))
	return cmp.Or[error](err, cli.ExitError(exitViolation))
}

// showLive shows a race on a real server. That depends on timing, so a miss is not an error.
func showLive(cmd *cobra.Command, r search.Repro, dir string) error {
	w := cmd.OutOrStdout()
	stage := cli.StatusOf(cmd.Context()).Begin("running", cli.Progress{
		What: "the race on " + r.Live.Backend, End: time.Now().Add(r.Live.WithDefaults().Length()), More: true, // it may take several tries
	})
	live, err := r.RunLive(cmd.Context(), lookup.Live()...)
	stage.End()
	switch {
	case err != nil && cli.Interrupted(cmd.Context(), err):
		fmt.Fprintln(w, "\nInterrupted before the race occurred on a real server.")
		return cli.ExitError(exitUnknown)
	case err != nil:
		return fmt.Errorf("on a real server: %w", err)
	case live == nil:
		fmt.Fprintln(w, "\nThe race did not occur on a real server this time. Try again.")
		return nil
	}
	fmt.Fprintf(w, "\nOn %s (%d clients, 5 ms of latency each way)\n", live.Server, live.Scenario.Clients)
	return printRace(w, live, filepath.Clean(dir)+"-live")
}

// printRace writes the run folder of a race, and prints its finding.
func printRace(w io.Writer, r *executor.Result, dir string) error {
	section, options := report.Section{Result: r}, terminalOptions(w)
	options.FindingsOnly = true
	err := (&output{flags: outputFlags{dir: dir}}).writeFolder(&section)
	return cmp.Or(report.Terminal(w, options, section), err)
}
