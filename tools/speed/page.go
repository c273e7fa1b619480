//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/tools/internal/meter"
)

// The table belongs between these two lines of the page.
const (
	pagePath  = "results/speed.md"
	beginMark = "<!-- begin of what tools/speed writes -->\n"
	endMark   = "<!-- end of what tools/speed writes -->\n"
)

var processorName = regexp.MustCompile(`(?m)^model name\s*: (.*)$`)

// describeOrigin returns a sentence with the commit, the processor and how busy that is.
func describeOrigin(ctx context.Context) (string, error) {
	commit, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*").Output()
	if err != nil {
		return "", fmt.Errorf("git describe: %w", err)
	}
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "", err
	}
	processor := runtime.GOARCH
	info, err := os.ReadFile("/proc/cpuinfo")
	if name := processorName.FindSubmatch(info); name != nil {
		processor = string(name[1])
	}
	return fmt.Sprintf("Measured at commit %s, on %s (%s), with a load average of %s at the start.",
		bytes.TrimSpace(commit), humanize.Counted(runtime.NumCPU(), "core"), processor, bytes.Fields(load)[0]), err
}

// markdown returns the table of the rows, and after it the output that some of them quote.
func markdown(origin string, rows []row) string {
	var table, quotes strings.Builder
	table.WriteString("| case | input | seconds | CPU seconds | MiB | |\n| --- | --- | ---: | ---: | ---: | --- |\n")
	for _, r := range rows {
		remark := strings.Join(r.surprises, "; ")
		if r.missing != "" {
			remark = "not run: " + r.missing + " is missing"
		}
		cell := func(format string, figure func(meter.Usage) float64) string {
			var figures []string
			for _, u := range r.used {
				figures = append(figures, fmt.Sprintf(format, figure(u)))
			}
			return strings.Join(figures, " → ")
		}
		fmt.Fprintf(&table, "| %s | %s → %s %s | %s | %s | %s | %s |\n",
			r.Name, humanize.Count(r.Size), humanize.Count(growth*r.Size), r.Unit,
			cell("%.2f", func(u meter.Usage) float64 { return u.Wall.Seconds() }),
			cell("%.2f", func(u meter.Usage) float64 { return u.CPU.Seconds() }),
			cell("%.0f", func(u meter.Usage) float64 { return float64(u.Peak) / (1 << 20) }), remark)
		if r.output != "" {
			fmt.Fprintf(&quotes, "\n### %s\n\n```text\n%s\n```\n", r.Name, strings.TrimSpace(r.output))
		}
	}
	return origin + "\n\n" + table.String() + quotes.String()
}

// writePage replaces what is between the marks of a page by text.
func writePage(path, text string) error {
	return safefile.Update(path, func(old []byte) ([]byte, error) {
		before, rest, _ := strings.Cut(string(old), beginMark)
		_, after, found := strings.Cut(rest, endMark)
		if !found {
			return nil, fmt.Errorf("%s lacks the lines %q and %q", path, beginMark, endMark)
		}
		return []byte(before + beginMark + "\n" + text + "\n" + endMark + after), nil
	})
}
