package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

func checkCommand() *cobra.Command {
	var o outputFlags
	var set []string
	var whole bool
	cmd := &cobra.Command{
		Use:   "check HISTORY|DIR",
		Short: "Judge a recorded history",
		Long: "HISTORY is a history.jsonl, written by a program in any language, or - for\n" +
			"standard input; docs/histories.md describes the format. Jepsen's EDN or JSON of\n" +
			"a mutex workload works too, and either may be compressed with gzip. For a run\n" +
			"folder, its history is judged again.\n\n" +
			"A history.jsonl of more than 1,000,000 events is judged in parts while it is\n" +
			"read, in limited memory. With --whole it is judged in memory, like a short one.",
		Example: "  locksim check history.jsonl --html report.html\n" +
			"  zcat history.edn.gz | locksim check - --set ttl=10s",
		Args: takes("HISTORY|DIR"),
		RunE: func(cmd *cobra.Command, args []string) error { return check(cmd, args[0], set, whole, o) },
	}
	fl := cmd.Flags()
	fl.StringArrayVar(&set, "set", nil, "override a `NAME=VALUE` of the header, such as ttl=10s or promises.tokens=true; may be repeated")
	fl.BoolVar(&whole, "whole", false, "keep a long history in memory, and judge it as a whole")
	fl.StringVar(&o.html, "html", "", "write the report page to this file, - for standard output")
	o.registerResults(fl)
	return cmd
}

func check(cmd *cobra.Command, path string, set []string, whole bool, o outputFlags) error {
	out, err := o.open(cmd, path)
	if err != nil {
		return err
	}
	defer out.close()
	most := mostInMemory
	if whole {
		most = math.MaxInt
	}
	part, err := judged(cmd.Context(), path, set, most)
	if err != nil {
		return err
	}
	return out.finish([]report.Part{part})
}

// judged reads a history and judges it, in parts if it has more than most events. If that is
// interrupted, only a violation is reported: nothing found later could change it.
func judged(ctx context.Context, path string, set []string, most int) (report.Part, error) {
	r := &harness.Result{}
	path, folder, err := historyIn(path, r)
	if err != nil {
		return report.Part{}, err
	}
	f, err := input(path)
	if err != nil {
		return report.Part{}, err
	}
	defer f.Close()
	history, err := interruptible(ctx, func() (*historyFile, error) { return readHistoryFile(f, most) })
	if err != nil {
		return report.Part{}, inFile(ctx, path, err)
	}
	for _, s := range set {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return report.Part{}, fmt.Errorf("--set %s: it must be NAME=VALUE", s)
		}
		if err := history.params.Set(name, value); err != nil {
			return report.Part{}, fmt.Errorf("--set %w", err)
		}
	}
	if err := history.judge(ctx, r); err != nil {
		return report.Part{}, inFile(ctx, path, err)
	}
	if r.Verdict.Malformed != "" {
		return report.Part{}, fmt.Errorf("%s: %s", path, inLines(r.Verdict.Malformed))
	}
	if ctx.Err() != nil {
		if r.Verdict.Verdict != linearizability.Violation {
			return report.Part{}, context.Cause(ctx)
		}
		for i := range r.Verdict.Properties {
			p := &r.Verdict.Properties[i]
			p.Detail = strings.Replace(p.Detail, "out of time", "interrupted", 1)
		}
	}
	part := report.Part{Result: r}
	if folder != "" {
		part.Folders = map[uint64]string{r.Scenario.Seed: folder}
	}
	return part, nil
}

// historyIn returns the path of the history file. If path is a run folder, it reads the scenario
// in it and returns the folder too.
func historyIn(path string, r *harness.Result) (file, folder string, err error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return path, "", nil
	}
	file = filepath.Join(path, report.HistoryFile)
	switch r.Scenario, err = report.ReadScenario(path); {
	case err == nil:
		return file, path, nil
	case errors.Is(err, fs.ErrNotExist):
		return file, "", nil
	}
	return "", "", err
}

// inFile says in which file an error is, unless it is that of the interruption.
func inFile(ctx context.Context, path string, err error) error {
	if interrupted(ctx, err) {
		return err
	}
	return fmt.Errorf("%s: %w", path, err)
}

// eventNumber matches how validation names an event: by its position, counted from 0.
var eventNumber = regexp.MustCompile(`\bevent (\d+)\b`)

// inLines replaces event positions by line numbers; the header is line 1.
func inLines(text string) string {
	return eventNumber.ReplaceAllStringFunc(text, func(found string) string {
		n, err := strconv.Atoi(strings.TrimPrefix(found, "event "))
		if err != nil {
			return found
		}
		return "line " + strconv.Itoa(n+2)
	})
}
