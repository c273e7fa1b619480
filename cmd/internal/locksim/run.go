package locksim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/sim"
)

// runFlags are the flags of locksim run.
type runFlags struct {
	subjectFlags
	backend   string
	faults    string
	clockRate string
	seed      seedFlag
	seeds     int
	budget    time.Duration
	clients   int
	locks     int
	ttl       time.Duration
	renew     time.Duration
	duration  time.Duration
	drift     string
	processes bool
	strict    bool
	workers   int
	workload  []string
	output    outputFlags
}

// Defaults that depend on the backend.
const (
	defaultSeeds        = 300
	liveDefaultTTL      = time.Second
	liveDefaultDuration = 10 * time.Second // not counting the prologue
	// liveDefaultFaults can all be injected with the server in this process.
	liveDefaultFaults = "clock-offset,clock-rate,clock-jump,partition,partition-requests,partition-replies,latency,jitter,crash"
)

// maxWorkers bounds --workers. Each worker needs a core and a few megabytes.
const maxWorkers = 256

func runCommand() *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a lock under faults and check its promises",
		Long: `Run tests a lock under random faults. As in a probe, an overlap that the
declared kind of lease cannot prevent is a limitation, which fails the run only
with --strict.

By default it simulates a few hundred seeds, and then runs the lock on an
embedded NATS server under clock faults, partitions and latency. With --seed,
--seeds, --budget or --faults it only simulates. With --backend it runs only on
that backend.

With a list in --backend, it compares those stores in one table, which takes
about a minute for each. A row has the verdict, the acquire latency and the
failover time under clock skew, partitions or latency.

A seed determines the faults and every choice that the clients make. Use
--workload to change what the clients do; see locksim list workload.

The default, --faults all, is every fault that can be injected, except those
that break the store's contract, change its records from outside, or stop or
reverse a monotonic clock. Name those, as in all,lost-write; see locksim list
faults. A run on a real server lists the faults that it cannot inject.

Every run starts from the same seed, unless you pass --seed random. Run then
draws the first seed, and prints it with the command that repeats the run.`,
		Example: `  locksim run --backend nats,dynamodb,kubernetes
  locksim run --subject natslock --seeds 50
  locksim run --seed random --budget 5m --faults clock --junit results.xml
  locksim run --seeds 1000 --workload hold=30s,die=10%
  locksim run --backend nats --subject 'exec:python3 mylock.py'`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	f.registerSubject(fl)
	lookup.BackendVar(fl, &f.backend, "", backendUsage+"; or several servers to compare, separated by commas")
	f.registerSettings(fl)
	f.seed.register(fl, "first seed; without --seeds or --budget, the only one")
	fl.IntVar(&f.seeds, "seeds", defaultSeeds, "number of seeds, starting at --seed; 1 by default on a real server")
	fl.DurationVar(&f.budget, "budget", 0, "run as many seeds as fit into this time, divided evenly among fault groups")
	registerProcesses(fl, &f.processes)
	fl.BoolVar(&f.strict, "strict", false, "treat warnings and limitations as violations")
	f.output.register(fl)
	registerCompletions(cmd)
	return cmd
}

// registerSettings registers the flags that define a seed's scenario.
func (f *runFlags) registerSettings(fl *pflag.FlagSet) {
	fl.StringVar(&f.faults, "faults", "all", "all, none, or comma-separated fault kinds and groups (see locksim list faults)")
	fl.StringVar(&f.clockRate, "clock-rate", "", "rate of all clock-rate faults, such as +5% or -200ppm; may exceed --max-clock-drift")
	fl.IntVar(&f.clients, "clients", scenario.DefaultClients, "number of clients")
	fl.IntVar(&f.locks, "locks", 1, "number of locks")
	fl.DurationVar(&f.ttl, "ttl", 0, "lease duration (default 10s simulated, 1s live)")
	fl.DurationVar(&f.renew, "renew", 0, "renewal interval (default ttl/3)")
	fl.DurationVar(&f.duration, "duration", 0, "length of the fault phase (default 2m simulated, 10s live)")
	fl.StringVar(&f.drift, "max-clock-drift", "1%", "clock drift that the lock tolerates")
	registerWorkers(fl, &f.workers)
	fl.StringArrayVar(&f.workload, "workload", nil, "client behavior as `NAME=VALUE,...`, such as hold=5s,try=20% (see locksim list workload)")
}

const backendUsage = "sim, a server (see locksim list), tcp://HOST:PORT[,...] or none"

func registerProcesses(fl *pflag.FlagSet, processes *bool) {
	fl.BoolVar(processes, "processes", false, "on a real server, run clients as processes, to pause and kill")
}

