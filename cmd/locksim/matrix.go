package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/cmd/internal/table"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// matrixName is the base name of the result files.
const matrixName = "safety-matrix"

// matrixShrinkRuns limits the runs spent on shrinking each violation. locksim shrink tries harder.
const matrixShrinkRuns = 90

type matrixFlags struct {
	subjects []string
	backend  string
	faults   []string
	seed     uint64
	seeds    int
	workers  int
	dir      string

	server *backend.Kind // nil for the simulated store
}

func matrixCommand() *cobra.Command {
	f := matrixFlags{faults: search.MatrixFaults()}
	cmd := &cobra.Command{
		Use:   "matrix",
		Short: "Show which locks break under which faults",
		Long: `Matrix simulates every lock under every set of faults, and writes
safety-matrix.md, .html and .json. It shrinks each violation and writes the
scenarios to the folder safety-matrix, replacing the earlier ones. If it is
interrupted, it writes nothing.

Published locks that are known to be broken do not affect the exit code. It
is 2 if no promise of some lock was checked.`,
		Example: `  locksim matrix
  locksim matrix --subject reference,natslock --faults none --faults clock
  locksim matrix --subject reference,wasm:mylock.wasm --backend sim:nats`,
		Args: namedArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&f.subjects, "subject", nil, "comma-separated locks under test (default all except mutants)")
	fl.StringVar(&f.backend, "backend", scenario.BackendSim, "sim, or a server in the simulator such as sim:nats, for wasm:FILE subjects")
	fl.StringArrayVar(&f.faults, "faults", f.faults, "faults of one column, as in locksim run; may be repeated")
	fl.Lookup("faults").DefValue = strings.Join(f.faults, "; ") // with spaces, so that help can wrap it
	fl.Uint64Var(&f.seed, "seed", 1, "first seed")
	fl.IntVar(&f.seeds, "seeds", 200, "number of seeds per cell; 20 on a server in the simulator")
	registerWorkers(fl, &f.workers)
	fl.StringVar(&f.dir, "out", "results", "output directory")
	_ = cmd.RegisterFlagCompletionFunc("faults", completeFaults)
	return cmd
}

func (f *matrixFlags) validate() error {
	for _, n := range []struct {
		flag        string
		value, most int
	}{{"seeds", f.seeds, math.MaxInt32}, {"workers", f.workers, maxWorkers}} {
		if n.value < 1 || n.value > n.most {
			return fmt.Errorf("--%s is %d and must be between 1 and %d", n.flag, n.value, n.most)
		}
	}
	return checkFolder(f.dir)
}

// selectServer resolves --backend and adjusts the defaults of the other flags to it.
func (f *matrixFlags) selectServer(changed func(flag string) bool) error {
	if f.backend == scenario.BackendSim {
		if i := slices.IndexFunc(f.subjects, func(name string) bool { return strings.HasPrefix(name, wasm.Prefix) }); i >= 0 {
			return fmt.Errorf("subject %s needs a server in the simulator, such as --backend sim:nats", f.subjects[i])
		}
		return nil
	}
	server, err := backend.Find(testbed.Simulated(), f.backend)
	if err != nil {
		return err
	}
	f.server = &server
	if len(f.subjects) == 0 {
		f.subjects = []string{reference.Name}
	}
	if !changed("seeds") {
		f.seeds = backend.ServiceSeeds
	}
	if !changed("faults") {
		f.faults = slices.DeleteFunc(f.faults, func(column string) bool {
			list, err := server.ExpandFaults(column)
			kinds, _ := fault.ParseKinds(list)
			return err != nil || fault.CheckInjectable(kinds, fault.SimPrograms) != nil
		})
	}
	return nil
}

// locks returns the selected subjects without duplicates; by default, all except mutants.
func (f *matrixFlags) locks(ctx context.Context) ([]subjects.Subject, error) {
	var chosen []subjects.Subject
	for i, name := range f.subjects {
		s, isWasm, err := lookup.WasmSubject(ctx, name, f.backend)
		if !isWasm {
			s, err = registry.Find(name)
		}
		if err != nil {
			return nil, err
		}
		if !slices.Contains(f.subjects[:i], name) {
			chosen = append(chosen, s)
		}
	}
	if len(f.subjects) > 0 {
		return chosen, nil
	}
	for _, s := range registry.All() {
		if !s.Mutant {
			chosen = append(chosen, s)
		}
	}
	return chosen, nil
}

