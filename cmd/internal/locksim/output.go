package locksim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/safefile"
)

// outputFlags select where results go.
type outputFlags struct {
	dir   string
	json  string
	junit string
	html  string // report of the first section
	// verbose prints all details instead of a summary.
	verbose bool
	// noFolder is set for a command that only reads a run, or only lists probes.
	noFolder bool
}

func (f *outputFlags) register(fl *pflag.FlagSet) {
	cli.OutputVar(fl, &f.dir, "out", "run `folder` to write (default runs/SUBJECT-BACKEND-SEED)", setAside)
	f.registerResults(fl)
}

// registerResults registers all flags but --out, for a command without a run folder.
func (f *outputFlags) registerResults(fl *pflag.FlagSet) {
	resultVar(fl, &f.json, "json", "the result as JSON")
	resultVar(fl, &f.junit, "junit", "the result as JUnit XML")
	fl.BoolVarP(&f.verbose, "verbose", "v", false, "print the details of every property, all counts and latencies, and more failures")
}

// resultVar defines a flag that names a file to which to write something.
func resultVar(fl *pflag.FlagSet, path *string, name, what string) {
	cli.OutputVar(fl, path, name, "write "+what+" to this `file`, - for stdout", cli.EmptyFile(report.Written))
}

// setAside is the cli.Withdraw of --out. A run is kept, because it may be the only record of a rare failure.
func setAside(dir string, inputs []string) (note string, err error) {
	aside, err := report.SetAside(dir, inputs)
	if aside != "" {
		note = "moved the earlier run in " + dir + " to " + aside
	}
	return note, err
}

// output holds the destinations of a command's results. Files are opened up front, so that
// a long run does not end in "permission denied".
type output struct {
	flags  outputFlags
	stdout io.Writer // human-readable output
	stderr io.Writer
	sinks  []*sink
	files  safefile.Set
	errs   []string // write errors; a command may add its own before finish
	repeat string   // see report.Section.Repeat
	// patience, if not nil, ends the wait for a report that is still being put together.
	patience context.Context
}

// sink is the destination of one machine-readable result.
type sink struct {
	flag   string
	path   string
	render func(w io.Writer, errs []string, sections ...report.Section) error
	file   *safefile.File // nil: standard output
	stdout io.Writer
}

// open opens the result files. It rejects one that would overwrite an input.
func (f outputFlags) open(cmd *cobra.Command, inputs ...string) (*output, error) {
	o := &output{flags: f, stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr()}
	sinks := []*sink{
		{flag: "--json", path: f.json, render: report.JSON},
		{flag: "--junit", path: f.junit, render: report.JUnit},
		{flag: "--html", path: f.html, render: func(w io.Writer, _ []string, s ...report.Section) error { return report.HTML(w, s[0]) }},
	}
	if s := slices.DeleteFunc(slices.Clone(sinks), func(s *sink) bool { return s.path != "-" }); len(s) > 1 {
		return nil, fmt.Errorf("%s and %s cannot both be written to standard output", s[0].flag, s[1].flag)
	}
	for _, s := range sinks {
		var err error
		switch s.path {
		case "":
			continue
		case "-":
			s.stdout = cmd.OutOrStdout()
			o.stdout = o.stderr
		default:
			s.file, err = o.files.Create(s.flag, s.path)
		}
		if err != nil {
			o.close()
			return nil, err
		}
		o.sinks = append(o.sinks, s)
	}
	if err := cmp.Or(checkFolder(f.dir), protectInputs(&o.files, inputs...), o.files.ProtectStream("standard output", os.Stdout)); err != nil {
		o.close()
		return nil, err
	}
	// Sinks that cannot be rewritten go last.
	slices.SortStableFunc(o.sinks, func(a, b *sink) int { return cmp.Compare(a.order(), b.order()) })
	return o, nil
}

// checkFolder returns an error if dir or one of its parents is a file.
func checkFolder(dir string) error {
	for at := dir; at != ""; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		switch {
		case err == nil && !info.IsDir():
			return fmt.Errorf("--out: %s cannot be a folder: %s is a file", dir, at)
		case err == nil || at == filepath.Dir(at):
			return nil
		}
	}
	return nil
}

// close closes the files and removes new ones that are still empty.
func (o *output) close() { _ = o.files.Close() }

// addError records err, if it is not nil, for finish to report.
func (o *output) addError(err error) {
	if err != nil {
		o.errs = append(o.errs, cli.ErrorLine(err))
	}
}

// finishEarly reports a run that was interrupted before it had a result. Any other error
// is returned unchanged.
func (o *output) finishEarly(ctx context.Context, subject, backend string, err error) error {
	if !cli.Interrupted(ctx, err) {
		return err
	}
	notRun := &report.NotRun{Subject: subject, Backend: backend, Err: err, Interrupted: true}
	return o.finish([]report.Section{{NotRun: notRun}})
}

// finish writes the run folders, prints the report, writes the result files, and returns
// the exit status. A failed output is reported on standard error and does not prevent the
// others.
func (o *output) finish(sections []report.Section) error {
	for i := range sections {
		sections[i].Repeat = o.repeat
		o.addError(o.writeFolder(&sections[i]))
	}
	options := o.terminalOptions()
	text, err := o.render(func(w io.Writer) error { return report.Terminal(w, options, sections...) })
	if err != nil {
		return err
	}
	if _, err := o.stdout.Write(text); err != nil {
		o.addError(fmt.Errorf("report: write: %w", err))
	}
	return o.conclude(sections)
}

