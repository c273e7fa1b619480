package main

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench/report"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/resultfile"
)

func showCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "show RESULT.json",
		Short: "Show a result file again, or make its page, tables and pictures",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("%s takes one file, but %d were given", cmd.CommandPath(), len(args))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := readResult(args[0])
			if err != nil {
				return err
			}
			write, err := writerFor(dir, args[0])
			if err != nil {
				return err
			}
			w := cmd.OutOrStdout()
			if err := show(w, r); err != nil {
				return err
			}
			if dir == "" {
				return nil
			}
			if err := write(dir, r); err != nil {
				return err
			}
			fmt.Fprintln(w, "\n"+filepath.Join(dir, report.HTMLFile))
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "out", "", "folder for the result's files (default: none is written)")
	return cmd
}

// writerFor returns a function that fills dir without overwriting input.
func writerFor(dir, input string) (func(string, *result.Result) error, error) {
	write := report.WriteFiles
	for _, path := range report.Paths(dir) {
		switch {
		case dir == "" || !resultfile.Same(path, input):
		case filepath.Base(path) == report.JSONFile:
			write = report.WriteViews
		default:
			return nil, fmt.Errorf("--out %s would overwrite the input %s", dir, input)
		}
	}
	return write, nil
}
