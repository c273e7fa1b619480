package tune

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed"
)

// smallConfig returns a quick configuration on a simulated store.
func smallConfig() Config {
	return Config{
		BackendName: "sim", Model: StoreModel{Watch: true, ConflictReturnsCurrent: true},
		TTLs: []time.Duration{3 * time.Second, 6 * time.Second}, Renewals: []Renewal{{Numerator: 1, Denominator: 3}}, Clients: []int{2},
		Profiles: []Profile{calm()}, Episodes: 5, Trials: 368, Seed: 1, MaxDuration: time.Hour,
	}
}

func mustRun(t *testing.T, c Config) *result.Result {
	t.Helper()
	r, err := Run(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRunCoversGrid(t *testing.T) {
	slow.Test(t)
	c := smallConfig()
	c.Renewals = append(c.Renewals, Renewal{Every: time.Second}) // duplicates 1/3 of 3s
	c.Profiles = append(c.Profiles, Profiles()[3].Profile)
	r := mustRun(t, c)
	var names []string
	for _, cell := range r.Cells {
		names = append(names, cell.Name)
		if cell.Label("source") != "predicted" || cell.Label("ttl") == "" {
			t.Errorf("labels %v", cell.Labels)
		}
		for _, m := range []string{result.FailoverP99Name, result.FalseFailoversName, result.RequestsName, result.OnFrontName} {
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

func TestRunIsDeterministic(t *testing.T) {
	slow.Test(t)
	c := smallConfig()
	c.Workers = 2
	a := mustRun(t, c)
	c.Workers = 1
	b := mustRun(t, c)
	if a.Advice != b.Advice || !slices.EqualFunc(a.Cells, b.Cells, func(x, y result.Cell) bool {
		return x.Name == y.Name && slices.EqualFunc(x.Metrics, y.Metrics, func(m, n result.Metric) bool { return m.Name == n.Name && m.Value == n.Value })
	}) {
		t.Errorf("two runs with the same seed differ:\n%+v\n%+v", a, b)
	}
}

func TestRunReportsCost(t *testing.T) {
	slow.Test(t)
	c := smallConfig()
	c.Model.Watch = false
	c.TTLs = c.TTLs[1:]
	c.Prices = Prices{WritePerMillion: 2, ReadPerMillion: 0.25, Date: "2026-01-31"}
	cell := mustRun(t, c).Cells[0]
	write, read, cost := cell.Value(result.WriteUnitsName), cell.Value(result.ReadUnitsName), cell.Value(result.CostName)
	// In each of 1,800 intervals the waiter reads four times and writes once. The holder's renewal
	// conflicts with that write, and is sent again.
	if math.Abs(write-3*1800) > 10 || math.Abs(read-4*1800) > 120 || math.Abs(cost-730*(2*write+0.25*read)/1e6) > 1e-9 {
		t.Errorf("%v write units, %v read units, %v a month", write, read, cost)
	}
	c.Model.Watch = true
	if _, err := Run(t.Context(), c); err == nil || !strings.Contains(err.Error(), "request units of DynamoDB") {
		t.Errorf("a price of a store that watches: %v", err)
	}
}

// The advice must depend on the profile, not on the seed. Counting losses directly over
// 3,000 hours gave three different answers.
func TestAdviceIsStableAcrossSeeds(t *testing.T) {
	slow.Simulation(t)
	c := smallConfig()
	c.TTLs = []time.Duration{20 * time.Second, 30 * time.Second}
	c.Renewals = []Renewal{{Numerator: 1, Denominator: 3}, {Numerator: 1, Denominator: 6}}
	c.Profiles, c.Episodes = []Profile{Profiles()[1].Profile}, 150
	settings := make(map[string]bool)
	var rates []result.Metric
	for seed := range uint64(10) {
		c.Seed = seed + 1
		r := mustRun(t, c)
		_, advice, _ := strings.Cut(r.Advice, "clients: ")
		setting, _, _ := strings.Cut(advice, ":")
		settings[setting] = true
		m, _ := r.Cells[0].Metric(result.FalseFailoversName)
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

func TestRunInvalidConfig(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"few trials":     {func(c *Config) { c.Trials = 367 }, "a p99 needs that many"},
		"no ttl":         {func(c *Config) { c.TTLs = nil }, "at least one ttl"},
		"no renewal":     {func(c *Config) { c.Renewals = nil }, "at least one renewal"},
		"no profile":     {func(c *Config) { c.Profiles = nil }, "at least one profile"},
		"ttl 0":          {func(c *Config) { c.TTLs = []time.Duration{0} }, "ttl 0s"},
		"ttl of days":    {func(c *Config) { c.TTLs = []time.Duration{48 * time.Hour} }, "24h"},
		"odd ttl":        {func(c *Config) { c.TTLs = []time.Duration{time.Second + 1} }, "whole milliseconds"},
		"half":           {func(c *Config) { c.Renewals = []Renewal{{Numerator: 1, Denominator: 2}} }, "the lock allows at most a third of the ttl, 1s"},
		"a long renewal": {func(c *Config) { c.Renewals = []Renewal{{Every: 1500 * time.Millisecond}} }, "renew 1.5s with ttl 3s"},
		"a short one":    {func(c *Config) { c.Renewals = []Renewal{{Numerator: 1, Denominator: 1_000_000}} }, "at least 1ms"},
		"alone":          {func(c *Config) { c.Clients = []int{1} }, "needs a waiter"},
		"episodes":       {func(c *Config) { c.Episodes = -1 }, "episodes -1"},
		"many episodes":  {func(c *Config) { c.Episodes = math.MaxInt32 }, "at most"},
		"live":           {func(c *Config) { c.Live = 1 }, "simulated store"},
		"two names": {func(c *Config) {
			c.Profiles = append(c.Profiles, Profile{Name: "calm", LossPPM: 1})
		}, "two profiles"},
		"price":   {func(c *Config) { c.Prices.ReadPerMillion = 1 }, "date"},
		"cells":   {func(c *Config) { c.TTLs = slices.Repeat(c.TTLs, 10_000) }, "at most 10000"},
		"seconds": {func(c *Config) { c.Trials, c.MaxDuration = 10_000_000, time.Second }, "give fewer values"},
	} {
		config := smallConfig()
		c.change(&config)
		if _, err := Run(t.Context(), config); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestRunInterrupted(t *testing.T) {
	slow.Test(t)
	stop := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	c := smallConfig()
	c.TTLs = append(c.TTLs, 30*time.Second)
	c.Workers = 1
	c.Progress = func(done, total int, what string) {
		if what == "simulating" && done == 2 {
			cancel(stop)
		}
	}
	r, err := Run(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Cells) != 2 || !r.Incomplete || !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "2 of 3 cells") }) {
		t.Errorf("%d cells, %v, %q", len(r.Cells), r.Incomplete, r.Notes)
	}
	cancel(stop)
	if _, err := Run(ctx, c); !errors.Is(err, stop) {
		t.Errorf("interrupted at once: %v", err)
	}
}

func TestParseRenewal(t *testing.T) {
	for text, want := range map[string]time.Duration{"1/3": 2 * time.Second, "2/12": time.Second, "700ms": 700 * time.Millisecond} {
		r, err := ParseRenewal(text)
		if err != nil || r.interval(6*time.Second) != want {
			t.Errorf("%s: %v, %v", text, r.interval(6*time.Second), err)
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

func TestRunLiveOnNATS(t *testing.T) {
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
	c := smallConfig()
	c.BackendName, c.Backend, c.Live, c.LiveTrials, c.RoundTrips = "nats", store, 1, 10, 100
	c.TTLs, c.Profiles = []time.Duration{time.Second}, []Profile{Profiles()[1].Profile}
	r := mustRun(t, c)
	var names []string
	for _, cell := range r.Cells {
		names = append(names, cell.Name)
	}
	const calmCell = "sweep/ttl=1s/renew=333.333333ms/clients=2/profile=calm"
	if !slices.Equal(names, []string{"sweep/ttl=1s/renew=333.333333ms/clients=2/profile=lan", calmCell, calmCell + "/live"}) {
		t.Fatalf("cells %q", names)
	}
	live := r.Cells[2]
	for _, m := range []string{"failover p50" + ratioSuffix, result.RequestsName + ratioSuffix, result.RequestsName} {
		if live.Value(m) <= 0 {
			t.Errorf("%s is %v", m, live.Value(m))
		}
	}
	if d, ok := live.Distribution(result.FailoverName); !ok || d.Count == 0 {
		t.Errorf("%d failovers were seen live", d.Count)
	}
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "the simulator predicted the median failover at") }) {
		t.Errorf("notes %q", r.Notes)
	}
	if strings.Count(r.Advice, "\n") != 0 || !strings.HasPrefix(r.Advice, "profile lan (assumed: ") {
		t.Errorf("advice %q", r.Advice)
	}
}

func TestCalibrate(t *testing.T) {
	kind, err := testbed.Find("memory")
	if err != nil {
		t.Fatal(err)
	}
	store, err := kind.Open(t.Context(), backend.Options{Namespace: "calibration"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	got, err := calibrate(t.Context(), store, 3000)
	if err != nil {
		t.Fatal(err)
	}
	m := got.Model()
	if len(got.Reads) != 3000 || len(m.Reads) != quantileSteps+1 || m.Reads[0] != got.Reads[0] || m.Writes[quantileSteps] != got.Writes[2999] || !slices.IsSorted(m.Writes) {
		t.Errorf("%d reads, a table of %d", len(got.Reads), len(m.Reads))
	}
	if _, err := calibrate(t.Context(), store, 1); err == nil {
		t.Error("calibrate accepted a single round trip")
	}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := calibrate(stopped, store, 100); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
}
