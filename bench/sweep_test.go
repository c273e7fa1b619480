package bench

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed"
)

// tiny is a sweep of a moment on a simulated store.
func tiny() SweepConfig {
	return SweepConfig{
		Backend: "sim", Model: StoreModel{Watch: true, ConflictReturnsCurrent: true},
		TTLs: []time.Duration{3 * time.Second, 6 * time.Second}, Renewals: []Renewal{{Part: 1, Parts: 3}}, Clients: []int{2},
		Profiles: []Profile{calm()}, Episodes: 5, Trials: 368, Seed: 1, Longest: time.Hour,
	}
}

func sweep(t *testing.T, c SweepConfig) *Result {
	t.Helper()
	r, err := MeasureSweep(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestASweepIsItsGrid(t *testing.T) {
	slow.Test(t)
	c := tiny()
	c.Renewals = append(c.Renewals, Renewal{Every: time.Second}) // 3 s / 3, twice
	c.Profiles = append(c.Profiles, Profiles()[3].Profile)
	r := sweep(t, c)
	var names []string
	for _, cell := range r.Cells {
		names = append(names, cell.Name)
		if cell.Label("source") != "predicted" || cell.Label("ttl") == "" {
			t.Errorf("labels %v", cell.Labels)
		}
		for _, m := range []string{FailoverP99Name, FalseFailoversName, RequestsName, OnFrontName} {
			if _, ok := cell.Metric(m); !ok {
				t.Errorf("%s has no %s", cell.Name, m)
			}
		}
	}
	want := []string{
		"sweep/ttl=3s/renew=1s/clients=2/profile=calm", "sweep/ttl=6s/renew=2s/clients=2/profile=calm", "sweep/ttl=6s/renew=1s/clients=2/profile=calm",
		"sweep/ttl=3s/renew=1s/clients=2/profile=rough", "sweep/ttl=6s/renew=2s/clients=2/profile=rough", "sweep/ttl=6s/renew=1s/clients=2/profile=rough",
	}
	if !slices.Equal(names, want) {
		t.Errorf("cells %q", names)
	}
	if lines := strings.Split(r.Advice, "\n"); len(lines) != 2 || !strings.HasPrefix(lines[0], "profile calm (assumed: round trips as measured), 2 clients: ") || !strings.HasPrefix(lines[1], "profile rough (assumed: ") {
		t.Errorf("advice %q", r.Advice)
	}
}

func TestASweepCanBeMadeAgain(t *testing.T) {
	slow.Test(t)
	c := tiny()
	c.Workers = 2
	a := sweep(t, c)
	c.Workers = 1
	b := sweep(t, c)
	if a.Advice != b.Advice || !slices.EqualFunc(a.Cells, b.Cells, func(x, y Cell) bool {
		return x.Name == y.Name && slices.EqualFunc(x.Metrics, y.Metrics, func(m, n Metric) bool { return m.Name == n.Name && m.Value == n.Value })
	}) {
		t.Errorf("two sweeps of one seed:\n%+v\n%+v", a, b)
	}
}

func TestAStoreThatBillsRequestsHasAPrice(t *testing.T) {
	slow.Test(t)
	c := tiny()
	c.Model.Watch = false
	c.TTLs = c.TTLs[1:]
	c.Prices = Prices{WritePerMillion: 2, ReadPerMillion: 0.25, Date: "2026-01-31"}
	cell := sweep(t, c).Cells[0]
	write, read, cost := cell.value(WriteUnitsName), cell.value(ReadUnitsName), cell.value(CostName)
	if math.Abs(write-1800) > 1 || math.Abs(read-6000) > 120 || math.Abs(cost-730*(2*write+0.25*read)/1e6) > 1e-9 {
		t.Errorf("%v write units, %v read units, %v a month", write, read, cost)
	}
	c.Model.Watch = true
	if _, err := MeasureSweep(t.Context(), c); err == nil || !strings.Contains(err.Error(), "request units of DynamoDB") {
		t.Errorf("a price of a store that watches: %v", err)
	}
}

// TestTenSeedsGiveOneAdvice: the advice is of the profile, not of chance. By
// waiting for weekly cuts in 3,000 hours it was one of three settings, depending
// on the seed.
func TestTenSeedsGiveOneAdvice(t *testing.T) {
	slow.Simulation(t)
	c := tiny()
	c.TTLs = []time.Duration{20 * time.Second, 30 * time.Second}
	c.Renewals = []Renewal{{Part: 1, Parts: 3}, {Part: 1, Parts: 6}}
	c.Profiles, c.Episodes = []Profile{Profiles()[1].Profile}, 150
	settings := make(map[string]bool)
	var rates []Metric
	for seed := range uint64(10) {
		c.Seed = seed + 1
		r := sweep(t, c)
		_, advice, _ := strings.Cut(r.Advice, "clients: ")
		setting, _, _ := strings.Cut(advice, ":")
		settings[setting] = true
		m, _ := r.Cells[0].Metric(FalseFailoversName)
		rates = append(rates, m)
	}
	if len(settings) != 1 || !settings["ttl 20 s, renew 6.67 s"] {
		t.Errorf("ten seeds advise %v", settings)
	}
	for _, a := range rates {
		for _, b := range rates {
			if a.Low > b.High {
				t.Errorf("one seed gives %v false failovers an hour (%v to %v), another %v (%v to %v)", a.Value, a.Low, a.High, b.Value, b.Low, b.High)
			}
		}
	}
}

func TestABadGridIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*SweepConfig)
		want   string
	}{
		"few trials":     {func(c *SweepConfig) { c.Trials = 367 }, "fewer do not tell a p99"},
		"no ttl":         {func(c *SweepConfig) { c.TTLs = nil }, "without any ttl"},
		"no renewal":     {func(c *SweepConfig) { c.Renewals = nil }, "without any renewal"},
		"no profile":     {func(c *SweepConfig) { c.Profiles = nil }, "without any profile"},
		"ttl 0":          {func(c *SweepConfig) { c.TTLs = []time.Duration{0} }, "ttl 0s"},
		"ttl of days":    {func(c *SweepConfig) { c.TTLs = []time.Duration{48 * time.Hour} }, "24h"},
		"odd ttl":        {func(c *SweepConfig) { c.TTLs = []time.Duration{time.Second + 1} }, "whole milliseconds"},
		"half":           {func(c *SweepConfig) { c.Renewals = []Renewal{{Part: 1, Parts: 2}} }, "the lock refuses more than a third of the ttl, 1s"},
		"a long renewal": {func(c *SweepConfig) { c.Renewals = []Renewal{{Every: 1500 * time.Millisecond}} }, "renew 1.5s with ttl 3s"},
		"a short one":    {func(c *SweepConfig) { c.Renewals = []Renewal{{Part: 1, Parts: 1_000_000}} }, "at least 1ms"},
		"alone":          {func(c *SweepConfig) { c.Clients = []int{1} }, "nobody takes over"},
		"episodes":       {func(c *SweepConfig) { c.Episodes = -1 }, "episodes -1"},
		"many episodes":  {func(c *SweepConfig) { c.Episodes = math.MaxInt32 }, "at most"},
		"live":           {func(c *SweepConfig) { c.Live = 1 }, "simulated store"},
		"two names": {func(c *SweepConfig) {
			c.Profiles = append(c.Profiles, Profile{Name: "calm", LossPPM: 1})
		}, "two profiles"},
		"price":   {func(c *SweepConfig) { c.Prices.ReadPerMillion = 1 }, "date"},
		"cells":   {func(c *SweepConfig) { c.TTLs = slices.Repeat(c.TTLs, 10_000) }, "at most 10000"},
		"seconds": {func(c *SweepConfig) { c.Trials, c.Longest = 10_000_000, time.Second }, "give fewer values"},
	} {
		config := tiny()
		c.change(&config)
		if _, err := MeasureSweep(t.Context(), config); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestAnInterruptedSweepTellsWhatItHas(t *testing.T) {
	slow.Test(t)
	stop := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	c := tiny()
	c.TTLs = append(c.TTLs, 30*time.Second)
	c.Workers = 1
	c.Progress = func(done, total int, what string) {
		if what == "simulating" && done == 2 {
			cancel(stop)
		}
	}
	r, err := MeasureSweep(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Cells) != 2 || !r.Incomplete || !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "2 of 3 cells") }) {
		t.Errorf("%d cells, %v, %q", len(r.Cells), r.Incomplete, r.Notes)
	}
	cancel(stop)
	if _, err := MeasureSweep(ctx, c); !errors.Is(err, stop) {
		t.Errorf("interrupted at once: %v", err)
	}
}

