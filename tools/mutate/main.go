// Command mutate makes mutants of the packages that every verdict depends on, runs
// the simulator and the unit tests against each, and reports how many were caught and
// why the others were not.
//
//	go run ./tools/mutate [-pkg lock] [-jobs 2] [-out results]
//	go run ./tools/mutate -pkg lock -match lock/queue.go           one file
//	go run ./tools/mutate -pkg lock -again                         what survived last time
//
// It exits with 1 if a mutant survived that explained.txt does not explain. Results
// are kept in .mutants, so that an interrupted run can be continued.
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

// errSurvivors: all went well and mutants survived.
var errSurvivors = errors.New("mutants survived that explained.txt does not explain")

// options are the flags.
type options struct {
	pkg   string
	jobs  int
	out   string
	work  string
	match string
	// oneIn, if it is not 0, takes the place of each part's own.
	oneIn int
	again bool
	seeds int // in place of each part's own
}

func main() {
	var o options
	flag.StringVar(&o.pkg, "pkg", "", "only this part: "+strings.Join(names(), ", "))
	flag.StringVar(&o.match, "match", "", "only mutants whose name contains this; writes no result")
	flag.IntVar(&o.jobs, "jobs", runtime.NumCPU(), "how many mutants are judged at a time")
	flag.StringVar(&o.out, "out", "results", "where mutation.md and mutation.json are written")
	flag.StringVar(&o.work, "work", ".mutants", "where binaries and what was found are kept")
	flag.IntVar(&o.oneIn, "one-in", 0, "run one mutant in N, in place of each part's own sample; 1 is all of them; writes no result")
	flag.BoolVar(&o.again, "again", false, "only mutants that survived when they were last run; writes no result")
	flag.IntVar(&o.seeds, "seeds", 0, "number of seeds to sweep (default: that of each part); writes no result")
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
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(3)
	}
}

// part is a package, or some files of it, with what is run against its mutants.
type part struct {
	name  string
	pkg   string
	files func(name string) bool
	// skip names tests of the package that are not run, besides the golden ones.
	skip *regexp.Regexp
	// seeds is the size of the sweep of a mutant that the tests miss; 0 means no sweep.
	seeds int
	// sweepOneIn is how many mutants there are for each one that is swept even if a test
	// has caught it.
	sweepOneIn int
	// known: the locks that are known to be broken are swept too.
	known bool
	// oneIn is how many mutants there are for each one that is run.
	oneIn int
}

// golden matches the tests that compare with recorded output or a trace hash. They fail for
// any change, right or wrong, so they never count as catching a mutant.
var golden = regexp.MustCompile("^(TestScripts|Test(Broken)?RunsAreAsRecorded|TestVerdictsAreWordForWord|TestHashIsTheSameOnEveryMachine)$")

func parts() []part {
	all := func(string) bool { return true }
	begins := func(prefixes ...string) func(string) bool {
		return func(name string) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		}
	}
	return []part{
		{
			name: "lock", pkg: "./lock", seeds: 150, sweepOneIn: 6, oneIn: 3,
			// mutant.go breaks rules on purpose; it is no part of the lock.
			files: func(name string) bool { return name != "lock/mutant.go" },
		},
		// The checkers are pure functions: their own tests have to catch everything.
		{
			name: "linearizability", pkg: "./linearizability", files: all, oneIn: 16,
			// Every survivor would pay for the slowest tests. Without them the score can only be lower.
			skip: regexp.MustCompile("Fuzz|Planted|Unrelated|MemoryIsLinear|AcrossABorder|InPartsIsJudged|ALongContended|Picture|WriteThenRead"),
		},
		{name: "history", pkg: "./history", files: all, oneIn: 16},
		{
			name: "harness", pkg: "./harness", seeds: 50, known: true, oneIn: 16,
			// What a run is recorded by.
			files: begins("harness/belief", "harness/calls", "harness/client", "harness/recorder", "harness/requests", "harness/workload"),
			// On a real machine two runs differ, and what they show of a mutant with them.
			skip: regexp.MustCompile("Hardship|Child|NATS|TheReferenceOn|ALiveRun|Stalls|Interrupted|OneScenarioIsOneRun|ExampleRun|ClientLibrary"),
		},
		{
			name: "sim", pkg: "./sim", seeds: 50, known: true, oneIn: 8,
			files: begins("sim/store"),
		},
	}
}

func names() []string {
	var all []string
	for _, p := range parts() {
		all = append(all, p.name)
	}
	return all
}

func run(ctx context.Context, o options) error {
	if o.pkg != "" && !slices.Contains(names(), o.pkg) {
		return fmt.Errorf("there is no part %q; there are %s", o.pkg, strings.Join(names(), ", "))
	}
	if err := os.MkdirAll(o.work, 0o755); err != nil {
		return err
	}
	alone := flock.New(filepath.Join(o.work, "running"))
	switch ok, err := alone.TryLock(); {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("another run is using %s; its binaries would be mixed with ours", o.work)
	}
	defer func() { _ = alone.Unlock() }() // ends with the process in any case
	explained, err := readExplained("tools/mutate/explained.txt")
	if err != nil {
		return err
	}
	made, err := handMade(ctx, o)
	if err != nil {
		return err
	}
	commit, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty").Output()
	if err != nil {
		return fmt.Errorf("git describe: %w", err)
	}
	rep := &report{Commit: strings.TrimSpace(string(commit)), HandMade: made.rows()}
	for _, p := range parts() {
		if o.pkg != "" && o.pkg != p.name {
			continue
		}
		if o.seeds > 0 {
			p.seeds = o.seeds
		}
		if o.oneIn > 0 {
			p.oneIn = o.oneIn
		}
		found, err := runPart(ctx, o, p, made.budgets)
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
