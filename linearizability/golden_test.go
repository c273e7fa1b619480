package linearizability

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// TestVerdictsGolden compares the full verdict of each history in testdata with
// testdata/verdicts, to catch any changed number, event or message. After an intended change, run
// it with -rewrite and review the diff.
func TestVerdictsGolden(t *testing.T) {
	known := testdataFiles(t, "*")
	datadriven.RunTest(t, "testdata/verdicts", func(t *testing.T, d *datadriven.TestData) string {
		file := known[d.Cmd]
		delete(known, d.Cmd)
		if file == "" {
			t.Fatalf("there is no history %s", d.Cmd)
		}
		p, h := readTestdata(t, file)
		return verdictText(Check(context.Background(), p, h), CoverageOf(p, h))
	})
	for name := range known {
		t.Errorf("testdata/verdicts does not have %s: add that line, ---- and an empty line, and run with -rewrite", name)
	}
}

// verdictText formats a verdict, one property per line, and the coverage.
func verdictText(v verdict.Verdict, c Coverage) string {
	var b strings.Builder
	fmt.Fprintln(&b, v.Verdict, v.Malformed)
	for _, p := range v.Properties {
		if p.Verdict == verdict.NotApplicable && p.Exempted == nil || v.Malformed != "" {
			continue
		}
		fmt.Fprintf(&b, "%s %v: %s (%s)", p.Name, p.Verdict, p.Detail, p.Counts())
		if len(p.Events) > 0 {
			fmt.Fprintf(&b, " [lock %q, at %d, count %d, size %d, events %v]", p.Lock, p.At, p.Count, p.Size, p.Events)
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "%+v\n", c)
	return b.String()
}
