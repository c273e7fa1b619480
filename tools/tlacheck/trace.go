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
	var b strings.Builder
	writes := 0
	b.WriteString("---- MODULE Checked ----\nEXTENDS Trace\nRuns == <<\n")
	for i := range m.Runs {
		run, err := simulate(m.First+i, m.Rule)
		if err != nil {
			return nil, err
		}
		b.WriteString(comma(int(i)) + "<<")
		for j, x := range run {
			b.WriteString(comma(j))
			x.tla(&b)
			b.WriteByte('\n')
		}
		b.WriteString(">>\n")
		writes += len(run)
	}
	b.WriteString(">>\nFirst == TraceInit(Runs)\nThen == TraceNext(Runs)\nLeasesAgree == ValidInSpec(Runs)\n====\n")
	r, err := t.tlc(ctx, m, b.String(), traceConfig)
	if err == nil {
		r.Runs, r.Writes = int(m.Runs), writes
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

// tla writes x as a record of TLA+. Times are in microseconds: TLC's numbers have 32 bits.
func (x *write) tla(b *strings.Builder) {
	fmt.Fprintf(b, `[client |-> %d, serial |-> %d, wants |-> %q, sent |-> %d, at |-> %d, token |-> %d, mode |-> %q, holders |-> {`,
		x.client, x.serial, cmp.Or(x.wants, "none"), x.sent.Microseconds(), x.at.Microseconds(), x.token, cmp.Or(x.mode, "none"))
	for i, h := range x.holders {
		b.WriteString(comma(i) + h.tla())
	}
	b.WriteString("}, queue |-> <<")
	for i, q := range x.queue {
		b.WriteString(comma(i) + q.tla())
	}
	b.WriteString(">>, valid |-> {")
	for i, c := range x.valid {
		b.WriteString(comma(i) + strconv.Itoa(c))
	}
	b.WriteString("}]")
}

func (e logged) tla() string {
	return fmt.Sprintf("<<<<%d, %d>>, %q, %s>>", e.client, e.serial, e.mode, strings.ToUpper(strconv.FormatBool(e.fresh)))
}

func comma(i int) string {
	if i == 0 {
		return ""
	}
	return ", "
}
