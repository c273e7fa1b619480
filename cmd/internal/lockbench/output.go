package lockbench

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lockbench/report"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// outputFlags select where results are written.
type outputFlags struct {
	dir     string
	json    string
	verbose bool
}

func (f *outputFlags) register(fl *pflag.FlagSet) {
	cli.OutputVar(fl, &f.dir, "out", "write the result in all formats to this `directory` (default runs/COMMAND-BACKEND, unless --json is given)", withdraw)
	registerVerbose(fl, &f.verbose)
	cli.OutputVar(fl, &f.json, "json", "write the result as JSON to this `file`, - for standard output", cli.EmptyFile(report.WrittenJSON))
}

// withdraw is the cli.Withdraw of --out.
func withdraw(dir string, inputs []string) (note string, err error) {
	return "", report.Withdraw(dir, inputs)
}

func registerVerbose(fl *pflag.FlagSet, verbose *bool) {
	fl.BoolVarP(verbose, "verbose", "v", false, "print every row and column, even if they do not fit one screen")
}

// output is the destination of one command's result. Files are opened before measuring,
// so that a long run does not end in "permission denied".
type output struct {
	command string
	stdout  io.Writer
	stderr  io.Writer
	json    io.Writer // nil without --json
	files   safefile.Set
	dir     string   // of --out
	created []string // the directories that open created, innermost first
	verbose bool
}

// open opens the outputs of a measurement on a backend. They must not replace any of the inputs.
func (f outputFlags) open(cmd *cobra.Command, backend string, inputs ...string) (*output, error) {
	if f.dir == "" && f.json == "" {
		f.dir = newFolder(cmd.Name(), backend)
	}
	o := &output{stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr(), command: cli.CommandLine(cmd, "work", "setup", "load", "env"), dir: f.dir, verbose: f.verbose}
	if f.dir != "" {
		for dir := filepath.Clean(f.dir); !exists(dir); dir = filepath.Dir(dir) {
			o.created = append(o.created, dir)
		}
		if err := os.MkdirAll(f.dir, 0o777); err != nil {
			return nil, fmt.Errorf("--out: %w", err)
		}
		if err := cmp.Or(writable(f.dir), report.CheckFolder(f.dir)); err != nil {
			o.close()
			return nil, fmt.Errorf("--out: %w", err)
		}
	}
	switch f.json {
	case "":
	case "-":
		o.json, o.stdout = o.stdout, o.stderr
	default:
		file, err := o.files.Create("--json", f.json)
		if err == nil && f.dir != "" {
			err = o.files.Protect("the result", report.Paths(f.dir)...)
		}
		if err == nil {
			err = o.files.Protect("the subject", inputs...)
		}
		if err == nil {
			err = o.files.ProtectStream("standard output", os.Stdout)
		}
		if err != nil {
			o.close()
			return nil, err
		}
		o.json = file
	}
	return o, nil
}

// newFolder returns a name for a folder in runs that does not exist yet.
func newFolder(command, backend string) string {
	backend, _, _ = strings.Cut(backend, ":")
	name := filepath.Join("runs", command+"-"+backend)
	folder := name
	for n := 2; exists(folder); n++ {
		folder = name + "-" + strconv.Itoa(n)
	}
	return folder
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) && !errors.Is(err, os.ErrPermission) || filepath.Dir(path) == path
}

// writable checks that a file can be created in dir.
func writable(dir string) error {
	f, err := os.CreateTemp(dir, ".lockbench-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// close removes the files and the directory that open created, if they are empty.
func (o *output) close() {
	_ = o.files.Close()
	for _, dir := range o.created {
		_ = os.Remove(dir) // only if it is empty
	}
}

// finish writes r, if it has any cells, and returns errs joined with any write error.
func (o *output) finish(r *result.Result, errs ...error) error {
	if r != nil && len(r.Cells) > 0 {
		r.Command = o.command
		errs = append(errs, report.Terminal(o.stdout, r, o.verbose))
		if o.json != nil {
			errs = append(errs, r.Write(o.json))
		}
		if o.dir != "" {
			errs = append(errs, report.WriteFiles(o.dir, r))
			fmt.Fprintln(o.stdout, "\nreport: "+filepath.Join(o.dir, report.HTMLFile))
		}
	}
	if err := errors.Join(append(errs, o.files.Close())...); err != nil || r == nil {
		return err
	}
	if r.Incomplete && len(r.Cells) == 0 {
		fmt.Fprintln(o.stderr, "lockbench: interrupted before there was a result")
	}
	return exitStatus(r)
}

// exitStatus returns the error with which a command ends that has printed r.
func exitStatus(r *result.Result) error {
	switch {
	case r.Failed:
		return errFailed
	case r.Unknown():
		return errUnknown
	}
	return nil
}
