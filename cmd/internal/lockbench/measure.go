package lockbench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func acquireCommand() *cobra.Command {
	var f targetFlags
	var faults faultFlags
	var c bench.AcquireConfig
	cmd := &cobra.Command{
		Use:   "acquire",
		Short: "Measure how long it takes to get a lock",
		Long: `Acquire measures these cases:

  uncontended  a free lock that another client held last
  reacquire    a free lock that this client held last
  first-use    a lock that nobody has held
  hand-off     from a release to the next grant, in a standing queue
  burst        all clients ask for one free lock at once, and hold it for 1ms` + faultHelp,
		Example: `  lockbench acquire
  lockbench acquire --cases uncontended --latency 0,10ms,50ms
  lockbench acquire --backend redis --subject 'exec:python3 adapter.py'`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.Positive(cmd, "ttl", "renew", "samples", "duration"); err != nil {
				return err
			}
			if kind, _ := backend.Find(lookup.Live(), f.backend); kind.NeedsSDK {
				if err := lookup.PreferFull(cmd.Context()); err != nil { // only that can measure a raw write
					return err
				}
			}
			c.Faults = faults.all()
			return measure(cmd, &f, &c, &c.Target, bench.Acquire)
		},
	}
	fl := cmd.Flags()
	f.register(fl)
	f.registerSubject(fl)
	f.registerLease(fl)
	faults.register(fl, bench.Conditions()...)
	listVar(fl, &c.Cases, word[bench.Case], "cases", "cases to measure (default all but first-use)")
	listVar(fl, &c.Clients, strconv.Atoi, "clients", fmt.Sprintf("numbers of clients for hand-off and burst (default %d)", bench.DefaultClients))
	listVar(fl, &c.Rates, func(s string) (float64, error) { return strconv.ParseFloat(s, 64) }, "rate",
		"acquires per second in the other cases (default: a rate that does not load the server)")
	fl.IntVar(&c.Samples, "samples", bench.DefaultSamples, "acquires to time per row")
	fl.DurationVar(&c.Duration, "duration", bench.DefaultAcquireDuration, "time limit per row, even if samples are missing")
	return cmd
}

func failoverCommand() *cobra.Command {
	var f targetFlags
	var faults faultFlags
	var c bench.FailoverConfig
	cmd := &cobra.Command{
		Use:   "failover [-- COMMAND...]",
		Short: "Measure how long a failed holder blocks a lock",
		Long: `Failover makes holders fail at random moments, and measures the time until a
waiting client has the lock. The failures are:

  crash               the holder is killed, which closes its connections
  partition           it is cut off, but keeps running
  partition-requests  only its requests are lost
  partition-replies   only the replies to it are lost
  pause               its process is stopped
  store-restart       the server is down for 1.5 ttl
  none                counts how often a healthy holder loses its lock` + faultHelp + `

After --, an unmodified program runs as replicas, as in locksim probe, and the
time lasts until another replica works. Its failures are crash, partition, pause
and terminate, which sends SIGTERM.`,
		Example: `  lockbench failover
  lockbench failover --failures crash --latency 0,50ms,150ms
  lockbench failover --failures none --packet-loss 5% --duration 10m
  lockbench failover --backend redis --subject 'exec:python3 adapter.py'
  lockbench failover --backend etcd --work '^tick' -- etcdctl lock {lock} ./job`,
		Args: f.application.Args,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.application.Given() && !cmd.Flags().Changed("samples") {
				c.Samples = 0
			}
			if err := cli.Positive(cmd, "ttl", "renew", "samples", "duration", "parallel"); err != nil {
				return err
			}
			c.Faults = faults.all()
			f.processes = f.processes || slices.Contains(c.Failures, fault.Pause) && f.canRunProcesses()
			return measure(cmd, &f, &c, &c.Target, bench.Failover)
		},
	}
	fl := cmd.Flags()
	f.register(fl)
	f.registerSubject(fl)
	f.registerLease(fl)
	faults.register(fl, bench.Conditions()...)
	f.application.Register(fl)
	listVar(fl, &c.Failures, parseFailure, "failures", "failures to measure (default crash,partition)")
	fl.IntVar(&c.Samples, "samples", bench.DefaultFailures,
		fmt.Sprintf("failures to time per row; %d for an application", bench.DefaultApplicationSamples))
	fl.DurationVar(&c.Duration, "duration", 0,
		fmt.Sprintf("time limit per row, even if samples are missing; the failure none lasts this long, or else %d ttl", bench.DefaultWatchTTLs))
	fl.IntVar(&c.Parallel, "parallel", 0, fmt.Sprintf("number of holders that are measured side by side (default %d)", bench.DefaultParallel))
	return cmd
}

