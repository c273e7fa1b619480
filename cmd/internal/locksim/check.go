package locksim

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func checkCommand() *cobra.Command {
	o := outputFlags{noFolder: true}
	var set []string
	cmd := &cobra.Command{
		Use:   "check HISTORY|DIR",
		Short: "Check a recorded history",
		Long: `Check runs the checkers on a recorded history.

HISTORY is a history.jsonl written by a program in any language (see
docs/reference/histories.md), or - for standard input. It may be compressed with
gzip. Given a run folder, check reads the history in it.

For the folder of a probe's finding, check prints the findings of that probe,
with their stories. It uses no baseline. A history alone lacks the requests.`,
		Example: `  locksim check history.jsonl --html report.html
  zcat history.jsonl.gz | locksim check - --set ttl=10s`,
		Args: cli.Args("HISTORY|DIR"),
		RunE: func(cmd *cobra.Command, args []string) error { return runCheck(cmd, args[0], set, o) },
	}
	fl := cmd.Flags()
	fl.StringArrayVar(&set, "set", nil, "override a `NAME=VALUE` of the header, such as ttl=10s or promises.tokens=true; may be repeated")
	resultVar(fl, &o.html, "html", "the HTML report")
	o.registerResults(fl)
	return cmd
}

// reportWithin is how long check goes on after an interrupt.
const reportWithin = time.Second

func runCheck(cmd *cobra.Command, path string, set []string, o outputFlags) error {
	out, err := o.open(cmd, path)
	if err != nil {
		return err
	}
	defer out.close()
	// An interrupted check gets a moment to report a violation that it has found. Indexing a long history and
	// telling its story cannot be stopped, so after that moment they are abandoned.
	ctx := cmd.Context()
	patience, giveUp := context.WithCancelCause(context.WithoutCancel(ctx))
	defer giveUp(nil)
	defer context.AfterFunc(ctx, func() { time.AfterFunc(reportWithin, func() { giveUp(context.Cause(ctx)) }) })()
	out.patience = patience
	section, err := interruptible(patience, func() (report.Section, error) { return checkHistory(ctx, path, set) })
	if err != nil {
		return err
	}
	return out.finish([]report.Section{section})
}

// checkHistory reads and checks a history. If it is interrupted, it reports only a violation.
func checkHistory(ctx context.Context, path string, set []string) (report.Section, error) {
	defer cli.StatusOf(ctx).Begin("checking", cli.Progress{What: path}).End()
	r := &executor.Result{}
	path, folder, err := historyPath(path, r)
	if err != nil {
		return report.Section{}, err
	}
	f, err := openInput(path)
	if err != nil {
		return report.Section{}, err
	}
	defer f.Close()
	read, err := interruptible(ctx, func() (historyFile, error) { return readHistoryFile(f) })
	if err != nil {
		return report.Section{}, fmt.Errorf("%s: %w", path, err)
	}
	r.Params = read.params
	r.History = read.events
	completeHeader(r)
	for _, s := range set {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return report.Section{}, fmt.Errorf("--set %s: want NAME=VALUE", s)
		}
		if err := r.Params.Set(name, value); err != nil {
			return report.Section{}, fmt.Errorf("--set %w", err)
		}
	}
	if r.Scenario.Kind.IsProbe() && r.Scenario.Kind != r.Params.Kind {
		return report.Section{}, fmt.Errorf("%s: the folder is that of a probe of the kind %q, but this history is not; give the file instead of the folder",
			path, r.Scenario.Kind)
	}
	if r.Params.Kind.IsProbe() {
		explore.Check(ctx, r)
		r.Coverage = linearizability.CoverageOf(r.Params, r.History)
	} else {
		r.Verdict, r.Coverage = linearizability.CheckWithCoverage(ctx, r.Params, r.History)
	}
	if r.Verdict.Malformed != "" {
		return report.Section{}, fmt.Errorf("%s: %s", path, read.eventsToLines(r.Verdict.Malformed))
	}
	if ctx.Err() != nil {
		if r.Verdict.Verdict != verdict.Violation {
			return report.Section{}, context.Cause(ctx)
		}
	}
	return report.Section{Result: r, Folder: folder}, nil
}

// completeHeader adds to the header of r what earlier versions recorded only in the other files of a run folder.
func completeHeader(r *executor.Result) {
	if r.Interrupted && r.Params.InterruptedAt == 0 {
		r.Interrupt(r.Params.End)
	}
	if r.Params.Kind == history.KindLibrary && !scenario.Simulated(r.Scenario.Backend) && len(r.Params.Unanswered) == 0 {
		r.Params.Unanswered = r.UnansweredAtFailures()
	}
}

// historyPath returns the path of the history file. If path is a run folder, it also reads the rest of the record
// into r, and returns the folder. A file that is missing there only makes the report poorer.
func historyPath(path string, r *executor.Result) (file string, folder report.Folder, err error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return path, folder, nil
	}
	folder = report.FindFolder(path)
	if err := checkOneRun(path); err != nil {
		return "", folder, err
	}
	if err := report.ReadRecord(path, r); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", folder, err
	}
	return filepath.Join(path, report.HistoryFile), folder, nil
}

// checkOneRun returns an error if dir is the folder of many probes.
func checkOneRun(dir string) error {
	_, err := os.Stat(filepath.Join(dir, report.SummaryFile))
	if onlySummary := err == nil && len(report.FindFolder(dir).Files) == 0; !onlySummary {
		return nil
	}
	recorded, err := fs.Glob(os.DirFS(dir), "*/"+report.ScenarioFile)
	if err != nil {
		return err
	}
	if len(recorded) == 0 {
		return fmt.Errorf("%s has only the summary of its probes; none of them was recorded", dir)
	}
	first := filepath.Join(dir, filepath.Dir(recorded[0]))
	return fmt.Errorf("%s has the summary of many probes; give the folder of one probe, such as %s", dir, first)
}

// eventNumber matches the zero-based event indexes in validation errors.
var eventNumber = regexp.MustCompile(`\bevent (\d+)\b`)

// eventsToLines replaces event indexes with the numbers of their lines in f.
func (f historyFile) eventsToLines(text string) string {
	return eventNumber.ReplaceAllStringFunc(text, func(found string) string {
		n, err := strconv.Atoi(strings.TrimPrefix(found, "event "))
		if err != nil || n >= len(f.lines) {
			return found
		}
		return "line " + strconv.Itoa(f.lines[n])
	})
}

type historyFile struct {
	params history.Params
	events history.Events
	lines  []int // the line number of each event
}

// jepsenStart matches the start of a history of Jepsen: after any comments and brackets, a map
// in EDN or an operation in JSON.
var jepsenStart = regexp.MustCompile(`^(?:[\s,\[(]|;.*\n)*(?:#[\w./]*\s*\{|\{[\s,]*:|\{[^}]*"f"\s*:)`)

// readHistoryFile reads a history, which may be gzipped.
func readHistoryFile(r io.Reader) (f historyFile, err error) {
	in := bufio.NewReader(r)
	if magic, err := in.Peek(2); err == nil && magic[0] == 0x1f && magic[1] == 0x8b {
		unpacked, err := safefile.Gunzip(in)
		if err != nil {
			return f, err
		}
		in = bufio.NewReader(unpacked)
	}
	begin, err := in.Peek(4 << 10)
	if err != nil && !errors.Is(err, io.EOF) {
		return f, err
	}
	if jepsenStart.Match(begin) {
		return f, errors.New("check cannot read EDN or Jepsen histories; convert it to the format in docs/reference/histories.md")
	}
	f.params, f.events, f.lines, err = history.ReadNumbered(in)
	return f, err
}
