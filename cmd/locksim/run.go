package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/report"
)

// runFlags are the flags of locksim run.
type runFlags struct {
	subject   string
	backend   string
	faults    string
	clockRate string
	seed      uint64
	seeds     int
	budget    time.Duration
	clients   int
	locks     int
	ttl       time.Duration
	renew     time.Duration
	duration  time.Duration
	drift     string
	scenario  string
	processes bool
	allowExec bool
	workers   int
	workload  []string
	overrides []workloadOverride // workload, parsed by validate
	output    outputFlags
}

// The default run: seeds of the simulated part, and how long the live one takes.
const (
	defaultSeeds          = 300
	serverDefaultSeeds    = 20 // with a real server in the simulator
	liveDefaultTTL        = time.Second
	liveDefaultDuration   = 10 * time.Second // after the opening
	serverDefaultDuration = 12 * time.Second
	// liveDefaultFaults can all be injected with the server in this process.
	liveDefaultFaults = "clock-offset,clock-rate,clock-jump,partition,partition-requests,partition-replies,latency,jitter,crash"
)

// mostWorkers is more than any machine needs: each worker takes a few megabytes and a
// core.
const mostWorkers = 256

func runCommand() *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a lock under faults and judge it",
		Long: "Without flags, run simulates a few hundred seeds, then runs the same lock on an\n" +
			"embedded NATS server under clock faults, partitions and latency. With --seed,\n" +
			"--seeds, --budget, --faults or --scenario it only simulates; with --backend it\n" +
			"only runs on that backend.\n\n" +
			"A seed determines the faults and every choice of the clients. The workload flags\n" +
			"(--hold, --try, ...) change what the clients do.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.subject, "subject", "reference", "lock under test (locksim list), or a program that speaks the subject protocol: exec:COMMAND or wasm:FILE")
	fl.StringVar(&f.backend, "backend", "", "sim, or a real store (locksim list)")
	f.registerSettings(fl)
	fl.Uint64Var(&f.seed, "seed", 1, "first seed; without --seeds, the only one")
	fl.IntVar(&f.seeds, "seeds", defaultSeeds, "number of seeds, starting at --seed; on a real store 1 unless given")
	fl.DurationVar(&f.budget, "budget", 0, "run as many seeds as fit into this time, spread evenly over groups of faults")
	fl.StringVar(&f.scenario, "scenario", "", "run the scenario in this file, - for standard input")
	fl.BoolVar(&f.processes, "processes", false, "with a real store: run each client as a process, which can be paused and killed")
	registerAllowExec(fl, &f.allowExec)
	f.output.register(fl)
	completeRun(cmd)
	return cmd
}

// registerSettings registers the flags that say what a seed is run with.
func (f *runFlags) registerSettings(fl *pflag.FlagSet) {
	fl.StringVar(&f.faults, "faults", "all", "all, none, or kinds and groups separated by commas (locksim list)")
	fl.StringVar(&f.clockRate, "clock-rate", "", "rate of all clock-rate faults, such as +5% or -200ppm; may exceed --max-clock-drift")
	fl.IntVar(&f.clients, "clients", harness.DefaultClients, "number of clients")
	fl.IntVar(&f.locks, "locks", 1, "number of locks that they contend for")
	fl.DurationVar(&f.ttl, "ttl", 0, "length of a lease (default 10s simulated, 1s live)")
	fl.DurationVar(&f.renew, "renew", 0, "time between renewals (default ttl/3)")
	fl.DurationVar(&f.duration, "duration", 0, "length of the phase with random faults (default 2m simulated, 10s live)")
	fl.StringVar(&f.drift, "max-clock-drift", "1%", "clock drift that the lock tolerates")
	registerWorkers(fl, &f.workers)
	fl.StringArrayVar(&f.workload, "workload", nil, "change what the clients do: `NAME=VALUE,...` such as hold=5s,try=20% (see locksim list)")
}

func registerWorkers(fl *pflag.FlagSet, workers *int) {
	fl.IntVar(workers, "workers", min(runtime.GOMAXPROCS(0), mostWorkers), "number of parallel simulations")
}

func (f *runFlags) run(cmd *cobra.Command) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	out, err := f.output.open(cmd, subjectFiles(f.subject)...)
	if err != nil {
		return err
	}
	defer out.close()
	parts, err := f.parts(cmd, out)
	if err != nil {
		return err
	}
	return out.finish(parts)
}

