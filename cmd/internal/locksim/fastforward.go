package locksim

// This file has locksim probe --fast-forward, and the hidden command that its workers run.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/fastforward"
	"github.com/lockproof/lockproof/internal/humanize"
)

// canFastForward returns nil if --fast-forward would work with the other flags, and on this host.
func (f *probeFlags) canFastForward() error { return lookup.CanFastForward(f.backend) }

// longLease is the length from which --fast-forward is suggested. Real time lets many probes wait side by side, and
// so is faster for a lease of a few seconds.
const longLease = 10 * time.Second

// adviseOnLease implements explore.Config.AdviseOnLease.
func (f *probeFlags) adviseOnLease(lease time.Duration, usual string) string {
	switch {
	case f.fastForward:
		return ""
	case lease < longLease || !f.suggestsFastForward || f.canFastForward() != nil:
		return usual
	}
	return usual + " To keep this lease, add --fast-forward, which skips the time in which all programs sleep."
}

// startPool starts the processes that play the probes of --fast-forward.
func (f *probeFlags) startPool() (*fastforward.Pool, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return fastforward.Start(append([]string{self, fastForwardWorkerName}, f.arguments("fast-forward", "list")...))
}

// skippedNote returns the note for a run whose probes the pool has played.
func skippedNote(pool *fastforward.Pool, began time.Time) string {
	return fmt.Sprintf("time was skipped whenever all programs slept: the probes lasted %s for the programs, and %s in real time; "+
		"stories show the programs' time, and locksim replay repeats a finding in real time; "+
		"the verdict does not hold for a lease that is timed by the processor's counter, see docs/guides/fast-forward.md",
		humanize.Duration(pool.Played().Round(time.Second)), humanize.Duration(time.Since(began).Round(time.Second)))
}

// fastForwardWorkerName is the name of the command that a worker of the pool runs.
const fastForwardWorkerName = "fast-forward-worker"

func fastForwardWorkerCommand() *cobra.Command {
	var f probeFlags
	cmd := &cobra.Command{
		Use: fastForwardWorkerName, Hidden: true, Args: f.application.Args,
		Short: "Play the probes of locksim probe --fast-forward (internal)",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := f.prepare(cmd); err != nil {
				return err
			}
			w := explore.NewWorker()
			defer func() { err = errors.Join(err, w.Close()) }()
			if err := f.addSubjects(cmd.Context(), w); err != nil {
				return err
			}
			return fastforward.Serve(cmd.Context(), w.PlayFastForward, os.Stdin, os.Stdout)
		},
	}
	f.register(cmd.Flags())
	return cmd
}

// addSubjects lets w play the probes of each subject as the victim.
func (f *probeFlags) addSubjects(ctx context.Context, w *explore.Worker) error {
	runs, err := f.runs(ctx, explore.Config{})
	if err != nil {
		return err
	}
	for _, r := range runs {
		if err := w.Add(ctx, r.subject, r.scenario, lookup.Live()); err != nil {
			return err
		}
	}
	return nil
}