// render returns what write writes, or an error as soon as o.patience has ended.
func (o *output) render(write func(io.Writer) error) ([]byte, error) {
	return interruptible(cmp.Or(o.patience, context.Background()), func() ([]byte, error) {
		var b bytes.Buffer
		err := write(&b)
		return b.Bytes(), err
	})
}

// finishComparison is like finish, for the sections of a comparison of stores. name is the default name of its folder.
func (o *output) finishComparison(name string, sections []report.Section) error {
	for i := range sections {
		sections[i].Repeat = o.repeat
	}
	var folder report.Folder
	if slices.ContainsFunc(sections, func(s report.Section) bool { return s.Row != nil }) {
		var err error
		folder, err = o.inFreeFolder(name, func(dir string) (report.Folder, error) { return report.WriteComparison(dir, sections) })
		o.addError(err)
	}
	o.addError(report.Comparison(o.stdout, o.terminalOptions(), folder, sections...))
	return o.conclude(sections)
}

func (o *output) terminalOptions() report.TerminalOptions {
	options := terminalOptions(o.stdout)
	options.Verbose = o.flags.verbose
	return options
}

// conclude writes the result files, prints the errors, and returns the exit status.
func (o *output) conclude(sections []report.Section) error {
	o.write(sections)
	o.addError(o.files.Close())
	for _, p := range sections {
		if p.NotRun != nil && !p.NotRun.Interrupted {
			what := fmt.Sprintf("%s on %s could not be run: ", p.NotRun.Subject, p.NotRun.Backend)
			cli.PrintMessage(o.stderr, "locksim", what+cli.ErrorText(p.NotRun.Err))
		}
	}
	for _, e := range o.errs {
		cli.PrintMessage(o.stderr, "locksim", e)
	}
	if code := report.ExitCode(o.errs, sections...); code != exitOK {
		return cli.ExitError(code)
	}
	return nil
}

// write writes all sinks. If one fails, the others must report that error, so files that
// were already written are rewritten.
func (o *output) write(sections []report.Section) {
	for i := 0; i < len(o.sinks); {
		s := o.sinks[i]
		err := o.writeTo(s, sections)
		o.addError(err)
		if err == nil && s.order() == 0 {
			i++
			continue
		}
		o.sinks = slices.Delete(o.sinks, i, i+1) // it has failed, or cannot be rewritten
		if err != nil {
			i = 0
		}
	}
}

// order is 0 for a regular file, which can be rewritten, 1 for a pipe or device, and 2 for
// standard output.
func (s *sink) order() int {
	switch {
	case s.file == nil:
		return 2
	case !s.file.Regular():
		return 1
	}
	return 0
}

func (o *output) writeTo(s *sink, sections []report.Section) error {
	errs := o.errs
	b, err := o.render(func(w io.Writer) error { return s.render(w, errs, sections...) })
	if err != nil {
		return fmt.Errorf("%s: %w", s.flag, err)
	}
	if s.file != nil {
		return s.file.Replace(b)
	}
	if _, err := s.stdout.Write(b); err != nil {
		return fmt.Errorf("%s: %w", s.flag, err)
	}
	return nil
}

// writeFolder writes the run folder of a section, if it has one.
func (o *output) writeFolder(s *report.Section) (err error) {
	var name string
	if o.flags.noFolder {
		return nil
	}
	if s.Probes != nil {
		name = probeFolderName(s.Probes.Scenario)
	} else if r := s.Sample(); r != nil {
		name = folderName(r.Scenario)
	} else {
		return nil
	}
	s.Folder, err = o.inFreeFolder(name, func(dir string) (report.Folder, error) { return report.WriteFolder(dir, *s) })
	return err
}

// inFreeFolder calls write with --out, or else with the folder of the given name in runs. If that is taken by another
// run, an input or another result of this command, it appends a number.
func (o *output) inFreeFolder(name string, write func(dir string) (report.Folder, error)) (report.Folder, error) {
	for n := 1; ; n++ {
		dir := filepath.Clean(cmp.Or(o.flags.dir, filepath.Join("runs", name)))
		if n > 1 {
			dir += "-" + strconv.Itoa(n)
		}
		if o.files.Uses(dir) {
			continue
		}
		folder, err := write(dir)
		if !errors.Is(err, report.ErrOtherRun) || n >= 1000 {
			return folder, cmp.Or(err, folder.Missing)
		}
	}
}

// terminalOptions returns the width and color settings for w.
func terminalOptions(w io.Writer) report.TerminalOptions {
	f, ok := cli.Terminal(w)
	if !ok {
		return report.TerminalOptions{}
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		width = 0
	}
	return report.TerminalOptions{Color: cli.Colors(), Width: width}
}

var nonWordChars = regexp.MustCompile(`\W+`)

// safeName sanitizes and truncates the name of a folder, because a subject may be a long
// command with paths.
func safeName(name string) string {
	name = nonWordChars.ReplaceAllString(name, "-")
	return name[max(0, len(name)-100):]
}

// folderName returns the default name of a run folder.
func folderName(s scenario.Scenario) string {
	if s.Probe != nil && s.Probe.Race != "" {
		return safeName(strings.TrimSuffix(probeFolderName(s), "probe") + "race-" + s.Probe.Name())
	}
	if s.Probe != nil {
		return safeName(probeFolderName(s) + "-" + s.Probe.Name())
	}
	name := safeName(strings.Join(s.Subjects(), "-") + "-" + s.Backend)
	if s.ShrunkFrom != nil {
		return fmt.Sprintf("%s-%d-shrunk", name, *s.ShrunkFrom)
	}
	return fmt.Sprintf("%s-%d", name, s.Seed)
}
