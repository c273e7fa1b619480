package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/testbed/fleet"
)

func sweepCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sweep",
		Short: "Simulate many seeds with any number of workers",
		Long: "sweep divides the seeds of one large run among processes, on as many machines as\n" +
			"you like. They share a NATS server with JetStream. Whatever is killed or\n" +
			"restarted, each seed counts once, and the result is that of locksim run.\n\n" +
			"  locksim sweep start --local 4     on this machine alone; needs no server\n\n" +
			"The server is that of --server or NATS_URL, with the credentials that the nats\n" +
			"command takes from the environment. Without one, start runs an embedded server.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(sweepStartCommand(), sweepWorkerCommand(), sweepStatusCommand(), sweepStopCommand())
	return cmd
}

// sweepStartFlags are the flags of locksim sweep start.
type sweepStartFlags struct {
	runFlags
	at       sweepServerFlags
	name     string
	local    int
	size     int
	patience time.Duration
	runsMB   int
}

const (
	sweepDefaultSeeds    = 10_000
	sweepDefaultRange    = 100
	sweepDefaultPatience = 15 * time.Second
	sweepDefaultRunsMB   = 512
)

func sweepStartCommand() *cobra.Command {
	var f sweepStartFlags
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start a sweep, or go on with it, and wait for its result",
		Long: "start puts the seeds into a queue, waits until the workers have run them, and\n" +
			"reports like locksim run. If it is interrupted or killed, the same command goes\n" +
			"on with the same sweep. A finished one is reported again; locksim sweep stop\n" +
			"removes it.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.start(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.subject, "subject", "reference", "lock under test (locksim list), or a program for the simulator: wasm:FILE")
	fl.StringVar(&f.backend, "backend", harness.BackendSim, "sim, or a server in the simulator: sim:nats, sim:dynamodb or sim:kubernetes")
	f.registerSettings(fl)
	workers := fl.Lookup("workers")
	f.workers, workers.DefValue, workers.Usage = 1, "1", "number of parallel simulations in each worker of --local"
	fl.Uint64Var(&f.seed, "seed", 1, "first seed")
	fl.IntVar(&f.seeds, "seeds", sweepDefaultSeeds, "number of seeds, starting at --seed")
	registerSweepName(fl, &f.name, "name of the sweep (default made of the lock and the settings)")
	f.at.register(fl)
	fl.IntVar(&f.local, "local", 0, "number of workers to start on this machine")
	fl.IntVar(&f.size, "range", sweepDefaultRange, "number of seeds that a worker takes at a time")
	fl.DurationVar(&f.patience, "patience", sweepDefaultPatience, "how long a worker may be silent before another gets its seeds")
	fl.IntVar(&f.runsMB, "runs-mb", sweepDefaultRunsMB, "space for the run folders of failures on the server, in MB")
	f.output.register(fl)
	completeRun(cmd)
	return cmd
}

func registerSweepName(fl *pflag.FlagSet, name *string, usage string) {
	fl.StringVar(name, "name", "", usage)
}

// prepare checks the flags and returns what they ask of the simulator.
func (f *sweepStartFlags) prepare(cmd *cobra.Command) (sweep harness.Sweep, err error) {
	if err := f.check(cmd); err != nil {
		return sweep, err
	}
	if !harness.Simulated(f.backend) || strings.HasPrefix(f.subject, harness.CommandPrefix) {
		return sweep, fmt.Errorf("%s on %s needs a real server, and a sweep runs in the simulator; use locksim run --backend", f.subject, f.backend)
	}
	switch {
	case f.local < 0 || f.local > mostWorkers:
		return sweep, fmt.Errorf("--local is %d and must be between 0 and %d", f.local, mostWorkers)
	case f.size < 1:
		return sweep, fmt.Errorf("--range is %d and must be at least 1", f.size)
	case f.patience < time.Second:
		return sweep, fmt.Errorf("--patience is %s and must be at least 1s", f.patience)
	case f.runsMB < 1:
		return sweep, fmt.Errorf("--runs-mb is %d and must be at least 1", f.runsMB)
	}
	if f.name != "" {
		if err := fleet.CheckName(f.name); err != nil {
			return sweep, fmt.Errorf("--name: %w", err)
		}
	}
	sweep, err = f.sweep(cmd)
	sweep.Seeds = f.seeds // --seed alone is not one seed here
	return sweep, err
}

func (f *sweepStartFlags) start(cmd *cobra.Command) error {
	ctx := cmd.Context()
	sweep, err := f.prepare(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd, append(subjectFiles(f.subject), filepath.Join(f.at.dir, portFile), filepath.Join(f.at.dir, tokenFile))...)
	if err != nil {
		return err
	}
	defer out.close()
	build, err := buildOf(ctx, sweep)
	if err != nil {
		return err
	}
	spec := fleet.NewSpec(sweep, build, f.size)
	server, err := f.at.connect(ctx, createServer)
	if err != nil {
		return err
	}
	defer server.close()
	if server.borrowed {
		return fmt.Errorf("another locksim sweep start runs in %s; wait for it, or give another --dir", f.at.dir)
	}
	if f.name == "" {
		f.name = notInNames.ReplaceAllString(f.subject, "-") + "-" + spec.Short()
	}
	on, err := fleet.Start(ctx, server.conn, f.name, spec, fleet.Settings{Patience: f.patience, RunBytes: int64(f.runsMB) << 20})
	if errors.Is(err, fleet.ErrForeign) {
		return fmt.Errorf("%w; remove it with locksim sweep stop --name %s, or give another --name", err, f.name)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out.stderr, "sweep %s; a worker joins it with: locksim sweep worker --name %s%s\n", on.Name, on.Name, server.flags)
	parts, err := f.collect(ctx, out, sweep, on, server)
	if err != nil {
		return err
	}
	return out.finish(parts)
}

