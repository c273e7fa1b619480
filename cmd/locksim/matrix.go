package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// matrixName is the name of the result files, without their endings.
const matrixName = "safety-matrix"

// matrixShrink is the most runs in which a smaller scenario is looked for, for each property that a lock breaks under
// some faults. locksim shrink tries harder.
const matrixShrink = 90

type matrixFlags struct {
	subjects []string
	faults   []string
	seed     uint64
	seeds    int
	workers  int
	dir      string
}

func matrixCommand() *cobra.Command {
	f := matrixFlags{faults: harness.MatrixFaults()}
	cmd := &cobra.Command{
		Use:   "matrix",
		Short: "Show which lock breaks under which faults",
		Long: "matrix simulates every lock under every choice of faults, and writes\n" +
			matrixName + ".md, .html and .json. For each failure it looks for the smallest\n" +
			"scenario that still has it, and writes that into the folder " + report.MatrixFolder + ",\n" +
			"in place of the .json files there. An interrupted matrix writes nothing.\n\n" +
			"Published protocols that are known to break do not change the exit code.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringSliceVar(&f.subjects, "subject", nil, "locks, separated by commas (default all but the mutants)")
	fl.StringArrayVar(&f.faults, "faults", f.faults, "one column, as in locksim run; may be given several times")
	fl.Lookup("faults").DefValue = strings.Join(f.faults, "; ") // with spaces, so that help can wrap it
	fl.Uint64Var(&f.seed, "seed", 1, "first seed")
	fl.IntVar(&f.seeds, "seeds", 200, "number of seeds for each lock and choice of faults")
	fl.IntVar(&f.workers, "workers", min(runtime.GOMAXPROCS(0), mostWorkers), "number of parallel simulations")
	fl.StringVar(&f.dir, "out", "results", "directory for the files")
	_ = cmd.RegisterFlagCompletionFunc("faults", completeFaults)
	return cmd
}

func (f *matrixFlags) check() error {
	for _, n := range []struct {
		flag        string
		value, most int
	}{{"seeds", f.seeds, math.MaxInt32}, {"workers", f.workers, mostWorkers}} {
		if n.value < 1 || n.value > n.most {
			return fmt.Errorf("--%s is %d and must be between 1 and %d", n.flag, n.value, n.most)
		}
	}
	return checkFolder(f.dir)
}

// locks returns the chosen subjects, each once; by default all that are no mutants.
func (f *matrixFlags) locks() ([]subjects.Subject, error) {
	var chosen []subjects.Subject
	for i, name := range f.subjects {
		s, err := registry.Find(name)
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

// columns returns the choices of faults, each once and written in one way.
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
	if err := f.check(); err != nil {
		return err
	}
	locks, err := f.locks()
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
	for i, ending := range []string{".json", ".md", ".html"} {
		if written[i], err = files.Create("--out", filepath.Join(f.dir, matrixName+ending)); err != nil {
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
	return f.tell(cmd, m, locks)
}

func (f *matrixFlags) simulate(cmd *cobra.Command, locks []subjects.Subject) ([]harness.MatrixSweep, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // as for locksim run
	out := &output{stderr: cmd.ErrOrStderr()}
	columns := f.columns()
	simulating := out.progress("simulating", int64(len(locks)*len(columns)*f.seeds))
	defer simulating.done()
	var shrinking *bar
	var begin sync.Once // by the first worker that has shrunk something
	sweeps, err := harness.Matrix{
		Subjects: locks, Faults: columns, First: f.seed, Seeds: f.seeds, Workers: f.workers, Shrink: matrixShrink,
		Progress: func(done int) { simulating.set(int64(done), 0) },
		Shrunk: func(done, all int) {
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

// tell prints one line for each lock, and returns the exit code.
func (f *matrixFlags) tell(cmd *cobra.Command, m *report.Matrix, locks []subjects.Subject) error {
	table := columns{header: []string{"lock", "safety", "all promises", "safety broken with --faults"}, wrapped: 3}
	worst := linearizability.OK
	for _, s := range locks {
		safety, all := m.Verdict(s.Name, linearizability.Safety), m.Verdict(s.Name, "")
		table.add(s.Name, safety.String(), all.String(), strings.Join(m.BrokenBy(s.Name, linearizability.Safety), " | "))
		if s.Breaks == "" {
			worst = linearizability.Worst(worst, all)
		}
	}
	if err := table.print(cmd.OutOrStdout()); err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", filepath.Join(f.dir, matrixName+".md"))
	switch worst {
	case linearizability.Violation:
		return ended(exitViolation)
	case linearizability.Unknown:
		return ended(exitUnknown)
	}
	return nil
}
