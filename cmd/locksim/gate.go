package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/statefile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

// gateFlags are the flags of locksim gate.
type gateFlags struct {
	runFlags
	state string
}

// mostFailures is how many failures a gate collects. With as many it runs no new seeds: there is enough to
// mend, and each is run again every time.
const mostFailures = 10

func gateCommand() *cobra.Command {
	var f gateFlags
	cmd := &cobra.Command{
		Use:   "gate",
		Short: "Judge a lock on every change, with new seeds each time",
		Long: "gate is for CI. It\n\n" +
			"  1. finds the known races again (locksim repro), or an ok would prove nothing;\n" +
			"  2. runs again what failed before, until it passes;\n" +
			"  3. runs new seeds from where the last gate stopped, until the time is over or\n" +
			"     ten have failed.\n\n" +
			"What it must remember is in the file --state, which CI has to keep from one run\n" +
			"to the next. In GitHub Actions it also writes annotations and a job summary.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := f.run(cmd)
			if told := (exitError{}); err != nil && !errors.As(err, &told) && onGitHub() {
				fmt.Fprintln(cmd.ErrOrStderr(), annotation("error", gateTitle, oneLine(err)))
			}
			return err
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.subject, "subject", "reference", "lock under test (locksim list), or a program for the simulator: wasm:FILE")
	fl.StringVar(&f.backend, "backend", harness.BackendSim, "sim, or a server in the simulator: sim:nats, sim:dynamodb or sim:kubernetes")
	f.registerSettings(fl)
	fl.DurationVar(&f.budget, "budget", 2*time.Minute, "time for new seeds, spread evenly over groups of faults")
	fl.IntVar(&f.seeds, "seeds", 0, "number of new seeds, instead of --budget")
	fl.StringVar(&f.state, "state", filepath.Join(".lockproof", "gate.json"), "state file with the next seed and the failed runs")
	f.output.register(fl)
	completeRun(cmd)
	return cmd
}

// gate is one run of locksim gate.
type gate struct {
	path     string
	sweep    harness.Sweep
	settings string
	known    []harness.Scenario // what failed before
	progress gateProgress
	failures []gateFailure
	notes    []string
	state    gateState // as it was left
}

// gateFailure is a run that failed, and why.
type gateFailure struct {
	scenario harness.Scenario
	why      string
	replay   string // the command, or a comment if there is none
}

func (f *gateFlags) run(cmd *cobra.Command) error {
	g, err := f.prepare(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd, append(subjectFiles(f.subject), f.state)...)
	if err != nil {
		return err
	}
	defer out.close()
	if err := g.summarizeOnGitHub(out); err != nil {
		return err
	}
	for _, note := range g.notes {
		fmt.Fprintln(out.stdout, humanize.Wrap(note, textWidth))
	}
	parts, err := g.judge(cmd.Context(), out)
	if err != nil {
		return err
	}
	if err := g.save(); err != nil {
		out.errs = append(out.errs, "--state: "+oneLine(err))
	}
	err = out.finish(parts)
	for _, s := range g.sections(parts) {
		fmt.Fprintf(out.stdout, "\n  %s\n%s", s.title, indented("  ", s.text))
	}
	if onGitHub() {
		g.annotate(out.stdout, out.errs, parts)
	}
	return err
}

