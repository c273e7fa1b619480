package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
)

// compare reports whether simulated runs are behaviors of docs/spec/Lock.tla.
func (t *checker) compare(ctx context.Context, m model) (*result, error) {
	var runs []string
	writes := 0
	for i := range m.Runs {
		run, err := simulate(m.First+i, m.Rule)
		if err != nil {
			return nil, err
		}
		runs = append(runs, "<<"+list(run, write.tla)+">>\n")
		writes += len(run)
	}
	module := "---- MODULE Checked ----\nEXTENDS Trace\nRuns == <<\n" + strings.Join(runs, ", ") +
		">>\nFirst == TraceInit(Runs)\nThen == TraceNext(Runs)\nLeasesAgree == ValidInSpec(Runs)\n====\n"
	r, err := t.tlc(ctx, m, module, traceConfig)
	if err == nil {
		r.Writes = writes
	}
	return r, err
}

var traceConfig = fmt.Sprintf(`INIT First
NEXT Then
INVARIANTS MutualExclusion ValidLeaseIsHolder LeasesAgree
CONSTANTS
  Client = {0, 1, 2}
  Modes = {"exclusive", "shared"}
  TTL = %d
  Drift = %d
  MaxQueue = 64
  MaxInFlight = 1
  WallClock = FALSE
  Successor = FALSE
  Synchronous = FALSE
  MaxCrashes = 0
  Broken = "none"
`, runTTL.Microseconds(), runTTL.Microseconds()/100)

// tla returns x as a line with a record of TLA+. Times are in microseconds: TLC's numbers have 32 bits.
func (x write) tla() string {
	const record = "[client |-> %d, serial |-> %d, wants |-> %q, sent |-> %d, at |-> %d, token |-> %d, " +
		"mode |-> %q, holders |-> {%s}, queue |-> <<%s>>, valid |-> {%s}]\n"
	return fmt.Sprintf(record,
		x.client, x.serial, cmp.Or(x.wants, "none"), x.sent.Microseconds(), x.at.Microseconds(), x.token,
		cmp.Or(x.mode, "none"), list(x.holders, logged.tla), list(x.queue, logged.tla), list(x.valid, strconv.Itoa))
}

func (e logged) tla() string {
	return fmt.Sprintf("<<<<%d, %d>>, %q, %s>>", e.client, e.serial, e.mode, strings.ToUpper(strconv.FormatBool(e.fresh)))
}

// list formats each element, and separates them by commas.
func list[E any](elements []E, format func(E) string) string {
	var all []string
	for _, e := range elements {
		all = append(all, format(e))
	}
	return strings.Join(all, ", ")
}
