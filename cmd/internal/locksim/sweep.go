package locksim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/testbed/fleet"
)

func sweepCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sweep",
		Short: "Distribute many seeds over processes and hosts",
		Long: `Sweep spreads the seeds of one large run over worker processes, on any number
of hosts, through a NATS server with JetStream. Each seed counts exactly once,
even if processes are killed or restarted, and the result equals that of
locksim run.

The server is given by --server or NATS_URL, and credentials are read from the
environment as by the nats command. Without a server, start embeds one.`,
		Example: `  locksim sweep start --local 4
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
locksim run. If it is interrupted or killed, the same command resumes the sweep.
A finished sweep is reported again until locksim sweep stop removes it.

With --seed random, each start draws a new sweep, and prints the command that
resumes it.`,
		Example: "  locksim sweep start --local 4 --seeds 100000",
		Args:    cli.Args(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.start(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.subject, "subject", "reference", "lock under test: a name from locksim list")
	f.registerSettings(fl)
	workers := fl.Lookup("workers")
	f.workers, workers.DefValue, workers.Usage = 1, "1", "number of parallel simulations in each worker of --local"
	f.seed.register(fl, "first seed")
	fl.IntVar(&f.seeds, "seeds", sweepDefaultSeeds, "number of seeds, starting at --seed")
	fl.StringVar(&f.name, "name", "", "name of the sweep (default derived from the lock and the settings)")
	f.server.register(fl)
	fl.IntVar(&f.local, "local", 0, "number of workers to start on this host")
	fl.IntVar(&f.rangeSize, "range", sweepDefaultRange, "number of seeds that a worker takes at a time")
	fl.DurationVar(&f.workerTimeout, "worker-timeout", sweepDefaultWorkerTimeout, "how long a worker may be silent before its seeds are reassigned")
	fl.IntVar(&f.runsMB, "runs-mb", sweepDefaultRunsMB, "server space for the run folders of failed seeds, in MB")
	f.output.register(fl)
	registerCompletions(cmd)
	return cmd
}

// prepare validates the flags and returns the sweep that they describe.
func (f *sweepStartFlags) prepare(cmd *cobra.Command) (sweep search.Sweep, err error) {
	if err := f.validate(cmd); err != nil {
		return sweep, err
	}
	if strings.HasPrefix(f.subject, scenario.CommandPrefix) {
		return sweep, fmt.Errorf("%s needs a real server, but a sweep runs in the simulator; use locksim run --backend", f.subject)
	}
	switch {
	case f.local < 0 || f.local > maxWorkers:
		return sweep, fmt.Errorf("--local is %d and must be between 0 and %d", f.local, maxWorkers)
	case f.workerTimeout < time.Second:
		return sweep, fmt.Errorf("--worker-timeout is %s and must be at least 1s", f.workerTimeout)
	}
	if f.name != "" {
		if err := fleet.ValidateName(f.name); err != nil {
			return sweep, fmt.Errorf("--name: %w", err)
		}
	}
	sweep, err = f.sweep(cmd)
	sweep.Seeds = f.seeds // unlike in run, --seed alone does not mean one seed
	return sweep, err
}

func (f *sweepStartFlags) start(cmd *cobra.Command) error {
	ctx := cmd.Context()
	sweep, err := f.prepare(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd, filepath.Join(f.server.dir, portFile), filepath.Join(f.server.dir, tokenFile))
	if err != nil {
		return err
	}
	defer out.close()
	f.seed.announce(cmd, out)
	build, err := localBuild(ctx, sweep)
	if err != nil {
		return err
	}
	spec := fleet.NewSpec(sweep, build, f.rangeSize)
	server, err := f.server.connect(ctx, createServer)
	if err != nil {
		return err
	}
	defer server.close()
	if server.borrowed {
		return fmt.Errorf("another locksim sweep start is running in %s; wait for it, or use another --dir", f.server.dir)
	}
	if f.name == "" {
		f.name = invalidNameChars.ReplaceAllString(f.subject, "-") + "-" + spec.ShortHash()
	}
	remote, err := fleet.Start(ctx, server.conn, f.name, spec, fleet.Config{WorkerTimeout: f.workerTimeout, MaxRunBytes: int64(f.runsMB) << 20})
	if errors.Is(err, fleet.ErrIncompatible) {
		return fmt.Errorf("%w; remove it with locksim sweep stop --name %s, or use another --name", err, f.name)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out.stderr, "sweep %s; add a worker with: locksim sweep worker --name %s%s\n", remote.Name, remote.Name, server.flags)
	return f.collect(ctx, out, sweep, remote, server)
}

