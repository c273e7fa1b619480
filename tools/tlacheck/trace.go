package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// compare reports whether simulated runs are behaviours of docs/spec/Lock.tla.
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
	b.WriteString(">>\nFirst == TraceInit(Runs)\nThen == TraceNext(Runs)\nValid == ValidIsBelieved(Runs)\n====\n")
	r, err := t.tlc(ctx, m, b.String(), traceConfig)
	if err == nil {
		r.Runs, r.Writes = int(m.Runs), writes
	}
	return r, err
}

var traceConfig = fmt.Sprintf(`INIT First
NEXT Then
INVARIANTS MutualExclusion NamedByRecord Valid
CONSTANTS
  Client = {0, 1, 2}
  Modes = {"exclusive", "shared"}
  TTL = %d
  Drift = %d
  MaxQueue = 128
  MaxOpen = 1
  Successor = TRUE
  Settled = FALSE
  Crashes = 0
  Broken = "none"
`, runTTL.Microseconds(), runTTL.Microseconds()/100)

// tla writes x as a record of TLA+. Times are in microseconds: TLC's numbers have 32 bits.
func (x *write) tla(b *strings.Builder) {
	mode := x.mode
	if mode == "" {
		mode = "none"
	}
	fmt.Fprintf(b, `[client |-> %d, attempt |-> %d, wants |-> %q, leaves |-> %s, sent |-> %d, at |-> %d, token |-> %d, mode |-> %q, holders |-> {`,
		x.client, x.attempt, x.wants, strings.ToUpper(strconv.FormatBool(x.leaves)), x.sent.Microseconds(), x.at.Microseconds(), x.token, mode)
	for i, h := range x.holders {
		fmt.Fprintf(b, "%s<<%s, %s>>", comma(i), h.id, strings.ToUpper(strconv.FormatBool(h.known)))
	}
	b.WriteString("}, queue |-> <<")
	for i, q := range x.queue {
		b.WriteString(comma(i) + q.String())
	}
	b.WriteString(">>, valid |-> {")
	for i, c := range x.valid {
		b.WriteString(comma(i) + strconv.Itoa(c))
	}
	b.WriteString("}]")
}

func (i id) String() string { return fmt.Sprintf("<<%d, %d>>", i.client, i.attempt) }

func comma(i int) string {
	if i == 0 {
		return ""
	}
	return ", "
}
