package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/report"
)

func trendCommand() *cobra.Command {
	var page string
	state := filepath.Join(".lockproof", "gate.json")
	cmd := &cobra.Command{
		Use:   "trend [FILE...]",
		Short: "Show how past runs went",
		Long: "trend shows the seeds, takeovers, failures and speed of past runs, oldest first.\n" +
			"FILE is the state of a locksim gate, which remembers its runs, or what --json of\n" +
			"another command has written. These have no date, so they are shown by name, in\n" +
			"the order given. Without FILE it is " + state + ".",
		Example: "  locksim trend --html trend.html\n  locksim trend nightly/*.json",
		RunE: func(cmd *cobra.Command, paths []string) error {
			if len(paths) == 0 {
				paths = []string{state}
			}
			return trend(cmd, paths, page)
		},
	}
	cmd.Flags().StringVar(&page, "html", "", "write a page with charts to this file, - for standard output")
	return cmd
}

func trend(cmd *cobra.Command, paths []string, page string) error {
	var runs []report.PastRun
	for _, path := range paths {
		b, err := readSmall(cmd.Context(), path)
		if err != nil {
			return err
		}
		past, err := pastRuns(b)
		if err != nil {
			return fmt.Errorf("%s%s: %w", path, lineOf(b, err), err)
		}
		for _, r := range past {
			r.Name = path
			runs = append(runs, r)
		}
	}
	if len(runs) == 0 {
		return errors.New("there are no past runs; each locksim gate adds one to its state")
	}
	text := cmd.OutOrStdout()
	switch page {
	case "":
	case "-":
		return report.TrendHTML(text, runs)
	default:
		var files resultfile.Set
		file, err := files.Create("--html", page)
		if err == nil {
			err = cmp.Or(protectInputs(&files, paths...), files.ProtectStream("standard output", os.Stdout))
		}
		if err == nil {
			err = report.TrendHTML(file, runs)
		}
		if err := errors.Join(err, files.Close()); err != nil {
			return err
		}
	}
	return report.TrendTerminal(text, terminalOptions(text), runs)
}

// pastRuns reads the state of a gate, or a result.
func pastRuns(b []byte) ([]report.PastRun, error) {
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, err
	}
	if head.Schema == gateSchema {
		s, err := decodeGateState(b)
		return s.Runs, err
	}
	return report.ReadPast(b)
}

var quoted = regexp.MustCompile(`"[^"]+"(: -?\d+)?`)

// lineOf returns the line of a JSON text that an error is about, after a colon, or nothing. encoding/json has
// the place of some errors. The others quote what is wrong.
func lineOf(b []byte, err error) string {
	var at int64
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		at = syntax.Offset
	case errors.As(err, &kind):
		at = kind.Offset
	default:
		at = int64(bytes.Index(b, []byte(quoted.FindString(err.Error()))))
	}
	if at < 0 || at > int64(len(b)) {
		return ""
	}
	return fmt.Sprintf(":%d", 1+bytes.Count(b[:at], []byte("\n")))
}
