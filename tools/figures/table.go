package figures

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// table renders the headline table, which has a row for each store and fault. DIR/BACKEND-FAULT has the
// results of locksim run, lockbench acquire and lockbench failover.
func table(root fs.FS, directive string) (string, error) {
	dir, ok := strings.CutSuffix(directive, " headline")
	if !ok {
		return "", errors.New("not of the form DIR headline")
	}
	var b strings.Builder
	b.WriteString("\n| store | faults | verdict | acquire p50 | p99 | failover p50 | p99 |\n")
	b.WriteString("| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, store := range [][2]string{{"nats", "NATS"}, {"dynamodb", "DynamoDB Local"}, {"kubernetes", "Kubernetes"}} {
		for _, fault := range []string{"none", "skew", "latency", "partition"} {
			folder := path.Join(dir, store[0]+"-"+fault)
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
