package linearizability

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// streamed judges h in parts of the given size.
func streamed(p Params, h History, size int) (Verdict, Coverage, *Stream) {
	s := NewStream(p, size)
	for _, e := range h {
		if !s.Add(context.Background(), e) {
			break
		}
	}
	v, c := s.Finish(context.Background())
	return v, c, s
}

// differs compares the verdict on a history in parts with that on the whole. A stream that gave
// up may know less, but never finds anything ok that is not.
func differs(whole, parts Verdict, gaveUp bool) string {
	if (whole.Malformed != "") != (parts.Malformed != "") && !gaveUp {
		return "malformed: whole " + whole.Malformed + ", in parts " + parts.Malformed
	}
	for i, p := range parts.Properties {
		w := whole.Properties[i]
		if w.Name == LockLinearizability && (w.Verdict == Unknown || p.Verdict == Unknown && strings.Contains(p.Detail, "the search took too")) {
			continue // the search has limits, and may reach them on the whole or in a part alone
		}
		if p.Verdict != w.Verdict && !(gaveUp && (p.Verdict == Unknown || p.Verdict == NotApplicable)) {
			return w.Name + ": whole " + w.Verdict.String() + " (" + w.Detail + "), in parts " + p.Verdict.String() + " (" + p.Detail + ")"
		}
	}
	return ""
}

func TestAHistoryInPartsIsJudgedAsTheWhole(t *testing.T) {
	parts, gaveUp, violated := map[int]int{}, map[string]int{}, map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(50, 400).Draw(t, "events"))
		p.Promises.Release = genProof(t)
		whole := Check(context.Background(), p, h)
		v, _, s := streamed(p, h, rapid.IntRange(5, 40).Draw(t, "size"))
		if diff := differs(whole, v, s.why != ""); diff != "" {
			t.Fatalf("%s\n%s", diff, text(p, h))
		}
		parts[s.parts]++
		if s.why != "" {
			gaveUp[s.why]++
		}
		for _, name := range violations(v) {
			violated[name]++
		}
	})
	t.Logf("parts %v, gave up %d, violated %v", parts, len(gaveUp), violated)
}

func TestALongContendedHistoryIsJudgedInParts(t *testing.T) {
	p, h := contended(5, 20_000, 1)
	v, c, s := streamed(p, h, 1000)
	if diff := differs(Check(context.Background(), p, h), v, false); diff != "" || s.parts < 10 {
		t.Errorf("%d parts: %s %s", s.parts, diff, s.why)
	}
	if diff := cmp.Diff(CoverageOf(p, h).counts(), c); diff != "" {
		t.Error(diff)
	}
}

// TestViolationsAcrossABorderAreFound cuts each history that is known to be good or bad everywhere.
func TestViolationsAcrossABorderAreFound(t *testing.T) {
	gaveUp := 0
	found := map[string]int{}
	histories := testdataNamed(t, "*")
	maps.Copy(histories, testdataNamed(t, "parts/border")) // found by the test above
	for name, file := range histories {
		p, h := readTestdata(t, file)
		whole := Check(context.Background(), p, h)
		for size := 1; size < min(len(h), 100); size++ {
			s := NewStream(p, size)
			s.most = 1000
			for _, e := range h {
				if !s.Add(context.Background(), e) {
					break
				}
			}
			v, _ := s.Finish(context.Background())
			if diff := differs(whole, v, s.why != ""); diff != "" {
				t.Errorf("%s in parts of %d: %s", name, size, diff)
			}
			if s.why != "" {
				gaveUp++
			}
			for _, property := range violations(v) {
				found[property]++
			}
		}
	}
	t.Logf("gave up %d times, violated %v", gaveUp, found)
	if len(found) < propertyCount {
		t.Errorf("only %d of %d properties were violated", len(found), propertyCount)
	}
}
