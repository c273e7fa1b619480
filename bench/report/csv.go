package report

import (
	"encoding/csv"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/bench/result"
)

// writeCSV writes r as RFC 4180 CSV, with one row per metric and one per statistic of each
// distribution. The columns are cell, label.KEY for each label, overlaps, of ("metric" or
// "timing"), name, stat, unit, value, low, high, better, count and samples (space-separated).
func writeCSV(w io.Writer, r *result.Result) error {
	out := csv.NewWriter(w)
	out.UseCRLF = true
	keys := labelKeys(r.Cells)
	head := []string{"cell"}
	for _, key := range keys {
		head = append(head, "label."+key)
	}
	// Write errors are sticky and checked after Flush.
	_ = out.Write(append(head, "overlaps", "of", "name", "stat", "unit", "value", "low", "high", "better", "count", "samples"))
	for _, c := range r.Cells {
		cell := []string{escapeFormula(c.Name)}
		for _, key := range keys {
			cell = append(cell, escapeFormula(c.Label(key)))
		}
		cell = append(cell, strconv.Itoa(c.Overlaps))
		for _, row := range csvRows(c) {
			_ = out.Write(append(cell[:len(cell):len(cell)], row...))
		}
	}
	out.Flush()
	if err := out.Error(); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

func csvRows(c result.Cell) [][]string {
	var rows [][]string
	for _, m := range c.Metrics {
		low, high := "", ""
		if m.Low != 0 || m.High != 0 {
			low, high = decimal(m.Low), decimal(m.High)
		}
		var samples []string
		for _, v := range m.Samples {
			samples = append(samples, decimal(v))
		}
		count := ""
		if len(samples) > 0 {
			count = strconv.Itoa(len(samples))
		}
		rows = append(rows, []string{"metric", escapeFormula(m.Name), "value", escapeFormula(m.Unit), decimal(m.Value), low, high,
			string(m.Better), count, strings.Join(samples, " ")})
	}
	for _, d := range c.Distributions {
		count := strconv.FormatInt(d.Count, 10)
		row := func(stat, value, low, high string) {
			rows = append(rows, []string{"timing", escapeFormula(d.Name), stat, "ns", value, low, high, "", count, ""})
		}
		row("min", strconv.FormatInt(d.Min, 10), "", "")
		for _, q := range d.Quantiles {
			low, high := "", ""
			if q.Low != 0 || q.High != 0 {
				low, high = strconv.FormatInt(q.Low, 10), strconv.FormatInt(q.High, 10)
			}
			row(percentileName(q.Fraction), strconv.FormatInt(q.Value, 10), low, high)
		}
		row("max", strconv.FormatInt(d.Max, 10), "", "")
		row("mean", decimal(d.Mean), "", "")
	}
	return rows
}

func decimal(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// escapeFormula prefixes s with ' if a spreadsheet would evaluate it (OWASP, CSV
// injection).
func escapeFormula(s string) string {
	if s != "" && strings.ContainsAny(s[:1], "=+-@\t\r") {
		return "'" + s
	}
	return s
}
