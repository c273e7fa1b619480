// Package locktest tests a lock from go test. By default it runs the lock in a
// deterministic simulation, under clock faults, partitions, latency, pauses, crashes and
// lost responses:
//
//	func TestMyLock(t *testing.T) {
//		locktest.Run(t, subject.Spec{
//			Name: "mylock", New: newMyLock, Promises: myPromises,
//			Contract: subject.Contract{Lease: subject.Renewed},
//		})
//	}
//
// Package [subject] defines what the lock implements. The lock must do all its I/O and timing
// through [subject.Env].
//
// Begin with [Run]. It first probes the lock: it tries each fault at each request of a few short
// scripts, and reports a finding as the requests that led to it. It then has a subtest without
// faults, one with all faults and one per fault group, each simulating many random runs. A seed
// determines each run. When a run violates one of the lock's promises, Run shrinks the run and
// reports the property, the counterexample, its store operations and a command to reproduce it.
//
// A finding of the probes or of a real server is printed as soon as it is seen, even without -v. To stop
// there, see [FailFast]. Shortly before the -timeout of go test, a test stops, reports what it has seen, and fails.
//
// A pass means that these probes and seeds found no violation; it is not a proof. A vacuous test, in
// which nothing relevant happened, fails, and so does one that the checkers cannot decide.
//
// To test an unmodified client library, which needs a real server, see [On]. Package
// testbed provides the servers; locktest itself links no SDK. To test a lock in another language,
// see [RunProgram]. To test a new store for package lock, see [Backend]. To keep one race
// as a regression test, see [Replay].
//
// The package adds these flags to the test binary:
//
//	-locktest.probe=P    run only the probes whose name begins with P
//	-locktest.seed=S     run only this seed
//	-locktest.seeds=N    number of seeds per subtest
//	-locktest.budget=D   time per subtest, instead of a number of seeds
package locktest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// defaultSeeds is the number of seeds per subtest on the simulated store.
const defaultSeeds = 200

var (
	probeFlag  = flag.String("locktest.probe", "", "run only the probes whose name begins with this prefix")
	seedFlag   = flag.Uint64("locktest.seed", 0, "run only this seed (0 runs all)")
	seedsFlag  = flag.Int("locktest.seeds", 0, "number of seeds per subtest, overriding the test's options")
	budgetFlag = flag.Duration("locktest.budget", 0, "time per subtest, instead of a number of seeds")
)

// Run tests the lock that spec describes, with one subtest of t for each argument of [Faults].
func Run(t *testing.T, spec subject.Spec, options ...Option) {
	t.Helper()
	run(t, subjects.Subject{Spec: spec}, options...)
}

// RunProgram is like [Run], for a lock that is a separate program. command is the executable and
// its arguments. The program may be written in any language, and must speak the subject protocol
// (docs/reference/subject-protocol.md). Each client is a process, so it can be paused and killed.
//
// The options must include [On] or [OnServer]. RunProgram first starts the program to ask for its
// promises, and fails the test if the program does not answer.
func RunProgram(t *testing.T, command []string, options ...Option) {
	t.Helper()
	c := &config{backendName: scenario.BackendSim}
	c.apply(t, options)
	c.run(t, c.program(t, command))
}

// program starts an adapter to ask what it is, and returns it as a subject.
func (c *config) program(t *testing.T, command []string) (program subjects.Subject) {
	t.Helper()
	if len(command) == 0 {
		t.Fatal("locktest: the command is empty")
	}
	c.timed(t, func(ctx context.Context) {
		t.Helper()
		var err error
		program, err = world.Command(ctx, *cmp.Or(c.backend, new(backend.Kind)), scenario.CommandPrefix+strings.Join(command, " "), command...)
		must(ctx, t, err)
	})
	return program
}

// run implements Run.
func run(t *testing.T, subject subjects.Subject, options ...Option) {
	t.Helper()
	c := &config{backendName: scenario.BackendSim}
	c.apply(t, options)
	c.run(t, subject)
}

// apply applies the options to c, and looks up the backend. It fails the test if an option is invalid.
func (c *config) apply(t *testing.T, options []Option) {
	t.Helper()
	for _, option := range options {
		option(c)
	}
	c.failFast = c.failFast || testFlag[bool]("failfast")
	switch {
	case c.err != nil:
		t.Fatal(c.err)
	case c.faults != nil && len(c.faults) == 0:
		t.Fatal("locktest: the list passed to Faults is empty")
	case c.planGiven && c.faults != nil && !slices.ContainsFunc(c.faults, func(name string) bool { return name != probeSubtest }):
		t.Fatal("locktest: Plan applies to random runs, but Faults selects only the probes")
	case c.backendName == "":
		t.Fatal("locktest: On: the backend has no name")
	case c.backend == nil && !scenario.Simulated(c.backendName):
		c.backend = new(linked.Find(needsServer{t}, c.backendName))
	}
	if c.backend != nil && c.backend.Notice() != "" {
		t.Log(c.backend.Notice())
	}
}

// backends returns the test's backend, unless that is the simulator.
func (c *config) backends() []backend.Kind {
	if c.backend == nil {
		return nil
	}
	return []backend.Kind{*c.backend}
}

// needsServer is a test that fails where a missing server would skip it, because go test prints "ok"
// for a skipped test.
type needsServer struct{ *testing.T }

// Skip skips the test only with -short.
func (t needsServer) Skip(args ...any) {
	t.Helper()
	if testing.Short() {
		t.T.Skip(args...)
	}
	t.Fatal(fmt.Sprint(args...) + "\ngo test -short skips a test whose server is missing")
}

