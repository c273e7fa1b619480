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

// outcome is what became of one mutant.
type outcome struct {
	Key  string `json:"key"`
	File string `json:"file"`
	Func string `json:"func"`
	Line int    `json:"line"`
	Kind string `json:"kind"`
	Was  string `json:"was"`
	Now  string `json:"now"`
	// Reached counts the seeds of the reference in which it changed a value,
	// or its code was reached.
	Reached int `json:"reached"`
	// Sampled: it was swept whatever else had caught it.
	Sampled bool `json:"sampled,omitempty"`
	// Simulator says how a sweep caught it, or is empty; Seed is the first.
	Simulator string `json:"simulator,omitempty"`
	Seed      uint64 `json:"seed,omitempty"`
	// Differs: it survived the sweep, and took another course there.
	Differs bool `json:"differs,omitempty"`
	// Test is the unit test that caught it, if the tests were run.
	Test string `json:"test,omitempty"`
	// Class and Reason come from explained.txt.
	Class  string `json:"class,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (o *outcome) caught() bool { return o.Simulator != "" || o.Test != "" }

// found is what a run of a part brought.
type found struct {
	outcomes []*outcome
	names    []string // of all mutants there are
	made     int
	dropped  int // that do not compile
}

// runPart makes the mutants of a part and judges them.
func runPart(ctx context.Context, o options, p part, budgets map[string]int) (*found, error) {
	say("%s: making mutants", p.name)
	pkg, err := schemata.Load(p.pkg)
	if err != nil {
		return nil, err
	}
	s, err := pkg.Mutate(p.files)
	if err != nil {
		return nil, err
	}
	f := &found{made: len(s.Mutants), dropped: s.Dropped}
	for _, m := range s.Mutants {
		f.names = append(f.names, m.Key())
	}
	r, err := newRunner(ctx, o, p, budgets)
	if err != nil {
		return nil, err
	}
	defer r.cache.close()
	picked := r.pick(s.Mutants)
	say("%s: %d mutants, of which %d are run", p.name, len(s.Mutants), len(picked))
	if r.missing(picked) {
		if err := r.prepare(ctx, s); err != nil {
			return nil, err
		}
	}
	f.outcomes, err = r.judgeAll(ctx, picked)
	return f, err
}

// pick takes the sample.
func (r *runner) pick(all []*schemata.Mutant) []*schemata.Mutant {
	var picked []*schemata.Mutant
	for _, m := range all {
		if one(r.p.oneIn, m.Key()) && strings.Contains(m.Key(), r.o.match) && (!r.o.again || r.cache.survived[m.Key()]) {
			picked = append(picked, m)
		}
	}
	return picked
}

// runner judges the mutants of one part.
type runner struct {
	o       options
	p       part
	cache   *cache
	bins    *binaries
	budgets string
}

func newRunner(ctx context.Context, o options, p part, budgets map[string]int) (*runner, error) {
	sweep, err := fingerprint(ctx, false, judgePackage)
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
		if r.next(m.Key(), r.cache.get(m.Key())) != nobody {
			return true
		}
	}
	return false
}

// witness is who can tell whether something is wrong with a mutant.
type witness string

const (
	nobody    witness = ""
	sweep     witness = "sweep"
	unitTests witness = "unit tests"
)

// next returns who is to be asked next about a mutant. The tests come first, because they are
// faster. A sample is swept even if a test has caught it: only a sweep tells whether the bug
// violates a property.
func (r *runner) next(key string, k *kept) witness {
	switch {
	case k.Tests == nil && !k.caught():
		return unitTests
	case k.Sweep == nil && r.p.seeds > 0 && (!k.caught() || one(r.p.sweepOneIn, "swept "+key)):
		return sweep
	}
	return nobody
}

func (r *runner) ask(ctx context.Context, w witness, m *schemata.Mutant, k *kept) error {
	k.Reached = r.bins.Reached[m.ID]
	if w == sweep {
		return r.sweep(ctx, m, k)
	}
	failed, err := r.bins.Unit.check(ctx, m.ID)
	k.Tests = &failed
	return err
}

// one reports whether a name is in a sample of one in n, which does not change with the source.
func one(n int, name string) bool {
	h := fnv.New32a()
	h.Write([]byte(name))
	return n > 0 && h.Sum32()%uint32(n) == 0
}

// prepare builds, and runs the original: it must pass everything.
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
	say("%s: building", r.p.name)
	var err error
	if r.bins, err = build(ctx, r.o, r.p, s); err != nil {
		return err
	}
	say("%s: running the original", r.p.name)
	if r.p.seeds > 0 {
		if err := r.trace(ctx); err != nil {
			return err
		}
	}
	if r.budgets != "" {
		a, err := ask(ctx, r.bins.Judge, 0, r.judgeArgs()...)
		if err != nil {
			return err
		}
		if a.Caught != "" {
			return fmt.Errorf("the original does not pass: %s", a.Caught)
		}
	}
	if err := r.bins.Unit.measure(ctx, r.p.skip); err != nil {
		return err
	}
	r.bins.Of = of
	return r.bins.save(path)
}

func (r *runner) judgeArgs() []string {
	args := []string{"-seeds", fmt.Sprint(r.p.seeds), "-plan", r.bins.Plan}
	if r.budgets != "" {
		args = append(args, "-budgets", r.budgets)
	}
	return args
}

// judgeAll judges the mutants, several at a time.
func (r *runner) judgeAll(ctx context.Context, picked []*schemata.Mutant) ([]*outcome, error) {
	outcomes := make([]*outcome, len(picked))
	var mu sync.Mutex
	var failed error
	done, caught, said := 0, 0, time.Now()
	var workers sync.WaitGroup
	next := make(chan int)
	for range max(1, r.o.jobs) {
		workers.Go(func() { // ends with next; awaited below
			for i := range next {
				out, err := r.judge(ctx, picked[i])
				mu.Lock()
				outcomes[i] = out
				if err != nil && failed == nil {
					failed = err
				}
				if done++; out != nil && out.caught() {
					caught++
				}
				if time.Since(said) > 10*time.Second {
					said = time.Now()
					say("%s: %d of %d, %d not caught", r.p.name, done, len(picked), done-caught)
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
		say("%s: %d of %d, %d not caught", r.p.name, done, len(picked), done-caught)
	}
	return outcomes, failed
}

// judge asks the simulator and the tests, and remembers what they said.
func (r *runner) judge(ctx context.Context, m *schemata.Mutant) (*outcome, error) {
	key := m.Key()
	k := r.cache.get(key)
	for w := r.next(key, k); w != nobody; w = r.next(key, k) {
		if err := r.ask(ctx, w, m, k); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if err := r.cache.put(key, k); err != nil {
			return nil, err
		}
	}
	out := &outcome{Key: key, File: m.File, Func: m.Func, Line: m.Line, Kind: m.Kind, Was: m.Was, Now: m.Now, Reached: r.reached(m, k)}
	if k.Sweep != nil {
		out.Simulator, out.Seed, out.Differs = k.Sweep.Caught, k.Sweep.Seed, k.Sweep.Differs
		out.Sampled = one(r.p.sweepOneIn, "swept "+key)
	}
	if k.Tests != nil {
		out.Test = *k.Tests
	}
	return out, nil
}

// reached returns in how many seeds the mutant makes a difference.
func (r *runner) reached(m *schemata.Mutant, k *kept) int {
	if r.bins == nil {
		return k.Reached
	}
	return r.bins.Reached[m.ID]
}

func (r *runner) sweep(ctx context.Context, m *schemata.Mutant, k *kept) error {
	if k.Reached == 0 && r.budgets == "" {
		k.Sweep = &simulated{} // it would be the original's sweep
		return nil
	}
	a, err := ask(ctx, r.bins.Judge, m.ID, r.judgeArgs()...)
	if err == nil {
		k.Sweep = &a
	}
	return err
}

func say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s "+format+"\n", append([]any{time.Now().Format(time.TimeOnly)}, args...)...)
}
