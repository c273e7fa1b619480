package report

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// File names in a result directory.
const (
	JSONFile    = "result.json"
	textFile    = "result.txt"
	benchFile   = "result.bench"
	chartFile   = "chart.svg"
	HTMLFile    = "report.html"
	samplesFile = "samples.csv"
)

// Paths returns every path in dir that WriteFiles may write or remove.
func Paths(dir string) []string {
	names := []string{JSONFile, textFile, benchFile, chartFile, HTMLFile, samplesFile}
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

// WriteFiles writes r to dir in every format: result.json, samples.csv, result.txt,
// result.bench, report.html and chart.svg, if r has data for one. It creates dir if
// needed, replaces each file atomically, and removes a chart left by an earlier result.
// Everything is rendered before the first write, so a rendering error leaves dir
// unchanged.
func WriteFiles(dir string, r *result.Result) error {
	var b bytes.Buffer
	if err := r.Write(&b); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(dir, JSONFile), err)
	}
	return writeFiles(dir, r, file{JSONFile, b.Bytes()}, file{samplesFile, samplesCSV(r)})
}

// samplesCSV returns a line for each measured time, with the name of its cell.
func samplesCSV(r *result.Result) []byte {
	lines := [][]string{{"cell", "nanoseconds"}}
	for _, c := range r.Cells {
		for _, d := range c.Distribution().Samples {
			lines = append(lines, []string{c.Name, strconv.FormatInt(int64(d), 10)})
		}
	}
	var b bytes.Buffer
	_ = csv.NewWriter(&b).WriteAll(lines) // a Buffer does not fail
	return b.Bytes()
}

// WriteViews is like WriteFiles but leaves result.json and samples.csv alone.
func WriteViews(dir string, r *result.Result) error { return writeFiles(dir, r) }

type file struct {
	name string
	data []byte
}

// writeFiles writes the given files and then the views of r.
func writeFiles(dir string, r *result.Result, files ...file) error {
	clean := sanitized(r)
	c := newChart(clean)
	var text, bench, page bytes.Buffer
	if err := cmp.Or(Terminal(&text, r, true), writeBenchfmt(&bench, clean), writeHTML(&page, clean, c)); err != nil {
		return err
	}
	fmt.Fprintln(&text, "schema:", result.Schema)
	files = append(files, file{textFile, text.Bytes()}, file{benchFile, bench.Bytes()}, file{HTMLFile, page.Bytes()})
	if c != nil {
		files = append(files, file{chartFile, c.svg()})
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create result directory: %w", err)
	}
	staleChart := c == nil && isOwn(filepath.Join(dir, chartFile))
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		if err := safefile.Replace(path, f.data, 0o644); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if staleChart {
		if err := os.Remove(filepath.Join(dir, chartFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove stale chart: %w", err)
		}
	}
	return nil
}