// parts runs what the flags ask for.
func (f *runFlags) parts(cmd *cobra.Command, out *output) ([]report.Part, error) {
	given := cmd.Flags().Changed
	if f.scenario != "" {
		s, err := readScenario(cmd.Context(), f.scenario)
		if err != nil {
			return nil, err
		}
		if err := protectInputs(&out.files, append(subjectFiles(s.Subject), f.scenario)...); err != nil {
			return nil, err
		}
		subject, err := known(cmd.Context(), s, trust(f.allowExec))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.scenario, err)
		}
		r, err := harness.Run(cmd.Context(), subject, s, stores()...)
		if err != nil {
			return stopped(cmd.Context(), s.Subject, s.Backend, err)
		}
		return []report.Part{{Summary: harness.Summarize(r)}}, nil
	}
	if f.backend != "" && !harness.Simulated(f.backend) {
		live, err := f.live(cmd, out, f.backend, f.faults)
		if err != nil {
			return stopped(cmd.Context(), f.subject, f.backend, err)
		}
		return []report.Part{{Summary: live}}, nil
	}
	simulated, err := f.simulated(cmd, out)
	if err != nil {
		return nil, err
	}
	parts := []report.Part{{Summary: simulated}}
	simOnly := f.backend != "" || given("seed") || given("seeds") || given("budget") || given("faults") || given("clock-rate")
	if simOnly || simulated.Interrupted {
		return parts, nil
	}
	live, err := f.live(cmd, out, "nats", liveDefaultFaults)
	if err != nil {
		// The simulated part is reported all the same.
		return append(parts, report.Part{NotRun: &report.NotRun{Subject: f.subject, Backend: "nats", Err: err, Interrupted: interrupted(cmd.Context(), err)}}), nil
	}
	return append(parts, report.Part{Summary: live}), nil
}

// stopped returns a part for a run that was interrupted before it had a result, and
// any other error unchanged.
func stopped(ctx context.Context, subject, backend string, err error) ([]report.Part, error) {
	if !interrupted(ctx, err) {
		return nil, err
	}
	return []report.Part{{NotRun: &report.NotRun{Subject: subject, Backend: backend, Err: err, Interrupted: true}}}, nil
}

// check refuses invalid values of single flags, then invalid combinations.
func (f *runFlags) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	for _, d := range []struct {
		flag  string
		value time.Duration
	}{{"ttl", f.ttl}, {"renew", f.renew}, {"duration", f.duration}, {"budget", f.budget}} {
		if given(d.flag) && d.value <= 0 {
			return fmt.Errorf("--%s is %s and must be more than 0", d.flag, d.value)
		}
	}
	for _, n := range []struct {
		flag  string
		value int
	}{{"seeds", f.seeds}, {"clients", f.clients}, {"locks", f.locks}, {"workers", f.workers}} {
		if n.value < 1 {
			return fmt.Errorf("--%s is %d and must be at least 1", n.flag, n.value)
		}
	}
	if f.workers > mostWorkers {
		return fmt.Errorf("--workers is %d and must be at most %d", f.workers, mostWorkers)
	}
	if err := f.checkTogether(given); err != nil {
		return err
	}
	var err error
	f.overrides, err = parseWorkload(f.workload)
	return err
}

// checkTogether refuses flags that cannot be combined.
func (f *runFlags) checkTogether(given func(flag string) bool) error {
	if f.scenario != "" {
		all := []string{"subject", "backend", "faults", "clock-rate", "seed", "seeds", "budget", "clients", "locks", "ttl", "renew", "duration", "max-clock-drift", "processes", "workload"}
		for _, other := range all {
			if given(other) {
				return fmt.Errorf("--scenario already contains everything that a run depends on; it cannot be combined with --%s", other)
			}
		}
	}
	if f.backend != "" && f.backend != harness.BackendSim {
		if err := checkBackend(f.backend); err != nil {
			return err
		}
	}
	if f.processes && (f.backend == "" || harness.Simulated(f.backend)) {
		return errors.New("--processes needs a real store: give one with --backend")
	}
	if given("budget") && given("seeds") {
		return errors.New("--budget and --seeds both determine the number of seeds; give only one of them")
	}
	if most := uint64(math.MaxUint64); given("seeds") && f.seed > most-uint64(f.seeds-1) {
		return fmt.Errorf("--seeds %d starting at --seed %d exceed the largest seed, %d", f.seeds, f.seed, most)
	}
	return nil
}

// base is the scenario that the flags describe, without faults.
func (f *runFlags) base(backend, faults string) (harness.Scenario, int64, error) {
	kinds, err := fault.ParseKinds(faults)
	if err != nil {
		return harness.Scenario{}, 0, err
	}
	var rate int64
	if f.clockRate != "" {
		if rate, err = fault.ParseRate(f.clockRate); err != nil {
			return harness.Scenario{}, 0, fmt.Errorf("--clock-rate: %w", err)
		}
		if rate == 0 {
			return harness.Scenario{}, 0, fmt.Errorf("--clock-rate is %s and must not be 0", f.clockRate)
		}
		if !slices.Contains(kinds, fault.ClockRate) {
			return harness.Scenario{}, 0, fmt.Errorf("--clock-rate %s needs clock-rate among --faults, which are %s", f.clockRate, faults)
		}
	}
	drift, err := fault.ParseRate(f.drift)
	if err != nil {
		return harness.Scenario{}, 0, fmt.Errorf("--max-clock-drift: %w", err)
	}
	s := harness.Scenario{
		Subject: f.subject, Backend: backend, Clients: f.clients, Locks: f.locks, TTL: harness.Duration(f.ttl),
		RenewEvery: harness.Duration(f.renew), Duration: harness.Duration(f.duration), MaxClockDriftPPM: drift, Kinds: kinds,
	}
	if drift <= 0 {
		return s, 0, fmt.Errorf("--max-clock-drift is %s and must be more than 0", f.drift)
	}
	return s, rate, nil
}

