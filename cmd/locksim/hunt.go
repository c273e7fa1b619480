package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/resultfile"
)

// huntName is the name of the result file, without its ending.
const huntName = "search-strategies"

type huntFlags struct {
	subjects []string
	budget   time.Duration
	dir      string
}

func huntCommand() *cobra.Command {
	var f huntFlags
	cmd := &cobra.Command{
		Use:   "hunt",
		Short: "Compare strategies to find known mistakes",
		Long: "hunt looks for what is known to break the safety of locks (mutants, and the\n" +
			"races of locksim repro) with three strategies:\n\n" +
			"  seeds    long runs with random schedules and all kinds of faults (locksim run)\n" +
			"  pct      random schedules of small runs, by probabilistic concurrency testing\n" +
			"  explore  all schedules of small runs, those with few faults first\n" +
			"           (locksim explore)\n\n" +
			"It writes how many runs and how much processor time each took into\n" +
			huntName + ".md (docs/explore.md). An interrupted hunt writes nothing.",
		Args: namedArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&f.subjects, "subject", nil, "locks, separated by commas (default all with a known mistake)")
	fl.DurationVar(&f.budget, "budget", 5*time.Second, "most processor time for each mistake and strategy")
	fl.StringVar(&f.dir, "out", "results", "directory for the file")
	_ = cmd.RegisterFlagCompletionFunc("subject", completeNames(locksOf(harness.Hunts())))
	return cmd
}

// locksOf returns the names of the locks, each once.
func locksOf(hunts []harness.Hunt) []string {
	var names []string
	for _, h := range hunts {
		names = append(names, h.Subject.Name)
	}
	return slices.Compact(names)
}

// hunts returns those of the chosen locks.
func (f *huntFlags) hunts() ([]harness.Hunt, error) {
	all := harness.Hunts()
	if len(f.subjects) == 0 {
		return all, nil
	}
	known := locksOf(all)
	for _, name := range f.subjects {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("--subject: no known mistake of a lock %q; there are those of %s", name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(all, func(h harness.Hunt) bool { return !slices.Contains(f.subjects, h.Subject.Name) }), nil
}

func (f *huntFlags) run(cmd *cobra.Command) error {
	if f.budget <= 0 || f.budget > time.Hour {
		return fmt.Errorf("--budget is %s and must be more than 0 and at most 1h", f.budget)
	}
	hunts, err := f.hunts()
	if err != nil {
		return err
	}
	if err := checkFolder(f.dir); err != nil {
		return err
	}
	if err := os.MkdirAll(f.dir, 0o777); err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	var files resultfile.Set
	defer func() { _ = files.Close() }()
	path := filepath.Join(f.dir, huntName+".md")
	file, err := files.Create("--out", path)
	if err != nil {
		return err
	}
	defer tuneGC()()
	rows := ""
	for _, h := range hunts {
		row, err := f.row(cmd, h)
		if err != nil {
			return err
		}
		rows += row
	}
	if err := errors.Join(file.Replace([]byte(f.document(rows))), files.Close()); err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), path)
	return nil
}

// row looks for one mistake with every strategy, prints what came of it, and returns the row of the table.
func (f *huntFlags) row(cmd *cobra.Command, h harness.Hunt) (string, error) {
	mistake := cmp.Or(h.Cause, strings.TrimPrefix(h.Subject.Summary, "mutant: "))
	fmt.Fprintf(cmd.OutOrStdout(), "%s\n", humanize.Wrap(h.Subject.Name+": "+mistake, tableWidth))
	row := "| " + h.Subject.Name + " | " + mistake + " |"
	for _, by := range harness.Strategies() {
		r, err := h.Run(cmd.Context(), by, f.budget)
		if err != nil {
			return "", fmt.Errorf("%s by %s: %w", h.Subject.Name, by, err)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "  %-8s %s\n", by, huntCell(r))
		row += " " + huntCell(r) + " |"
	}
	return row + "\n", nil
}

func huntCell(r harness.Hunted) string {
	if r.Found == 0 {
		return "not in " + humanize.Counted(r.Runs, "run")
	}
	each := math.Round(float64(r.Runs) / float64(r.Found))
	return humanize.Counted(int(each), "run") + ", " + humanize.Duration(r.Time/time.Duration(r.Found))
}

func (f *huntFlags) document(rows string) string {
	return fmt.Sprintf(`# Strategies to find a mistake

Made by %[1]s: how many runs and how much processor time it takes to find what is known to break the safety of a lock, with at most
%[2]s for each mistake and strategy. The times are those of one machine. [What this shows](../docs/explore.md#which-strategy-finds-what)

- **seeds**: long runs with random schedules and all kinds of faults, as in %[3]s; the mean of up to ten finds
- **pct**: random schedules of small runs, by probabilistic concurrency testing; the mean of up to ten finds
- **explore**: all schedules of small runs, those with few faults first, as in %[4]s, until the first find

| lock | mistake | seeds | pct | explore |
| --- | --- | --- | --- | --- |
%[5]s`, "`locksim hunt`", humanize.Duration(f.budget), "`locksim run`", "`locksim explore`", rows)
}
