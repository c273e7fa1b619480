// Command mutate runs mutation tests on the packages that verdicts depend on. It runs unit
// tests and simulated sweeps against each mutant and reports the survivors.
//
//	go run ./tools/mutate [-pkg lock] [-jobs 2] [-out results]
//	go run ./tools/mutate -pkg lock -match lock/queue.go           one file
//	go run ./tools/mutate -pkg lock-safety                         what violates a property
//	go run ./tools/mutate -pkg lock -again                         what survived last time
//
// It exits with status 1 if a survivor is not listed in explained.txt. Results are cached
// in .mutants, so an interrupted run can be resumed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/gofrs/flock"
)

// errSurvivors means that the run completed but mutants survived.
var errSurvivors = errors.New("mutants survived that explained.txt does not explain")

// options are the flags.
type options struct {
	pkg   string
	jobs  int
	out   string
	work  string
	match string
	// oneIn, if not 0, overrides each target's sampling rate.
	oneIn int
	again bool
	seeds int // overrides each target's seeds
}

func main() {
	var o options
	flag.StringVar(&o.pkg, "pkg", "", "only this target: "+strings.Join(targetNames(), ", "))
	flag.StringVar(&o.match, "match", "", "only mutants whose name contains this; writes no result")
	flag.IntVar(&o.jobs, "jobs", runtime.NumCPU(), "number of mutants to test in parallel")
	flag.StringVar(&o.out, "out", "results", "where mutation.md and mutation.json are written")
	flag.StringVar(&o.work, "work", ".mutants", "directory for binaries and cached results")
	flag.IntVar(&o.oneIn, "one-in", 0, "run one mutant in N, instead of each target's default sample; 1 is all of them; writes no result")
	flag.BoolVar(&o.again, "again", false, "only mutants that survived when they were last run; writes no result")
	flag.IntVar(&o.seeds, "seeds", 0, "number of seeds to sweep (default: set by each target); writes no result")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	switch {
	case err == nil:
	case errors.Is(err, errSurvivors):
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	default:
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(3)
	}
}

// A target is the code to mutate, and the checks to run against its mutants.
type target struct {
	name  string
	pkg   string
	files func(name string) bool
	// skip names tests of the package that are not run, besides the golden ones.
	skip *regexp.Regexp
	// seeds is the size of the sweep of a mutant that the tests miss; 0 means no sweep.
	seeds int
	// One mutant in sweepOneIn is swept even if a test has caught it.
	sweepOneIn int
	// sweepOnly measures the simulator alone: no test is run, and survivors need no explanation.
	sweepOnly bool
	// known also sweeps the subjects that have known bugs.
	known bool
	// One mutant in oneIn is run.
	oneIn int
}

// golden matches the tests that compare with recorded output or a trace hash. They fail for
// any change, right or wrong, so they never count as catching a mutant.
var golden = regexp.MustCompile("^(TestScripts|TestPinnedTraceHashes|TestVerdictsGolden|TestHashIsStable)$")

func targets() []target {
	all := func(string) bool { return true }
	withPrefix := func(prefixes ...string) func(string) bool {
		return func(name string) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		}
	}
	return []target{
		{
			name: "lock", pkg: "./lock", seeds: 150, sweepOneIn: 6, oneIn: 3,
			files: all,
		},
		{
			name: "lock-safety", pkg: "./lock", seeds: 300, sweepOnly: true, sweepOneIn: 1, oneIn: 2,
			files: withPrefix("lock/rules.go", "lock/state.go", "lock/claim.go", "lock/local.go", "lock/lease.go", "lock/renew.go", "lock/release.go"),
		},
		// The checkers are pure functions: their own tests have to catch everything.
		{
			name: "linearizability", pkg: "./linearizability", files: all, oneIn: 16,
			// Every survivor would pay for the slowest tests. Without them the score can only be lower.
			skip: regexp.MustCompile("Fuzz|Planted|Unrelated|MemoryIsLinear|AcrossParts|StreamMatchesCheck|StreamLongContended|VisualizeTestdata|RoundTrip"),
		},
		{name: "history", pkg: "./history", files: all, oneIn: 16},
		{
			name: "harness", pkg: "./harness", seeds: 50, known: true, oneIn: 16,
			// The code that records a history.
			files: withPrefix("harness/belief", "harness/calls", "harness/client", "harness/recorder", "harness/requests", "harness/workload"),
			// Live runs are not deterministic.
			skip: regexp.MustCompile("LiveReference|Stalls|Interrupted|DeterminismOfVaried|DeterminismOfFull|ExampleRun|TestLibrary"),
		},
		{
			name: "sim", pkg: "./sim", seeds: 50, known: true, oneIn: 8,
			files: withPrefix("sim/store"),
		},
	}
}

func targetNames() []string {
	var all []string
	for _, p := range targets() {
		all = append(all, p.name)
	}
	return all
}

func run(ctx context.Context, o options) error {
	if o.pkg != "" && !slices.Contains(targetNames(), o.pkg) {
		return fmt.Errorf("unknown target %q; want one of %s", o.pkg, strings.Join(targetNames(), ", "))
	}
	if err := os.MkdirAll(o.work, 0o755); err != nil {
		return err
	}
	dirLock := flock.New(filepath.Join(o.work, "running"))
	switch ok, err := dirLock.TryLock(); {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("another run is using %s", o.work)
	}
	defer func() { _ = dirLock.Unlock() }() // exiting releases it too
	explained, err := readExplained("tools/mutate/explained.txt")
	if err != nil {
		return err
	}
	made, err := sweepKnownBugs(ctx, o)
	if err != nil {
		return err
	}
	commit, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty").Output()
	if err != nil {
		return fmt.Errorf("git describe: %w", err)
	}
	rep := &report{Commit: strings.TrimSpace(string(commit)), KnownBugs: made.rows()}
	for _, p := range targets() {
		if o.pkg != "" && o.pkg != p.name {
			continue
		}
		if o.seeds > 0 {
			p.seeds = o.seeds
		}
		if o.oneIn > 0 {
			p.oneIn = o.oneIn
		}
		found, err := runTarget(ctx, o, p, made.budgets)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		rep.add(p, found)
	}
	rep.explain(explained)
	rep.print(os.Stdout)
	if o.match == "" && !o.again && o.seeds == 0 && o.oneIn == 0 {
		if err := rep.write(o.out); err != nil {
			return err
		}
	}
	if rep.Unexplained > 0 || len(rep.Stale) > 0 {
		return errSurvivors
	}
	return nil
}
