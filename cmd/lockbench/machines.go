package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/remote"
	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// machinesFlags are the flags of lockbench machines.
type machinesFlags struct {
	lock     lockFlags
	name     string
	agents   int
	clients  int
	trials   int
	duration time.Duration
	think    time.Duration
	hold     time.Duration
	output   outputFlags
}

func machinesCommand() *cobra.Command {
	var f machinesFlags
	cmd := &cobra.Command{
		Use:   "machines",
		Short: "Measure hand-offs and failovers between machines",
		Long: `Machines waits for lockbench agent to start on other machines. It then measures
how long a lock takes to pass from a client on one machine to a client on
another, after a release and after a crash.

The agents' clocks are sampled continuously. Their error is included in every
confidence interval, and a value is withheld if the error exceeds half of it.

The machines coordinate through the NATS server at NATS_URL, with the same
credential variables as the nats command. By default it is also the store.`,
		Example: `  export NATS_URL=nats://nats.example.com
  lockbench machines --agents 3`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	f.lock.register(fl, time.Second)
	registerMeasurement(fl, &f.name)
	fl.IntVar(&f.agents, "agents", 2, "number of agents to wait for")
	fl.IntVar(&f.clients, "clients", 0, "number of clients that pass a lock around, over all agents (default 2 on each)")
	fl.DurationVar(&f.duration, "duration", 5*time.Second, "duration of the hand-offs")
	fl.DurationVar(&f.think, "think", 10*time.Millisecond, "mean time between a release and the next acquire")
	fl.DurationVar(&f.hold, "hold", 10*time.Millisecond, "mean time for which a lock is held")
	fl.IntVar(&f.trials, "trials", 60, "number of holders that crash")
	f.output.register(fl)
	return cmd
}

func (f *machinesFlags) run(cmd *cobra.Command) error {
	c, err := f.config(cmd)
	if err != nil {
		return err
	}
	out, err := f.output.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	conn, build, err := joinNATS(cmd.Context())
	if err != nil {
		return err
	}
	defer conn.Close()
	c.Conn, c.Build, c.Namespace = conn, build, bench.NewNamespace()
	c.Log = func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), cli.Line(line)) }
	var closeAll func() error
	if c.Candidate, closeAll, err = bench.OpenCandidateIn(cmd.Context(), c.Namespace, f.lock.backend, f.lock.name, f.lock.settings()); err != nil {
		return err
	}
	bar := out.progress("measuring on " + c.Candidate.Backend)
	c.Progress = bar.set
	r, err := remote.Measure(cmd.Context(), c)
	bar.done()
	return out.finish(r, err, closeAll())
}

// config validates the flags without connecting to a server.
func (f *machinesFlags) config(cmd *cobra.Command) (remote.Config, error) {
	if f.clients == 0 && !cmd.Flags().Changed("clients") {
		f.clients = 2 * f.agents
	}
	c := remote.Config{Name: f.name, Agents: f.agents, Clients: f.clients, Duration: f.duration, Think: f.think, Hold: f.hold, Trials: f.trials}
	if err := f.lock.check(cmd); err != nil {
		return c, err
	}
	if err := c.Validate(); err != nil {
		return c, err
	}
	return c, remote.CheckCandidate(f.lock.backend, f.lock.name, f.lock.settings())
}
