package linearizability

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestMain(m *testing.M) { slow.Main(m) }

func readTestdata(t testing.TB, file string) (history.Params, history.Events) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p, h, err := history.Read(f)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return p, h
}

func testdataFiles(t testing.TB, prefix string) map[string]string {
	t.Helper()
	files, err := filepath.Glob("testdata/" + prefix + "-*.jsonl")
	if err != nil || len(files) == 0 {
		t.Fatalf("no %s histories: %v", prefix, err)
	}
	byName := map[string]string{}
	for _, file := range files {
		byName[strings.TrimSuffix(filepath.Base(file), ".jsonl")] = file
	}
	return byName
}

// violations names the properties that are violated, in order.
func violations(v verdict.Verdict) []string {
	var names []string
	for _, p := range v.Properties {
		if p.Verdict == verdict.Violation {
			names = append(names, p.Name)
		}
	}
	return names
}

// checkCounterexample checks that a violation's events exist, are sorted and belong to its lock.
// Only a close has no lock.
func checkCounterexample(t *testing.T, name string, p verdict.Property, h history.Events) {
	t.Helper()
	if len(p.Events) == 0 || !slices.IsSorted(p.Events) || p.Lock == "" && h[p.Events[0]].Op != history.OpClose {
		t.Errorf("%s: counterexample %v on lock %q", name, p.Events, p.Lock)
	}
	for _, i := range p.Events {
		if i < 0 || i >= len(h) || h[i].Lock != p.Lock && h[i].Op != history.OpCrash {
			t.Errorf("%s: counterexample event %d is not an event of lock %s", name, i, p.Lock)
		}
	}
}

// requireCounterexample is a fatal variant of checkCounterexample for rapid tests.
func requireCounterexample(t *rapid.T, p verdict.Property, h history.Events) {
	if len(p.Events) == 0 || !slices.IsSorted(p.Events) || p.Events[0] < 0 || p.Events[len(p.Events)-1] >= len(h) {
		t.Fatalf("%s: counterexample %v", p.Name, p.Events)
	}
}

func events(format string, args ...any) history.Events {
	_, h := historytest.Parse(fmt.Sprintf(format, args...))
	return h
}

// appendAt returns h merged with more, which is delayed and gets new processes and grants and
// greater tokens.
func appendAt(h, more history.Events, delay int64) history.Events {
	var top history.Event
	for _, e := range h {
		top.Process, top.Grant, top.Token = max(top.Process, e.Process+1), max(top.Grant, e.Grant), max(top.Token, e.Token)
	}
	raise := func(n *int64, by int64) {
		if *n > 0 {
			*n += by
		}
	}
	all := slices.Concat(h, more)
	for i := len(h); i < len(all); i++ {
		e := &all[i]
		e.At, e.Process = e.At+delay, e.Process+top.Process
		raise(&e.Grant, top.Grant)
		raise(&e.NotBefore, delay)
		raise(&e.NotAfter, delay)
		if e.Token > 0 && delay > 0 {
			e.Token += top.Token
		}
	}
	return historytest.Sort(all)
}

func oneOf(t *rapid.T, choices ...string) string { return rapid.SampledFrom(choices).Draw(t, "choice") }
