package report

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/perf/benchfmt"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

// parseBenchfmt renders r in the Go benchmark format and parses it as benchstat does.
func parseBenchfmt(t *testing.T, r *result.Result) (results []*benchfmt.Result, units benchfmt.UnitMetadataMap) {
	t.Helper()
	text := render(t, func(w io.Writer) error { return writeBenchfmt(w, r) })
	reader := benchfmt.NewReader(strings.NewReader(text), "result.bench")
	for reader.Scan() {
		switch one := reader.Result().(type) {
		case *benchfmt.Result:
			results = append(results, one.Clone())
		case *benchfmt.SyntaxError:
			t.Error(one)
		}
	}
	if err := reader.Err(); err != nil {
		t.Fatal(err)
	}
	return results, reader.Units()
}

func TestBenchfmtOneLinePerRound(t *testing.T) {
	results, units := parseBenchfmt(t, example(t, "peers"))
	count := map[string]int{}
	for _, one := range results {
		count[string(one.Name)]++
	}
	if len(count) != 8 || count["Compare/nats/natslock/clients=8-2"] != 5 {
		t.Errorf("the lines are %v", count)
	}
	first := results[0]
	for key, want := range map[string]string{"goos": "linux", "goarch": "amd64", "cpu": "Example CPU 3.1GHz", "commit": "", "kind": "compare"} {
		if got := first.GetConfig(key); got != want {
			t.Errorf("%s is %q, not %q", key, got, want)
		}
	}
	if v, ok := first.Value("acquire-sec"); !ok || math.Abs(v-93120e-9) > 1e-15 {
		t.Errorf("the first acquire is %v s, %v", v, ok)
	}
	if units.GetBetter("acquire-sec") != -1 {
		t.Error("benchstat does not know that less time is better")
	}
	_, units = parseBenchfmt(t, example(t, "acquire"))
	if units.GetBetter("throughput-ops/s") != 1 {
		t.Error("benchstat does not know that more throughput is better")
	}
}

func TestBenchfmtUnsampledValueAppearsOnce(t *testing.T) {
	results, _ := parseBenchfmt(t, example(t, "acquire"))
	lines, once := 0, 0
	for _, one := range results {
		if string(one.Name) != "Acquire/nats/uncontended-2" {
			continue
		}
		lines++
		if _, ok := one.Value("acquire-p50-sec"); ok {
			once++
		}
	}
	if lines != 5 || once != 1 {
		t.Errorf("%d lines, %d with the p50", lines, once)
	}
}

func TestBenchfmtHostileNames(t *testing.T) {
	r := hostile(t)
	if results, _ := parseBenchfmt(t, r); len(results) < len(r.Cells) {
		t.Errorf("%d lines of %d cells", len(results), len(r.Cells))
	}
}

func TestCSVHasEveryValue(t *testing.T) {
	for _, r := range []*result.Result{example(t, "acquire"), example(t, "tune"), hostile(t)} {
		rows, err := csv.NewReader(strings.NewReader(render(t, func(w io.Writer) error { return writeCSV(w, r) }))).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		want := 1
		for _, c := range r.Cells {
			want += len(c.Metrics)
			for _, d := range c.Distributions {
				want += 3 + len(d.Quantiles)
			}
		}
		if len(rows) != want {
			t.Errorf("%d rows, not %d", len(rows), want)
		}
		value := slices.Index(rows[0], "value")
		for _, row := range rows[1:] {
			if _, err := strconv.ParseFloat(row[value], 64); err != nil {
				t.Error(err)
			}
			for i, field := range row {
				if i != value && field != "" && strings.ContainsAny(field[:1], "=+@") {
					t.Errorf("unescaped formula %q", field)
				}
			}
		}
	}
}

