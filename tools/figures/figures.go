// Package figures renders the table in results/headline.md. Its test keeps that page equal to the
// measurements, and rewrites it with the flag -update.
package figures

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// Headline returns a Markdown table with a row for each store and fault. Each directory BACKEND-FAULT in
// root has the results of locksim run, lockbench acquire and lockbench failover.
func Headline(root fs.FS) (string, error) {
	var b strings.Builder
	b.WriteString("\n| store | faults | verdict | acquire p50 | p99 | failover p50 | p99 |\n")
	b.WriteString("| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, store := range [][2]string{{"nats", "NATS"}, {"dynamodb", "DynamoDB Local"}, {"kubernetes", "Kubernetes"}} {
		for _, fault := range []string{"none", "skew", "latency", "partition"} {
			folder := store[0] + "-" + fault
			verdict, runErr := readVerdict(root, path.Join(folder, "run.json"))
			acquire, acquireErr := readResult(root, path.Join(folder, "acquire.json"))
			failover, failoverErr := readResult(root, path.Join(folder, "failover.json"))
			if err := cmp.Or(runErr, acquireErr, failoverErr); err != nil {
				return "", err
			}
			a, f := acquire.Cells[0], failover.Cells[0]
			if a.Overlaps+f.Overlaps > 0 {
				verdict = "violation"
			}
			name := strings.TrimSpace(strings.Replace(fault, "skew", "clock skew", 1) + " " + cmp.Or(a.Label(fault), a.Label("clock-offset")))
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %s |\n", store[1], name, verdict,
				quantile(a, 0.5), quantile(a, 0.99), quantile(f, 0.5), quantile(f, 0.99))
		}
	}
	return b.String(), nil
}

// readVerdict returns the verdict in a result of locksim run.
func readVerdict(root fs.FS, file string) (string, error) {
	b, err := fs.ReadFile(root, file)
	if err != nil {
		return "", err
	}
	var run struct{ Verdict string }
	if err := json.Unmarshal(b, &run); err != nil || run.Verdict == "" {
		return "", cmp.Or(err, fmt.Errorf("%s has no verdict", file))
	}
	return run.Verdict, nil
}

func readResult(root fs.FS, file string) (*result.Result, error) {
	b, err := fs.ReadFile(root, file)
	if err != nil {
		return nil, err
	}
	r, err := result.Read(b)
	if err == nil && (r.Incomplete || len(r.Cells) == 0) {
		err = errors.New("the result is incomplete")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// quantile formats a quantile of a cell, or returns "-" if it has too few samples.
func quantile(c result.Cell, fraction float64) string {
	if q, ok := c.Distribution().Quantile(fraction); ok {
		return humanize.Duration(time.Duration(q.Value))
	}
	return "-"
}