// run runs the subtests.
func (c *config) run(t *testing.T, subject subjects.Subject) {
	t.Helper()
	subtests := c.subtests(subject)
	c.planned = time.Duration(len(subtests)) * c.subtestLength(subject)
	for _, faults := range subtests {
		if !t.Run(faults, func(t *testing.T) { c.runSubtest(t, subject, faults) }) && c.failFast {
			return
		}
	}
}

// runSubtest runs the subtest for one argument of Faults.
func (c *config) runSubtest(t *testing.T, subject subjects.Subject, faults string) {
	t.Helper()
	switch {
	case faults == probeSubtest && *seedFlag != 0:
		t.Skip("-locktest.seed selects only a seed")
	case faults != probeSubtest && *probeFlag != "":
		t.Skip("-locktest.probe selects only probes")
	}
	c.timed(t, func(ctx context.Context) {
		t.Helper()
		switch {
		case faults == probeSubtest:
			c.probe(ctx, t, subject)
		case c.backend != nil:
			c.runLive(ctx, t, subject, faults)
		default:
			c.simulate(ctx, t, subject, faults)
		}
	})
}

// subtestLength returns about how long a subtest with random runs takes, or 0 if that depends on the host.
func (c *config) subtestLength(subject subjects.Subject) time.Duration {
	_, count, budget := c.seedRange(1)
	if c.backend == nil {
		return budget
	}
	s, _ := c.complete(c.base(subject), subject)
	return budget + time.Duration(max(count, 1))*s.Length()
}

// base returns the scenario that the test's options start from.
func (c *config) base(subject subjects.Subject) scenario.Scenario {
	s := scenario.Scenario{Subject: subject.Name}
	if c.backend != nil {
		s.Backend, s.TTL, s.Duration = c.backend.Name, scenario.Duration(liveTTL), scenario.Duration(liveDuration)
		s.Clients, s.Processes = liveClients, subject.Program != nil
	}
	return s
}

func (c *config) subtests(subject subjects.Subject) []string {
	if c.faults != nil {
		return c.faults
	}
	names := []string{"none", "all"}
	if s, _ := c.complete(c.base(subject), subject); len(s.Plan) == 0 {
		names = slices.Insert(names, 0, probeSubtest)
	}
	if c.backend == nil {
		for _, g := range fault.Groups() {
			names = append(names, string(g))
		}
	}
	return names
}

// seedRange returns the seeds of a subtest: a count, or if that is 0, a time budget.
func (c *config) seedRange(byDefault int) (first uint64, count int, budget time.Duration) {
	count = byDefault
	if c.seeds > 0 {
		count = c.seeds
	}
	switch {
	case *seedFlag != 0:
		return *seedFlag, 1, 0
	case *seedsFlag > 0:
		return 1, *seedsFlag, 0
	case *budgetFlag > 0:
		return 1, 0, *budgetFlag
	case c.budget > 0:
		return 1, 0, c.budget
	case testing.Short():
		return 1, max(min(count, 20), count/10), 0
	}
	return 1, count, 0
}

// complete applies the test's options and the defaults to s. needsLongHolds reports
// that no option has set the longest hold and the lock cannot turn renewal off, so that a lease
// expires only if a fault hits a long hold.
func (c *config) complete(s scenario.Scenario, tested subjects.Subject) (_ scenario.Scenario, needsLongHolds bool) {
	for _, edit := range c.edits {
		edit(&s)
	}
	s = s.WithDefaults()
	for _, edit := range c.workloadEdits {
		edit(&s.Workload)
	}
	return s, !c.holdGiven && !tested.PromisesFor(subject.Settings{TTL: s.TTL.D()}).RenewalOff
}

// newCampaign returns the campaign of a simulated subtest.
func (c *config) newCampaign(subject subjects.Subject, faults string) (campaign search.Campaign, err error) {
	campaign = search.Campaign{Subject: subject, Workers: runtime.GOMAXPROCS(0), StopAfter: 1}
	base := c.base(subject)
	if base.Kinds, err = sim.ParseEffects(faults); err != nil {
		return campaign, err
	}
	base, needsLongHolds := c.complete(base, subject)
	if needsLongHolds {
		base = base.WithLongHolds()
	}
	if len(base.Plan) > 0 {
		base.Kinds, campaign.FixedPlan = base.Plan.Effects(), true
	}
	campaign.Base = base
	campaign.First, campaign.Seeds, campaign.Budget = c.seedRange(defaultSeeds)
	return campaign, nil
}

// simulate runs a subtest in the simulator.
func (c *config) simulate(ctx context.Context, t *testing.T, subject subjects.Subject, faults string) {
	t.Helper()
	campaign, err := c.newCampaign(subject, faults)
	if err != nil {
		t.Fatal(err)
	}
	sum, err := campaign.Run(ctx)
	must(ctx, t, err)
	switch {
	case len(sum.Failures) > 0:
		small := shrink(ctx, t, subject, sum.Failures[0])
		explore.Retell(ctx, subject, small)
		concludeWith(t, report.Section{Result: small}, report.TerminalOptions{Keep: c.replayCall(subject)})
	case sum.Interrupted: // a planned fault might yet have fired
		conclude(t, report.Section{Summary: sum})
	case *seedFlag != 0: // one seed need not cover all that many must
		conclude(t, report.Section{Result: sum.Sample, Misses: sum.Misses})
	default:
		conclude(t, report.Section{Summary: sum, Misses: sum.Misses})
	}
}
