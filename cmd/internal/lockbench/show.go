package lockbench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lockbench/report"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func showCommand() *cobra.Command {
	var dir string
	var verbose bool
	cmd := &cobra.Command{
		Use:   "show DIR|RESULT.json",
		Short: "Print a result file, or render it as HTML and SVG",
		Long:  "Show prints a result, given its folder or its JSON file, and exits with the code\nof the run that wrote it.",
		Example: `  lockbench show runs/failover-nats
  lockbench show result.json --out report`,
		Args: cli.Args("RESULT.json or its folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			input := args[0]
			if info, err := os.Stat(input); err == nil && info.IsDir() {
				input = filepath.Join(input, report.JSONFile)
			}
			r, err := readResult(input)
			if err != nil {
				return err
			}
			write, err := writerFor(dir, input)
			if err != nil {
				return err
			}
			w := cmd.OutOrStdout()
			if err := report.Terminal(w, r, verbose); err != nil {
				return err
			}
			if dir == "" {
				return exitStatus(r)
			}
			if err := write(dir, r); err != nil {
				return err
			}
			fmt.Fprintln(w, "\nreport: "+filepath.Join(dir, report.HTMLFile))
			return exitStatus(r)
		},
	}
	cli.OutputVar(cmd.Flags(), &dir, "out", "write the result in all formats to this directory", withdraw)
	registerVerbose(cmd.Flags(), &verbose)
	return cmd
}

// writerFor returns a function that fills dir without overwriting input.
func writerFor(dir, input string) (func(string, *result.Result) error, error) {
	write := report.WriteFiles
	if dir == "" {
		return write, nil
	}
	for _, path := range report.Paths(dir) {
		switch {
		case !safefile.Same(path, input):
		case filepath.Base(path) == report.JSONFile:
			write = report.WriteViews
		default:
			return nil, fmt.Errorf("--out %s would overwrite the input %s", dir, input)
		}
	}
	if err := report.CheckFolder(dir); err != nil {
		return nil, fmt.Errorf("--out: %w", err)
	}
	return write, nil
}

// maxResultSize limits the size of a result file. Real ones are a few megabytes.
const maxResultSize = 256 << 20

func readResult(path string) (*result.Result, error) {
	b, err := safefile.ReadFile(path, maxResultSize)
	if err != nil {
		return nil, err
	}
	r, err := result.Read(b)
	if data := filepath.Join(filepath.Dir(path), report.JSONFile); err != nil && filepath.Base(path) != report.JSONFile &&
		slices.Contains(report.Paths(filepath.Dir(path)), filepath.Clean(path)) {
		return nil, fmt.Errorf("%s does not have the whole result; give %s, or its folder", path, data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}
