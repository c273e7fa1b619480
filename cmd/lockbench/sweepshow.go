package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/bench/tune"
	"github.com/lockproof/lockproof/internal/humanize"
)

// showSweep prints a sweep as a table, with the advice at its end.
func showSweep(w io.Writer, r *result.Result) error {
	for _, note := range r.Notes {
		fmt.Fprintln(w, humanize.Line(note))
	}
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "profile\tclients\tttl\trenew\t\tfailover p50\tp99\t\tfalse failovers\tat most (95 %)\ttwice as often\ttwice as long\trequests/h\tfront")
	slowest := 1.0
	for _, c := range r.Cells {
		slowest = max(slowest, valueOf(c, result.FailoverP99Name))
	}
	for _, c := range r.Cells {
		falses, most, oftener, longer, front := "", "", "", "", ""
		if m, ok := c.Metric(result.FalseFailoversName); ok {
			falses, most = tune.Frequency(m.Value).String(), tune.Frequency(m.High).String()
			oftener = tune.Frequency(valueOf(c, result.TwiceAsOftenName)).String()
			longer = tune.Frequency(valueOf(c, result.TwiceAsLongName)).String()
		}
		if valueOf(c, result.OnFrontName) > 0 {
			front = "*"
		}
		label := func(key string) string { return humanize.Line(c.Label(key)) }
		p99 := valueOf(c, result.FailoverP99Name)
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%.0f\t%s\n",
			label("profile"), label("clients"), label("ttl"), period(label("renew")), label("source"),
			median(c), short(int64(p99)), strings.Repeat("█", int(12*p99/slowest)),
			falses, most, oftener, longer, valueOf(c, result.RequestsName), front)
	}
	fmt.Fprintln(t)
	showCosts(t, r)
	if err := t.Flush(); err != nil {
		return err
	}
	advice := strings.Split(r.Advice, "\n")
	for i := range advice {
		advice[i] = humanize.Line(advice[i])
	}
	_, err := fmt.Fprintln(w, strings.Join(advice, "\n"))
	return err
}

// valueOf is a metric's value, or 0.
func valueOf(c result.Cell, name string) float64 {
	m, _ := c.Metric(name)
	return m.Value
}

func median(c result.Cell) string {
	d, _ := c.Distribution(result.FailoverName)
	q, _ := d.Quantile(0.5)
	return short(q.Value)
}

// showCosts prints what a store that bills requests would bill, if it is one.
func showCosts(w io.Writer, r *result.Result) {
	head := false
	for _, c := range r.Cells {
		write, billed := c.Metric(result.WriteUnitsName)
		if !billed {
			continue
		}
		if !head {
			head = true
			fmt.Fprintln(w, "cell\twrite units/h\tread units/h\tone lock a month")
		}
		cost := "no price was given"
		if m, ok := c.Metric(result.CostName); ok {
			cost = fmt.Sprintf("%.4f %s", m.Value, humanize.Line(m.Unit))
		}
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%s\n", humanize.Line(c.Name), write.Value, valueOf(c, result.ReadUnitsName), cost)
	}
	if head {
		fmt.Fprintln(w)
	}
}

// short is a duration of nanoseconds to three digits or so.
func short(ns int64) string { return humanize.Duration(time.Duration(ns)) }

// period is a label that is a duration, to three digits or so.
func period(label string) string {
	d, err := time.ParseDuration(label)
	if err != nil {
		return label
	}
	return humanize.Duration(d)
}
