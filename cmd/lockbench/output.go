package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/lockproof/lockproof/bench/report"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/resultfile"
)

// outputFlags select where results are written.
type outputFlags struct {
	dir  string
	json string
}

func (f *outputFlags) register(fl *pflag.FlagSet) {
	fl.StringVar(&f.dir, "out", "", "write the result in all formats to this directory")
	fl.StringVar(&f.json, "json", "", "write the result as JSON to this file, - for standard output")
}

// output is the destination of one command's result. Files are opened before measuring,
// so that a long run does not end in "permission denied".
type output struct {
	command string
	stdout  io.Writer
	stderr  io.Writer
	json    io.Writer // nil without --json
	files   resultfile.Set
	dir     string // of --out
	created bool   // whether open created dir
}

func (f outputFlags) open(cmd *cobra.Command) (*output, error) {
	o := &output{stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr(), command: commandLine(cmd), dir: f.dir}
	if f.dir != "" {
		if _, err := os.Stat(f.dir); errors.Is(err, os.ErrNotExist) {
			o.created = true
		}
		if err := os.MkdirAll(f.dir, 0o777); err != nil {
			return nil, fmt.Errorf("--out: %w", err)
		}
		if err := writable(f.dir); err != nil {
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

// writable checks that a file can be created in dir.
func writable(dir string) error {
	f, err := os.CreateTemp(dir, ".lockbench-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// commandLine returns the command line that repeats the run, without the output flags.
func commandLine(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath()}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "out" && f.Name != "json" {
			words = append(words, "--"+f.Name, quoted(f.Value.String()))
		}
	})
	return strings.Join(words, " ")
}

func quoted(s string) string {
	if s == "" || strings.ContainsAny(s, " '\"$") {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	return s
}

// close removes the files and the directory that open created, if they are empty.
func (o *output) close() {
	_ = o.files.Close()
	if o.created {
		_ = os.Remove(o.dir) // only if it is empty
	}
}

// finish writes r, if it has any cells, and returns errs joined with any write error.
func (o *output) finish(r *result.Result, errs ...error) error {
	if r != nil && len(r.Cells) > 0 {
		r.Command = o.command
		errs = append(errs, show(o.stdout, r))
		if o.json != nil {
			errs = append(errs, r.Write(o.json))
		}
		if o.dir != "" {
			errs = append(errs, report.WriteFiles(o.dir, r))
			fmt.Fprintln(o.stdout, "\n"+filepath.Join(o.dir, report.HTMLFile))
		}
	}
	if err := errors.Join(append(errs, o.files.Close())...); err != nil {
		return err
	}
	if r != nil && r.Incomplete {
		if len(r.Cells) == 0 {
			fmt.Fprintln(o.stderr, "lockbench: interrupted before there was a result")
		}
		return errIncomplete
	}
	return nil
}

// show prints a result. A Tune result has its own, more compact table.
func show(w io.Writer, r *result.Result) error {
	if r.Kind == result.Tune {
		return printTune(w, r)
	}
	return report.Terminal(w, r, width(w))
}

// width returns the width for tables: the terminal's, within readable limits.
func width(w io.Writer) int {
	if f, ok := cli.Terminal(w); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil {
			return min(max(columns, minWidth), maxWidth)
		}
	}
	return defaultWidth
}

// Widths of a table, in columns.
const (
	minWidth     = 72
	defaultWidth = 100
	maxWidth     = 160
)
