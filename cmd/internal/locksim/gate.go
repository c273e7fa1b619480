package locksim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/statefile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

// gateFlags are the flags of locksim gate.
type gateFlags struct {
	runFlags
	state, baseline string
}

// maxGateFailures limits the failures that a gate collects. At the limit it runs no new
// seeds, because every failure is rerun each time.
const maxGateFailures = 10

func gateCommand() *cobra.Command {
	var f gateFlags
	cmd := &cobra.Command{
		Use:   "gate",
		Short: "Test a lock in CI, with new seeds on every run",
		Long: `Gate tests a lock in CI. It

  1. reproduces the known races (see locksim replay), as a self-test;
  2. tries every fault at every request (see locksim probe);
  3. reruns earlier failures, which are kept until they pass;
  4. runs new seeds, starting where the last gate stopped, until the budget is
     spent or ten seeds have failed.

CI must preserve the --state file between runs. In GitHub Actions, gate also
writes annotations and a job summary.`,
		Example: `  locksim gate
  locksim gate --backend sim:nats --subject wasm:mylock.wasm --budget 30m`,
		Args: namedArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := f.run(cmd)
			if _, reported := errors.AsType[cli.ExitError](err); err != nil && !reported && onGitHub() {
				fmt.Fprintln(cmd.ErrOrStderr(), annotation("error", gateTitle, cli.ErrorLine(err)))
			}
			return err
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.subject, "subject", "reference", "lock under test: a name from locksim list, or wasm:FILE")
	fl.StringVar(&f.backend, "backend", scenario.BackendSim, "sim, or a server in the simulator: sim:nats, sim:dynamodb or sim:kubernetes")
	f.registerSettings(fl)
	fl.DurationVar(&f.budget, "budget", 2*time.Minute, "time for new seeds, divided evenly among fault groups")
	fl.IntVar(&f.seeds, "seeds", 0, "number of new seeds, instead of --budget")
	fl.StringVar(&f.state, "state", ".lockproof/gate.json", "state file with the next seed and the failed runs")
	fl.StringVar(&f.baseline, "baseline", "", "accept the findings of probes that this `file` lists (see locksim probe)")
	f.output.register(fl)
	registerCompletions(cmd)
	return cmd
}

// gate is one run of locksim gate.
type gate struct {
	path     string
	sweep    search.Sweep
	probes   probe.Config
	settings string
	previous []scenario.Scenario // failures of earlier gates
	progress gateProgress
	failures []gateFailure
	notes    []string
	state    gateState // as saved
}

// gateFailure is a failed run.
type gateFailure struct {
	scenario scenario.Scenario
	reason   string
	replay   string // a command, or a shell comment if there is none
}

func (f *gateFlags) run(cmd *cobra.Command) error {
	g, err := f.prepare(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd, append(lookup.SubjectFiles(f.subject), f.state, f.baseline)...)
	if err != nil {
		return err
	}
	defer out.close()
	if err := g.addJobSummary(out); err != nil {
		return err
	}
	for _, note := range g.notes {
		fmt.Fprintln(out.stdout, humanize.Wrap(note, textWidth))
	}
	sections, err := g.run(cmd.Context(), out)
	if err != nil {
		return err
	}
	if err := g.save(); err != nil {
		out.errs = append(out.errs, "--state: "+cli.ErrorLine(err))
	}
	err = out.finish(sections)
	for _, s := range g.details(sections) {
		fmt.Fprintf(out.stdout, "\n  %s\n%s", s.title, indent("  ", s.text))
	}
	if onGitHub() {
		g.annotate(out.stdout, out.errs, sections)
	}
	return err
}

