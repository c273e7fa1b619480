package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/testbed/fleet"
)

// sweepView shows how far a sweep is: a bar on a terminal, and a line now and then elsewhere.
type sweepView struct {
	out   *output
	sweep harness.Sweep
	bar   *bar
	last  fleet.Progress

	began     time.Time
	before    int // seeds that were run before this command
	told      time.Time
	mechanism map[string]bool

	writing sync.Mutex
}

// Write writes lines above the bar. Several may write at once.
func (v *sweepView) Write(lines []byte) (int, error) {
	v.writing.Lock()
	defer v.writing.Unlock()
	if v.bar.progress != nil {
		return v.bar.progress.Write(lines)
	}
	return v.out.stderr.Write(lines)
}

const (
	sweepLineEvery = 10 * time.Second
	// mostTold is how many ways to fail are told as they come.
	mostTold = 10
)

func newSweepView(out *output, sweep harness.Sweep) *sweepView {
	return &sweepView{out: out, sweep: sweep, bar: out.progress("sweep", int64(sweep.Seeds)), before: -1, mechanism: map[string]bool{}}
}

// tell is called after each look at the server.
func (v *sweepView) tell(p fleet.Progress) {
	now := time.Now()
	if v.before < 0 {
		v.before, v.began, v.told = p.Seeds, now, now
		if p.Seeds > 0 {
			fmt.Fprintf(v, "reusing stored results for %s of %s (same code and settings)\n", humanize.Count(int64(p.Seeds)), humanize.Counted(int64(v.sweep.Seeds), "seed"))
		}
	}
	v.last = p
	text := v.rate(now)
	v.bar.add(text)
	v.bar.set(int64(p.Seeds), p.Failed)
	if v.bar.progress == nil && now.Sub(v.told) >= sweepLineEvery {
		v.told = now
		fmt.Fprintf(v, "%s of %s, %s failed%s\n", humanize.Count(int64(p.Seeds)), humanize.Counted(int64(v.sweep.Seeds), "seed"), humanize.Count(int64(p.Failed)), text)
	}
}

// rate says how fast it goes, and how long it will take.
func (v *sweepView) rate(now time.Time) string {
	text := fmt.Sprintf(", %d at work", v.last.Busy)
	done, took := v.last.Seeds-v.before, now.Sub(v.began)
	if done == 0 || took < time.Second {
		return text
	}
	left := time.Duration(float64(took) / float64(done) * float64(v.sweep.Seeds-v.last.Seeds))
	return fmt.Sprintf("%s, %.0f seeds/s, %s left", text, float64(done)/took.Seconds(), left.Round(time.Second))
}

// failures tells of each new way to fail, once.
func (v *sweepView) failures(part *harness.Part) {
	for _, m := range part.Mechanisms {
		what := m.Property
		if m.Cause != "" {
			what += ": " + m.Cause
		}
		if v.mechanism[what] || len(v.mechanism) == mostTold {
			continue
		}
		v.mechanism[what] = true
		fmt.Fprintf(v, "seed %d failed, %s\n", m.First, humanize.Line(what))
	}
}

// sweepStatus prints how far a sweep is.
func sweepStatus(cmd *cobra.Command, server *sweepServer, name string) error {
	on, err := fleet.Open(cmd.Context(), server.conn, name)
	if err != nil {
		return err
	}
	var failed []uint64
	c := fleet.Collector{Sweep: on, Found: func(part *harness.Part) { failed = append(failed, part.Failed...) }}
	p, err := c.Look(cmd.Context())
	if err != nil {
		return fmt.Errorf("the sweep %s: %w", name, err)
	}
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "%s: %s of %s, %s failed, %s at work\n", name, humanize.Count(int64(p.Seeds)), humanize.Counted(int64(on.Spec.Seeds), "seed"),
		humanize.Count(int64(p.Failed)), humanize.Counted(int64(p.Busy), "range"))
	sweep := on.Spec.Sweep()
	if sweep.Subject, err = findSubject(cmd.Context(), sweep.Base.Subject, sweep.Base.Backend, false, untrusted); err != nil {
		return err
	}
	if sweep.Subject.Digest != on.Spec.Build.Subject {
		fmt.Fprintln(w, "  the subject's program has changed since this sweep began")
	}
	for _, seed := range failed[:min(len(failed), mostTold)] {
		s, err := sweep.Scenario(seed)
		if err != nil {
			return err
		}
		fmt.Fprintln(w, " ", humanize.Line(report.ReplayLine(s)))
	}
	return nil
}
