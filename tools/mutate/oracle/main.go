// Command oracle runs simulated sweeps to decide whether the lock, checker or simulator
// compiled into it is broken. Command mutate builds it with mutated source and runs it
// once per mutant. It prints one line of JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/tools/mutate/mutant"
)

// A result is the command's output.
type result struct {
	// Caught says how the mutant was caught, or is empty.
	Caught string `json:"caught,omitempty"`
	// Seed is the first failing seed. Seeds is the number of seeds run.
	Seed  uint64 `json:"seed,omitempty"`
	Seeds int    `json:"seeds"`
	// Differs is set if a trace differed from the original's.
	Differs bool `json:"differs,omitempty"`
	// Budgets holds the number of seeds needed to catch each known bug.
	Budgets map[string]int `json:"budgets,omitempty"`
}

// A process that exceeds these limits is considered hung.
const (
	maxSecondsPerSeed = 2       // CPU time; a seed normally takes milliseconds
	maxHeap           = 3 << 30 // bytes of heap
)

// maxUnchangedSeeds ends the sweep of a mutant that has affected this many seeds without
// changing a trace. This can only lower the score.
const maxUnchangedSeeds = 50

// A job holds the flags.
type job struct {
	first  uint64
	seeds  int
	known  bool
	budget string
	plan   *plan // which seeds can differ from the original's; nil: all
	trace  string
}

func main() {
	var j job
	flag.IntVar(&j.seeds, "seeds", 150, "number of seeds to run the reference lock with")
	flag.Uint64Var(&j.first, "first", 1, "first seed")
	flag.BoolVar(&j.known, "known", false, "print after how many seeds each broken subject is caught")
	flag.StringVar(&j.budget, "budgets", "", "JSON object of subjects that must be caught, and the seeds allowed for each")
	flag.StringVar(&j.trace, "trace", "", "write a plan, which lists the seeds that each mutant affects, to this file")
	path := flag.String("plan", "", "run only the seeds that this plan lists for the mutant")
	flag.Parse()
	limit := time.Duration(math.MaxInt64)
	if *path != "" && j.budget == "" {
		limit = time.Minute + time.Duration(j.seeds)*40*time.Millisecond // twice what the original needs
	}
	debug.SetGCPercent(800) // as locksim does for sweeps
	go watchdog(limit)
	a, err := j.run(*path)
	if err != nil {
		a.Caught = "error: " + firstLine(err.Error())
		if strings.Contains(a.Caught, " panicked: ") { // a simulated task
			a.Caught = "panic: " + firstLine(err.Error())
		}
	}
	printAndExit(a)
}

func (j *job) run(path string) (a result, err error) {
	if path != "" {
		if j.plan, err = readPlan(path); err != nil {
			return a, err
		}
	}
	if j.trace != "" {
		return a, j.write()
	}
	return j.check()
}

func firstLine(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	return text
}

func printAndExit(a result) {
	_ = json.NewEncoder(os.Stdout).Encode(a) // the parent notices missing output
	os.Exit(0)
}

func (j *job) check() (result, error) {
	a, err := j.reference()
	if err != nil || a.Caught != "" {
		return a, err
	}
	if j.known {
		a.Budgets = map[string]int{}
		for _, s := range registry.All() {
			if s.Breaks == "" {
				continue
			}
			n, err := caughtAfter(s, 1000)
			if err != nil {
				return a, err
			}
			if n > 0 {
				a.Budgets[s.Name] = n
			}
		}
	}
	if j.budget == "" {
		return a, nil
	}
	var limit map[string]int
	if err := json.Unmarshal([]byte(j.budget), &limit); err != nil {
		return a, err
	}
	for _, s := range registry.All() {
		if limit[s.Name] == 0 {
			continue
		}
		n, err := caughtAfter(s, limit[s.Name])
		if err != nil {
			return a, err
		}
		if n == 0 {
			a.Caught = "missed: " + s.Name
			return a, nil
		}
	}
	return a, nil
}

