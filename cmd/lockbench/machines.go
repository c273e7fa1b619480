package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	userstores "github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/remote"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/subjects/registry"
)

// machinesFlags are the flags of lockbench machines, as given.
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
		Long: "machines waits until lockbench agent runs on other machines. Then it measures\n" +
			"how long a lock takes from a client on one to a client on another: after a\n" +
			"release, and after its holder has crashed.\n\n" +
			"The clocks of the agents are compared all the time. How far they may be off is\n" +
			"part of each interval; a figure of which it is more than half is withheld.\n\n" +
			"All find each other on the NATS server of NATS_URL, with the credentials that\n" +
			"the command nats takes from the environment. By default it is also the store.",
		Args: takesNothing,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	f.lock.register(fl, time.Second)
	registerMeasurement(fl, &f.name)
	fl.IntVar(&f.agents, "agents", 2, "number of agents to wait for")
	fl.IntVar(&f.clients, "clients", 0, "number of clients that pass a lock around, on all agents together (default 2 on each)")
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
	result, err := remote.Measure(cmd.Context(), c)
	bar.done()
	return out.finish(result, err, closeAll())
}

// config refuses what can be told to be wrong without a server.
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
	subject, err := registry.Find(f.lock.name)
	if err != nil {
		return c, err
	}
	if !subject.PromisesFor(f.lock.settings()).Tokens || subject.BucketTTL {
		return c, fmt.Errorf("--lock %s has no fencing tokens, which tell the order of grants on several machines", f.lock.name)
	}
	store, err := userstores.Find(f.lock.backend)
	if err != nil || store.Variable == "" {
		return c, fmt.Errorf("--backend %s is not reached from other machines", f.lock.backend)
	}
	if os.Getenv(store.Variable) == "" {
		return c, fmt.Errorf("no server of %s is named; set %s, here and for each agent, to one that all machines reach", f.lock.backend, store.Variable)
	}
	return c, nil
}
