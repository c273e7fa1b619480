// Package locktest tests a lock with go test: in a deterministic simulation, under clock
// faults, partitions, latency, pauses, crashes and lost replies.
//
//	func TestMyLock(t *testing.T) {
//		locktest.Run(t, subjects.Subject{Name: "mylock", New: newMyLock, Promises: myPromises})
//	}
//
// The lock is a type that uses only subjects.Env. Run simulates many seeds without faults,
// with all faults and with each group of faults, as subtests. If a seed breaks a promise
// of the lock, the run is shrunk, and the test fails with the property, the smallest run,
// its store operations, and a command that repeats it.
//
// A test that passes has found no violation in the seeds that it ran, which is not a
// proof. A test in which nothing relevant happened fails, and so does one that could not
// be judged.
//
// Flags of the test binary:
//
//	-locktest.seed=S     run only this seed
//	-locktest.seeds=N    number of seeds of each subtest
//	-locktest.budget=D   duration of each subtest, instead of a number of seeds
//
// An existing client library can be tested unmodified on a real server, under partitions,
// latency and crashes: see On and subjects.Subject.RealServer. Everything else needs no
// server and no network, and no SDK is linked.
package locktest

import (
	"flag"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// defaultSeeds is the number of seeds of a subtest. With -short it is a tenth.
const defaultSeeds = 200

var (
	onlySeed   = flag.Uint64("locktest.seed", 0, "run only this seed; 0: all")
	seedsFlag  = flag.Int("locktest.seeds", 0, "number of seeds of each subtest, overriding the test's options")
	budgetFlag = flag.Duration("locktest.budget", 0, "duration of each subtest, instead of a number of seeds")
)

// Option configures Run.
type Option func(*settings)

type settings struct {
	seeds  int
	budget time.Duration
	words  []string
	change []func(*scenario.Scenario)
	kind   *backend.Kind // nil: the simulator
}

// Seeds sets the number of seeds of each subtest. The default is 200. With -short, a tenth
// of the seeds are run, but at least 20. On a real store it is the number of runs, one by
// default.
func Seeds(n int) Option { return func(s *settings) { s.seeds, s.budget = n, 0 } }

// Budget sets the duration of each subtest instead of a number of seeds. Only the number
// of seeds then depends on the machine.
func Budget(d time.Duration) Option { return func(s *settings) { s.seeds, s.budget = 0, d } }

// Faults selects the kinds of faults, in the syntax of fault.ParseKinds: "all", "none",
// groups such as "clock", kinds such as "lose-reply". There is a subtest for each argument.
// The default is none, all, and each group.
func Faults(words ...string) Option { return func(s *settings) { s.words = words } }

// Scenario changes the scenario that the runs are based on: the number of clients, the
// lease, the workload. Fields that are still zero get their defaults afterwards, except
// that a changed Workload must be complete. If it sets a Plan, every run has these faults
// instead of random ones.
func Scenario(change func(*scenario.Scenario)) Option {
	return func(s *settings) { s.change = append(s.change, change) }
}

// subTests returns the names of the subtests.
func (s *settings) subTests() []string {
	if s.words != nil {
		return s.words
	}
	words := []string{"none", "all"}
	if s.kind == nil {
		for _, g := range fault.Groups() {
			words = append(words, string(g))
		}
	}
	return words
}

// Run tests a lock. There is a subtest of t for each argument of Faults.
func Run(t *testing.T, subject subjects.Subject, options ...Option) {
	t.Helper()
	s := &settings{}
	for _, o := range options {
		o(s)
	}
	try := s.sweep
	if s.kind != nil {
		try = s.live
	}
	for _, word := range s.subTests() {
		t.Run(word, func(t *testing.T) { try(t, subject, word) })
	}
}

// base returns the scenario that a subtest's runs are based on.
func (s *settings) base(t *testing.T, subject subjects.Subject, word string) scenario.Scenario {
	t.Helper()
	kinds, err := fault.ParseKinds(word)
	if err != nil {
		t.Fatal(err)
	}
	base := scenario.Scenario{Subject: subject.Name, Kinds: kinds}
	for _, change := range s.change {
		change(&base)
	}
	untouched := base.Workload == (scenario.Workload{})
	base = base.WithDefaults()
	if untouched && !subject.PromisesFor(subjects.Settings{TTL: base.TTL.D()}).RenewalOff {
		base = base.WithLongHolds() // only faults can end its leases
	}
	if len(base.Plan) > 0 {
		base.Kinds = base.Plan.Kinds()
	}
	return base
}

// amount returns how much a subtest runs: usual is the default number of seeds.
func (s *settings) amount(usual int) (first uint64, seeds int, budget time.Duration) {
	if s.seeds > 0 {
		usual = s.seeds
	}
	switch {
	case *onlySeed != 0:
		return *onlySeed, 1, 0
	case *seedsFlag > 0:
		return 1, *seedsFlag, 0
	case *budgetFlag > 0:
		return 1, 0, *budgetFlag
	case s.budget > 0:
		return 1, 0, s.budget
	case testing.Short():
		return 1, max(min(usual, 20), usual/10), 0
	}
	return 1, usual, 0
}

func (s *settings) sweep(t *testing.T, subject subjects.Subject, word string) {
	first, seeds, budget := s.amount(defaultSeeds)
	base := s.base(t, subject, word)
	sum, err := search.Sweep{
		Subject: subject, Base: base, First: first, Seeds: seeds, Budget: budget, FixedPlan: len(base.Plan) > 0,
		Workers: runtime.GOMAXPROCS(0), StopAfter: 1,
	}.Run(t.Context())
	switch {
	case err != nil:
		t.Fatal(err)
	case len(sum.Failures) > 0:
		fail(t, subject, sum.Failures[0])
	case sum.Verdict == linearizability.Unknown && sum.Vacuous != "" && *onlySeed == 0:
		t.Errorf("%d seeds prove nothing: %s", sum.Seeds, sum.Vacuous)
	case len(sum.Undecided) > 0:
		r := sum.Undecided[0]
		t.Errorf("seed %d could not be judged: %s\nagain: %s", r.Scenario.Seed, undecided(r), again(t, r.Scenario.Seed))
	case sum.Interrupted:
		t.Errorf("interrupted after %d seeds", sum.Seeds)
	default:
		t.Logf("%d seeds, %s of virtual time, %d grants, %d takeovers: no promise was broken%s",
			sum.Seeds, sum.Counters.Virtual.Round(time.Second), sum.Coverage.Grants, sum.Coverage.Takeovers, aside(sum.Properties))
	}
}

func undecided(r *harness.Result) string {
	for _, p := range r.Verdict.Properties {
		if p.Verdict == linearizability.Unknown && !p.Informational {
			return p.Name + ": " + p.Detail
		}
	}
	return r.Verdict.Malformed
}

// fail reports a failing run like a bug report.
func fail(t *testing.T, subject subjects.Subject, r *harness.Result) {
	t.Helper()
	seed := r.Scenario.Seed
	small, err := search.Shrink(t.Context(), subject, r)
	if small == nil {
		small = r
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", broken(r))
	if err != nil {
		fmt.Fprintf(&b, "the run could not be shrunk: %v\n", err)
	}
	fmt.Fprintf(&b, "\nthe smallest run that breaks the same promise: %s, %s, %s\n", humanize.Counted(int64(small.Scenario.Clients), "client"),
		humanize.Counted(int64(len(small.Scenario.Plan)), "fault"), small.Scenario.Duration)
	for _, f := range small.Scenario.Plan {
		fmt.Fprintf(&b, "  %s\n", f)
	}
	fmt.Fprintf(&b, "  %s\n", broken(small))
	if steps := harness.Steps(small); len(steps) > 0 {
		b.WriteString("\nits store operations:\n")
		for _, step := range steps {
			fmt.Fprintf(&b, "  %s\n", step)
		}
	}
	fmt.Fprintf(&b, "\nagain:  %s\n", again(t, seed))
	writeReport(t, &b, small, seed)
	t.Errorf("seed %d: %s", seed, b.String())
}

// broken returns the violated property with its detail.
func broken(r *harness.Result) string {
	i := slices.IndexFunc(r.Verdict.Properties, func(p linearizability.Property) bool {
		return p.Verdict == linearizability.Violation && !p.Informational
	})
	switch {
	case r.Stuck != "":
		return "the simulation got stuck:\n" + r.Stuck
	case i < 0:
		return r.Verdict.Malformed
	}
	return r.Verdict.Properties[i].Name + ": " + r.Verdict.Properties[i].Detail
}

// again returns a command that repeats the run, with the package and build tags of this test
// binary. The package comes first: go test passes on everything after a flag it does not know.
func again(t *testing.T, seed uint64) string {
	pkg, tags := ".", ""
	if info, ok := debug.ReadBuildInfo(); ok {
		if path, ok := strings.CutSuffix(info.Path, ".test"); ok && path != "command-line-arguments" {
			pkg = path
		}
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				tags = " -tags " + s.Value
			}
		}
	}
	pattern := strings.NewReplacer("/", "$/^", "'", `'\''`).Replace(regexp.QuoteMeta(t.Name()))
	return fmt.Sprintf("go test %s%s -run '^%s$' -locktest.seed=%d", pkg, tags, pattern, seed)
}