// localBuild identifies the code that runs a sweep in this process.
func localBuild(ctx context.Context, sweep search.Sweep) (fleet.Build, error) {
	id, err := cli.Identify()
	if err != nil {
		return fleet.Build{}, err
	}
	return fleet.NewBuild(ctx, sweep, id.Source, id.Binary)
}

// invalidNameChars matches the characters to replace in a default sweep name.
var invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9_]+`)

// collect waits for the workers and reports the summary. After an error, it reports the partial results.
func (f *sweepStartFlags) collect(ctx context.Context, out *output, sweep search.Sweep, remote *fleet.Sweep, server *sweepServer) error {
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	view := newSweepView(out, sweep)
	workers, err := startSweepWorkers(working, f.local, f.workers, server, remote.Name, view, cancel)
	if err != nil {
		view.bar.done()
		return err
	}
	c := fleet.Collector{Sweep: remote, OnProgress: view.update, OnResult: view.printFailures}
	found, err := c.Collect(working)
	view.bar.done()
	cancel(nil)
	workers.running.Wait()
	if server.embedded != nil {
		c.WaitForWorkers(ctx)
	}
	if err != nil && len(found.Hashes) == 0 {
		return out.finishEarly(ctx, f.subject, scenario.BackendSim, err)
	}
	switch {
	case cli.Interrupted(ctx, err) && f.seed.drawn:
		fmt.Fprintf(out.stderr, "locksim: run the command with --seed %d to resume this sweep\n", f.seed.first)
	case cli.Interrupted(ctx, err):
		fmt.Fprintln(out.stderr, "locksim: run the same command to resume this sweep")
	case err != nil:
		out.addError(err)
	}
	if n := view.last.Dropped; n > 0 {
		fmt.Fprintf(out.stderr, "locksim: there was no space on the server for %s; raise --runs-mb, or rerun the seeds\n",
			humanize.Counted(int64(n), "run folder"))
	}
	restoreGC := tuneGC()
	s, err := sweep.Merge(ctx, found)
	restoreGC()
	if err != nil {
		return err
	}
	s.Counters.Wall = view.last.Last.Sub(remote.Created)
	return out.finish([]report.Section{{Summary: s}})
}

// sweepWorkerFlags are the flags of locksim sweep worker.
type sweepWorkerFlags struct {
	server  sweepServerFlags
	name    string
	workers int
	child   bool
}

func sweepWorkerCommand() *cobra.Command {
	var f sweepWorkerFlags
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Run seeds of a sweep until it is finished",
		Long: `Worker joins a sweep created by locksim sweep start. It must be the same build
of locksim. It may be killed at any time; its seeds then go to another worker.`,
		Example: "  locksim sweep worker --server nats://host --name nightly",
		Args:    cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !f.child {
				return f.work(cmd.Context(), cmd)
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			go cancelOnEOF(os.Stdin, cancel) // returns when the parent exits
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
	f.server.register(fl)
	registerWorkers(fl, &f.workers)
	fl.BoolVar(&f.child, "child", false, "exit when standard input is closed")
	_ = fl.MarkHidden("child") // fails only for a flag that does not exist
	return cmd
}

func (f *sweepWorkerFlags) work(ctx context.Context, cmd *cobra.Command) error {
	if f.workers < 1 || f.workers > maxWorkers {
		return fmt.Errorf("--workers is %d and must be between 1 and %d", f.workers, maxWorkers)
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
	sweep := remote.Spec.Sweep()
	if sweep.Subject, err = lookup.Subject(ctx, sweep.Base.Subject, sweep.Base.Backend, false, lookup.Untrusted); err != nil {
		return fmt.Errorf("sweep %s: %w", remote.Name, err)
	}
	sweep.Workers = f.workers
	defer tuneGC()()
	build, err := localBuild(ctx, sweep)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "worker"
	}
	name := host + "-" + strconv.Itoa(os.Getpid())
	if !f.child {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s joined sweep %s\n", name, remote.Name)
	}
	w := fleet.Worker{Sweep: remote, Name: name, Run: sweep, Log: func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), "locksim:", cli.Line(line)) }}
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
	at.register(cmd.Flags())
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
	at.register(cmd.Flags())
	return cmd
}