func tuneCommand() *cobra.Command {
	var f targetFlags
	var faults faultFlags
	var c bench.TuneConfig
	cmd := &cobra.Command{
		Use:   "tune [-- COMMAND...]",
		Short: "Find the lease setting that meets your needs",
		Long: `Tune finds the ttl that meets your needs with a margin of 10%, and advises it
only after a final trial. For each setting it measures the slowest failover, the
clock skew that breaks mutual exclusion, requests per hour, and the longest
outage that a holder survives. Outages begin just as a renewal is sent:

  hold        traffic is held back, and then delivered
  partition   traffic is dropped
  disconnect  connections are reset, and new ones refused
  pause       the holder's process is stopped

For the reference lock, the advice also holds for an election and lockrun.
With --renew it is for the lock alone, which can then survive longer.

Tune measures a ttl of 2s, predicts which one meets the needs, and measures that
too. A setting takes about nine times its ttl, and the final trial three.
With --survive, the final trial repeats each outage 30 times and takes 45 ttl.

After --, an unmodified program with a leader runs as replicas, as in locksim
probe. In its command or --env, write {ttl} for the ttl in seconds, or {ttl-ms}
for milliseconds. Without either, give its present ttl with --ttl, and only that
is checked. Clock skew is not tried.`,
		Example: `  lockbench tune --max-failover 15s --survive 5s
  lockbench tune --backend etcd --subject lib:etcd-mutex --ttl 15s
  lockbench tune --backend sim --survive 1m --latency 30ms
  lockbench tune --work '^tick' --max-failover 15s -- ./service {url} {ttl}s`,
		Args: f.application.Args,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			c.Network, err = faults.one(cmd)
			if err := cmp.Or(err, cli.Positive(cmd, "max-failover", "survive")); err != nil {
				return err
			}
			if !cmd.Flags().Changed("processes") {
				f.processes = f.canRunProcesses() // only a process can be paused
			}
			if f.application.Given() {
				f.application.TTL = scenario.Duration(bench.DefaultTTL) // each setting replaces it
			} else {
				setUses(&c, f.subject)
			}
			return measure(cmd, &f, &c, &c.Target, func(ctx context.Context, c bench.TuneConfig) (*result.Result, error) {
				if !scenario.Simulated(c.Backend) {
					fmt.Fprintln(cmd.ErrOrStderr(), humanize.Wrap(c.Forecast(), cli.Width))
				}
				return bench.Tune(ctx, c)
			})
		},
	}
	fl := cmd.Flags()
	f.register(fl)
	f.registerSubject(fl)
	faults.register(fl, fault.Latency, fault.Jitter, fault.PacketLoss)
	f.application.Register(fl)
	fl.DurationVar(&c.Needs.MaxFailover, "max-failover", 0,
		fmt.Sprintf("longest acceptable failover (default %s, without --survive and --ttl)", bench.DefaultMaxFailover))
	fl.DurationVar(&c.Needs.Survive, "survive", 0, "longest outage that must not cost a holder its lock")
	listVar(fl, &c.TTLs, time.ParseDuration, "ttl", "measure these lease durations, and choose among them")
	listVar(fl, &c.Renewals, bench.ParseRenewal, "renew",
		"renewal intervals, as times or fractions of the ttl (default 1/3; for other libraries then 1/10)")
	return cmd
}
