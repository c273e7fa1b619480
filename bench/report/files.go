package report

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/statefile"
)

// File names in a result directory.
const (
	JSONFile  = "result.json"
	textFile  = "result.txt"
	benchFile = "result.bench"
	chartFile = "chart.svg"
	HTMLFile  = "report.html"
)

// Paths returns every path in dir that WriteFiles may write or remove.
func Paths(dir string) []string {
	names := []string{JSONFile, textFile, benchFile, chartFile, HTMLFile}
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

// WriteFiles writes r to dir in every format: result.json, result.txt,
// result.bench, report.html and chart.svg, if r has data for one. It creates dir if
// needed, replaces each file atomically, and removes a chart left by an earlier result.
// Everything is rendered before the first write, so a rendering error leaves dir
// unchanged.
func WriteFiles(dir string, r *result.Result) error {
	return writeFiles(dir, r, file{JSONFile, r.Write})
}

// WriteViews is like WriteFiles but leaves result.json alone.
func WriteViews(dir string, r *result.Result) error { return writeFiles(dir, r) }

type file struct {
	name  string
	write func(io.Writer) error
}

// writeFiles writes the given files and then the views of r.
func writeFiles(dir string, r *result.Result, files ...file) error {
	clean := sanitized(r)
	c := newChart(clean)
	files = append(files, []file{
		{textFile, func(w io.Writer) error { return Terminal(w, r, true) }},
		{benchFile, func(w io.Writer) error { return writeBenchfmt(w, clean) }},
		{HTMLFile, func(w io.Writer) error { return writeHTML(w, clean, c) }},
	}...)
	if c != nil {
		files = append(files, file{chartFile, func(w io.Writer) error { _, err := w.Write(c.svg); return err }})
	}
	texts := make([][]byte, len(files))
	for i, f := range files {
		var b bytes.Buffer
		if err := f.write(&b); err != nil {
			return fmt.Errorf("%s: %w", filepath.Join(dir, f.name), err)
		}
		texts[i] = b.Bytes()
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create result directory: %w", err)
	}
	staleChart := c == nil && hasOwnChart(dir)
	for i, f := range files {
		path := filepath.Join(dir, f.name)
		if err := statefile.Replace(path, texts[i], 0o644); err != nil {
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

// hasOwnChart reports whether the chart in dir is the one on the page there.
func hasOwnChart(dir string) bool {
	page, _ := os.ReadFile(filepath.Join(dir, HTMLFile)) // a missing file matches nothing
	chart, _ := os.ReadFile(filepath.Join(dir, chartFile))
	_, drawing, found := bytes.Cut(chart, []byte("<svg"))
	return found && bytes.Contains(page, drawing)
}
