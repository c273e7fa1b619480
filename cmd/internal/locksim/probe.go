package locksim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
)

// probeFlags are the flags of locksim probe.
type probeFlags struct {
	subjectFlags
	backend          string
	ttl, budget      time.Duration
	depth            int
	processes        bool
	strict, failFast bool
	baseline         string
	updateBaseline   bool
	only             []string
	application      lookup.ApplicationFlags
	output           outputFlags
	fastForward      bool
	// suggestsFastForward is set if the command has that flag.
	suggestsFastForward bool
	// set has the flags of the command.
	set *pflag.FlagSet
	// notes are added to each summary.
	notes []string
}

func probeCommand() *cobra.Command {
	f := probeFlags{suggestsFastForward: true}
	var list bool
	cmd := &cobra.Command{
		Use:   "probe [-- COMMAND...]",
		Short: "Try every fault at every request of a lock",
		Long: `Probe injects each fault at each request of a lock, and shows the steps that
led to each failure. It tests a library, or replicas of a program after --.
The guides are probe.md, singleton.md, tasks.md and jobs.md in docs/guides.`,
		Example: `  locksim probe --subject natslock --only release/
  locksim probe --backend redis --subject 'exec:python3 mylock.py'
  locksim probe --backend etcd --work '^tick' -- etcdctl lock {lock} ./job
  locksim probe --backend redis --task '^begin (\S+)' -- ./scheduler`,
		Args: f.application.Args,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if list {
				return f.listProbes(cmd)
			}
			return f.run(cmd)
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().BoolVar(&f.fastForward, "fast-forward", false, "skip idle time, to test long leases (Linux on amd64)")
	cmd.Flags().BoolVar(&list, "list", false, "only measure the lock, and print the names of its probes")
	groupProbeFlags(cmd)
	registerCompletions(cmd)
	_ = cmd.RegisterFlagCompletionFunc("only", cobra.NoFileCompletions)
	return cmd
}

// groupProbeFlags sorts the flags in the help by the kind of subject that can use them.
func groupProbeFlags(cmd *cobra.Command) {
	cli.GroupFlags(cmd, "For a library:", "subject", "processes", "depth")
	cli.GroupFlags(cmd, "For a program with a leader:", "work")
	cli.GroupFlags(cmd, "For a program with tasks, which post to $LOCKPROOF_WORK or print lines:",
		"task", "done", "delivery", "exclusive", "longest-task")
	cli.GroupFlags(cmd, "For both kinds of program:", "lease", "setup", "load", "env", "max-clock-skew")
	cli.GroupFlags(cmd, "For all:", "backend", "ttl", "only", "list", "budget", "fail-fast", "fast-forward",
		"strict", "baseline", "update-baseline", "out", "json", "junit", "verbose", "help")
}

func (f *probeFlags) register(fl *pflag.FlagSet) {
	f.set = fl
	f.registerSubject(fl)
	lookup.BackendVar(fl, &f.backend, scenario.BackendSim, backendUsage)
	fl.DurationVar(&f.ttl, "ttl", liveDefaultTTL, "the lease that a library is asked for (default 1s), or that a program uses")
	fl.Lookup("ttl").DefValue = "" // a program has none
	registerProcesses(fl, &f.processes)
	fl.BoolVar(&f.strict, "strict", false, "treat warnings and limitations as violations")
	fl.BoolVar(&f.failFast, "fail-fast", false, "stop at the first confirmed violation that is new")
	fl.DurationVar(&f.budget, "budget", 0, "stop after this long; a run that is cut short is not OK")
	fl.IntVar(&f.depth, "depth", script.Depth, "run all scripts of up to this many calls")
	fl.StringVar(&f.baseline, "baseline", "", "accept the findings that this `file` lists")
	fl.BoolVar(&f.updateBaseline, "update-baseline", false, "add this run's violations to the baseline, or create it")
	fl.StringArrayVar(&f.only, "only", nil, "run a probe by its `name`, prefix or finding (repeatable)")
	f.application.Register(fl)
	f.output.register(fl)
	fl.Lookup("out").Usage = "run `folder` (default runs/SUBJECT-BACKEND-probe)"
	fl.Lookup("verbose").Usage = "print every step, and the probes that were not reached"
}

// findingID matches the ID of a finding, with the name of its probe as the group. The requests at its end may have commas.
var findingID = regexp.MustCompile(`^[^:,]+:([^:,]+)(?::[^:]*)?$`)

// probeNames returns the names in the values of --only. A value is one ID, or a list of names with commas between them.
func probeNames(values []string) (names []string) {
	for _, value := range values {
		value = findingID.ReplaceAllString(value, "$1")
		names = append(names, strings.Split(value, ",")...)
	}
	return names
}

func (f *probeFlags) validate() error {
	switch {
	case f.budget < 0:
		return fmt.Errorf("--budget is %s and must not be negative", f.budget)
	case f.depth < script.Depth:
		return fmt.Errorf("--depth is %d and must be at least %d; to run fewer probes, give --only or --budget", f.depth, script.Depth)
	case f.depth > script.Depth && (f.application.Given() || len(f.only) > 0):
		return errors.New("--depth adds scripts to a whole run of a library, so it takes neither --only nor a program after --")
	case slices.Contains(probeNames(f.only), ""):
		return errors.New("--only is empty; give the name of a probe, or its beginning")
	case f.updateBaseline && f.baseline == "":
		return errors.New("--update-baseline needs --baseline FILE")
	case f.updateBaseline && f.failFast:
		return errors.New("--update-baseline needs all violations and --fail-fast stops at the first; give one of them")
	case f.processes && scenario.Simulated(f.backend):
		return errProcessesNeedServer
	}
	if err := lookup.CheckBackend(f.backend); err != nil || !f.fastForward {
		return err
	}
	if err := f.canFastForward(); err != nil {
		return fmt.Errorf("--fast-forward: %w", err)
	}
	return nil
}

// arguments returns the flags that were given, apart from those with the given names, and the application's command.
// Another process has the same subject with these arguments.
func (f *probeFlags) arguments(except ...string) []string {
	return cli.Arguments(f.set, f.application.Command, except...)
}

func (f *probeFlags) config() (c explore.Config, err error) {
	c = explore.Config{
		Backends: lookup.Live(), Strict: f.strict, FailFast: f.failFast, Only: probeNames(f.only),
		Budget: f.budget, Exhaustive: f.baseline != "",
	}
	c.AdviseOnLease = f.adviseOnLease
	c.Depth = f.depth
	if f.baseline == "" {
		return c, nil
	}
	err = c.ReadBaseline(f.baseline)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !f.updateBaseline:
		return c, fmt.Errorf("--baseline: %w\nlocksim probe --update-baseline creates it", err)
	case errors.Is(err, fs.ErrNotExist):
		_, err = os.Stat(filepath.Dir(f.baseline)) // or the whole run would be in vain
	}
	if err != nil {
		return c, fmt.Errorf("--baseline: %w", err)
	}
	return c, nil
}