// prepare validates the flags and reads the state, so that setup errors are reported before a long run.
func (f *gateFlags) prepare(cmd *cobra.Command) (*gate, error) {
	counted := cmd.Flags().Changed("seeds")
	if !counted {
		f.seeds = 1 // unused; the budget decides
	}
	if err := f.validate(cmd); err != nil {
		return nil, err
	}
	if !scenario.Simulated(f.backend) || strings.HasPrefix(f.subject, scenario.CommandPrefix) {
		return nil, fmt.Errorf("%s on %s needs a real server, but a gate runs in the simulator; use locksim run --backend", f.subject, f.backend)
	}
	if counted {
		f.budget = 0
	}
	f.seed = 1
	sweep, err := f.sweep(cmd)
	if err != nil {
		return nil, err
	}
	first, err := sweep.Scenario(f.seed)
	if err != nil {
		return nil, err
	}
	id, err := cli.Identify()
	if err != nil {
		return nil, err
	}
	g := &gate{path: f.state, sweep: sweep, settings: strings.TrimSuffix(report.ReplayLine(first), " --seed 1")}
	if g.probes, err = (&probeFlags{baseline: f.baseline}).config(); err != nil {
		return nil, err
	}
	g.progress.code = id.Binary + sweep.Subject.Digest
	return g, g.update(func(s gateState, reset string) gateState {
		if reset != "" {
			g.notes = append(g.notes, "Resetting "+g.path+": "+reset+". Give each gate its own --state.")
		}
		g.previous, g.sweep.First = s.Failed, s.Next
		return s
	})
}

// update atomically modifies the state file. reset is as for loadGateState.
func (g *gate) update(change func(s gateState, reset string) gateState) error {
	return statefile.Update(g.path, func(old []byte) ([]byte, error) {
		s, reset, err := loadGateState(old, g.sweep.Subject.Name, g.settings)
		if err != nil {
			return nil, fmt.Errorf("%s: invalid gate state: %w; remove it to start over", g.path, err)
		}
		return change(s, reset).encode()
	})
}

func (g *gate) save() error {
	return g.update(func(s gateState, _ string) gateState {
		g.state = s.merge(g.progress)
		return g.state
	})
}

// run runs the known races, the probes, the earlier failures and new seeds.
func (g *gate) run(ctx context.Context, out *output) ([]report.Section, error) {
	if err := findKnownRaces(ctx, search.Repros()); err != nil {
		return []report.Section{{NotRun: &report.NotRun{Subject: g.sweep.Subject.Name, Backend: g.sweep.Base.Backend, Err: err}}}, nil
	}
	probes := g.probe(ctx, out)
	seeds, err := g.runSeeds(ctx, out)
	return append([]report.Section{probes}, seeds...), err
}

// runSeeds runs the earlier failures and new seeds.
func (g *gate) runSeeds(ctx context.Context, out *output) ([]report.Section, error) {
	var sections []report.Section
	worst, err := g.retry(ctx)
	if err != nil {
		return nil, err
	}
	if worst != nil {
		sections = append(sections, report.Section{Summary: search.Summarize(worst)})
	}
	if len(g.failures) >= maxGateFailures {
		return sections, nil
	}
	g.sweep.StopAfter = maxGateFailures - len(g.failures)
	s, err := runSweep(ctx, g.sweep, out)
	if err != nil {
		return nil, err
	}
	g.progress.next, g.progress.seeds = s.Next, s.Seeds
	for _, seed := range s.FailedSeeds {
		scenario, err := g.sweep.Scenario(seed)
		if err != nil {
			return nil, err
		}
		reason := "a promise was broken"
		// The sweep keeps only a few runs, and shrinks the first, so rerun the seed for its reason.
		if r, err := harness.Run(ctx, g.sweep.Subject, scenario, g.sweep.Backends...); err == nil && !r.Interrupted {
			reason = failureReason(r)
		}
		g.addFailure(scenario, reason, true)
	}
	return append(sections, report.Section{Summary: s}), nil
}

// probe runs the probes. They are the same in every gate, so the state does not keep their findings.
// If they cannot be run, the seeds may still show why.
func (g *gate) probe(ctx context.Context, out *output) report.Section {
	s, err := runProbes(ctx, g.sweep.Subject, g.sweep.Base, g.probes, out)
	if err != nil {
		return report.Section{NotRun: &report.NotRun{
			Subject: g.sweep.Subject.Name, Backend: g.sweep.Base.Backend, Err: fmt.Errorf("probes: %w", err), Interrupted: cli.Interrupted(ctx, err),
		}}
	}
	s.NoteStale(g.probes)
	return report.Section{Probes: s}
}

