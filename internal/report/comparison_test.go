package report

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/search"
)

func comparedSection(r *executor.Result, store, faults string, doubts ...string) Section {
	r.Scenario.Backend = store
	r.Coverage = measured()
	r.Server = "the server of " + store
	return Section{Summary: search.Summarize(r), Row: &Row{
		Faults: faults, Condition: "there is " + faults, Doubts: doubts,
		Acquire:  Times{Samples: samples(100, 1370*time.Microsecond, 401*time.Millisecond), Requests: 325, Plot: []byte("<svg/>")},
		Failover: Times{Samples: samples(30, 842*time.Millisecond, 1130*time.Millisecond), Overloaded: store == "etcd"},
	}}
}

func samples(n int, median, slowest time.Duration) []time.Duration {
	return append(slices.Repeat([]time.Duration{median}, n-1), slowest)
}

func TestRowHasNoMedianOfFewSamples(t *testing.T) {
	row := Row{Acquire: Times{Samples: samples(5, time.Second, 2*time.Second)}, Failover: Times{Samples: []time.Duration{6, 2, 4, 8, 12, 10}}}
	if got, want := strings.Join(row.cells(), " "), "- 2s 5 - 7ns 12ns 6"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func missingStore() Section {
	return Section{NotRun: &NotRun{Subject: "reference", Backend: "dynamodb", Err: errors.New("it is not installed")}}
}

func TestComparisonExitCode(t *testing.T) {
	ok := comparedSection(passing(), "nats", "latency")
	overlap := comparedSection(passing(), "etcd", "latency", "two holders")
	overlap.Row.Violated = true
	for name, c := range map[string]struct {
		other Section
		want  int
	}{
		"both pass":           {comparedSection(passing(), "etcd", "latency"), ExitOK},
		"a benchmark fails":   {comparedSection(passing(), "etcd", "latency", "two holders"), ExitUnknown},
		"a run and its bench": {comparedSection(violating(), "etcd", "latency", "two holders"), ExitViolation},
		"two holders":         {overlap, ExitViolation},
		"a store is missing":  {missingStore(), ExitCannotRun},
	} {
		if got := ExitCode(nil, ok, c.other); got != c.want {
			t.Errorf("%s: exit code %d, want %d", name, got, c.want)
		}
	}
}

func TestComparison(t *testing.T) {
	t.Chdir(t.TempDir())
	sections := []Section{
		comparedSection(passing(), "nats", "clock skew"),
		comparedSection(violating(), "nats", "partitions"),
		missingStore(),
		comparedSection(passing(), "etcd", "clock skew", "failover benchmark: <two holders>"),
	}
	folder, err := WriteComparison("run", sections)
	if err != nil || folder.Missing != nil {
		t.Fatal(err, folder.Missing)
	}
	text := string(render(t, func(b *bytes.Buffer) error { return Comparison(b, TerminalOptions{}, folder, sections...) }))
	page, _ := os.ReadFile(filepath.Join("run", ReportFile))
	const rows = `
store     faults      verdict    median    max    n  reqs  median    max   n
nats      clock skew  ok         1.37ms  401ms  100   3.2   842ms  1.13s  30
nats      partitions  violation  1.37ms  401ms  100   3.2   842ms  1.13s  30
dynamodb              not run
etcd      clock skew  unknown    1.37ms  401ms  100   3.2  842ms*  1.13s  30
`
	for _, want := range []string{rows, "replay: locksim replay run/nats-partitions", "it is not installed", "<two holders>", "overloaded"} {
		if !strings.Contains(text, want) {
			t.Errorf("the text lacks %q:\n%s", want, text)
		}
	}
	for _, want := range []string{`href="nats-partitions/report.html"`, "&lt;two holders&gt;", "it is not installed", "842ms*",
		`href="nats-partitions/samples.csv"`, `src="data:image/svg`,
	} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	saved, _ := os.ReadFile(filepath.Join("run", "nats-partitions", SamplesFile))
	for line, want := range map[string]int{"acquire_ns,": 100, "failover_ns,842000000\n": 29, "requests,325\n": 1} {
		if got := strings.Count(string(saved), line); got != want {
			t.Errorf("the samples have %q %d times, want %d", line, got, want)
		}
	}
	if err := ReadRecord(filepath.Join("run", "nats-partitions"), new(executor.Result)); err != nil {
		t.Error(err)
	}
	if _, err := WriteComparison("run", sections); !errors.Is(err, ErrOtherRun) {
		t.Errorf("a second comparison in the same folder: %v", err)
	}
}