// buildOf identifies the code that runs a sweep in this process.
func buildOf(ctx context.Context, sweep harness.Sweep) (fleet.Build, error) {
	id, err := cli.Identify()
	if err != nil {
		return fleet.Build{}, err
	}
	return fleet.BuildOf(ctx, sweep, id.Source, id.Binary)
}

// notInNames matches what the name of a sweep cannot have.
var notInNames = regexp.MustCompile(`[^A-Za-z0-9_]+`)

// collect waits for the workers and returns the summary. What they found until an error is reported too.
func (f *sweepStartFlags) collect(ctx context.Context, out *output, sweep harness.Sweep, on *fleet.Sweep, server *sweepServer) ([]report.Part, error) {
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	view := newSweepView(out, sweep)
	workers, err := startSweepWorkers(working, f.local, f.workers, server, on.Name, view, cancel)
	if err != nil {
		view.bar.done()
		return nil, err
	}
	c := fleet.Collector{Sweep: on, Tell: view.tell, Found: view.failures}
	found, err := c.Collect(working)
	view.bar.done()
	cancel(nil)
	workers.wait()
	if server.own != nil {
		c.Dismiss(ctx)
	}
	if err != nil && found.Seeds() == 0 {
		return stopped(ctx, f.subject, f.backend, err)
	}
	switch {
	case interrupted(ctx, err):
		fmt.Fprintln(out.stderr, "locksim: the same command goes on with this sweep")
	case err != nil:
		out.errs = append(out.errs, oneLine(err))
	}
	if n := view.last.NotKept; n > 0 {
		fmt.Fprintf(out.stderr, "locksim: there was no space on the server for %s; --runs-mb gives more, and the seeds can be run again\n", humanize.Counted(int64(n), "run folder"))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // as for locksim run
	s, err := sweep.Merge(ctx, found)
	if err != nil {
		return nil, err
	}
	s.Counters.Wall = view.last.Last.Sub(on.Began)
	return []report.Part{{Summary: s}}, nil
}

// sweepWorkerFlags are the flags of locksim sweep worker.
type sweepWorkerFlags struct {
	at      sweepServerFlags
	name    string
	workers int
	child   bool
}

func sweepWorkerCommand() *cobra.Command {
	var f sweepWorkerFlags
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Run seeds of a sweep until it is over",
		Long: "worker joins a sweep that locksim sweep start has begun. It needs the same build\n" +
			"of locksim. It may be killed at any time: its seeds go to another worker.",
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !f.child {
				return f.work(cmd.Context(), cmd)
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			go untilEOF(os.Stdin, cancel) // ends with the parent, or this process
			err := f.work(ctx, cmd)
			var told *fleet.EndedError
			if ctx.Err() != nil || errors.As(err, &told) {
				return nil // its parent has ended or was interrupted too, or reads from the server why the sweep ended
			}
			return err
		},
	}
	fl := cmd.Flags()
	registerSweepName(fl, &f.name, "name of the sweep; may be left out if the server has only one")
	f.at.register(fl)
	registerWorkers(fl, &f.workers)
	fl.BoolVar(&f.child, "child", false, "end when standard input does")
	_ = fl.MarkHidden("child") // fails only for a flag that does not exist
	return cmd
}

func (f *sweepWorkerFlags) work(ctx context.Context, cmd *cobra.Command) error {
	if f.workers < 1 || f.workers > mostWorkers {
		return fmt.Errorf("--workers is %d and must be between 1 and %d", f.workers, mostWorkers)
	}
	server, err := f.at.connect(ctx, joinServer)
	if err != nil {
		return err
	}
	defer server.close()
	on, err := fleet.Open(ctx, server.conn, f.name)
	if err != nil {
		return err
	}
	sweep := on.Spec.Sweep()
	if sweep.Subject, err = findSubject(ctx, sweep.Base.Subject, sweep.Base.Backend, false, untrusted); err != nil {
		return fmt.Errorf("the sweep %s: %w", on.Name, err)
	}
	sweep.Stores, sweep.Workers = stores(), f.workers
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // as for locksim run
	build, err := buildOf(ctx, sweep)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "worker"
	}
	name := host + "-" + strconv.Itoa(os.Getpid())
	if !f.child {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s works on the sweep %s\n", name, on.Name)
	}
	w := fleet.Worker{Sweep: on, Name: name, Run: sweep, Log: func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), "locksim:", cli.Line(line)) }}
	return w.Work(ctx, build)
}

func sweepStatusCommand() *cobra.Command {
	var at sweepServerFlags
	var name string
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show how far the sweeps on a server are",
		Args:  takes(),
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
	registerSweepName(cmd.Flags(), &name, "name of the sweep (default all)")
	at.register(cmd.Flags())
	return cmd
}

func sweepStopCommand() *cobra.Command {
	var at sweepServerFlags
	var name string
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "End a sweep, and remove it with its results",
		Args:  takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if name == "" {
				return errors.New("a sweep is removed with all that it has found; name it with --name")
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
	registerSweepName(cmd.Flags(), &name, "name of the sweep")
	at.register(cmd.Flags())
	return cmd
}
