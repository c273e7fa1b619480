package linearizability

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
)

// checkInParts checks h with a Stream of the given part size.
func checkInParts(p history.Params, h history.Events, size int) (Verdict, Coverage, *Stream) {
	s := NewStream(p, size)
	for _, e := range h {
		if !s.Add(context.Background(), e) {
			break
		}
	}
	v, c := s.Finish(context.Background())
	return v, c, s
}

// checkEventByEvent checks h in parts that end wherever the time advances.
func checkEventByEvent(p history.Params, h history.Events) (Verdict, Coverage, *Stream) {
	s := NewStream(p, 100)
	for _, e := range h {
		s.size = 1
		if !s.Add(context.Background(), e) {
			break
		}
	}
	v, c := s.Finish(context.Background())
	return v, c, s
}

// diffVerdicts compares the verdict of a Stream with that of Check. A Stream that gave up may
// decide less, but must not report a false ok.
func diffVerdicts(whole, parts Verdict, gaveUp bool) string {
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

func TestStreamMatchesCheck(t *testing.T) {
	parts, gaveUp, violated := map[int]int{}, map[string]int{}, map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(50, 400).Draw(t, "events"))
		p.Promises.Release = genProof(t)
		whole := Check(context.Background(), p, h)
		v, _, s := checkInParts(p, h, rapid.IntRange(5, 40).Draw(t, "size"))
		if diff := diffVerdicts(whole, v, s.gaveUp != ""); diff != "" {
			t.Fatalf("%s\n%s", diff, historytest.Encode(p, h))
		}
		parts[s.parts]++
		if s.gaveUp != "" {
			gaveUp[s.gaveUp]++
		}
		for _, name := range violations(v) {
			violated[name]++
		}
	})
	t.Logf("parts %v, gave up %d, violated %v", parts, len(gaveUp), violated)
}

func TestStreamLongContendedHistory(t *testing.T) {
	p, h := historytest.Contended(5, slow.Size(8_000, 20_000), 1)
	v, c, s := checkInParts(p, h, 1000)
	if diff := diffVerdicts(Check(context.Background(), p, h), v, false); diff != "" || s.parts < 10 {
		t.Errorf("%d parts: %s %s", s.parts, diff, s.gaveUp)
	}
	if diff := cmp.Diff(CoverageOf(p, h).counts(), c); diff != "" {
		t.Error(diff)
	}
}

// Each known history is split at every position.
func TestStreamFindsViolationsAcrossParts(t *testing.T) {
	gaveUp := 0
	found := map[string]int{}
	histories := testdataFiles(t, "*")
	maps.Copy(histories, testdataFiles(t, "parts/border")) // found by TestStreamMatchesCheck
	for name, file := range histories {
		p, h := readTestdata(t, file)
		whole := Check(context.Background(), p, h)
		for size := 1; size < min(len(h), slow.Size(12, 100)); size++ {
			s := NewStream(p, size)
			s.maxSize = 1000
			for _, e := range h {
				if !s.Add(context.Background(), e) {
					break
				}
			}
			v, _ := s.Finish(context.Background())
			if diff := diffVerdicts(whole, v, s.gaveUp != ""); diff != "" {
				t.Errorf("%s in parts of %d: %s", name, size, diff)
			}
			if s.gaveUp != "" {
				gaveUp++
			}
			for _, property := range violations(v) {
				found[property]++
			}
		}
	}
	t.Logf("gave up %d times, violated %v", gaveUp, found)
	if len(found) < numProperties {
		t.Errorf("only %d of %d properties were violated", len(found), numProperties)
	}
}

// TestStreamContext checks which events a Stream carries into the next part. Too few hide a
// violation, and too many exhaust its memory.
func TestStreamContext(t *testing.T) {
	for _, c := range readCases(t, "context") {
		p, h := historytest.Parse(c.script)
		var checker Checker
		if err := checker.load(&p, h); err != nil {
			t.Fatalf("%s: %v", c.where, err)
		}
		var kept []string
		for _, e := range checker.appendContext(nil, &p, 10) {
			at := fmt.Sprint(e.At)
			if !slices.Contains(h, e) {
				at += "'"
			}
			kept = append(kept, at)
		}
		got := fmt.Sprint(kept)
		if !strings.HasSuffix(c.want, "exactly") {
			got = strings.ReplaceAll(got, "'", "")
		}
		if got != strings.TrimSuffix(c.want, " exactly") {
			t.Errorf("%s: %s\nkeeps %s, want %s", c.where, c.script, got, c.want)
		}
	}
}

func TestStreamLookback(t *testing.T) {
	for fields, want := range map[string]int64{
		"TTL=100 MaxClockDriftPPM=30000 NoticeSlack=7 RoundTrip=5": 2 * (100 + 6 + 7 + 10),
		"TTL=100 LivenessTTLs=3 Lateness=5":                        2*300 + 20,
		"TTL=100 CallLimit=400":                                    800,
	} {
		if p, _ := historytest.Parse(fields); lookback(&p) != want {
			t.Errorf("%s: %d, want %d", fields, lookback(&p), want)
		}
	}
}

func TestStreamResults(t *testing.T) {
	for _, c := range readCases(t, "stream") {
		v, _, s := checkEventByEvent(historytest.Parse(c.script))
		_, sample := s.Sample()
		name, want, _ := strings.Cut(c.want, ": ")
		got, _ := v.Property(name)
		if !matchesResult(want, got, sample) || got.Class == "" {
			t.Errorf("%s: want %s\n got %+v", c.where, want, got)
		}
	}
}

func TestStreamGivesUp(t *testing.T) {
	for _, c := range []struct {
		step  int64 // between acquires that never return
		added int
		why   string
	}{
		{0, 2 * maxPartGrowth, "undecided after 16 events: too many events have the same time"},
		{1, maxPartGrowth, "undecided after 8 events: more than 4 events up to 7ns depend on each other"},
	} {
		s, n := NewStream(history.Params{TTL: 10, LivenessTTLs: 1, End: 900}, 1), 0
		for n < 100 && s.Add(t.Context(), history.Event{At: c.step * int64(n), Process: n, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"}) {
			n++
		}
		if v, _ := s.Finish(t.Context()); n != c.added || v.Verdict != Unknown || !strings.HasPrefix(v.Properties[0].Detail, c.why) {
			t.Errorf("%v after %d events: %s", v.Verdict, n, v.Properties[0].Detail)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if s := NewStream(history.Params{}, 0); s.size != 262_144 || s.Add(cancelled, history.Event{Op: history.OpCrash, Phase: history.Info}) {
		t.Errorf("parts of %d events, or it continues after the context ended", s.size)
	}
}

func TestStreamRanksResults(t *testing.T) {
	rising := []Property{{Verdict: NotApplicable}, {Name: Progress}, {Verdict: OK}, {Name: LockLinearizability}, {Verdict: Violation}, {Events: []int{0}}}
	var s Stream
	for i := range rising[1:] {
		if s.rank(&rising[i]) >= s.rank(&rising[i+1]) {
			t.Errorf("%+v does not outweigh %+v", rising[i+1], rising[i])
		}
	}
	s.properties = []Property{{Verdict: Violation}, {Verdict: OK}}
	if s.hasNewViolation(s.properties) || !s.hasNewViolation([]Property{{Verdict: OK}, {Verdict: Violation}}) {
		t.Error("only a new violation shows that a context is too short")
	}
}