// simulatedBase is the scenario of a simulated run. With a real server in the simulator, by default it is as
// short as a live one.
func (f *runFlags) simulatedBase() (harness.Scenario, int64, error) {
	backendName, faults := cmp.Or(f.backend, harness.BackendSim), f.faults
	if backendName == harness.BackendSim {
		return f.base(backendName, faults)
	}
	k, err := backend.Find(stores(), backendName)
	if err != nil {
		return harness.Scenario{}, 0, err
	}
	if faults == "all" {
		faults = k.Faults
	}
	s, rate, err := f.base(backendName, faults)
	s.TTL = cmp.Or(s.TTL, harness.Duration(liveDefaultTTL))
	s.Duration = cmp.Or(s.Duration, harness.Duration(serverDefaultDuration))
	return s, rate, err
}

func (f *runFlags) simulated(cmd *cobra.Command, out *output) (*harness.Summary, error) {
	sweep, err := f.sweep(cmd)
	if err != nil {
		return nil, err
	}
	return simulate(cmd.Context(), sweep, out)
}

// sweep is what the flags ask of the simulator.
func (f *runFlags) sweep(cmd *cobra.Command) (sweep harness.Sweep, err error) {
	given := cmd.Flags().Changed
	s, rate, err := f.simulatedBase()
	if err != nil {
		return sweep, err
	}
	subject, err := findSubject(cmd.Context(), f.subject, s.Backend, false, trusted)
	if err != nil {
		return sweep, err
	}
	sweep = harness.Sweep{
		Subject: subject, Base: f.complete(s), Stores: stores(), First: f.seed, Seeds: f.seeds, ClockRatePPM: rate, Workers: f.workers,
		Shrink: s.Backend == harness.BackendSim, // a run with a real server takes a second
	}
	switch {
	case given("seeds"):
	case given("seed"):
		sweep.Seeds = 1
	case s.Backend != harness.BackendSim:
		sweep.Seeds = serverDefaultSeeds
	}
	if f.budget > 0 {
		sweep.Seeds, sweep.Budget, sweep.Turns = 0, f.budget, f.turns(s, rate)
	}
	return sweep, nil
}

// simulate runs a sweep and shows how far it is.
func simulate(ctx context.Context, sweep harness.Sweep, out *output) (*harness.Summary, error) {
	bar, doing := &bar{}, "simulating"
	if !harness.Simulated(sweep.Base.Backend) {
		doing = "running on " + sweep.Base.Backend
	}
	if sweep.Budget > 0 {
		bar = out.progress(doing, int64(sweep.Budget/time.Second)+1)
		began := time.Now()
		sweep.Progress = func(_, failed int) { bar.set(int64(time.Since(began)/time.Second), failed) }
	} else {
		bar = out.progress(doing, int64(sweep.Seeds))
		sweep.Progress = func(done, failed int) { bar.set(int64(done), failed) }
	}
	defer bar.done()
	if sweep.Base.Backend == harness.BackendSim {
		// The heap is small and the garbage much: collecting less often saves a sixth of
		// the time. Programs have large heaps.
		defer debug.SetGCPercent(debug.SetGCPercent(800))
	}
	return sweep.Run(ctx)
}

// complete fills in the defaults, then applies the workload flags.
func (f *runFlags) complete(s harness.Scenario) harness.Scenario {
	s = s.WithDefaults()
	for _, o := range f.overrides {
		_ = o.setting.Set(&s.Workload, o.value) // validated by parseWorkload
	}
	return s
}

// turns divides a budget: first all requested faults together, then each group of
// them alone, or each kind alone if they are all of one group. With --clock-rate
// there is only one turn, because every run then needs a clock fault.
func (f *runFlags) turns(s harness.Scenario, rate int64) []harness.Scenario {
	turns := []harness.Scenario{f.complete(s)}
	if rate != 0 {
		return turns
	}
	groups := [][]fault.Kind{}
	for _, g := range fault.Groups() {
		var members []fault.Kind
		for _, k := range s.Kinds {
			if fault.Describe(k).Group == g {
				members = append(members, k)
			}
		}
		if len(members) > 0 {
			groups = append(groups, members)
		}
	}
	if len(groups) == 1 && len(s.Kinds) > 1 {
		groups = nil
		for _, k := range s.Kinds {
			groups = append(groups, []fault.Kind{k})
		}
	}
	if len(groups) > 1 {
		for _, kinds := range groups {
			alone := s
			alone.Kinds = kinds
			turns = append(turns, f.complete(alone))
		}
	}
	return turns
}
