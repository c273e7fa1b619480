package locksim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
)

func sweepCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sweep",
		Short: "Distribute seeds or probes over processes and hosts",
		Long: `Sweep spreads the seeds of locksim run, or with --probe the probes of locksim
probe, over worker processes on any number of hosts. They meet on a NATS server
with JetStream. Each seed or probe counts exactly once, even if processes are
killed or restarted.

The server is given by --server or LOCKPROOF_NATS_URL, and its credentials are
read from the environment as by the nats command. Without a server, start embeds
one.`,
		Example: `  locksim sweep start --local 4
  locksim sweep start --local 2 --probe --backend redis --subject exec:./mylock
  locksim sweep start --server nats://host --name nightly --seeds 1000000
  locksim sweep worker --server nats://host --name nightly`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(sweepStartCommand(), sweepWorkerCommand(), sweepStatusCommand(), sweepStopCommand())
	return cmd
}

// sweepStartFlags are the flags of locksim sweep start.
type sweepStartFlags struct {
	runFlags
	probes        sweepProbeFlags
	server        sweepServerFlags
	name          string
	local         int
	rangeSize     int
	workerTimeout time.Duration
	runsMB        int
}

const (
	sweepDefaultSeeds         = 10_000
	sweepDefaultRange         = 100
	sweepDefaultWorkerTimeout = 15 * time.Second
	sweepDefaultRunsMB        = 512
)

func sweepStartCommand() *cobra.Command {
	var f sweepStartFlags
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start or resume a sweep, and wait for its result",
		Long: `Start queues the seeds, waits for the workers to run them, and reports like
locksim run. If it is interrupted or killed, the same command resumes the sweep,
unless locksim or the files of the tested program have changed.
A finished sweep is reported again until locksim sweep stop removes it.

With --seed random, each start draws a new sweep, and prints the command that
resumes it.

With --probe it takes the arguments of locksim probe, and reports like that. The
workers play the probes on servers of their own, and start checks the histories.
A finished sweep of probes is not reused: the same command runs it again.`,
		Example: "  locksim sweep start --local 4 --seeds 100000",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.start(cmd) },
	}
	seedsOnly := []string{"seed", "seeds", "faults", "clock-rate", "clients", "locks", "renew", "duration", "max-clock-drift", "workload", "workers", "range"}
	f.probes.addTo(cmd, []string{"subject", "ttl", "out", "json", "junit", "verbose"}, seedsOnly)
	cli.GroupFlags(cmd, "For seeds, and not with --probe:", seedsOnly...)
	fl, settings := cmd.Flags(), pflag.NewFlagSet("settings", pflag.ContinueOnError)
	f.registerSettings(settings)
	fl.AddFlagSet(settings) // all but --ttl, which it has
	fl.Lookup("ttl").DefValue, fl.Lookup("ttl").Usage = "10s; 1s with --probe", "lease duration"
	fl.Lookup("out").Usage, fl.Lookup("verbose").Usage = "run `folder` to write (default one in runs/)", "print all details"
	fl.Lookup("duration").Usage = "length of the fault phase (default 2m)"
	workers := fl.Lookup("workers")
	f.workers, workers.DefValue, workers.Usage = 1, "1", "number of parallel simulations in each worker of --local"
	f.seed.register(fl, "first seed")
	fl.IntVar(&f.seeds, "seeds", sweepDefaultSeeds, "number of seeds, starting at --seed")
	fl.StringVar(&f.name, "name", "", "name of the sweep (default derived from the lock and the settings)")
	f.server.addTo(cmd)
	fl.IntVar(&f.local, "local", 0, "number of workers to start on this host")
	fl.IntVar(&f.rangeSize, "range", sweepDefaultRange, "number of seeds that a worker takes at a time")
	fl.DurationVar(&f.workerTimeout, "worker-timeout", sweepDefaultWorkerTimeout, "how long a worker may be silent before its work is reassigned")
	fl.IntVar(&f.runsMB, "runs-mb", sweepDefaultRunsMB, "server space for the runs of failed seeds or of probes, in MB")
	registerCompletions(cmd)
	return cmd
}

func (f *sweepStartFlags) start(cmd *cobra.Command) error {
	switch err := cli.Positive(cmd, "range", "runs-mb"); {
	case err != nil:
		return err
	case f.local < 0 || f.local > maxWorkers:
		return fmt.Errorf("--local is %d and must be between 0 and %d", f.local, maxWorkers)
	case f.workerTimeout < time.Second:
		return fmt.Errorf("--worker-timeout is %s and must be at least 1s", f.workerTimeout)
	}
	if err := fleet.ValidateName(f.name); err != nil && f.name != "" {
		return fmt.Errorf("--name: %w", err)
	}
	if f.probes.enabled {
		return f.startProbes(cmd)
	}
	return f.startSeeds(cmd)
}

