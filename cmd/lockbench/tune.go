package main

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/bench/tune"
	"github.com/lockproof/lockproof/cmd/internal/table"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/testbed"
)

// tuneFlags are the flags of lockbench tune.
type tuneFlags struct {
	backend     string
	ttl         string
	renew       string
	clients     string
	profiles    string
	episodes    int
	trials      int
	live        int
	liveTrials  int
	seed        uint64
	budget      string
	priceWrite  float64
	priceRead   float64
	priceDate   string
	currency    string
	workers     int
	maxDuration time.Duration
	output      outputFlags
}

// The simulated stores that tune accepts in addition to the real ones.
const (
	backendSim     = "sim"
	backendSimPoll = "sim-poll"
)

// defaultLive is the number of settings that are also measured on a real store.
const defaultLive = 2

// maxWorkers catches typos. Each worker needs a core and a few megabytes.
const maxWorkers = 256

func tuneCommand() *cobra.Command {
	var f tuneFlags
	cmd := &cobra.Command{
		Use:   "tune",
		Short: "Recommend lease settings for a store",
		Long: `Tune measures the latency of a store and simulates each combination of --ttl,
--renew, --clients and --profile. For each it shows the p99 failover time, the
rate of false failovers (a healthy holder loses its lock) and the request rate.
It marks the Pareto front and recommends a setting. The shortest ttls are also
measured on the real store, to check the simulation.

` + profileHelp(),
		Example: `  lockbench tune --backend sim --profile wan
  lockbench tune --backend dynamodb --ttl 5s,10s,20s --renew 1/3
  lockbench tune --profile 'lan lan,pause=2h:1s-20s,name=ours'`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.backend, "backend", "nats", "store (locksim list), or a simulated one: sim, whose waiters watch, or sim-poll, whose waiters poll")
	fl.StringVar(&f.ttl, "ttl", "3s,6s,10s,15s,30s", "lease lengths, comma-separated")
	fl.StringVar(&f.renew, "renew", "1/3,1/6", "renewal intervals, comma-separated: fractions of the ttl, or durations")
	fl.StringVar(&f.clients, "clients", "4", "numbers of clients, comma-separated: one holds the lock, the others wait")
	fl.StringVar(&f.profiles, "profile", "lan", "profiles, separated by spaces")
	fl.IntVar(&f.episodes, "episodes", tune.DefaultEpisodes, "number of partitions, pauses, suspends and lost requests of each size to simulate per setting")
	fl.IntVar(&f.trials, "trials", tune.DefaultTrials, "number of holders to crash per simulated setting")
	fl.IntVar(&f.live, "live", defaultLive, "number of settings to measure live too, shortest ttl first; 0 on a simulated store")
	fl.IntVar(&f.liveTrials, "live-trials", tune.DefaultLiveTrials, "number of holders to crash per live measurement")
	fl.Uint64Var(&f.seed, "seed", 1, "seed of the simulator")
	fl.StringVar(&f.budget, "max-false-failovers", "1/month", "acceptable rate of false failovers")
	fl.Float64Var(&f.priceWrite, "price-write", 0, "price of a million DynamoDB write request units")
	fl.Float64Var(&f.priceRead, "price-read", 0, "price of a million DynamoDB read request units")
	fl.StringVar(&f.priceDate, "price-date", "", "date of these prices, such as 2026-01-31; required with them")
	fl.StringVar(&f.currency, "currency", "USD", "currency of these prices")
	fl.IntVar(&f.workers, "workers", min(runtime.GOMAXPROCS(0), maxWorkers), "number of settings to simulate at a time")
	fl.DurationVar(&f.maxDuration, "max-duration", tune.DefaultMaxDuration, "reject a grid that is estimated to take longer to simulate")
	f.output.register(fl)
	return cmd
}

// profileHelp lists the profiles.
func profileHelp() string {
	var b strings.Builder
	b.WriteString("Profiles (assumptions, not measurements of your network):\n")
	for _, p := range tune.Profiles() {
		fmt.Fprintf(&b, "  %-7s %s\n", p.Profile.Name, p.Summary)
	}
	b.WriteString("Override values after a comma, or start from none:\n" +
		"  rtt=2ms-5ms           round trips, instead of the measured ones\n" +
		"  loss=0.1%             fraction of requests, and of responses, that are lost\n" +
		"  partition=6h:1s-30s   every 6 hours on average, for 1 to 30 seconds\n" +
		"  pause=, suspend=      likewise\n" +
		"  drift=50ppm           clock drift\n" +
		"  name=ours             name in the result")
	return b.String()
}