// prepare checks the flags and reads the state, so that nothing fails after a long run that could have
// failed before it.
func (f *gateFlags) prepare(cmd *cobra.Command) (*gate, error) {
	counted := cmd.Flags().Changed("seeds")
	if !counted {
		f.seeds = 1 // the budget decides
	}
	if err := f.check(cmd); err != nil {
		return nil, err
	}
	if !harness.Simulated(f.backend) || strings.HasPrefix(f.subject, harness.CommandPrefix) {
		return nil, fmt.Errorf("%s on %s needs a real server, and a gate runs in the simulator; use locksim run --backend", f.subject, f.backend)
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
	g.progress.code = id.Binary + sweep.Subject.Digest
	return g, g.update(func(s gateState, anew string) gateState {
		if anew != "" {
			g.notes = append(g.notes, "Starting anew: "+g.path+" is not of this gate; "+anew+". A --state of its own keeps each.")
		}
		g.known, g.sweep.First = s.Failed, s.Next
		return s
	})
}

// update changes the state file.
func (g *gate) update(change func(s gateState, anew string) gateState) error {
	return statefile.Update(g.path, func(old []byte) ([]byte, error) {
		s, anew, err := gateStateFrom(old, g.sweep.Subject.Name, g.settings)
		if err != nil {
			return nil, fmt.Errorf("%s is not the state of a gate: %w; remove it to start anew", g.path, err)
		}
		return change(s, anew).encode()
	})
}

func (g *gate) save() error {
	return g.update(func(s gateState, _ string) gateState {
		g.state = s.after(g.progress)
		return g.state
	})
}

// judge runs the known races, what failed before, and new seeds.
func (g *gate) judge(ctx context.Context, out *output) ([]report.Part, error) {
	if err := findAgain(ctx, harness.Repros()); err != nil {
		return []report.Part{{NotRun: &report.NotRun{Subject: g.sweep.Subject.Name, Backend: g.sweep.Base.Backend, Err: err}}}, nil
	}
	var parts []report.Part
	worst, err := g.retry(ctx)
	if err != nil {
		return nil, err
	}
	if worst != nil {
		parts = append(parts, report.Part{Summary: harness.Summarize(worst)})
	}
	if len(g.failures) >= mostFailures {
		return parts, nil
	}
	g.sweep.StopAfter = mostFailures - len(g.failures)
	s, err := simulate(ctx, g.sweep, out)
	if err != nil {
		return nil, err
	}
	g.progress.next, g.progress.seeds = s.Next, s.Seeds
	for _, seed := range s.FailedSeeds {
		scenario, err := g.sweep.Scenario(seed)
		if err != nil {
			return nil, err
		}
		why := "a promise was broken"
		// The sweep keeps only a few of its runs, and the first of them made small.
		if r, err := harness.Run(ctx, g.sweep.Subject, scenario, g.sweep.Stores...); err == nil && !r.Interrupted {
			why = whyNotOK(r)
		}
		g.failed(scenario, why, true)
	}
	return append(parts, report.Part{Summary: s}), nil
}

// findAgain looks for known races. If one is not found, the harness no longer sees what it should.
func findAgain(ctx context.Context, races []harness.Repro) error {
	for _, race := range races {
		if _, err := race.Find(ctx); err != nil && !interrupted(ctx, err) {
			return fmt.Errorf("the known race %s was not found, so an ok would prove nothing: %w", race.Name, err)
		}
	}
	return nil
}

// retry runs again what failed before. It returns the first that still fails, as small as it can be made, or
// else the first that did not pass.
func (g *gate) retry(ctx context.Context) (worst *harness.Result, err error) {
	for _, s := range g.known {
		r, err := harness.Run(ctx, g.sweep.Subject, s, g.sweep.Stores...)
		if interrupted(ctx, err) || err == nil && r.Interrupted {
			return worst, nil // the rest is left as it was
		}
		if err != nil {
			return nil, fmt.Errorf("%s: failed seed %d cannot be run again: %w", g.path, s.Seed, err)
		}
		verdict := harness.Summarize(r).Verdict
		if verdict == linearizability.OK {
			g.progress.passed = append(g.progress.passed, s)
			continue
		}
		g.failed(s, whyNotOK(r), r.Seeded)
		if worst == nil || verdict == linearizability.Violation && worst.Verdict.Verdict != verdict {
			worst = r
		}
	}
	if worst != nil && g.sweep.Shrink && worst.Verdict.Verdict == linearizability.Violation {
		if small, err := harness.Shrink(ctx, g.sweep.Subject, worst); err == nil {
			return small, nil
		}
	}
	return worst, nil
}

// failed notes a failure. One that an older locksim has recorded may no longer be seeded.
func (g *gate) failed(s harness.Scenario, why string, seeded bool) {
	replay := "# " + s.Label() + " now gives another run; its scenario is in the state file"
	if seeded {
		replay = report.ReplayLine(s)
	}
	g.failures = append(g.failures, gateFailure{s, why, replay})
	g.progress.failed = append(g.progress.failed, s)
}

// whyNotOK names the first property that decided the verdict, or says why an ok proves nothing.
func whyNotOK(r *harness.Result) string {
	if vacuous := harness.Summarize(r).Vacuous; vacuous != "" {
		return vacuous
	}
	for _, p := range r.Verdict.Properties {
		if p.Verdict == r.Verdict.Verdict && !p.Informational {
			return p.Name + ": " + p.Detail
		}
	}
	return "nothing was proved"
}

// gateSection is a part of the text below the summary.
type gateSection struct{ title, text string }

// sections are the picture of the first overlap, the commands that repeat what failed, and where the next gate
// begins.
func (g *gate) sections(parts []report.Part) []gateSection {
	var all []gateSection
	for _, p := range parts {
		if r := keepWorthy(p.Summary); r != nil && len(all) == 0 {
			if picture := report.Overlap(r); picture != "" {
				all = append(all, gateSection{"the overlap with " + r.Scenario.Label(), picture})
			}
		}
	}
	if len(g.failures) > 0 {
		lines := ""
		for _, f := range g.failures {
			lines += f.replay + "\n"
		}
		all = append(all, gateSection{"what failed, to run it again; the next gate does that first", lines})
	}
	if g.state.Schema == "" {
		return all // it was not saved
	}
	text := ""
	if n := len(g.progress.passed); n > 0 {
		text = fmt.Sprintf("%s failed before and passed now\n", humanize.Counted(int64(n), "run"))
	}
	text += fmt.Sprintf("%s so far; the next gate goes on with seed %d\n", humanize.Counted(int64(g.state.Seeds), "seed"), g.state.Next)
	if old := g.state.Seeds - g.state.CodeSeeds; old > 0 {
		text += fmt.Sprintf("%s of them ran an earlier build of the subject or of locksim\n", humanize.Count(int64(old)))
	}
	return append(all, gateSection{"state: " + g.path, text})
}

func indented(by, text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" {
			b.WriteString(by)
		}
		b.WriteString(line)
	}
	return b.String()
}