var errProcessesNeedServer = errors.New("--processes needs a real server: select one with --backend")

func registerWorkers(fl *pflag.FlagSet, workers *int) {
	fl.IntVar(workers, "workers", min(runtime.GOMAXPROCS(0), maxWorkers), "number of parallel simulations")
	fl.Lookup("workers").DefValue = "one per CPU" // so that help is the same on every machine
}

func (f *runFlags) run(cmd *cobra.Command) error {
	if err := cmp.Or(f.parseSubjects(), f.validate(cmd)); err != nil {
		return err
	}
	if len(f.backends()) > 1 {
		return f.compare(cmd)
	}
	if err := f.checkLinked(cmd.Context(), f.backend); err != nil { // before any file is opened
		return err
	}
	out, err := f.output.open(cmd, subjectFiles(f.subject, f.other)...)
	if err != nil {
		return err
	}
	defer out.close()
	if f.backend == "" || scenario.Simulated(f.backend) {
		return f.runSimulated(cmd, out)
	}
	live, err := f.runLive(cmd, out, f.backend, f.faults)
	if err != nil {
		return out.finishEarly(cmd.Context(), f.subject, f.backend, err)
	}
	return out.finish([]report.Section{live})
}

// runSimulated runs and reports the simulated seeds and, by default, a live run after them.
func (f *runFlags) runSimulated(cmd *cobra.Command, out *output) error {
	campaign, err := f.campaign(cmd)
	if err != nil {
		return err
	}
	changed := cmd.Flags().Changed
	simOnly := f.backend != "" || changed("seed") || changed("seeds") || changed("budget") || changed("faults") || changed("clock-rate")
	if !simOnly {
		lookup.Announce(cmd.Context(), "nats")
	}
	f.seed.announce(cmd, out)
	simulated, err := runCampaign(cmd.Context(), campaign)
	if err != nil {
		return err
	}
	out.shrinkCampaign(cmd.Context(), campaign.Subject, simulated)
	sections := []report.Section{{Summary: simulated, NotTested: world.Unshared(campaign.Subject, campaign.Base.Settings(0))}}
	if simOnly || simulated.Interrupted {
		return out.finish(sections)
	}
	live, err := f.runLive(cmd, out, "nats", liveDefaultFaults)
	if err != nil {
		// Report the simulated section anyway.
		live = report.Section{NotRun: &report.NotRun{Subject: f.subject, Backend: "nats",
			Err: err, Interrupted: cli.Interrupted(cmd.Context(), err)}}
	}
	return out.finish(append(sections, live))
}

// validate checks each flag and then their combination.
func (f *runFlags) validate(cmd *cobra.Command) error {
	if err := cli.Positive(cmd, "ttl", "renew", "duration", "budget", "seeds", "clients", "locks", "workers"); err != nil {
		return err
	}
	if f.workers > maxWorkers {
		return fmt.Errorf("--workers is %d and must be at most %d", f.workers, maxWorkers)
	}
	if err := f.validateCombination(cmd.Flags().Changed); err != nil {
		return err
	}
	return setWorkload(new(scenario.Workload), f.workload)
}

// validateCombination rejects flags that cannot be combined.
func (f *runFlags) validateCombination(changed func(flag string) bool) error {
	if len(f.backends()) > 1 {
		if err := f.validateComparison(changed); err != nil {
			return err
		}
	} else if f.backend != "" {
		if err := lookup.CheckBackend(f.backend); err != nil {
			return err
		}
	}
	if f.processes && (f.backend == "" || scenario.Simulated(f.backend)) {
		return errProcessesNeedServer
	}
	if f.other != "" && f.clients < 2 {
		return errors.New("two subjects need at least 2 --clients")
	}
	if changed("budget") && changed("seeds") {
		return errors.New("--budget and --seeds cannot be combined")
	}
	if limit := uint64(math.MaxUint64); changed("seeds") && f.seed.first > limit-uint64(f.seeds-1) {
		return fmt.Errorf("--seeds %d starting at --seed %d exceed the largest seed, %d", f.seeds, f.seed.first, limit)
	}
	return nil
}