func (f *tuneFlags) run(cmd *cobra.Command) error {
	c, err := f.config(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	closeAll := func() error { return nil }
	if !f.simulated() {
		if c.Backend, err = bench.OpenBackend(cmd.Context(), f.backend); err != nil {
			return err
		}
		closeAll = c.Backend.Close
	}
	// The simulator has a small heap but allocates heavily. Collecting less often saves a
	// quarter of the time.
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	steps := out.steps()
	c.Progress = steps.set
	r, err := tune.Run(cmd.Context(), c)
	steps.done()
	return out.finish(r, err, closeAll())
}

func (f *tuneFlags) simulated() bool { return f.backend == backendSim || f.backend == backendSimPoll }

// config validates the flags without starting a server.
func (f *tuneFlags) config(cmd *cobra.Command) (c tune.Config, err error) {
	given := cmd.Flags().Changed
	c = tune.Config{
		BackendName: f.backend, Episodes: f.episodes, Trials: f.trials, Live: f.live, LiveTrials: f.liveTrials, Seed: f.seed,
		Workers: f.workers, MaxDuration: f.maxDuration,
		Model:  tune.StoreModel{Watch: f.backend == backendSim, ConflictReturnsCurrent: true},
		Prices: tune.Prices{ReadPerMillion: f.priceRead, WritePerMillion: f.priceWrite, Date: f.priceDate, Currency: f.currency},
	}
	for _, n := range []struct {
		flag  string
		value int
	}{{"episodes", f.episodes}, {"trials", f.trials}, {"live-trials", f.liveTrials}, {"workers", f.workers}} {
		if n.value < 1 {
			return c, fmt.Errorf("--%s is %d and must be at least 1", n.flag, n.value)
		}
	}
	if f.workers > maxWorkers {
		return c, fmt.Errorf("--workers is %d and must be at most %d", f.workers, maxWorkers)
	}
	if f.maxDuration <= 0 {
		return c, fmt.Errorf("--max-duration is %s and must be more than 0", f.maxDuration)
	}
	if f.live < 0 {
		return c, fmt.Errorf("--live is %d and must not be negative", f.live)
	}
	if f.simulated() {
		if given("live") && f.live > 0 {
			return c, fmt.Errorf("--live %d: nothing can be measured live on a simulated store", f.live)
		}
		c.Live = 0
	} else if _, err := testbed.FindStore(f.backend); err != nil {
		return c, fmt.Errorf("%w, %s, %s", err, backendSim, backendSimPoll)
	}
	if c.TTLs, err = listOf("--ttl", f.ttl, time.ParseDuration); err != nil {
		return c, err
	}
	if c.Renewals, err = listOf("--renew", f.renew, tune.ParseRenewal); err != nil {
		return c, err
	}
	if c.Clients, err = listOf("--clients", f.clients, strconv.Atoi); err != nil {
		return c, err
	}
	for text := range strings.FieldsSeq(f.profiles) {
		p, err := tune.ParseProfile(text)
		if err != nil {
			return c, fmt.Errorf("--profile: %w", err)
		}
		c.Profiles = append(c.Profiles, p)
	}
	if c.Budget, err = tune.ParseFrequency(f.budget); err != nil {
		return c, fmt.Errorf("--max-false-failovers: %w", err)
	}
	check := c
	check.Live = 0 // the backend is not open yet
	return c, check.Validate()
}

// listOf parses a non-empty comma-separated list.
func listOf[T any](flag, text string, parse func(string) (T, error)) ([]T, error) {
	var all []T
	for field := range strings.SplitSeq(text, ",") {
		field = strings.TrimSpace(field)
		if field == "" {
			return nil, fmt.Errorf("%s %q: a value is missing", flag, text)
		}
		v, err := parse(field)
		if err != nil {
			return nil, fmt.Errorf("%s %q: %w", flag, text, err)
		}
		all = append(all, v)
	}
	return all, nil
}

// barWidth is the width of the bar of the slowest p99 failover.
const barWidth = 12

// printTune prints one row per setting, followed by the advice.
func printTune(w io.Writer, r *result.Result) error {
	for _, note := range r.Notes {
		fmt.Fprintln(w, humanize.Line(note))
	}
	fmt.Fprintln(w)
	t := table.New("profile", "clients", "ttl", "renew", "", "failover p50", "p99", "",
		"false failovers", "at most (95 %)", "twice as often", "twice as long", "requests/h", "front")
	slowest := 1.0
	for _, c := range r.Cells {
		slowest = max(slowest, c.Value(result.FailoverP99Name))
	}
	for _, c := range r.Cells {
		var rate, high, often, long, front string
		if m, ok := c.Metric(result.FalseFailoversName); ok {
			rate, high = tune.Frequency(m.Value).String(), tune.Frequency(m.High).String()
			often = tune.Frequency(c.Value(result.TwiceAsOftenName)).String()
			long = tune.Frequency(c.Value(result.TwiceAsLongName)).String()
		}
		if c.Value(result.OnFrontName) > 0 {
			front = "*"
		}
		renew := c.Label("renew")
		if d, err := time.ParseDuration(renew); err == nil {
			renew = humanize.Duration(d)
		}
		failover, _ := c.Distribution(result.FailoverName)
		p50, _ := failover.Quantile(0.5)
		p99 := c.Value(result.FailoverP99Name)
		t.Add(c.Label("profile"), c.Label("clients"), c.Label("ttl"), renew, c.Label(result.SourceLabel),
			formatValue(float64(p50.Value), "ns"), formatValue(p99, "ns"), strings.Repeat("█", int(barWidth*max(p99, 0)/slowest)),
			rate, high, often, long, fmt.Sprintf("%.0f", c.Value(result.RequestsName)), front)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if err := printCosts(w, r); err != nil {
		return err
	}
	for line := range strings.SplitSeq(r.Advice, "\n") {
		if _, err := fmt.Fprintln(w, humanize.Line(line)); err != nil {
			return err
		}
	}
	return nil
}

// printCosts prints the DynamoDB request units and cost of the cells that have them.
func printCosts(w io.Writer, r *result.Result) error {
	t, empty := table.New("cell", "write units/h", "read units/h", "one lock a month"), true
	for _, c := range r.Cells {
		write, billed := c.Metric(result.WriteUnitsName)
		if !billed {
			continue
		}
		cost := "no price was given"
		if m, ok := c.Metric(result.CostName); ok {
			cost = fmt.Sprintf("%.4f %s", m.Value, m.Unit)
		}
		t.Add(c.Name, fmt.Sprintf("%.0f", write.Value), fmt.Sprintf("%.0f", c.Value(result.ReadUnitsName)), cost)
		empty = false
	}
	if empty {
		return nil
	}
	if err := t.Print(w); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w)
	return err
}
