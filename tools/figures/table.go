package figures

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

// table renders a table directive.
func (d *document) table(directive string) (string, error) {
	dir, kind, _ := strings.Cut(directive, " ")
	render := map[string]func(string) ([][]string, error){"headline": d.headline, "peers": d.peers}[kind]
	if render == nil {
		return "", errors.New("not of the form DIR headline or DIR peers")
	}
	rows, err := render(dir)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for _, row := range slices.Insert(rows, 1, slices.Repeat([]string{"---"}, len(rows[0]))) {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
	}
	return b.String(), nil
}

func (d *document) result(file string) (*result.Result, error) {
	b, err := fs.ReadFile(d.root, file)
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

// quantile formats a quantile of a cell, or is "-" if there were too few samples.
func quantile(c result.Cell, fraction float64) string {
	if len(c.Distributions) > 0 {
		if q, ok := c.Distributions[0].Quantile(fraction); ok {
			return humanize.Duration(time.Duration(q.Value))
		}
	}
	return "-"
}

// headline has a row for each store and fault. dir/BACKEND-FAULT has the results of locksim run, lockbench
// acquire and lockbench failover.
func (d *document) headline(dir string) ([][]string, error) {
	rows := [][]string{{"store", "faults", "verdict", "acquire p50", "p99", "failover p50", "p99"}}
	for _, store := range [][2]string{{"nats", "NATS"}, {"dynamodb", "DynamoDB Local"}, {"kubernetes", "Kubernetes"}} {
		for _, fault := range []string{"none", "skew", "latency", "partition"} {
			folder := path.Join(dir, store[0]+"-"+fault)
			run, runErr := d.decoded(path.Join(folder, "run.json"))
			acquire, acquireErr := d.result(path.Join(folder, "acquire.json"))
			failover, failoverErr := d.result(path.Join(folder, "failover.json"))
			if err := cmp.Or(runErr, acquireErr, failoverErr); err != nil {
				return nil, err
			}
			verdict, err := pick(run, "verdict")
			if err != nil {
				return nil, err
			}
			a, f := acquire.Cells[0], failover.Cells[0]
			if a.Overlaps+f.Overlaps > 0 {
				verdict = "violation"
			}
			name := strings.TrimSpace(strings.Replace(fault, "skew", "clock skew", 1) + " " + a.Label(fault))
			rows = append(rows, []string{store[1], name, fmt.Sprint(verdict), quantile(a, 0.5),
				quantile(a, 0.99), quantile(f, 0.5), quantile(f, 0.99)})
		}
	}
	return rows, nil
}

// peers has a row for each lock in dir/peers-*/result.json, with its median in each case. A peer that is faster
// than the reference is in bold.
func (d *document) peers(dir string) ([][]string, error) {
	files, err := fs.Glob(d.root, path.Join(dir, "peers-*", "result.json"))
	if err != nil || len(files) == 0 {
		return nil, cmp.Or(err, errors.New("there are no results of peers"))
	}
	rows := [][]string{{"store", "lock", "uncontended", "hand-off", "burst", "failover"}}
	for _, file := range files {
		r, err := d.result(file)
		if err != nil {
			return nil, err
		}
		store := strings.TrimPrefix(path.Base(path.Dir(file)), "peers-")
		for _, c := range r.Cells {
			subject, column := c.Label(result.SubjectLabel), slices.Index(rows[0], c.Label(result.CaseLabel))
			if column < 0 {
				return nil, fmt.Errorf("%s: %s is no case of a comparison", file, c.Name)
			}
			i := slices.IndexFunc(rows, func(row []string) bool { return row[0] == store && row[1] == subject })
			if i < 0 {
				i = len(rows)
				rows = append(rows, []string{store, subject, "-", "-", "-", "-"})
			}
			rows[i][column] = quantile(c, 0.5)
			switch {
			case c.Overlaps > 0:
				rows[i][column] += ", two holders"
			case c.Remark == result.Faster:
				rows[i][column] = "**" + rows[i][column] + "**"
			}
		}
	}
	return rows, nil
}