// base returns the scenario that the flags describe, without a fault plan, and the --clock-rate in ppm.
func (f *runFlags) base(backend, faults string) (scenario.Scenario, int64, error) {
	kinds, err := sim.ParseEffects(faults)
	if err != nil {
		return scenario.Scenario{}, 0, err
	}
	var rate int64
	if f.clockRate != "" {
		if rate, err = fault.PartsPerMillion.Parse(f.clockRate); err != nil {
			return scenario.Scenario{}, 0, fmt.Errorf("--clock-rate: %w", err)
		}
		if rate == 0 {
			return scenario.Scenario{}, 0, fmt.Errorf("--clock-rate is %s and must not be 0", f.clockRate)
		}
		if !slices.Contains(kinds, fault.ClockRate) {
			return scenario.Scenario{}, 0, fmt.Errorf("--clock-rate %s needs clock-rate among --faults, which are %s", f.clockRate, faults)
		}
	}
	drift, err := fault.PartsPerMillion.Parse(f.drift)
	if err != nil {
		return scenario.Scenario{}, 0, fmt.Errorf("--max-clock-drift: %w", err)
	}
	s := scenario.Scenario{
		Subject: f.subject, OtherSubject: f.other, Backend: backend, Clients: f.clients, Locks: f.locks, TTL: scenario.Duration(f.ttl),
		RenewEvery: scenario.Duration(f.renew), Duration: scenario.Duration(f.duration), MaxClockDriftPPM: drift, Kinds: kinds,
		Strict: f.strict,
	}
	if drift <= 0 {
		return s, 0, fmt.Errorf("--max-clock-drift is %s and must be more than 0", f.drift)
	}
	return s, rate, nil
}

// campaign returns the simulated campaign that the flags describe.
func (f *runFlags) campaign(cmd *cobra.Command) (campaign search.Campaign, err error) {
	changed := cmd.Flags().Changed
	s, rate, err := f.base(scenario.BackendSim, f.faults)
	if err != nil {
		return campaign, err
	}
	subject, err := lookup.Subjects(cmd.Context(), s, lookup.Trusted)
	if err != nil {
		return campaign, err
	}
	campaign = search.Campaign{
		Subject: subject, Base: f.withWorkload(s), First: f.seed.first, Seeds: f.seeds, ClockRatePPM: rate, Workers: f.workers,
	}
	if changed("seed") && !changed("seeds") {
		campaign.Seeds = 1
	}
	if f.budget > 0 {
		campaign.Seeds = 0
		campaign.Budget = f.budget
		campaign.Rotation = f.budgetScenarios(s, rate)
	}
	return campaign, nil
}

// runCampaign runs a campaign and shows its progress.
func runCampaign(ctx context.Context, campaign search.Campaign) (*search.Summary, error) {
	name, where := "running", "on "+campaign.Base.Backend+", "
	if scenario.Simulated(campaign.Base.Backend) {
		defer tuneGC()()
		name, where = "simulating", ""
	}
	began := time.Now()
	progress := func(done, failed int) cli.Progress {
		p := seedProgress(done, campaign.Seeds, failed)
		p.What = where + p.What
		if campaign.Budget > 0 {
			p.End = began.Add(campaign.Budget)
		} else if !scenario.Simulated(campaign.Base.Backend) && done == 0 { // there is no pace yet
			p.End = began.Add(time.Duration(campaign.Seeds) * campaign.Base.Length())
		}
		return p
	}
	stage := cli.StatusOf(ctx).Begin(name, progress(0, 0))
	defer stage.End()
	campaign.Progress = func(done, failed int) { stage.Update(progress(done, failed)) }
	return campaign.Run(ctx)
}

// seedProgress returns the progress of a campaign. The total is 0 if it has a budget.
func seedProgress(done, total, failed int) cli.Progress {
	seeds := humanize.Counted(done, "seed")
	if total > 0 {
		seeds = humanize.Count(int64(done)) + " of " + humanize.Counted(total, "seed")
	}
	return cli.Progress{What: fmt.Sprintf("%s, %s failed", seeds, humanize.Count(int64(failed))), Done: done, Total: total}
}

// runProgress returns the progress of a random run that begins now. Only a live run has a known length.
func runProgress(s scenario.Scenario) cli.Progress {
	p := cli.Progress{What: fmt.Sprintf("seed %d on %s", s.Seed, s.Backend)}
	if !scenario.Simulated(s.Backend) {
		p.End = time.Now().Add(s.Length())
	}
	return p
}

// tuneGC makes garbage collection less frequent until restore is called. Simulations have a
// small heap and allocate a lot, so this saves about a sixth of their time.
func tuneGC() (restore func()) {
	old := debug.SetGCPercent(800)
	return func() { debug.SetGCPercent(old) }
}

// withWorkload fills in the defaults of s and then applies --workload.
func (f *runFlags) withWorkload(s scenario.Scenario) scenario.Scenario {
	s = s.WithDefaults()
	_ = setWorkload(&s.Workload, f.workload) // validate has tried it
	return s
}

