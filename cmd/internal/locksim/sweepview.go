package locksim

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
)

// sweepView shows the progress and the failures of a sweep.
type sweepView struct {
	stderr io.Writer
	seeds  int // in the whole sweep
	stage  *cli.Stage
	last   fleet.Progress
	// updated reports whether the stored results have been read.
	updated bool
	seen    map[string]bool
}

// maxListed limits the failure mechanisms and replay lines that are printed.
const maxListed = 10

// newSweepView begins to show progress. The caller must end the view's stage.
func newSweepView(ctx context.Context, stderr io.Writer, seeds int) *sweepView {
	stage := cli.StatusOf(ctx).Begin("sweeping", cli.Progress{What: "reading the stored results"})
	return &sweepView{stderr: stderr, seeds: seeds, stage: stage, seen: map[string]bool{}}
}

// update is called with the stored results, and after each new one.
func (v *sweepView) update(p fleet.Progress) {
	if !v.updated && p.Seeds > 0 {
		fmt.Fprintf(v.stderr, "reusing stored results for %s of %s (same code and settings)\n",
			humanize.Count(int64(p.Seeds)), humanize.Counted(v.seeds, "seed"))
	}
	v.last, v.updated = p, true
	progress := seedProgress(p.Seeds, v.seeds, p.Failed)
	progress.What += fmt.Sprintf(", %d in flight", p.InFlight)
	v.stage.Update(progress)
}

// printFailures prints each new failure mechanism once.
func (v *sweepView) printFailures(shard *search.ShardResult) {
	for _, m := range shard.Mechanisms {
		what := m.Property
		if m.Cause != "" {
			what += ": " + m.Cause
		}
		if v.seen[what] || len(v.seen) == maxListed {
			continue
		}
		v.seen[what] = true
		fmt.Fprintf(v.stderr, "seed %d failed, %s\n", m.First, humanize.Line(what))
	}
}

// sweepStatus prints the progress of a sweep.
func sweepStatus(cmd *cobra.Command, server *sweepServer, name string) error {
	remote, err := fleet.Open(cmd.Context(), server.conn, name)
	if err != nil {
		return err
	}
	if remote.Spec.Probes != "" {
		done, inFlight, err := remote.Count(cmd.Context())
		if err != nil {
			return fmt.Errorf("sweep %s: %w", name, err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s: %s played, %d in flight\n  %s\n", name, humanize.Counted(done, "probe"), inFlight, humanize.Line(remote.Spec.Probes))
		return nil
	}
	var failed []uint64
	c := fleet.Collector{Sweep: remote, OnResult: func(shard *search.ShardResult) { failed = append(failed, shard.Failed...) }}
	p, err := c.Status(cmd.Context())
	if err != nil {
		return fmt.Errorf("sweep %s: %w", name, err)
	}
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "%s: %s of %s, %s failed, %s in flight\n", name, humanize.Count(int64(p.Seeds)),
		humanize.Counted(int64(remote.Spec.Seeds), "seed"),
		humanize.Count(int64(p.Failed)), humanize.Counted(int64(p.InFlight), "range"))
	campaign := remote.Spec.Campaign()
	if campaign.Subject, err = lookup.Subjects(cmd.Context(), campaign.Base, lookup.Untrusted); err != nil {
		return err
	}
	for _, seed := range failed[:min(len(failed), maxListed)] {
		s, err := campaign.Scenario(seed)
		if err != nil {
			return err
		}
		fmt.Fprintln(w, " ", humanize.Line(report.ReplayLine(s)))
	}
	return nil
}