func TestTerminalWidth(t *testing.T) {
	for _, width := range []int{0, 72, 80, 100, 500} {
		largest := min(max(width, minWidth), maxWidth)
		for _, r := range []*result.Result{example(t, "acquire"), example(t, "failover"), example(t, "tune"), example(t, "peers"), hostile(t)} {
			text := render(t, func(w io.Writer) error { return Terminal(w, r, width) })
			for line := range strings.SplitSeq(text, "\n") {
				if humanize.Columns(line) > largest && !strings.HasPrefix(line, "  command ") {
					t.Errorf("%s at %d: %d columns: %s", r.Kind, width, humanize.Columns(line), line)
				}
			}
		}
	}
}

func TestTerminalNarrowShowsEveryValue(t *testing.T) {
	text := render(t, func(w io.Writer) error { return Terminal(w, example(t, "acquire"), 60) })
	for _, want := range []string{"9.3x", "8.8x–9.9x", "0.983", "260ms", "30ms", "stand-in"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing", want)
		}
	}
}

func TestRenderEmptyResult(t *testing.T) {
	for _, r := range []*result.Result{
		{Schema: result.Schema, Kind: result.Acquire},
		{Schema: result.Schema, Kind: result.Tune, Cells: []result.Cell{{Name: "a"}}},
	} {
		for name, write := range writers(r) {
			if text := render(t, write); name == "Terminal" && !strings.Contains(text, "no measurements") {
				t.Errorf("%s does not report an empty result: %s", name, text)
			}
		}
	}
}

func writers(r *result.Result) map[string]func(io.Writer) error {
	all := map[string]func(io.Writer) error{
		"Terminal": func(w io.Writer) error { return Terminal(w, r, 100) },
		"GoBench":  func(w io.Writer) error { return writeBenchfmt(w, r) },
		"CSV":      func(w io.Writer) error { return writeCSV(w, r) },
		"HTML":     func(w io.Writer) error { return writeHTML(w, r) },
	}
	for _, p := range svgChartsOf(r) {
		all["SVG "+string(p)] = func(w io.Writer) error { return writeSVG(w, r, p) }
	}
	return all
}

var errFull = errors.New("the disk is full")

type full struct{}

func (full) Write([]byte) (int, error) { return 0, errFull }

func TestRenderReturnsWriteError(t *testing.T) {
	for _, name := range examples() {
		for writer, write := range writers(example(t, name)) {
			if err := write(full{}); !errors.Is(err, errFull) {
				t.Errorf("%s of %s: %v", writer, name, err)
			}
		}
	}
}

func TestRenderNonFiniteValues(t *testing.T) {
	r := example(t, "tune")
	for i, v := range []float64{math.NaN(), math.Inf(1), math.Inf(-1), -1, 0, math.MaxFloat64, math.SmallestNonzeroFloat64} {
		for j := range r.Cells[i].Metrics {
			m := &r.Cells[i].Metrics[j]
			m.Value, m.Low, m.High, m.Samples = v, v, v, []float64{v}
		}
	}
	failing := example(t, "failover")
	for i := range failing.Cells[0].Distributions {
		failing.Cells[0].Distributions[i].Mean = math.NaN()
	}
	for _, one := range []*result.Result{r, failing} {
		for _, write := range writers(one) {
			render(t, write)
		}
		parseBenchfmt(t, one)
	}
}

func FuzzShow(f *testing.F) {
	for _, name := range examples() {
		// Keep the seeds small: every input is rendered in every format.
		r := example(f, name)
		r.Cells = r.Cells[len(r.Cells)-1:]
		text, err := json.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := result.Read(text)
		if err != nil {
			return
		}
		for name, write := range writers(r) {
			if err := write(io.Discard); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestBenchfmtConfigIsComparableAcrossCommits(t *testing.T) {
	old, fresh := example(t, "peers"), example(t, "peers")
	fresh.Commit, fresh.Command, fresh.Machine.Go = "89abcdef", "lockbench peers --rounds 9", "go1.27"
	a, _ := parseBenchfmt(t, old)
	b, _ := parseBenchfmt(t, fresh)
	for i, key := range a[0].Config {
		if got := b[0].GetConfig(key.Key); got != string(key.Value) && key.Key != "commit" {
			t.Errorf("configuration line %d: %s is %q and %q: benchstat would not compare them", i, key.Key, key.Value, got)
		}
	}
}