// columns returns the fault sets, normalized and without duplicates.
func (f *matrixFlags) columns() []string {
	var columns []string
	for _, words := range f.faults {
		if words = strings.ReplaceAll(words, " ", ""); !slices.Contains(columns, words) {
			columns = append(columns, words)
		}
	}
	return columns
}

func (f *matrixFlags) run(cmd *cobra.Command) error {
	if err := f.validate(); err != nil {
		return err
	}
	if err := f.selectServer(cmd.Flags().Changed); err != nil {
		return err
	}
	locks, err := f.locks(cmd.Context())
	if err != nil {
		return err
	}
	for _, dir := range []string{f.dir, filepath.Join(f.dir, report.MatrixFolder)} {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			defer func() { _ = os.Remove(dir) }() // fails unless it is still empty
		}
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return fmt.Errorf("--out: %w", err)
		}
	}
	var files resultfile.Set
	defer func() { _ = files.Close() }()
	var written [3]*resultfile.File
	for i, ext := range []string{".json", ".md", ".html"} {
		if written[i], err = files.Create("--out", filepath.Join(f.dir, matrixName+ext)); err != nil {
			return err
		}
	}
	sweeps, err := f.simulate(cmd, locks)
	if err != nil {
		return err
	}
	m := report.NewMatrix(f.seed, f.dir, sweeps)
	data, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	var page bytes.Buffer
	if err := m.HTML(&page); err != nil {
		return err
	}
	if err := m.WriteScenarios(f.dir); err != nil {
		return fmt.Errorf("--out: %w", err)
	}
	if err := errors.Join(written[0].Replace(append(data, '\n')), written[1].Replace([]byte(m.Markdown())), written[2].Replace(page.Bytes()),
		files.Close()); err != nil {
		return err
	}
	return f.printResult(cmd, m, locks)
}

func (f *matrixFlags) simulate(cmd *cobra.Command, locks []subjects.Subject) ([]search.MatrixSweep, error) {
	defer tuneGC()()
	out := &output{stderr: cmd.ErrOrStderr()}
	columns := f.columns()
	simulating := out.progress("simulating", int64(len(locks)*len(columns)*f.seeds))
	defer simulating.done()
	var shrinking *progressBar
	var begin sync.Once // run by the first worker that finishes a shrink
	sweeps, err := search.Matrix{
		Subjects: locks, Backend: f.server, Faults: columns, First: f.seed, Seeds: f.seeds, Workers: f.workers, ShrinkRuns: matrixShrinkRuns,
		Progress: func(done int) { simulating.set(int64(done), 0) },
		ShrinkProgress: func(done, all int) {
			begin.Do(func() {
				simulating.done()
				shrinking = out.progress("shrinking", int64(all))
			})
			shrinking.set(int64(done), 0)
		},
	}.Run(cmd.Context())
	if shrinking != nil {
		shrinking.done()
	}
	return sweeps, err
}

// printResult prints one line per lock and returns the exit status.
func (f *matrixFlags) printResult(cmd *cobra.Command, m *report.Matrix, locks []subjects.Subject) error {
	summary := table.New("lock", "safety", "all promises", "safety broken with --faults").Wrap(3)
	worst := linearizability.OK
	var unchecked []string
	for _, s := range locks {
		safety, all := m.Verdict(s.Name, linearizability.Safety), m.Verdict(s.Name, "")
		if all == linearizability.NotApplicable {
			safety, all = linearizability.Unknown, linearizability.Unknown
			worst, unchecked = linearizability.Worst(worst, all), append(unchecked, s.Name)
		}
		summary.Add(s.Name, safety.String(), all.String(), strings.Join(m.BrokenBy(s.Name, linearizability.Safety), " | "))
		if s.Breaks == "" {
			worst = linearizability.Worst(worst, all)
		}
	}
	if err := summary.Print(cmd.OutOrStdout()); err != nil {
		return err
	}
	if len(unchecked) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", humanize.Wrap("No promise of "+strings.Join(unchecked, ", ")+
			" was checked. Columns with faults that break the store's contract do not count; add one such as --faults all.", textWidth))
	}
	fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", filepath.Join(f.dir, matrixName+".md"))
	switch worst {
	case linearizability.Violation:
		return exitWith(exitViolation)
	case linearizability.Unknown:
		return exitWith(exitUnknown)
	}
	return nil
}