// reference sweeps the reference lock until a seed fails. It skips seeds that the mutant
// does not affect.
func (j *job) reference() (result, error) {
	var a result
	for n := 0; n < j.seeds; {
		if j.plan != nil && !a.Differs && a.Seeds >= maxUnchangedSeeds {
			return a, nil
		}
		if j.plan != nil && !j.plan.has(n) {
			n++
			continue
		}
		limit := min(chunk-n%chunk, j.seeds-n)
		if j.plan != nil {
			limit = j.plan.runLength(n, limit)
		}
		w, err := setupFor(n)
		if err != nil {
			return a, err
		}
		s, err := search.Sweep{
			Subject: w.subject, Base: w.base, First: j.first + uint64(n), Seeds: limit, StopAfter: 1, Progress: progress,
		}.Run(context.Background())
		if err != nil {
			return a, err
		}
		a.Seeds += s.Seeds
		for _, f := range s.Failures {
			a.Caught, a.Seed = "violation: "+violated(f.Verdict.Properties), f.Scenario.Seed
			if f.Stuck != "" { // the harness reports that as a violation of call-returns
				a.Caught = "hang: a task is stuck"
			}
			return a, nil
		}
		if s.Verdict != linearizability.OK && a.Caught == "" { // a later seed may still show a violation
			a.Caught, a.Seed = "unknown: "+unknown(s), j.first+uint64(n)
		}
		a.Differs = a.Differs || j.plan != nil && j.plan.hashOf(n, limit) != s.HashOfHashes
		n += limit
	}
	return a, nil
}

func violated(properties []linearizability.Property) string {
	for _, p := range properties {
		if p.Verdict == linearizability.Violation && !p.Informational {
			return p.Name
		}
	}
	return "unnamed"
}

func unknown(s *search.Summary) string {
	if s.Vacuous != "" {
		return s.Vacuous
	}
	for _, p := range s.Properties {
		if p.Verdict == linearizability.Unknown && !p.Informational {
			return p.Name
		}
	}
	return "nothing was checked"
}

// caughtAfter returns the number of seeds needed to see s violate the property that it is
// known to break, or 0 if limit seeds do not show it.
func caughtAfter(s subjects.Subject, limit int) (int, error) {
	w, err := newSetup(s, scenario.Scenario{})
	if err != nil {
		return 0, err
	}
	for after := 0; after < limit; {
		sum, err := search.Sweep{
			Subject: s, Base: w.base, First: 1 + uint64(after), Seeds: limit - after, StopAfter: 1, Progress: progress,
		}.Run(context.Background())
		if err != nil {
			return 0, err
		}
		after += sum.Seeds
		for _, f := range sum.Failures {
			if p, ok := f.Verdict.Property(s.Breaks); ok && p.Verdict == linearizability.Violation {
				return after, nil
			}
		}
	}
	return 0, nil
}

// done counts seeds.
var done atomic.Int64

func progress(int, int) { done.Add(1) }

// watchdog exits when a mutant spins, deadlocks or exhausts memory. It measures CPU time,
// so that load on the host has no effect; limit is the total for all seeds.
func watchdog(limit time.Duration) {
	last, since := int64(-1), mutant.CPUTime()
	still := 0
	for {
		time.Sleep(250 * time.Millisecond)
		now := mutant.CPUTime()
		if n := done.Load(); n != last {
			last, since, still = n, now, 0
		}
		if still++; now-since > maxSecondsPerSeed*time.Second {
			printAndExit(result{Caught: "hang: a seed does not end", Seeds: int(last)})
		} else if now > limit {
			printAndExit(result{Caught: "hang: CPU time limit exceeded", Seeds: int(last)})
		} else if still > 4*120 && now-since < time.Second {
			printAndExit(result{Caught: "hang: deadlock", Seeds: int(last)})
		}
		m := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(m)
		if m[0].Value.Uint64() > maxHeap {
			printAndExit(result{Caught: "hang: heap limit exceeded", Seeds: int(last)})
		}
	}
}
