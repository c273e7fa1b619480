package result_test

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/bench/result"
)

var testMachine = result.Machine{OS: "linux", Arch: "amd64", Cores: 2, Go: "go1.26.0"}

// resultOf returns a result with one cell per metric, named after it.
func resultOf(metrics ...result.Metric) *result.Result {
	r := &result.Result{Schema: result.Schema, Kind: result.Acquire, Machine: testMachine}
	for _, m := range metrics {
		r.Cells = append(r.Cells, result.Cell{Name: m.Name, Metrics: []result.Metric{m}})
	}
	return r
}

func lower(samples ...float64) result.Metric {
	return result.Metric{Name: "latency", Unit: "ns", Better: result.LowerIsBetter, Samples: samples}
}

func diff(t *testing.T, old, current *result.Result) *result.Comparison {
	t.Helper()
	c, err := result.Diff(old, current, 0)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// around returns n log-normal samples within a few percent of center.
func around(rnd *rand.Rand, n int, center float64) []float64 {
	var all []float64
	for range n {
		all = append(all, center*math.Exp(rnd.NormFloat64()*0.05))
	}
	return all
}

func TestDiffDetectsRegression(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	old, current := resultOf(lower(around(rnd, 10, 100)...)), resultOf(lower(around(rnd, 10, 130)...))
	c := diff(t, old, current)
	caught := c.Gate(0.1)
	if len(caught) != 1 || caught[0].Verdict != result.Regressed || caught[0].P > 0.001 {
		t.Fatalf("30 %% more latency: %+v", c.Changes)
	}
	if r := caught[0].Ratio; r < 1.15 || r > 1.45 {
		t.Errorf("ratio %v of 130 to 100", r)
	}
	if found := c.Gate(0.5); len(found) != 0 {
		t.Errorf("within a threshold of 50 %%, but the gate fails: %+v", found)
	}
	if back := diff(t, current, old); back.Changes[0].Verdict != result.Improved || len(back.Gate(0)) != 0 {
		t.Errorf("reversed diff = %+v, want an improvement", back.Changes[0])
	}
}

func TestDiffHigherIsBetter(t *testing.T) {
	rate := func(samples ...float64) result.Metric {
		return result.Metric{Name: "rate", Unit: "ops/s", Better: result.HigherIsBetter, Samples: samples}
	}
	fast, slow := resultOf(rate(100, 101, 102, 103, 104)), resultOf(rate(50, 51, 52, 53, 54))
	if found := diff(t, fast, slow).Gate(0.9); len(found) != 1 {
		t.Errorf("half the rate is twice as bad, above a threshold of 90 %%; found %+v", found)
	}
	if found := diff(t, fast, slow).Gate(1); len(found) != 0 {
		t.Errorf("half the rate is not more than twice as bad; found %+v", found)
	}
	if found := diff(t, slow, fast).Gate(0); len(found) != 0 {
		t.Errorf("twice the rate fails the gate: %+v", found)
	}
}

func TestGateIgnoresNoise(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	significant, failed := 0, 0
	const runs = 400
	for range runs {
		c := diff(t, resultOf(lower(around(rnd, 10, 100)...)), resultOf(lower(around(rnd, 10, 100)...)))
		if c.Changes[0].Verdict != result.Same {
			significant++
		}
		failed += len(c.Gate(0.1))
	}
	if failed != 0 {
		t.Errorf("the gate failed %d of %d comparisons of equal distributions", failed, runs)
	}
	if significant == 0 || significant > runs/10 {
		t.Errorf("%d of %d comparisons of equal distributions were significant; about %v should be", significant, runs, result.DefaultAlpha*runs)
	}
}

func TestDiffIdenticalResults(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	info := result.Metric{Name: "info", Unit: "requests", Samples: around(rnd, 9, 7)}
	flat := result.Metric{Name: "flat", Unit: "ns", Better: result.LowerIsBetter, Samples: []float64{5, 5, 5, 5, 5}}
	r := resultOf(lower(around(rnd, 12, 100)...), info, flat)
	c := diff(t, r, r)
	if len(c.Changes) != 3 || len(c.OnlyOld)+len(c.OnlyNew)+len(c.Warnings) != 0 {
		t.Fatalf("%+v", c)
	}
	for _, change := range c.Changes {
		if change.Verdict != result.Same || change.Ratio != 1 || change.P != 1 {
			t.Errorf("%+v", change)
		}
	}
	if found := c.Gate(0); len(found) != 0 {
		t.Errorf("the gate fails: %+v", found)
	}
}

func TestDiffInconclusive(t *testing.T) {
	labelled := resultOf(lower(9, 9, 9, 9, 9))
	labelled.Cells[0].Labels = []result.Label{{Key: "ttl", Value: "1s"}}
	bare := result.Metric{Name: "latency", Unit: "ns", Better: result.LowerIsBetter, Value: 90}
	for _, c := range []struct {
		name         string
		old, current *result.Result
		want         string
	}{
		{"no samples", resultOf(bare), resultOf(lower(1, 2, 3, 4, 5)), "no samples"},
		{"no samples now", resultOf(lower(1, 2, 3, 4, 5)), resultOf(bare), "no samples"},
		{"three each", resultOf(lower(1, 2, 3)), resultOf(lower(10, 20, 30)), "3 and 3 samples"},
		{"one against many", resultOf(lower(1)), resultOf(lower(10, 20, 30, 40, 50, 60, 70)), "1 and 7 samples"},
		{"not a number", resultOf(lower(1, 2, 3, math.NaN())), resultOf(lower(10, 20, 30, 40)), "not a number"},
		{"another setting", resultOf(lower(1, 1, 1, 1, 1)), labelled, "ttl"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := diff(t, c.old, c.current)
			if len(d.Changes) != 1 || d.Changes[0].Verdict != result.Inconclusive || !strings.Contains(d.Changes[0].Reason, c.want) {
				t.Fatalf("want %q, got %+v", c.want, d.Changes)
			}
			if len(d.Gate(0)) != 0 {
				t.Error("an inconclusive metric failed the gate")
			}
		})
	}
}

