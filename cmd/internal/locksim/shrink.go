package locksim

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

func shrinkCommand() *cobra.Command {
	var o outputFlags
	cmd := &cobra.Command{
		Use:   "shrink DIR|FILE",
		Short: "Minimize a failing scenario",
		Long: `Shrink removes faults and clients from a failing simulated run, and shortens it,
for as long as it still fails. It writes the result to a new run folder.`,
		Example: "  locksim shrink runs/natslock-sim-6 --out small",
		Args:    namedArgs("DIR|FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, recorded, err := readRecording(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if s.Probe != nil {
				return errors.New("a probe needs no shrinking: it has at most one fault; locksim replay shows its story")
			}
			if !scenario.Simulated(s.Backend) {
				return errors.New("only a simulated run can be shrunk; a live run cannot be repeated exactly")
			}
			subject, err := recordedSubject(cmd.Context(), s, recorded, lookup.Untrusted)
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			out, err := o.open(cmd, append(lookup.SubjectFiles(s.Subject), subject.File, args[0])...)
			if err != nil {
				return err
			}
			defer out.close()
			r, err := harness.Run(cmd.Context(), subject, s, lookup.Backends()...)
			if err != nil {
				return err
			}
			if r.Verdict.Verdict != linearizability.Violation {
				return fmt.Errorf("%s does not fail: its verdict is %s", args[0], r.Verdict.Verdict)
			}
			small, err := search.Shrink(cmd.Context(), subject, r, lookup.Backends()...)
			if err != nil && small == r {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "faults: %d -> %d, duration: %s -> %s, clients: %d -> %d\n", len(s.Plan), len(small.Scenario.Plan),
				humanize.Duration(s.Duration.D()), humanize.Duration(small.Scenario.Duration.D()), s.Clients, small.Scenario.Clients)
			return out.finish([]report.Section{{Summary: search.Summarize(small)}})
		},
	}
	o.register(cmd.Flags())
	return cmd
}