// budgetScenarios returns the scenarios among which a budget is divided: all requested
// faults together, then each group alone, or each kind alone if there is only one group.
// With --clock-rate there is only the first, because every run needs a clock fault.
func (f *runFlags) budgetScenarios(s scenario.Scenario, rate int64) []scenario.Scenario {
	scenarios := []scenario.Scenario{f.withWorkload(s)}
	if rate != 0 {
		return scenarios
	}
	var groups [][]fault.Effect
	for _, g := range fault.Groups() {
		members := slices.DeleteFunc(slices.Clone(s.Kinds), func(e fault.Effect) bool { return e.Info().Group != g })
		if len(members) > 0 {
			groups = append(groups, members)
		}
	}
	if len(groups) == 1 && len(s.Kinds) > 1 {
		groups = slices.Collect(slices.Chunk(s.Kinds, 1))
	}
	if len(groups) > 1 {
		for _, kinds := range groups {
			alone := s
			alone.Kinds = kinds
			scenarios = append(scenarios, f.withWorkload(alone))
		}
	}
	return scenarios
}

// liveBase is like base for a real server. It also returns the subject.
func (f *runFlags) liveBase(ctx context.Context, backend, faults string) (subject subjects.Subject, s scenario.Scenario, rate int64, err error) {
	if s, rate, err = f.base(backend, faults); err != nil {
		return subject, s, 0, err
	}
	s.TTL = cmp.Or(s.TTL, scenario.Duration(liveDefaultTTL))
	s.Duration = cmp.Or(s.Duration, scenario.Duration(liveDefaultDuration))
	s.Processes = f.processes || s.ImpliesProcesses()
	subject, err = lookup.Subjects(ctx, s, lookup.Trusted)
	return subject, s, rate, err
}

// runLive runs on a live backend.
func (f *runFlags) runLive(cmd *cobra.Command, out *output, backend, faults string) (section report.Section, err error) {
	subject, s, rate, err := f.liveBase(cmd.Context(), backend, faults)
	if err != nil {
		return section, err
	}
	var omitted []fault.Effect
	s.Kinds, omitted, err = liveKinds(faults, backend, subject)
	if err != nil {
		return section, err
	}
	s = f.withWorkload(s)
	if err := s.ValidateFor(subject); err != nil {
		return section, err
	}
	section.NotTested = append(untestedKinds(omitted, subject), world.Unshared(subject, s.Settings(0))...)
	f.seed.announce(cmd, out)
	section.Summary, err = f.runLiveSeeds(cmd, subject, s, rate)
	return section, err
}

// untestedKinds names the faults that were selected but cannot be injected. It gives the reason if the user can
// change that.
func untestedKinds(omitted []fault.Effect, subject subjects.Subject) (lines []string) {
	var names []string
	for _, k := range omitted {
		names = append(names, string(k))
	}
	if len(names) > 0 {
		lines = append(lines, strings.Join(names, ", ")+", which cannot be injected for this subject and backend")
	}
	if subject.Program == nil || !slices.Contains(omitted, fault.ClockOffset) {
		return lines
	}
	if err := scenario.ProgramFaultError(fault.ClockOffset, subject.Program); err != nil {
		lines = append(lines, fmt.Sprintf("%s and %s: %s", fault.ClockOffset, fault.ClockJump, redact.String(err.Error())))
	}
	return lines
}

// runLiveSeeds runs the seeds of s that the flags select. rate is the --clock-rate in ppm.
func (f *runFlags) runLiveSeeds(cmd *cobra.Command, subject subjects.Subject, s scenario.Scenario, rate int64) (_ *search.Summary, err error) {
	if f.budget > 0 || cmd.Flags().Changed("seeds") && f.seeds > 1 {
		// Run one seed at a time: concurrent runs would disturb each other's timing.
		campaign := search.Campaign{Subject: subject, Base: s, Backends: lookup.Live(), First: f.seed.first, Budget: f.budget, ClockRatePPM: rate}
		if f.budget == 0 {
			campaign.Seeds = f.seeds
		}
		return runCampaign(cmd.Context(), campaign)
	}
	if s, err = s.Draw(subject, f.seed.first, rate); err != nil {
		return nil, err
	}
	defer cli.StatusOf(cmd.Context()).Begin("running", runProgress(s)).End()
	r, err := random.Run(cmd.Context(), subject, s, lookup.Live()...)
	if err != nil {
		return nil, err
	}
	return search.Summarize(r), nil
}

// liveKinds is world.LiveKinds for the backend with a name.
func liveKinds(faults, name string, subject subjects.Subject) (kinds, omitted []fault.Effect, err error) {
	k, err := backend.Find(lookup.Live(), name)
	if err != nil {
		return nil, nil, err
	}
	return world.LiveKinds(faults, k, subject)
}
