package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench"
)

// failoverFlags are the flags of lockbench failover.
type failoverFlags struct {
	lock     lockFlags
	failures string
	trials   int
	parallel int
	waiters  int
	downtime time.Duration
	resource time.Duration
	healthy  time.Duration
	holders  int
	latency  time.Duration
	jitter   time.Duration
	loss     string
	output   outputFlags
}

func failoverCommand() *cobra.Command {
	var f failoverFlags
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Measure failover time and false failovers",
		Long: `Failover makes lock holders fail at random moments and measures

  detect   from the failure until a waiter sends the write that wins the lock
  acquire  from then until it holds the lock
  resume   from then until its first protected write is done
  outage   from the old holder's last protected write to the new one's first

as durations and as fractions of the ttl. It then measures how often a healthy
holder loses its lock on a network with --latency, --jitter and --loss.`,
		Example: `  lockbench failover
  lockbench failover --failures crash,partition --trials 400 --ttl 3s
  lockbench failover --failures crash --healthy 10m --jitter 200ms --loss 2%`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	f.lock.register(fl, time.Second)
	fl.StringVar(&f.failures, "failures", "all", "all, or a comma-separated list of crash, partition, partition-requests, partition-replies, restart, pause, kill")
	fl.IntVar(&f.trials, "trials", 60, "number of failures of each kind")
	fl.IntVar(&f.parallel, "parallel", 20, "number of concurrent trials")
	fl.IntVar(&f.waiters, "waiters", 1, "number of clients waiting for each lock")
	fl.DurationVar(&f.downtime, "downtime", 0, "downtime of a restarted server (default 1.5 ttl)")
	fl.DurationVar(&f.resource, "resource-latency", 0, "latency of each access to the protected resource")
	fl.DurationVar(&f.healthy, "healthy", 20*time.Second, "how long to watch healthy holders; 0s skips it")
	fl.IntVar(&f.holders, "holders", 30, "number of healthy holders")
	fl.DurationVar(&f.latency, "latency", 5*time.Millisecond, "one-way latency between a healthy holder and the server")
	fl.DurationVar(&f.jitter, "jitter", 20*time.Millisecond, "maximum additional random latency")
	fl.StringVar(&f.loss, "loss", "1%", "percentage of a healthy holder's requests, and of responses, to drop")
	f.output.register(fl)
	return cmd
}

func (f *failoverFlags) run(cmd *cobra.Command) error {
	loss, err := f.check(cmd)
	if err != nil {
		return err
	}
	failures, err := bench.ParseFailures(f.failures)
	if err != nil {
		return fmt.Errorf("--failures: %w", err)
	}
	out, err := f.output.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	c := bench.FailoverConfig{
		Failures: failures, Trials: f.trials, Parallel: f.parallel, Waiters: f.waiters, Downtime: f.downtime, ResourceLatency: f.resource,
		Healthy: f.healthy, HealthyHolders: f.holders,
		Network: bench.Network{Latency: f.latency, Jitter: f.jitter, LossPerMille: loss},
	}
	closeAll, err := f.lock.open(cmd.Context(), &c.Candidate)
	if err != nil {
		return err
	}
	if c.Candidate.Address(0) == "" && !cmd.Flags().Changed("latency") && !cmd.Flags().Changed("jitter") {
		c.Network.Latency, c.Network.Jitter = 0, 0 // the defaults need a network
	}
	bar := out.progress("measuring on " + c.Candidate.Backend)
	c.Progress = bar.set
	r, err := bench.MeasureFailover(cmd.Context(), c)
	bar.done()
	return out.finish(r, err, closeAll())
}

// check validates the flags without starting a server.
func (f *failoverFlags) check(cmd *cobra.Command) (lossPerMille int64, err error) {
	if err := f.lock.check(cmd); err != nil {
		return 0, err
	}
	for _, n := range []struct {
		flag  string
		value int
	}{{"trials", f.trials}, {"parallel", f.parallel}, {"waiters", f.waiters}, {"holders", f.holders}} {
		if n.value < 1 {
			return 0, fmt.Errorf("--%s is %d and must be at least 1", n.flag, n.value)
		}
	}
	if cmd.Flags().Changed("downtime") && f.downtime <= 0 {
		return 0, fmt.Errorf("--downtime is %s and must be more than 0", f.downtime)
	}
	for _, d := range []struct {
		flag  string
		value time.Duration
	}{{"resource-latency", f.resource}, {"healthy", f.healthy}, {"latency", f.latency}, {"jitter", f.jitter}} {
		if d.value < 0 {
			return 0, fmt.Errorf("--%s is %s and must not be negative", d.flag, d.value)
		}
	}
	return perMille(f.loss)
}

// perMille parses a percentage such as "0.5%".
func perMille(text string) (int64, error) {
	percent, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64)
	if percent != 0 && !strings.HasSuffix(text, "%") || err != nil || !(percent >= 0 && percent <= 100) {
		return 0, fmt.Errorf("--loss %q is not a percentage between 0%% and 100%%", text)
	}
	if m := 10 * percent; m != math.Trunc(m) {
		return 0, fmt.Errorf("--loss %s is finer than a tenth of a percent", text)
	}
	return int64(10 * percent), nil
}
