package locksim

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/humanize"
)

// checkList returns an error for a flag that makes no sense with --list.
func (f *probeFlags) checkList(cmd *cobra.Command) error {
	for _, name := range []string{"budget", "depth", "fail-fast", "strict", "baseline", "update-baseline", "out", "json", "junit"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--list runs no probe, so it cannot be combined with --%s", name)
		}
	}
	if len(f.given) > 1 {
		return errors.New("--list takes one --subject, because each has probes of its own")
	}
	return nil
}

// listProbes is locksim probe --list. Standard output gets only the names, so that a script can read
// them. If the measurement has found something wrong, standard error gets a report, and the exit code
// is that of the report.
func (f *probeFlags) listProbes(cmd *cobra.Command) error {
	if err := f.checkList(cmd); err != nil {
		return err
	}
	f.output.noFolder = true
	c, out, err := f.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	out.stdout = out.stderr
	c.List = true
	sections, err := f.probe(cmd.Context(), c, out)
	if err != nil {
		return err
	}
	s := sections[0].Probes
	for _, name := range s.Listed {
		fmt.Fprintln(cmd.OutOrStdout(), cli.Line(name))
	}
	if len(s.Probes) > 0 || s.Incomplete != "" || s.Interrupted {
		return out.finish(sections)
	}
	for _, note := range s.Notes {
		fmt.Fprintln(out.stderr, humanize.Wrap("locksim: "+cli.Line(note), cli.Width))
	}
	return nil
}
