package search

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// Matrix sweeps several subjects under several sets of faults in the simulator. In every sweep, holds
// last up to three leases and some holders crash, so that every lock sees takeovers under all faults.
type Matrix struct {
	Subjects []subjects.Subject
	// Backend, if set, is a server in the simulator that replaces the simulated store.
	Backend *backend.Kind
	// Faults are the columns, each in the syntax of fault.ParseKinds.
	Faults []string
	// First, Seeds and Workers are as in Sweep.
	First   uint64
	Seeds   int
	Workers int
	// ShrinkRuns is the maximum number of runs spent on shrinking each failure. Zero disables
	// shrinking. Failures that are masked or beyond the promises are not shrunk, but those of
	// recovery are.
	ShrinkRuns int
	// Progress, if set, is called after each run of a sweep with the total so far. ShrinkProgress, if
	// set, is called after each failure is shrunk.
	Progress       func(done int)
	ShrinkProgress func(done, all int)
}

// MatrixFaults returns the default columns: no faults, each group, all together, pairs that
// break locks which survive each kind alone, and faults that break the store's contract.
func MatrixFaults() []string {
	columns := []string{"none"}
	for _, g := range fault.Groups() {
		columns = append(columns, string(g))
	}
	return append(columns, "all", "clock-rate,partition", "latency,pause", string(fault.StaleRead), string(fault.LostWrite))
}

// MatrixSweep is the result for one subject and one column.
type MatrixSweep struct {
	Subject subjects.Subject
	Faults  string
	// BeyondPromises reports that the column has faults that no lock promises to survive.
	BeyondPromises bool
	// Base is the scenario without its seed and plan.
	Base       scenario.Scenario
	Seeds      int
	Properties []linearizability.Property
	Broken     []MatrixFailure
	// Coverage has the counts of all runs, and no durations.
	Coverage linearizability.Coverage
	// Vacuous says why an ok proves nothing, or is "". A sweep may be vacuous and have a violation: then
	// its other properties are not ok.
	Vacuous string
}

// MatrixFailure is a property that a subject violated in one column.
type MatrixFailure struct {
	Broken
	// Scenario is the scenario of seed First. Shrunk is the smallest one found that violates the same
	// property with the same cause, or nil.
	Scenario scenario.Scenario
	Shrunk   *scenario.Scenario
	// Race names the known race that violates the property, if no seed of the sweep did.
	Race string
	// Masked reports that the subject also violates the property without faults, and that no failure
	// could be attributed to this column's faults. If some could, Broken describes their most frequent
	// cause.
	Masked bool

	withoutFaults bool // also violated in the column without faults
}

// matrixCrashPermille is the share of holders that crash: a few in each run.
const matrixCrashPermille = 100