func TestRenewalsAreFractionsOrTimes(t *testing.T) {
	for text, want := range map[string]time.Duration{"1/3": 2 * time.Second, "2/12": time.Second, "700ms": 700 * time.Millisecond} {
		r, err := ParseRenewal(text)
		if err != nil || r.Of(6*time.Second) != want {
			t.Errorf("%s: %v, %v", text, r.Of(6*time.Second), err)
		}
		if again, err := ParseRenewal(r.String()); err != nil || again != r {
			t.Errorf("%s is %s: %+v, %v", text, r, again, err)
		}
	}
	for _, text := range []string{"", "0s", "-1s", "1/0", "0/3", "-1/3", "a/b", "1/3/4", "2"} {
		if r, err := ParseRenewal(text); err == nil {
			t.Errorf("%q is %+v", text, r)
		}
	}
}

// TestASweepBesideARealStore measures one cell live, on an embedded NATS server.
func TestASweepBesideARealStore(t *testing.T) {
	slow.Test(t)
	kind, err := testbed.Find("nats")
	if err != nil {
		t.Fatal(err)
	}
	store, err := kind.Open(t.Context(), backend.Options{Namespace: "calibration"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	c := tiny()
	c.Backend, c.Target, c.Live, c.LiveTrials, c.RoundTrips = "nats", store, 1, 10, 100
	c.TTLs, c.Profiles = []time.Duration{time.Second}, []Profile{Profiles()[1].Profile}
	r := sweep(t, c)
	var names []string
	for _, cell := range r.Cells {
		names = append(names, cell.Name)
	}
	const calmCell = "sweep/ttl=1s/renew=333.333333ms/clients=2/profile=calm"
	if !slices.Equal(names, []string{"sweep/ttl=1s/renew=333.333333ms/clients=2/profile=lan", calmCell, calmCell + "/live"}) {
		t.Fatalf("cells %q", names)
	}
	live := r.Cells[2]
	for _, m := range []string{"failover p50" + ratioSuffix, RequestsName + ratioSuffix, RequestsName} {
		if live.value(m) <= 0 {
			t.Errorf("%s is %v", m, live.value(m))
		}
	}
	if d, ok := live.Distribution(FailoverName); !ok || d.Count == 0 {
		t.Errorf("%d failovers were seen live", d.Count)
	}
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "the simulator predicted the median failover at") }) {
		t.Errorf("notes %q", r.Notes)
	}
	if strings.Count(r.Advice, "\n") != 0 || !strings.HasPrefix(r.Advice, "profile lan (assumed: ") {
		t.Errorf("advice %q", r.Advice)
	}
}

func TestCalibrationNeedsAStoreThatAnswers(t *testing.T) {
	kind, err := testbed.Find("memory")
	if err != nil {
		t.Fatal(err)
	}
	store, err := kind.Open(t.Context(), backend.Options{Namespace: "calibration"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	got, err := Calibrate(t.Context(), store, 3000)
	if err != nil {
		t.Fatal(err)
	}
	m := got.Model()
	if len(got.Reads) != 3000 || len(m.Reads) != tableSteps+1 || m.Reads[0] != got.Reads[0] || m.Writes[tableSteps] != got.Writes[2999] || !slices.IsSorted(m.Writes) {
		t.Errorf("%d reads, a table of %d", len(got.Reads), len(m.Reads))
	}
	if _, err := Calibrate(t.Context(), store, 1); err == nil {
		t.Error("one round trip was taken for a distribution")
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Calibrate(stopped, store, 100); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
}
