package linearizability

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// tableCase is a history from testdata/cases (see its README) and its expected result.
type tableCase struct {
	where, script, want string
	// previous is the script of the alternative before this one, or else this script.
	previous string
}

var alternatives = regexp.MustCompile(`\{[^}]*\}`)

func readCases(t *testing.T, name string) []tableCase {
	t.Helper()
	file := filepath.Join("testdata", "cases", name+".txt")
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var all []tableCase
	given, row, n := "", "", 0
	expand := func(n int) string {
		return given + ";" + alternatives.ReplaceAllStringFunc(row, func(s string) string { return strings.Split(s[1:len(s)-1], "|")[n] })
	}
	for i, line := range strings.Split(string(content), "\n") {
		switch {
		case strings.TrimSpace(line) == "" || line[0] == '#':
		case strings.HasPrefix(line, "given "):
			given = strings.TrimPrefix(line, "given ")
		case line[0] != '\t':
			row, n = line, 0
		default:
			all = append(all, tableCase{fmt.Sprintf("%s:%d", file, i+1), expand(n), strings.TrimSpace(line), expand(max(0, n-1))})
			n++
		}
	}
	return all
}

// allProperties returns the properties that a verdict on the reference lock has.
func allProperties(t *testing.T) []verdict.Property {
	return Check(t.Context(), history.Params{Oracle: oracle.Guarantees{Exact: true}.Encode()}, nil).Properties
}

// eachCase runs check on the cases of every property. Two properties have their cases in probe_test.go
// and random_test.go instead, because they need faults or a profile.
func eachCase(t *testing.T, check func(t *testing.T, property string, c tableCase)) {
	for _, of := range allProperties(t) {
		if of.Name == verdict.Termination || of.Name == verdict.Replicated {
			continue
		}
		t.Run(of.Name, func(t *testing.T) {
			for _, c := range readCases(t, of.Name) {
				check(t, of.Name, c)
			}
		})
	}
}

// resultOf returns the named property of v. A history without guarantees has no properties of the oracle,
// which counts as not promising them.
func resultOf(v verdict.Verdict, name string) verdict.Property {
	if p, ok := v.Property(name); ok {
		return p
	}
	return verdict.Property{Name: name, Verdict: verdict.NotApplicable, Unpromised: true, Detail: unpromised}
}

// resultText formats the status, evidence and counterexample as the case files do.
func resultText(p verdict.Property, h history.Events) (status, counterexample string) {
	status = fmt.Sprint(p.Verdict, " ", p.Checked)
	for _, reason := range slices.Sorted(maps.Keys(p.Exempted)) {
		status += fmt.Sprintf(" %s=%d", reason, p.Exempted[reason])
	}
	var times []int64
	for _, at := range p.Events {
		times = append(times, h[at].At)
	}
	return status, fmt.Sprintf("@%d +%d x%d %v", p.At, p.Size, p.Count, times)
}

// matchesResult reports whether p matches an expected result from a case file.
func matchesResult(result string, p verdict.Property, h history.Events) bool {
	status, counterexample := resultText(p, h)
	want := strings.Split(result, " | ")
	ok := p.Detail != "" && (want[0] == status || want[0] == p.Verdict.String())
	for _, sub := range want[1:] {
		ok = ok && (sub == counterexample || strings.Contains(p.Detail+"$", sub))
	}
	return ok
}

var oneOfSeveral = regexp.MustCompile(`\(the \w+ of (\d+)\)$`)

func TestCases(t *testing.T) {
	eachCase(t, func(t *testing.T, property string, c tableCase) {
		p, h := historytest.Parse(c.script)
		v := Check(t.Context(), p, h)
		got := resultOf(v, property)
		ok := v.Malformed == "" && matchesResult(c.want, got, h)
		if got.Verdict == verdict.Violation {
			n := oneOfSeveral.FindStringSubmatch(got.Detail)
			ok = ok && got.Lock == cmp.Or(h[got.Events[0]].Lock, h[got.Events[len(got.Events)-1]].Lock) &&
				(len(n) == 0 || got.Count > 1 && n[1] == fmt.Sprint(got.Count))
		}
		if !ok {
			status, counterexample := resultText(got, h)
			t.Errorf("%s: %s\nwant %s\n got %s | %s | %s (lock %q)", c.where, c.script, c.want, status, counterexample, got.Detail, got.Lock)
		}
	})
}

// relabel returns a copy of h with different locks and clients.
func relabel(h history.Events) history.Events {
	const clients = 10
	h = slices.Clone(h)
	for i := range h {
		e := &h[i]
		e.Client += clients
		if e.Holder != nil {
			e.Holder = new(*e.Holder + clients)
		}
		if e.Lock != "" {
			e.Lock += "'"
		}
	}
	return h
}

// TestLocksAreIndependent checks two cases in one history, on different locks: the results add up.
func TestLocksAreIndependent(t *testing.T) {
	eachCase(t, func(t *testing.T, property string, c tableCase) {
		p, one := historytest.Parse(c.script)
		_, other := historytest.Parse(c.previous)
		p.End, p.Paused, p.Disturbed, p.Outages = 900, nil, nil, nil
		if len(p.RoundTrips) > 0 {
			p.RoundTrips = slices.Repeat(p.RoundTrips[:1], 20) // also for the relabeled clients
		}
		a, b := resultOf(Check(t.Context(), p, one), property), resultOf(Check(t.Context(), p, other), property)
		if a.Verdict == verdict.Unknown || b.Verdict == verdict.Unknown || a.Name == verdict.RenewalOff {
			return // these depend on whether any lock in the history shows something
		}
		for _, h := range []history.Events{appendAt(one, relabel(other), 0), appendAt(relabel(other), one, 0)} {
			got := resultOf(Check(t.Context(), p, h), property)
			ok := got.Verdict == verdict.Worst(a.Verdict, b.Verdict) && got.Count == a.Count+b.Count
			if got.Verdict != verdict.Violation { // else the checker may have stopped early
				ok = ok && reflect.DeepEqual(got.Evidence, a.Evidence.Plus(b.Evidence))
			} else if a.Verdict != b.Verdict {
				ok = ok && got.At == a.At+b.At && got.Size == a.Size+b.Size && strings.TrimSuffix(got.Lock, "'") == a.Lock+b.Lock
			}
			if !ok {
				t.Errorf("%s: together %+v\napart %+v\n  and %+v", c.where, got, a, b)
			}
		}
	})
}

func TestFaultsExcuseNothingUndeclared(t *testing.T) {
	const faults = "; cut! c0 0-; pause! c1 0-; delay! c2 0-; outage! c0 0-"
	eachCase(t, func(t *testing.T, property string, c tableCase) {
		p, h := historytest.Parse(c.script)
		if len(h) == 0 || h[len(h)-1].At < 3 {
			return // the faults would lengthen the history
		}
		_, withFaults := historytest.Parse(c.script + faults)
		want, got := resultOf(Check(t.Context(), p, h), property), resultOf(Check(t.Context(), p, withFaults), property)
		if got.Verdict != want.Verdict || got.Counts() != want.Counts() {
			t.Errorf("%s: with faults %+v\nwithout %+v", c.where, got, want)
		}
	})
}