// prepare validates the flags and returns the campaign that they describe.
func (f *sweepStartFlags) prepare(cmd *cobra.Command) (campaign search.Campaign, err error) {
	f.subjectFlags, f.output = f.probes.subjectFlags, f.probes.output
	if cmd.Flags().Changed("ttl") {
		f.ttl = f.probes.ttl
	}
	if err := cmp.Or(f.parseSubjects(), f.validate(cmd)); err != nil {
		return campaign, err
	}
	if strings.HasPrefix(f.subject, scenario.CommandPrefix) {
		return campaign, fmt.Errorf("%s needs a real server, but seeds run in the simulator; use --probe and --backend", f.subject)
	}
	campaign, err = f.campaign(cmd)
	campaign.Seeds = f.seeds // unlike in run, --seed alone does not mean one seed
	return campaign, err
}

func (f *sweepStartFlags) startSeeds(cmd *cobra.Command) error {
	ctx := cmd.Context()
	campaign, err := f.prepare(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd, f.server.files()...)
	if err != nil {
		return err
	}
	defer out.close()
	f.seed.announce(cmd, out)
	build, err := localBuild(ctx, campaign)
	if err != nil {
		return err
	}
	spec := fleet.NewSpec(campaign, build, f.rangeSize)
	f.name = cmp.Or(f.name, defaultSweepName(f.subject, spec))
	view, found := newSweepView(ctx, out.stderr, campaign.Seeds), search.NewShardResult()
	var created time.Time
	err = f.serve(ctx, spec, []string{"--workers", strconv.Itoa(f.workers)}, out.stderr, func(ctx context.Context, remote *fleet.Sweep) (err error) {
		c := fleet.Collector{Sweep: remote, OnProgress: view.update, OnResult: view.printFailures}
		created = remote.Created
		found, err = c.Collect(ctx)
		return err
	})
	view.stage.End()
	if err != nil && len(found.Hashes) == 0 {
		return out.finishEarly(ctx, f.subject, scenario.BackendSim, err)
	}
	if !cli.Interrupted(ctx, err) {
		out.addError(err) // beside the partial results
	}
	if n := view.last.Dropped; n > 0 {
		fmt.Fprintf(out.stderr, "locksim: there was no space on the server for %s; raise --runs-mb, or rerun the seeds\n",
			humanize.Counted(int64(n), "run folder"))
	}
	restoreGC := tuneGC()
	s, err := campaign.Merge(ctx, found)
	restoreGC()
	if err != nil {
		return err
	}
	s.Counters.Wall = max(0, view.last.Last.Sub(created))
	out.shrinkCampaign(ctx, campaign.Subject, s)
	return out.finish([]report.Section{{Summary: s}})
}

// serve starts or resumes a sweep, starts the workers of --local with the given arguments, and calls coordinate.
// The context of that ends if one of those workers fails.
func (f *sweepStartFlags) serve(ctx context.Context, spec fleet.Spec, args []string, stderr io.Writer, coordinate func(context.Context, *fleet.Sweep) error) error {
	server, err := f.server.connect(ctx, createServer)
	if err != nil {
		return err
	}
	defer server.close()
	if server.borrowed {
		return fmt.Errorf("another locksim sweep start is running in %s; wait for it, or use another --dir", f.server.dir)
	}
	remote, err := fleet.Start(ctx, server.conn, f.name, spec, fleet.Config{WorkerTimeout: f.workerTimeout, MaxRunBytes: int64(f.runsMB) << 20})
	if errors.Is(err, fleet.ErrIncompatible) {
		return fmt.Errorf("%w; remove it with locksim sweep stop --name %s, or use another --name", err, f.name)
	}
	if err != nil {
		return err
	}
	if f.probes.enabled {
		server.flags += " --probe, and the same arguments of locksim probe"
	}
	fmt.Fprintf(stderr, "sweep %s; add a worker with: locksim sweep worker --name %[1]s%s\n", f.name, server.flags)
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for range f.local {
		workers.Go(func() {
			if err := server.runWorker(working, append([]string{"--name", f.name}, args...), stderr); err != nil {
				cancel(err)
			}
		})
	}
	err = coordinate(working, remote)
	cancel(nil)
	workers.Wait()
	switch {
	case ctx.Err() != nil && f.seed.drawn:
		fmt.Fprintf(stderr, "locksim: run the command with --seed %d to resume this sweep\n", f.seed.first)
	case ctx.Err() != nil:
		fmt.Fprintln(stderr, "locksim: run the same command to resume this sweep")
	case server.embedded != nil:
		remote.WaitForWorkers(ctx)
	}
	return err
}

// localBuild identifies the code that runs a sweep in this process.
func localBuild(ctx context.Context, campaign search.Campaign) (fleet.Build, error) {
	id, err := cli.Identify()
	if err != nil {
		return fleet.Build{}, err
	}
	return fleet.NewBuild(ctx, campaign, id.Source, id.Binary)
}

func defaultSweepName(subject string, spec fleet.Spec) string {
	return safeName(subject + "-" + spec.ShortHash())
}

// sweepWorkerFlags are the flags of locksim sweep worker.
type sweepWorkerFlags struct {
	server  sweepServerFlags
	name    string
	workers int
	child   bool
	probes  sweepProbeFlags
}