func TestDiffMinimumSamples(t *testing.T) {
	c := diff(t, resultOf(lower(1, 2, 3, 4)), resultOf(lower(10, 20, 30, 40)))
	if got := c.Changes[0]; got.Verdict != result.Regressed || math.Abs(got.P-2.0/70) > 1e-9 {
		t.Errorf("two sets of four that do not overlap have P = 2/70; got %+v", got)
	}
}

func TestGateRiseFromZero(t *testing.T) {
	c := diff(t, resultOf(lower(0, 0, 0, 0, 0)), resultOf(lower(1, 2, 1, 3, 2)))
	if len(c.Gate(100)) != 1 {
		t.Errorf("%+v", c.Changes)
	}
	if _, err := json.Marshal(c); err != nil {
		t.Error(err)
	}
}

func TestGateIgnoresInformationalMetrics(t *testing.T) {
	info := func(samples ...float64) result.Metric {
		return result.Metric{Name: "requests", Unit: "requests", Samples: samples}
	}
	c := diff(t, resultOf(info(1, 1, 1, 1, 1)), resultOf(info(9, 9, 9, 9, 9)))
	if c.Changes[0].Verdict != result.Changed || len(c.Gate(0)) != 0 {
		t.Errorf("%+v", c.Changes[0])
	}
}

func TestDiffListsUnmatched(t *testing.T) {
	old := &result.Result{Kind: result.Acquire, Cells: []result.Cell{
		{Name: "gone"},
		{Name: "both", Metrics: []result.Metric{{Name: "dropped", Unit: "ns"}, {Name: "unit", Unit: "ns"}}},
	}}
	current := &result.Result{Kind: result.Acquire, Cells: []result.Cell{
		{Name: "both", Metrics: []result.Metric{{Name: "added", Unit: "ns"}, {Name: "unit", Unit: "ms"}}},
		{Name: "fresh"},
	}}
	c := diff(t, old, current)
	if got := strings.Join(c.OnlyOld, ","); got != "both dropped,both unit,gone" {
		t.Errorf("only old: %s", got)
	}
	if got := strings.Join(c.OnlyNew, ","); got != "both added,both unit,fresh" {
		t.Errorf("only new: %s", got)
	}
}

func TestDiffWarnings(t *testing.T) {
	old, current := resultOf(), resultOf()
	old.Machine.Cores = 64
	current.Notes, current.Incomplete = []string{"on loopback", "a stand-in for a server"}, true
	old.Notes = []string{"on loopback"}
	got := strings.Join(diff(t, old, current).Warnings, "\n")
	if !strings.Contains(got, "64 cores") || !strings.Contains(got, "new result says: a stand-in") ||
		!strings.Contains(got, "new result is incomplete") || strings.Contains(got, "on loopback") {
		t.Errorf("warnings: %s", got)
	}
}

func TestDiffInvalidInput(t *testing.T) {
	other := resultOf()
	other.Kind = result.Tune
	damaged := resultOf(lower(1), lower(2))
	for _, c := range []struct {
		name         string
		old, current *result.Result
		alpha        float64
		want         string
	}{
		{"nothing", nil, resultOf(), 0, "two results"},
		{"kinds", other, resultOf(), 0, `"sweep"`},
		{"damaged", resultOf(), damaged, 0, "duplicate cell"},
		{"alpha", resultOf(), resultOf(), 1, "alpha"},
	} {
		if _, err := result.Diff(c.old, c.current, c.alpha); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: want an error with %q, got %v", c.name, c.want, err)
		}
	}
}