// findKnownRaces reproduces the known races. A missing one means that the harness cannot be trusted.
func findKnownRaces(ctx context.Context, races []search.Repro) error {
	for _, race := range races {
		if _, err := race.Find(ctx); err != nil && !cli.Interrupted(ctx, err) {
			return fmt.Errorf("the known race %s was not found, so an ok would prove nothing: %w", race.Name, err)
		}
	}
	return nil
}

// retry reruns the earlier failures. It returns the first violation, shrunk if possible,
// or else the first run that did not pass.
func (g *gate) retry(ctx context.Context) (worst *harness.Result, err error) {
	for _, s := range g.previous {
		r, err := harness.Run(ctx, g.sweep.Subject, s, g.sweep.Backends...)
		if cli.Interrupted(ctx, err) || err == nil && r.Interrupted {
			return worst, nil // the remaining failures stay in the state
		}
		if err != nil {
			return nil, fmt.Errorf("%s: cannot rerun failed seed %d: %w", g.path, s.Seed, err)
		}
		verdict := search.Summarize(r).Verdict
		if verdict == linearizability.OK {
			g.progress.passed = append(g.progress.passed, s)
			continue
		}
		g.addFailure(s, failureReason(r), r.Seeded)
		if worst == nil || verdict == linearizability.Violation && worst.Verdict.Verdict != verdict {
			worst = r
		}
	}
	if worst != nil && g.sweep.Shrink && worst.Verdict.Verdict == linearizability.Violation {
		if small, err := search.Shrink(ctx, g.sweep.Subject, worst); err == nil {
			return small, nil
		}
	}
	return worst, nil
}

// addFailure records a failure. seeded is false if the seed no longer generates s, as can
// happen after an upgrade of locksim.
func (g *gate) addFailure(s scenario.Scenario, reason string, seeded bool) {
	replay := "# " + s.Label() + " now generates a different run; the scenario is in the state file"
	if seeded {
		replay = report.ReplayLine(s)
	}
	g.failures = append(g.failures, gateFailure{s, reason, replay})
	g.progress.failed = append(g.progress.failed, s)
}

// failureReason returns why a run is vacuous, or else the first property that decided its verdict.
func failureReason(r *harness.Result) string {
	if vacuous := search.Summarize(r).Vacuous; vacuous != "" {
		return vacuous
	}
	if p, ok := linearizability.Decisive(r.Verdict.Properties, r.Verdict.Verdict); ok {
		return p.Name + ": " + p.Detail
	}
	return "nothing was proved"
}

// gateDetail is a block of text below the summary.
type gateDetail struct{ title, text string }

// details returns the drawing of the first overlap, the replay commands and the saved state.
func (g *gate) details(sections []report.Section) []gateDetail {
	var all []gateDetail
	for _, p := range sections {
		if r := representative(p.Summary); r != nil && len(all) == 0 {
			if picture := report.Overlap(r); picture != "" {
				all = append(all, gateDetail{"the overlap with " + r.Scenario.Label(), picture})
			}
		}
	}
	if len(g.failures) > 0 {
		lines := ""
		for _, f := range g.failures {
			lines += f.replay + "\n"
		}
		all = append(all, gateDetail{"replay commands; the next gate reruns these first", lines})
	}
	if g.state.Schema == "" {
		return all // the state was not saved
	}
	text := ""
	if n := len(g.progress.passed); n > 0 {
		text = fmt.Sprintf("%s failed before and passed now\n", humanize.Counted(int64(n), "run"))
	}
	text += fmt.Sprintf("%s so far; the next gate starts at seed %d\n", humanize.Counted(int64(g.state.Seeds), "seed"), g.state.Next)
	if old := g.state.Seeds - g.state.CodeSeeds; old > 0 {
		text += fmt.Sprintf("%s of them ran an earlier build of the subject or of locksim\n", humanize.Count(int64(old)))
	}
	return append(all, gateDetail{"state: " + g.path, text})
}

func indent(by, text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" {
			b.WriteString(by)
		}
		b.WriteString(line)
	}
	return b.String()
}