func (f *probeFlags) run(cmd *cobra.Command) error {
	c, out, err := f.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	return f.probeAll(cmd.Context(), c, out)
}

// prepare checks the flags, and sets the names of the subjects.
func (f *probeFlags) prepare(cmd *cobra.Command) error {
	if err := cmp.Or(cli.Positive(cmd, "ttl"), f.parseSubjects(), f.validate()); err != nil {
		return err
	}
	if err := f.checkOnly(); err != nil {
		return err
	}
	if !f.application.Given() {
		return f.checkLinked(cmd.Context(), f.backend)
	}
	application, err := f.lookUp(cmd.Context())
	f.subject = application.Name
	return err
}

// checkOnly refuses a value of --only that cannot select a probe. It does not look the subject up,
// because that starts an adapter.
func (f *probeFlags) checkOnly() error {
	var subject subjects.Subject
	if f.application.Given() {
		subject.Application = &f.application.Application
	}
	if err := explore.CheckOnly(subject, probeNames(f.only)); err != nil {
		return fmt.Errorf("--only: %w\nlocksim probe --list prints the names of the probes", err)
	}
	return nil
}

// open calls prepare, reads the baseline, and opens the result files. Those must not be among the inputs.
func (f *probeFlags) open(cmd *cobra.Command, inputs ...string) (c explore.Config, out *output, err error) {
	if err := f.prepare(cmd); err != nil { // before any file is opened
		return c, nil, err
	}
	if c, err = f.config(); err != nil {
		return c, nil, err
	}
	out, err = f.output.open(cmd, slices.Concat(inputs, f.files(), []string{f.baseline})...)
	return c, out, err
}

// files returns the paths that may make up the subject.
func (f *probeFlags) files() []string {
	return append(subjectFiles(f.subject, f.other), f.application.Files()...)
}

func (f *probeFlags) scenario() scenario.Scenario {
	s := scenario.Scenario{Subject: f.subject, OtherSubject: f.other, Backend: f.backend, TTL: scenario.Duration(f.ttl)}
	s.Processes = f.processes || s.ImpliesProcesses()
	return s
}

func (f *probeFlags) lookUp(ctx context.Context) (subjects.Subject, error) {
	if f.application.Given() {
		return f.application.Subject(ctx, f.backend)
	}
	return lookup.Subjects(ctx, f.scenario(), lookup.Trusted)
}

// update adds the new violations to the baseline, unless the run was cut short. The IDs of such a run
// may differ from those of a whole one.
func (f *probeFlags) update(s *explore.Summary, out *output) {
	if s.Interrupted {
		s.Notes = append(s.Notes, f.baseline+" was not updated, because the run was interrupted")
		return
	}
	if s.OutOfBudget != "" {
		s.Notes = append(s.Notes, f.baseline+" was not updated, because the budget ended before the run did")
		return
	}
	added, err := explore.UpdateBaseline(f.baseline, s)
	if err != nil {
		out.errs = append(out.errs, "--baseline: "+cli.ErrorLine(err))
		return
	}
	s.Notes = append(s.Notes, "added "+humanize.Counted(len(added), "line")+" to "+f.baseline)
}

// tell prints a finding with its story while the run goes on.
func (o *output) tell(f finding.Finding) {
	o.addError(report.Tell(o.stdout, o.terminalOptions(), f))
}

// probeFolderName returns the default name of the folder for all probes of a lock. It omits the directories
// in a command, to keep replay lines short.
func probeFolderName(s scenario.Scenario) string {
	words := strings.Fields(strings.TrimPrefix(strings.TrimPrefix(s.Subject, scenario.CommandPrefix), scenario.ApplicationPrefix))
	words = append(words, strings.Fields(strings.TrimPrefix(s.OtherSubject, scenario.CommandPrefix))...)
	for i, word := range words {
		words[i] = strings.TrimSuffix(filepath.Base(word), filepath.Ext(word))
	}
	return safeName(strings.Join(append(words, s.Backend, "probe"), "-"))
}
