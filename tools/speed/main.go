//go:build linux

// Command speed times each feature through each interface that users call, with a usual input and one that is
// ten times as large. Run it in the root of the repository, on a Linux host that does nothing else:
//
//	go run ./tools/speed                  all cases; it also writes the table into results/speed.md
//	go run ./tools/speed kit/ check/ok    groups and cases of cases.yaml; it only prints their table
//
// A case whose server or language is missing is reported as not run. The exit code is 1 if a run ends otherwise
// than its case expects. Each run has a folder in -dir, with its output.txt and errors.txt.
//
// Begin reading at cases.yaml, and go on with runner.measure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

func main() {
	dir := flag.String("dir", filepath.Join("runs", "speed"), "`folder` for the programs and the runs")
	limit := flag.Duration("limit", 2*time.Minute, "interrupt a run after this long")
	flag.Parse()
	if err := run(*dir, *limit, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "speed:", err)
		os.Exit(1)
	}
}

func run(dir string, limit time.Duration, names []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cases, err := selectCases(names)
	if err != nil {
		return err
	}
	if _, err := os.Stat(pagePath); err != nil {
		return fmt.Errorf("run it in the root of the repository: %w", err)
	}
	r, err := newRunner(".", dir, limit)
	if err != nil {
		return err
	}
	origin, err := describeOrigin(ctx)
	if err != nil {
		return err
	}
	var rows []row
	for i, c := range cases {
		fmt.Fprintf(os.Stderr, "%d of %d: %s\n", i+1, len(cases), c.Name)
		measured, err := r.measure(ctx, c)
		if err != nil {
			fmt.Print(markdown(origin, rows))
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		rows = append(rows, measured)
	}
	text := markdown(origin, rows)
	fmt.Print(text)
	if len(names) == 0 {
		err = writePage(pagePath, text)
	}
	if slices.ContainsFunc(rows, func(r row) bool { return len(r.surprises) > 0 }) {
		err = errors.Join(err, fmt.Errorf("some runs did not end as expected; their output is in %s", dir))
	}
	return err
}