// Run runs the sweeps, subject by subject. It returns an error if it is interrupted.
func (m Matrix) Run(ctx context.Context) ([]MatrixSweep, error) {
	plans := make([][]fault.Kind, len(m.Faults))
	for i, faults := range m.Faults {
		var err error
		if m.Backend != nil {
			if faults, err = m.Backend.ExpandFaults(faults); err != nil {
				return nil, err
			}
		}
		if plans[i], err = fault.ParseKinds(faults); err != nil {
			return nil, err
		}
	}
	var all []MatrixSweep
	for _, subject := range m.Subjects {
		row, err := m.row(ctx, subject, plans, len(all)*m.Seeds)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", subject.Name, err)
		}
		all = append(all, row...)
	}
	if m.ShrinkRuns > 0 {
		if err := m.shrink(ctx, all); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (m Matrix) backends() []backend.Kind {
	if m.Backend == nil {
		return nil
	}
	return []backend.Kind{*m.Backend}
}

// row runs the sweeps of one subject. before is the number of runs so far.
func (m Matrix) row(ctx context.Context, subject subjects.Subject, plans [][]fault.Kind, before int) ([]MatrixSweep, error) {
	row, summaries := make([]MatrixSweep, len(plans)), make([]*Summary, len(plans))
	noFaults := &Summary{}
	for i, kinds := range plans {
		base := scenario.Scenario{Subject: subject.Name, Kinds: kinds}
		if m.Backend != nil {
			base.Backend, base.TTL, base.Duration = m.Backend.Name, scenario.Duration(backend.ServiceTTL), scenario.Duration(backend.ServiceDuration)
		}
		base = base.WithDefaults().WithLongHolds()
		base.Workload.Die = matrixCrashPermille
		sweep := Sweep{Subject: subject, Base: base, Backends: m.backends(), First: m.First, Seeds: m.Seeds, Workers: m.Workers}
		if m.Progress != nil {
			sweep.Progress = func(done, _ int) { m.Progress(before + i*m.Seeds + done) }
		}
		s, err := sweep.Run(ctx)
		if err != nil {
			return nil, fmt.Errorf("faults %s: %w", m.Faults[i], err)
		}
		if s.Interrupted {
			return nil, context.Cause(ctx)
		}
		if summaries[i] = s; len(kinds) == 0 {
			noFaults = s
		}
		row[i] = MatrixSweep{
			Subject: subject, Faults: m.Faults[i], BeyondPromises: beyondPromises(kinds), Base: base,
			Seeds: s.Seeds, Properties: s.Properties, Coverage: s.Coverage, Vacuous: vacuous(s),
		}
		if row[i].Vacuous == "" && s.Coverage.Takeovers == 0 {
			row[i].Vacuous = "no lock was taken over" // even a cell of one seed needs that
		}
	}
	for i, s := range summaries {
		if err := row[i].addFailures(s, noFaults); err != nil {
			return nil, err
		}
		if err := row[i].addKnownRaces(ctx); err != nil {
			return nil, err
		}
	}
	return row, nil
}

// addFailures adds the properties that a sweep violated. A property that is also violated without
// faults is attributed to the faults only for a cause that did not occur without them.
func (s *MatrixSweep) addFailures(found, noFaults *Summary) error {
	for _, b := range found.Broken {
		f := MatrixFailure{Broken: b}
		f.withoutFaults = found != noFaults && slices.ContainsFunc(noFaults.Broken, func(o Broken) bool { return o.Name == b.Name })
		f.Masked = f.withoutFaults
		for _, m := range found.Mechanisms {
			known := slices.ContainsFunc(noFaults.Mechanisms, func(o Mechanism) bool { return o.same(&m) })
			if f.withoutFaults && m.Property == b.Name && m.Cause != "" && !known && (f.Masked || m.Seeds > f.Seeds) {
				f.Broken, f.Masked = Broken{Property: *m.Run.Violated(), First: m.Run.Scenario.Seed, Seeds: m.Seeds}, false
			}
		}
		var err error
		if f.Scenario, err = s.Base.Draw(s.Subject, f.First, 0); err != nil {
			return err
		}
		s.Broken = append(s.Broken, f)
	}
	return nil
}

// addKnownRaces runs the subject's known races that need only faults of this column, unless the sweep
// has broken that property itself. A race may be too rare for the sweep's seeds.
func (s *MatrixSweep) addKnownRaces(ctx context.Context) error {
	for _, race := range Repros() {
		kinds := race.Sim.Kinds
		elsewhere := (len(kinds) == 0) != (len(s.Base.Kinds) == 0) ||
			slices.ContainsFunc(kinds, func(k fault.Kind) bool { return !slices.Contains(s.Base.Kinds, k) })
		broken := slices.ContainsFunc(s.Broken, func(f MatrixFailure) bool { return f.Name == race.Subject.Breaks })
		if race.Subject.Name != s.Subject.Name || race.Subject.Source != s.Subject.Source || elsewhere || broken {
			continue
		}
		r, err := race.Find(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", race.Name, err)
		}
		s.Broken = append(s.Broken, MatrixFailure{Broken: Broken{Property: *r.Violated(), First: r.Scenario.Seed}, Scenario: r.Scenario, Race: race.Name})
	}
	return nil
}

// shrink sets Shrunk for each failure. Failures are shrunk independently, so the result does not
// depend on the number of workers.
func (m Matrix) shrink(ctx context.Context, all []MatrixSweep) error {
	type failure struct{ sweep, broken int }
	var failures []failure
	for i := range all {
		for j := range all[i].Broken {
			if f := &all[i].Broken[j]; !f.Masked && (!all[i].BeyondPromises || f.Name == linearizability.Recovery) {
				failures = append(failures, failure{i, j})
			}
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, done atomic.Int64
	var workers sync.WaitGroup
	for range max(1, m.Workers) {
		workers.Go(func() { // ends when there are no more failures, or with ctx; awaited below
			for n := next.Add(1); n <= int64(len(failures)) && ctx.Err() == nil; n = next.Add(1) {
				f := failures[n-1]
				if err := all[f.sweep].Broken[f.broken].shrink(ctx, all[f.sweep].Subject, m.ShrinkRuns, m.backends()); err != nil {
					cancel(err)
					return
				}
				if d := done.Add(1); m.ShrinkProgress != nil {
					m.ShrinkProgress(int(d), len(failures))
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// shrink sets f.Shrunk, using at most the given number of runs.
func (f *MatrixFailure) shrink(ctx context.Context, subject subjects.Subject, runs int, backends []backend.Kind) error {
	r, err := harness.Simulate(ctx, subject, f.Scenario, nil, backends...)
	if err != nil {
		return err
	}
	// The plan gets most of the runs, and the rest is for fewer clients and a shorter run.
	small, err := shrink(ctx, subject, r, shrinkOptions{planRuns: max(1, runs/3*2), maxRuns: runs, property: f.Name, backends: backends})
	if err != nil {
		return err
	}
	f.Shrunk, f.Masked = new(small.Scenario), f.withoutFaults && len(small.Scenario.Plan) == 0
	return nil
}

func beyondPromises(kinds []fault.Kind) bool {
	for _, k := range kinds {
		if !fault.Describe(k).Covered {
			return true
		}
	}
	return false
}
