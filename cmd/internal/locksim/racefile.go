package locksim

// This file plays a race file against the lock and the server that the flags of locksim replay name.

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/report"
)

// raceOnlyFlags are the flags of locksim replay that only a race can use.
var raceOnlyFlags = []string{"subject", "ttl", "seed", "strict", "print"}

// firstGiven returns the first of the named flags that was given, or "".
func firstGiven(cmd *cobra.Command, names ...string) string {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

// playRace plays a race. path is that of its file, or the name of a known race.
func (f *replayFlags) playRace(cmd *cobra.Command, path string, race *racefile.Race) error {
	ctx := cmd.Context()
	if flag := firstGiven(cmd, "shrink", "allow-exec"); flag != "" {
		return fmt.Errorf("--%s is for a recorded run, and %s is a race", flag, path)
	}
	if f.print {
		_, err := fmt.Fprint(cmd.OutOrStdout(), race)
		return err
	}
	backend := cmp.Or(f.backend, scenario.BackendSim)
	if err := cmp.Or(cli.Positive(cmd, "ttl"), f.parseSubjects(), lookup.CheckBackend(backend)); err != nil {
		return err
	}
	s := scenario.Scenario{Subject: f.subject, OtherSubject: f.other, Backend: backend, TTL: scenario.Duration(f.ttl), Seed: f.seed}
	// The reference lock can be paused only in a process of its own.
	s.Processes = s.ImpliesProcesses() || !scenario.Simulated(backend) && race.Pauses()
	subject, err := lookup.Subjects(ctx, s, lookup.Trusted)
	if err != nil {
		return notFromStdin(path, err)
	}
	out, err := f.output.open(cmd, append(subjectFiles(s.Subject, s.OtherSubject), path)...)
	if err != nil {
		return err
	}
	defer out.close()
	name := strings.TrimSuffix(filepath.Base(path), racefile.Extension)
	if path == stdinPath {
		name = "from standard input"
	}
	stage := cli.StatusOf(ctx).Begin("playing", cli.Progress{What: "the race " + name + " on " + backend})
	r, err := explore.PlayRace(ctx, subject, s, name, race, f.strict, lookup.Live()...)
	stage.End()
	if err != nil {
		return out.finishEarly(ctx, s.Subject, s.Backend, fmt.Errorf("%s: %w", path, err))
	}
	return out.finish([]report.Section{{Result: r}})
}
