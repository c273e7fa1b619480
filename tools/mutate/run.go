package main

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/tools/mutate/schemata"
)

// An outcome is the result for one mutant.
type outcome struct {
	Key  string `json:"key"`
	File string `json:"file"`
	Func string `json:"func"`
	Line int    `json:"line"`
	Kind string `json:"kind"`
	Was  string `json:"was"`
	Now  string `json:"now"`
	// Reached counts the seeds in which it was executed or changed a value.
	Reached int `json:"reached"`
	// Sampled is set if it was swept regardless of the tests' result.
	Sampled bool `json:"sampled,omitempty"`
	// Simulator says how a sweep caught it, or is empty; Seed is the first.
	Simulator string `json:"simulator,omitempty"`
	Seed      uint64 `json:"seed,omitempty"`
	// Differs is set if it survived the sweep but changed a trace.
	Differs bool `json:"differs,omitempty"`
	// Test is the unit test that caught it, if the tests were run.
	Test string `json:"test,omitempty"`
	// Class and Reason come from explained.txt.
	Class  string `json:"class,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (o *outcome) caught() bool { return o.Simulator != "" || o.Test != "" }

// A targetResult holds the outcomes for one target.
type targetResult struct {
	outcomes []*outcome
	names    []string // keys of all mutants, sampled or not
	made     int
	dropped  int // mutants that do not compile
}

// runTarget generates and tests the mutants of a target.
func runTarget(ctx context.Context, o options, p target, budgets map[string]int) (*targetResult, error) {
	logf("%s: making mutants", p.name)
	pkg, err := schemata.Load(p.pkg)
	if err != nil {
		return nil, err
	}
	s, err := pkg.Mutate(p.files)
	if err != nil {
		return nil, err
	}
	f := &targetResult{made: len(s.Mutants), dropped: s.Dropped}
	for _, m := range s.Mutants {
		f.names = append(f.names, m.Key())
	}
	r, err := newRunner(ctx, o, p, budgets)
	if err != nil {
		return nil, err
	}
	defer r.cache.close()
	picked := r.pick(s.Mutants)
	logf("%s: %d mutants, of which %d are run", p.name, len(s.Mutants), len(picked))
	if r.missing(picked) {
		if err := r.prepare(ctx, s); err != nil {
			return nil, err
		}
	}
	f.outcomes, err = r.testAll(ctx, picked)
	return f, err
}

// pick returns the mutants to run.
func (r *runner) pick(all []*schemata.Mutant) []*schemata.Mutant {
	var picked []*schemata.Mutant
	for _, m := range all {
		if inSample(r.p.oneIn, m.Key()) && strings.Contains(m.Key(), r.o.match) && (!r.o.again || r.cache.survived[m.Key()]) {
			picked = append(picked, m)
		}
	}
	return picked
}

// A runner tests the mutants of one target.
type runner struct {
	o       options
	p       target
	cache   *cache
	bins    *binaries
	budgets string
}

func newRunner(ctx context.Context, o options, p target, budgets map[string]int) (*runner, error) {
	sweep, err := fingerprint(ctx, false, oraclePackage)
	if err != nil {
		return nil, err
	}
	tests, err := fingerprint(ctx, true, p.pkg)
	if err != nil {
		return nil, err
	}
	r := &runner{o: o, p: p}
	if p.known {
		text, err := json.Marshal(budgets)
		if err != nil {
			return nil, err
		}
		r.budgets = string(text)
	}
	sweep = fmt.Sprintf("%s %d %s", sweep, p.seeds, r.budgets)
	r.cache, err = openCache(filepath.Join(o.work, p.name+".jsonl"), sweep, tests)
	return r, err
}

func (r *runner) missing(picked []*schemata.Mutant) bool {
	for _, m := range picked {
		if r.next(m.Key(), r.cache.get(m.Key())) != stepDone {
			return true
		}
	}
	return false
}

// A step is one way to test a mutant.
type step string

const (
	stepDone  step = ""
	stepSweep step = "sweep"
	stepTests step = "unit tests"
)

// next returns the next step for a mutant. Tests come first because they are faster. A
// sample is swept even if a test has caught it: only a sweep tells whether the bug
// violates a property.
func (r *runner) next(key string, k *cacheEntry) step {
	switch {
	case k.Tests == nil && !k.caught() && !r.p.sweepOnly:
		return stepTests
	case k.Sweep == nil && r.p.seeds > 0 && (!k.caught() || inSample(r.p.sweepOneIn, "swept "+key)):
		return stepSweep
	}
	return stepDone
}

func (r *runner) runStep(ctx context.Context, w step, m *schemata.Mutant, k *cacheEntry) error {
	k.Reached = r.bins.Reached[m.ID]
	if w == stepSweep {
		return r.sweep(ctx, m, k)
	}
	failed, err := r.bins.Tests.check(ctx, m.ID)
	k.Tests = &failed
	return err
}

// inSample reports whether name is in a stable sample of one in n.
func inSample(n int, name string) bool {
	h := fnv.New32a()
	h.Write([]byte(name))
	return n > 0 && h.Sum32()%uint32(n) == 0
}

// prepare builds the binaries and checks that the original passes.
func (r *runner) prepare(ctx context.Context, s *schemata.Schemata) error {
	h := fnv.New64a()
	for _, m := range s.Mutants {
		h.Write([]byte(m.Key() + "\n"))
	}
	of := fmt.Sprintf("%s %s %x", r.cache.sweep, r.cache.tests, h.Sum64())
	path := filepath.Join(r.o.work, r.p.name, "binaries.json")
	if r.bins = loadBinaries(path, of); r.bins != nil {
		return nil
	}
	logf("%s: building", r.p.name)
	var err error
	if r.bins, err = build(ctx, r.o, r.p, s); err != nil {
		return err
	}
	logf("%s: running the original", r.p.name)
	if r.p.seeds > 0 {
		if err := r.trace(ctx); err != nil {
			return err
		}
	}
	if r.budgets != "" {
		a, err := runOracle(ctx, r.bins.Oracle, 0, r.oracleArgs()...)
		if err != nil {
			return err
		}
		if a.Caught != "" {
			return fmt.Errorf("the original does not pass: %s", a.Caught)
		}
	}
	if !r.p.sweepOnly {
		if err := r.bins.Tests.measure(ctx, r.p.skip); err != nil {
			return err
		}
	}
	r.bins.Fingerprint = of
	return r.bins.save(path)
}

func (r *runner) oracleArgs() []string {
	args := []string{"-seeds", fmt.Sprint(r.p.seeds), "-plan", r.bins.Plan}
	if r.budgets != "" {
		args = append(args, "-budgets", r.budgets)
	}
	return args
}

// testAll tests the mutants in parallel.
func (r *runner) testAll(ctx context.Context, picked []*schemata.Mutant) ([]*outcome, error) {
	outcomes := make([]*outcome, len(picked))
	var mu sync.Mutex
	var failed error
	done, caught, lastLog := 0, 0, time.Now()
	var workers sync.WaitGroup
	next := make(chan int)
	for range max(1, r.o.jobs) {
		workers.Go(func() {
			for i := range next {
				out, err := r.test(ctx, picked[i])
				mu.Lock()
				outcomes[i] = out
				if err != nil && failed == nil {
					failed = err
				}
				if done++; out != nil && out.caught() {
					caught++
				}
				if time.Since(lastLog) > 10*time.Second {
					lastLog = time.Now()
					logf("%s: %d of %d, %d not caught", r.p.name, done, len(picked), done-caught)
				}
				mu.Unlock()
			}
		})
	}
	for i := range picked {
		mu.Lock()
		stop := failed != nil
		mu.Unlock()
		if stop {
			break
		}
		next <- i
	}
	close(next)
	workers.Wait()
	if failed == nil {
		logf("%s: %d of %d, %d not caught", r.p.name, done, len(picked), done-caught)
	}
	return outcomes, failed
}

// test runs the remaining steps for a mutant and caches their results.
func (r *runner) test(ctx context.Context, m *schemata.Mutant) (*outcome, error) {
	key := m.Key()
	k := r.cache.get(key)
	for w := r.next(key, k); w != stepDone; w = r.next(key, k) {
		if err := r.runStep(ctx, w, m, k); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if err := r.cache.put(key, k); err != nil {
			return nil, err
		}
	}
	out := &outcome{Key: key, File: m.File, Func: m.Func, Line: m.Line, Kind: m.Kind, Was: m.Was, Now: m.Now, Reached: r.reached(m, k)}
	if k.Sweep != nil {
		out.Simulator, out.Seed, out.Differs = k.Sweep.Caught, k.Sweep.Seed, k.Sweep.Differs
		out.Sampled = inSample(r.p.sweepOneIn, "swept "+key)
	}
	if k.Tests != nil {
		out.Test = *k.Tests
	}
	return out, nil
}

// reached returns the number of seeds that the mutant affects.
func (r *runner) reached(m *schemata.Mutant, k *cacheEntry) int {
	if r.bins == nil {
		return k.Reached
	}
	return r.bins.Reached[m.ID]
}

func (r *runner) sweep(ctx context.Context, m *schemata.Mutant, k *cacheEntry) error {
	if k.Reached == 0 && r.budgets == "" {
		k.Sweep = &sweepResult{} // identical to the original's sweep
		return nil
	}
	a, err := runOracle(ctx, r.bins.Oracle, m.ID, r.oracleArgs()...)
	if err == nil {
		k.Sweep = &a
	}
	return err
}

func logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}
