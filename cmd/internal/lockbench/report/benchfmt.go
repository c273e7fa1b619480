package report

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/perf/benchfmt"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// writeBenchfmt writes r in the Go benchmark format, for benchstat. A cell has one line
// per round. Values without samples appear only in the first, so that benchstat does not
// count them once per round. A cell whose figures are unknown has a comment, and only what is still certain.
func writeBenchfmt(b *bytes.Buffer, r *result.Result) error {
	// benchstat compares only results with equal configuration lines, so whatever may
	// differ between two runs goes into comments.
	for _, f := range []fact{{"schema", result.Schema}, {"go", r.Machine.Go}, {"commit", r.Commit}, {"command", r.Command}} {
		if f.Value != "" {
			fmt.Fprintf(b, "# %s: %s\n", f.Name, oneLine(f.Value))
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintf(b, "# %s\n", oneLine(note))
	}
	var config []benchfmt.Config
	for _, f := range []fact{{"goos", r.Machine.OS}, {"goarch", r.Machine.Arch}, {"cpu", r.Machine.CPU}, {"kind", string(r.Kind)}} {
		if f.Value != "" {
			config = append(config, benchfmt.Config{Key: f.Name, Value: []byte(oneLine(f.Value)), File: true})
		}
	}
	records := unitRecords(r.Cells)
	for _, c := range r.Cells {
		if c.Unknown() {
			fmt.Fprintf(b, "# unknown, so its times are left out: %s\n", benchName(r, c))
		}
		for _, values := range roundValues(forBenchstat(r, c)) {
			records = append(records, &benchfmt.Result{Config: config, Name: benchfmt.Name(benchName(r, c)), Iters: 1, Values: values})
		}
	}
	out := benchfmt.NewWriter(b)
	for _, record := range records {
		if err := out.Write(record); err != nil {
			return fmt.Errorf("report: %w", err)
		}
	}
	return nil
}

// forBenchstat returns c with only the figures that benchstat should compare.
func forBenchstat(r *result.Result, c result.Cell) result.Cell {
	if rated(r) || c.Unknown() {
		c.Distributions = nil
	}
	c.Metrics = slices.DeleteFunc(slices.Clone(c.Metrics), func(m result.Metric) bool {
		// The requests of an acquire are the same however busy the host is.
		exact := c.Overloaded && m.Name == result.RequestsName
		return c.Unknown() && !exact || rated(r) && len(m.Samples) == 0
	})
	return c
}

// unitRecords returns the direction of each unit that has one.
func unitRecords(cells []result.Cell) []benchfmt.Record {
	var records []benchfmt.Record
	seen := make(map[string]bool)
	for _, c := range cells {
		for _, m := range c.Metrics {
			unit := benchUnit(m)
			if (m.Better == result.LowerIsBetter || m.Better == result.HigherIsBetter) && !seen[unit] {
				seen[unit] = true
				records = append(records, &benchfmt.UnitMetadata{
					Key: "better", OrigUnit: unit, Value: string(m.Better),
				})
			}
		}
	}
	return records
}

// roundValues returns the values of a cell, grouped by round.
func roundValues(c result.Cell) [][]benchfmt.Value {
	var rounds [][]benchfmt.Value
	add := func(round int, v float64, unit string) {
		if round == len(rounds) {
			rounds = append(rounds, nil)
		}
		// A metric may repeat a quantile, but a line can have each unit only once.
		if !slices.ContainsFunc(rounds[round], func(x benchfmt.Value) bool { return x.Unit == unit }) {
			rounds[round] = append(rounds[round], benchfmt.Value{Value: v, Unit: unit})
		}
	}
	for _, m := range c.Metrics {
		if len(m.Samples) == 0 {
			add(0, m.Value, benchUnit(m))
		}
		for round, v := range m.Samples {
			add(round, v, benchUnit(m))
		}
	}
	for _, d := range c.Distributions {
		for _, q := range d.Quantiles {
			add(0, float64(q.Value), field(d.Name+"-"+percentileName(q.Fraction)+"-ns"))
		}
	}
	return rounds
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// benchName returns a cell's benchmark name, with a CPU count as package testing adds it.
func benchName(r *result.Result, c result.Cell) string {
	kind := string(r.Kind)
	// A slash separates the parts of a name, so benchstat would cut a subject's path short.
	for _, l := range c.Labels {
		c.Name = strings.Replace(c.Name, l.Key+"="+l.Value, l.Key+"="+strings.ReplaceAll(l.Value, "/", "_"), 1)
	}
	name := strings.ToUpper(kind[:1]) + kind[1:] + "/" + field(c.Name)
	if r.Machine.Cores > 1 {
		name += "-" + strconv.Itoa(r.Machine.Cores)
	}
	return name
}

// field replaces the white space and control characters in s with hyphens.
func field(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s)
	return strings.Join(strings.Fields(s), "-")
}

// benchUnit returns a metric's name, followed by its unit unless that is redundant.
func benchUnit(m result.Metric) string {
	if m.Unit == unitRatio || strings.Contains(m.Name, m.Unit) || strings.HasPrefix(m.Unit, "1/") && strings.HasSuffix(m.Name, m.Unit[1:]) {
		return field(m.Name)
	}
	return field(m.Name + "-" + m.Unit)
}
