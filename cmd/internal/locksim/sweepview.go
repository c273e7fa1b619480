package locksim

import (
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
)

// sweepView shows the progress of a sweep: a bar on a terminal, and periodic lines otherwise.
type sweepView struct {
	out      *output
	campaign search.Campaign
	bar      *progressBar
	last     fleet.Progress

	started time.Time
	before  int                              // seeds that were run before this command
	printf  func(format string, args ...any) // see progressLines
	seen    map[string]bool

	mu sync.Mutex
}

// Write writes lines above the bar. It is safe for concurrent use.
func (v *sweepView) Write(lines []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bar.above(v.out.stderr).Write(lines)
}

// maxListed limits the failure mechanisms and replay lines that are printed.
const maxListed = 10

func newSweepView(out *output, campaign search.Campaign) *sweepView {
	return &sweepView{out: out, campaign: campaign, bar: out.progress("sweep", int64(campaign.Seeds)), before: -1, seen: map[string]bool{}}
}

// update is called with the stored results, and after each new one.
func (v *sweepView) update(p fleet.Progress) {
	now := time.Now()
	if v.before < 0 {
		v.before, v.started, v.printf = p.Seeds, now, progressLines(v)
		if p.Seeds > 0 {
			fmt.Fprintf(v, "reusing stored results for %s of %s (same code and settings)\n",
				humanize.Count(int64(p.Seeds)), humanize.Counted(int64(v.campaign.Seeds), "seed"))
		}
	}
	v.last = p
	text := v.rate(now)
	v.bar.set(int64(p.Seeds), p.Failed, text)
	if v.bar.progress == nil {
		v.printf("%s of %s, %s failed%s", humanize.Count(int64(p.Seeds)),
			humanize.Counted(int64(v.campaign.Seeds), "seed"), humanize.Count(int64(p.Failed)), text)
	}
}

// rate formats the throughput and the estimated time left.
func (v *sweepView) rate(now time.Time) string {
	text := fmt.Sprintf(", %d in flight", v.last.InFlight)
	done, took := v.last.Seeds-v.before, now.Sub(v.started)
	if done == 0 || took < time.Second {
		return text
	}
	left := time.Duration(float64(took) / float64(done) * float64(v.campaign.Seeds-v.last.Seeds))
	return fmt.Sprintf("%s, %.0f seeds/s, %s left", text, float64(done)/took.Seconds(), left.Round(time.Second))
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
		fmt.Fprintf(v, "seed %d failed, %s\n", m.First, humanize.Line(what))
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
