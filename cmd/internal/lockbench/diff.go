package lockbench

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/cmd/internal/table"
	"github.com/lockproof/lockproof/internal/humanize"
)

// diffFlags are the flags of lockbench diff.
type diffFlags struct {
	gate  string
	alpha float64
}

func diffCommand() *cobra.Command {
	var f diffFlags
	cmd := &cobra.Command{
		Use:   "diff OLD.json NEW.json",
		Short: "Compare two result files, and optionally fail on a regression",
		Long: `Diff shows how each metric changed between two results, and whether the change
is statistically significant (Mann-Whitney U test).

With --gate, it exits with 1 on a regression, and with 2 if a result is
incomplete or no metric can be compared.`,
		Example: `  lockbench diff old.json new.json
  lockbench diff old.json new.json --gate 10%`,
		Args: fileArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd.OutOrStdout(), args[0], args[1]) },
	}
	cmd.Flags().StringVar(&f.gate, "gate", "", "fail on a significant regression larger than this, such as 10%")
	cmd.Flags().Float64Var(&f.alpha, "alpha", result.DefaultAlpha, "significance level")
	return cmd
}

func (f *diffFlags) run(w io.Writer, oldPath, newPath string) error {
	threshold, err := f.threshold()
	if err != nil {
		return err
	}
	before, err := readResult(oldPath)
	if err != nil {
		return err
	}
	after, err := readResult(newPath)
	if err != nil {
		return err
	}
	c, err := result.Diff(before, after, f.alpha)
	if err != nil {
		return err
	}
	if err := printComparison(w, c); err != nil || f.gate == "" {
		return err
	}
	switch worse := c.Gate(threshold); {
	case len(worse) > 0:
		fmt.Fprintf(w, "\n%s got worse by more than %s\n", humanize.Counted(len(worse), "metric"), f.gate)
		return errFailed
	case c.Gated() == 0:
		fmt.Fprintln(w, "\nunknown: no metric could be compared")
		return errIncomplete
	case before.Incomplete || after.Incomplete:
		fmt.Fprintln(w, "\nunknown: a result is incomplete")
		return errIncomplete
	case before.Overloaded() || after.Overloaded():
		fmt.Fprintln(w, "\nunknown: the host was overloaded for some cells")
		return errIncomplete
	}
	fmt.Fprintf(w, "\n%s compared, none worse by more than %s\n", humanize.Counted(c.Gated(), "metric"), f.gate)
	return nil
}

// threshold parses "10%" as 0.1.
func (f *diffFlags) threshold() (float64, error) {
	if f.gate == "" {
		return 0, nil
	}
	percent, err := strconv.ParseFloat(strings.TrimSuffix(f.gate, "%"), 64)
	if percent != 0 && !strings.HasSuffix(f.gate, "%") || err != nil || !(percent >= 0 && percent <= 1000) {
		return 0, fmt.Errorf("--gate %q is not a percentage such as 10%%", f.gate)
	}
	return percent / 100, nil
}

// formatValue formats a value with its unit.
func formatValue(v float64, unit string) string {
	if unit == "ns" {
		return humanize.Duration(time.Duration(v))
	}
	return strings.TrimSpace(humanize.Number(v) + " " + humanize.Line(unit))
}

func printComparison(w io.Writer, c *result.Comparison) error {
	for _, warning := range c.Warnings {
		fmt.Fprintln(w, "warning:", humanize.Line(warning))
	}
	t := table.New("cell", "metric", "old", "new", "new/old", "p", "verdict").AlignRight(2, 3, 4, 5)
	for _, x := range c.Changes {
		ratio, p := "", ""
		if x.Ratio > 0 {
			ratio = fmt.Sprintf("%.3f", x.Ratio)
		}
		verdict := string(x.Verdict)
		if x.Verdict == result.Inconclusive {
			verdict += ": " + x.Reason
		} else {
			p = fmt.Sprintf("%.3f", x.P)
		}
		t.Add(x.Cell, x.Metric, formatValue(x.Old, x.Unit), formatValue(x.New, x.Unit), ratio, p, verdict)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if len(c.OnlyOld) > 0 {
		fmt.Fprintln(w, "only in the old result:", humanize.Line(strings.Join(c.OnlyOld, ", ")))
	}
	if len(c.OnlyNew) > 0 {
		fmt.Fprintln(w, "only in the new result:", humanize.Line(strings.Join(c.OnlyNew, ", ")))
	}
	return nil
}