func sweepWorkerCommand() *cobra.Command {
	var f sweepWorkerFlags
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Run seeds or probes of a sweep until it is finished",
		Long: `Worker joins a sweep created by locksim sweep start. It must be the same build
of locksim. It may be killed at any time; its work then goes to another worker.

For a sweep of probes, give it --probe and the same arguments of locksim probe.
It runs only the program on its own command line, and refuses a sweep for
another program, backend or ttl, or for other contents of the program's files.`,
		Example:     "  locksim sweep worker --server nats://host --name nightly",
		Annotations: map[string]string{cli.WritesNoResult: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !f.child {
				return f.work(cmd.Context(), cmd)
			}
			cli.StatusOf(cmd.Context()).Stop() // the parent shows the progress
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			go func() { // returns when the parent exits
				_, _ = io.Copy(io.Discard, os.Stdin)
				cancel()
			}()
			err := f.work(ctx, cmd)
			var exit *fleet.AbortError
			if ctx.Err() != nil || errors.As(err, &exit) {
				return nil // the parent is gone or interrupted, or reads the reason from the server
			}
			return err
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.name, "name", "", "name of the sweep; optional if the server has only one")
	f.server.addTo(cmd)
	registerWorkers(fl, &f.workers)
	f.probes.addTo(cmd, nil, []string{"workers"})
	fl.BoolVar(&f.child, "child", false, "exit when standard input is closed")
	_ = fl.MarkHidden("child") // fails only for a flag that does not exist
	return cmd
}

func (f *sweepWorkerFlags) work(ctx context.Context, cmd *cobra.Command) error {
	if f.workers < 1 || f.workers > maxWorkers {
		return fmt.Errorf("--workers is %d and must be between 1 and %d", f.workers, maxWorkers)
	}
	if err := f.probes.prepare(cmd); err != nil {
		return err
	}
	server, err := f.server.connect(ctx, joinServer)
	if err != nil {
		return err
	}
	defer server.close()
	remote, err := fleet.Open(ctx, server.conn, f.name)
	if err != nil {
		return err
	}
	host, _ := os.Hostname() // it only labels messages
	w := &fleet.Worker{Sweep: remote, Name: cmp.Or(host, "worker") + "-" + strconv.Itoa(os.Getpid())}
	w.Log = func(line string) { cli.PrintMessage(cmd.ErrOrStderr(), "locksim", cli.Line(line)) }
	stage := cli.StatusOf(ctx).Begin("working", cli.Progress{What: "joining sweep " + remote.Name})
	defer stage.End()
	// A worker cannot know how much of the sweep will fall to it, so it promises no time.
	var jobs atomic.Int64
	w.OnDone = func() { stage.Update(cli.Progress{What: humanize.Counted(jobs.Add(1), "job") + " done"}) }
	joined := func() {
		stage.Update(cli.Progress{What: "0 jobs done"})
		if !f.child {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s joined sweep %s\n", w.Name, remote.Name)
		}
	}
	switch {
	case f.probes.enabled:
		return f.probes.work(ctx, w, joined)
	case remote.Spec.Probes != "":
		return fmt.Errorf("sweep %s probes %s; a worker must name that subject itself, with --probe and the same arguments", remote.Name, remote.Spec.Probes)
	}
	campaign := remote.Spec.Campaign()
	if campaign.Subject, err = lookup.Subjects(ctx, campaign.Base, lookup.Untrusted); err != nil {
		return fmt.Errorf("sweep %s: %w", remote.Name, err)
	}
	campaign.Workers = f.workers
	defer tuneGC()()
	build, err := localBuild(ctx, campaign)
	if err != nil {
		return err
	}
	w.RunSeeds(campaign)
	joined()
	return w.Work(ctx, build)
}

func sweepStatusCommand() *cobra.Command {
	var at sweepServerFlags
	var name string
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the progress of the sweeps on a server",
		Example: "  locksim sweep status --name nightly",
		Args:    cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			server, err := at.connect(cmd.Context(), openServer)
			if err != nil {
				return err
			}
			defer server.close()
			names := []string{name}
			if name == "" {
				if names, err = fleet.List(cmd.Context(), server.conn); err != nil {
					return err
				}
			}
			if len(names) == 0 {
				fmt.Fprintln(cmd.OutOrStdout(), "there are no sweeps")
			}
			for _, name := range names {
				if err := sweepStatus(cmd, server, name); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "name of the sweep (default all)")
	at.addTo(cmd)
	return cmd
}

func sweepStopCommand() *cobra.Command {
	var at sweepServerFlags
	var name string
	cmd := &cobra.Command{
		Use:     "stop",
		Short:   "Stop a sweep and delete its results",
		Example: "  locksim sweep stop --name nightly",
		Args:    cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if name == "" {
				return errors.New("--name is required, because stop deletes the sweep's results")
			}
			server, err := at.connect(cmd.Context(), openServer)
			if err != nil {
				return err
			}
			defer server.close()
			if err := fleet.Remove(cmd.Context(), server.conn, name); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), "removed", name)
			return nil
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "name of the sweep")
	at.addTo(cmd)
	return cmd
}
