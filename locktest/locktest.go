// Package locktest tests a lock from go test. By default it runs the lock in a
// deterministic simulation, under clock faults, partitions, latency, pauses, crashes and
// lost responses:
//
//	func TestMyLock(t *testing.T) {
//		locktest.Run(t, subjects.Subject{
//			Name: "mylock", New: newMyLock, Promises: myPromises,
//			Contract: history.Contract{Lease: history.Renewed},
//		})
//	}
//
// The lock must do all its I/O and timing through [subject.Env]. [Run] first probes the
// lock: it tries each fault at each request of a few short scripts, and reports a finding as
// the requests that led to it. It then has a subtest without faults, one with all faults and
// one per fault group, each simulating many seeds. When a seed violates one of the lock's
// promises, Run shrinks the run and reports the property, the counterexample, its store
// operations and a command to reproduce it.
//
// A pass means that these probes and seeds found no violation; it is not a proof. A vacuous test, in
// which nothing relevant happened, fails, and so does one that the checkers cannot decide.
//
// To test an unmodified client library, which needs a real server, see [On]. Package
// testbed provides the servers; locktest itself links no SDK.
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
	"flag"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/faultplan"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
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

// Option configures [Run].
type Option func(*config)

type config struct {
	seeds    int
	budget   time.Duration
	faults   []string // one subtest each
	edits    []func(*scenario.Scenario)
	backend  *backend.Kind // nil for the simulated store
	baseline string
}

// Seeds sets the number of seeds per subtest. The default is 200, or 1 with [On]. With
// -short, a tenth of the seeds run, but no fewer than 20.
func Seeds(n int) Option { return func(c *config) { c.seeds, c.budget = n, 0 } }

// Budget runs each subtest for d instead of for a number of seeds. The speed of the host
// then affects how many seeds run, but not the outcome of any seed. The probes are
// not limited: there is a fixed number of them, and all of them run.
func Budget(d time.Duration) Option { return func(c *config) { c.seeds, c.budget = 0, d } }

// Faults selects the subtests, one per argument. Each is a list in the syntax of
// [sim.ParseEffects]: "all", "none", groups such as "clock", or kinds such as
// "lose-reply". The argument "probe" selects the probes. The default is probe, none, all,
// and each group.
func Faults(lists ...string) Option { return func(c *config) { c.faults = lists } }

// Baseline accepts the findings of probes whose IDs the file lists, one per line, so that only
// new ones fail the test. An ID accepts one bug with one symptom. It does not affect the subtests with random faults.
func Baseline(path string) Option { return func(c *config) { c.baseline = path } }

// Scenario edits the scenario that all runs start from: the number of clients, the ttl,
// the workload. Fields left zero get their defaults afterwards, except that an edited
// Workload must be complete. If edit sets a Plan, every run has those faults instead of
// random ones, and the probes do not run by default. Probes use only the lease settings.
func Scenario(edit func(*scenario.Scenario)) Option {
	return func(c *config) { c.edits = append(c.edits, edit) }
}

// On runs the lock on a real server instead of the simulated store, which is how to test an
// unmodified client library. The backend is one of package testbed, or a server that the
// test has started:
//
//	locktest.Run(t, subject, locktest.On(backend.Server("etcd", address)))
//
// The default subtests are then "probe", "none" and "all", meaning all faults that can be
// injected into this lock on this backend. Naming a fault that cannot be injected fails the test.
// Failing runs are not shrunk.
//
// Each seed takes about 40s, beginning with a [scenario.Prologue], and is not reproducible:
// the command printed after a failure repeats the faults and the workload, but not the timing.
func On(kind backend.Kind) Option { return func(c *config) { c.backend = &kind } }

// Run tests a lock, with one subtest of t for each argument of [Faults].
func Run(t *testing.T, subject subjects.Subject, options ...Option) {
	t.Helper()
	c := &config{}
	for _, option := range options {
		option(c)
	}
	switch {
	case c.faults != nil && len(c.faults) == 0:
		t.Fatal("locktest: the list passed to Faults is empty")
	case c.backend != nil && c.backend.Name == "":
		t.Fatal("locktest: On: the backend has no name")
	}
	for _, faults := range c.subtests(subject) {
		t.Run(faults, func(t *testing.T) {
			switch {
			case faults == probeSubtest:
				c.probe(t, subject)
			case *probeFlag != "":
				t.Skip("-locktest.probe selects only probes")
			case c.backend != nil:
				c.runLive(t, subject, faults)
			default:
				c.simulate(t, subject, faults)
			}
		})
	}
}

// base returns the scenario that the test's edits start from.
func (c *config) base(subject subjects.Subject) scenario.Scenario {
	s := scenario.Scenario{Subject: subject.Name}
	if c.backend != nil {
		s.Backend, s.TTL, s.Duration = c.backend.Name, scenario.Duration(liveTTL), scenario.Duration(liveDuration)
		s.Clients, s.Processes = liveClients, subject.Program != nil
	}
	return s
}

// Program returns a subject that runs command once per client, for use with [On] and a
// real server. The command may be written in any language and must speak the subject
// protocol (docs/reference/subject-protocol.md). Program starts it once to ask for its promises,
// and fails the test if it does not answer.
func Program(t testing.TB, command ...string) subjects.Subject {
	t.Helper()
	s, err := world.Command(t.Context(), scenario.CommandPrefix+strings.Join(command, " "), command...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Store tests a [lock.Store] against the store contract, with one subtest for each case of
// package backendtest. open is called once per case, and should close the store with
// t.Cleanup.
func Store(t *testing.T, open func(t *testing.T) (lock.Store, backendtest.Options)) {
	t.Helper()
	for _, c := range backendtest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			store, options := open(t)
			if why := c.Skip(store); why != "" {
				t.Skip(why)
			}
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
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
		for _, g := range faulttable.Groups() {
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

// complete applies the test's edits and then the defaults to s. needsLongHolds reports
// that the workload is the default and the lock cannot turn renewal off, so that a lease
// expires only if a fault hits a long hold.
func (c *config) complete(s scenario.Scenario, tested subjects.Subject) (_ scenario.Scenario, needsLongHolds bool) {
	for _, edit := range c.edits {
		edit(&s)
	}
	defaultWorkload := s.Workload == (scenario.Workload{})
	s = s.WithDefaults()
	return s, defaultWorkload && !tested.PromisesFor(subject.Settings{TTL: s.TTL.D()}).RenewalOff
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
		base.Kinds, campaign.FixedPlan = faultplan.EffectsOf(base.Plan), true
	}
	campaign.Base = base
	campaign.First, campaign.Seeds, campaign.Budget = c.seedRange(defaultSeeds)
	return campaign, nil
}

// simulate runs a subtest in the simulator.
func (c *config) simulate(t *testing.T, subject subjects.Subject, faults string) {
	t.Helper()
	campaign, err := c.newCampaign(subject, faults)
	if err != nil {
		t.Fatal(err)
	}
	sum, err := campaign.Run(t.Context())
	switch {
	case err != nil:
		t.Fatal(err)
	case len(sum.Failures) > 0:
		r := sum.Failures[0]
		if r.Stuck != "" {
			t.Logf("the simulation got stuck:\n%s", r.Stuck)
		}
		shrunk, err := search.Shrink(t.Context(), subject, r)
		if err != nil {
			t.Logf("the run could not be shrunk: %v", err)
		}
		conclude(t, report.Section{Result: cmp.Or(shrunk, r)})
	case *seedFlag != 0: // one seed need not cover all that many must
		conclude(t, report.Section{Result: sum.Sample})
	default:
		conclude(t, report.Section{Summary: sum})
	}
}
