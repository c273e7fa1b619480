package locksim

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/report"
)

func replayCommand() *cobra.Command {
	var o outputFlags
	var allow bool
	cmd := &cobra.Command{
		Use:   "replay DIR|FILE",
		Short: "Rerun a recorded scenario",
		Long: `Replay reruns the scenario in a run folder, a scenario file, or - for standard
input.

A simulated run is repeated exactly. If its trace hash or history differs from
the recording, replay shows where and exits with code 2. A live run cannot be
repeated exactly; replay runs the same scenario again.

The replay of a probe prints its steps, and exits with 0 for a limitation.`,
		Example: `  locksim replay runs/natslock-sim-2
  locksim replay scenario.json --verbose`,
		Args: namedArgs("DIR|FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return replay(cmd, args[0], &o, allow) },
	}
	o.register(cmd.Flags())
	registerAllowExec(cmd.Flags(), &allow)
	return cmd
}

func replay(cmd *cobra.Command, path string, o *outputFlags, allowExec bool) error {
	s, recorded, err := readRecording(cmd.Context(), path)
	if err != nil {
		return err
	}
	subject, err := recordedSubject(cmd.Context(), s, recorded, lookup.Trust(allowExec))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	out, err := o.open(cmd, append(lookup.SubjectFiles(s.Subject), subject.File, path)...)
	if err != nil {
		return err
	}
	defer out.close()
	r, err := harness.Run(cmd.Context(), subject, s, lookup.Backends()...)
	if err != nil {
		sections, err := interruptedSection(cmd.Context(), s.Subject, s.Backend, err)
		if err != nil {
			return err
		}
		return out.finish(sections)
	}
	section := sectionOf(r)
	var note string
	note, section.Mismatch = compareRecording(recorded, r)
	err = out.finish([]report.Section{section})
	fmt.Fprintln(cmd.ErrOrStderr(), note)
	if recorded != nil && recorded.SubjectDigest != "" && recorded.SubjectDigest != r.SubjectDigest {
		fmt.Fprintln(cmd.ErrOrStderr(), "the subject's program has changed since this run was recorded")
	}
	return err
}

// compareRecording compares a run with its recording. mismatch is "" if they agree.
func compareRecording(recorded, r *harness.Result) (note, mismatch string) {
	hash := fmt.Sprintf("trace hash %016x", r.TraceHash)
	switch {
	case !scenario.Simulated(r.Scenario.Backend):
		return "a live run has no trace hash; this was a new run of the same scenario", ""
	case recorded != nil && recorded.Interrupted:
		return hash + "; the recorded run was interrupted and has no hash", ""
	case r.Interrupted:
		return "interrupted: there is no trace hash to compare", ""
	case recorded == nil:
		return hash, ""
	case recorded.TraceHash != r.TraceHash:
		mismatch = fmt.Sprintf("%016x was recorded: %s", recorded.TraceHash, explainHashMismatch(recorded.History, r.History))
		return hash + ", but " + mismatch, mismatch
	}
	if where := firstDifference(recorded.History, r.History); where != "" {
		mismatch = report.HistoryFile + " was changed after it was recorded: " + where
	} else if !sameRun(recorded.Params, r.Params) {
		mismatch = report.HistoryFile + " was changed after it was recorded: line 1 describes another run"
	}
	if mismatch != "" {
		return hash + ", as recorded, but " + mismatch, mismatch
	}
	note = hash + ", as recorded"
	if was, is := recorded.Verdict.Verdict, r.Verdict.Verdict; was != is {
		note += fmt.Sprintf("; the recorded verdict is %s, this version of locksim says %s", was, is)
	}
	return note, ""
}

// sameRun compares the header fields that describe the run. Those that describe the checks
// may differ between versions.
func sameRun(a, b history.Params) bool {
	return a.TTL == b.TTL && a.MaxClockDriftPPM == b.MaxClockDriftPPM && a.HealAt == b.HealAt && a.End == b.End && a.Clients == b.Clients
}

// readRecording reads a scenario file, or a run folder with its recorded result.
func readRecording(ctx context.Context, path string) (scenario.Scenario, *harness.Result, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		s, err := readScenario(ctx, path)
		return s, nil, err
	}
	folder, err := report.ReadFolder(path)
	if err != nil {
		return scenario.Scenario{}, nil, err
	}
	return folder.Scenario, folder, nil
}

// explainHashMismatch explains why two trace hashes differ.
func explainHashMismatch(recorded, now history.Events) string {
	if where := firstDifference(recorded, now); where != "" {
		return where
	}
	return "the histories are the same; it was recorded with another version of locksim"
}

// firstDifference describes the first line at which two histories differ, or returns "".
// The header is line 1.
func firstDifference(recorded, now history.Events) string {
	for i := range min(len(recorded), len(now)) {
		if a, b := recorded[i], now[i]; a != b {
			return fmt.Sprintf("the histories differ at line %d: recorded %q, now %q", i+2, a, b)
		}
	}
	if len(recorded) != len(now) {
		return fmt.Sprintf("the recorded history has %d events, this one %d", len(recorded), len(now))
	}
	return ""
}
