package lockbench

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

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
  reacquire    a lock that this client has just released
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

On a cluster such as nats-cluster, the advice also says whether the ttl survives
the death of the store's leader.

For the reference lock, the advice also holds for an election and lockrun.
With --renew it is for the lock alone, which can then survive longer.

Tune first measures a short ttl: 2s, or more on a slow network or with a long
--renew. It predicts which one meets the needs, and measures that too. Among the
settings within --max-failover, it prefers the one that survives the longest
outage. A setting takes about nine times its ttl, and the final trial three.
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
	faults.registerSingle(fl, fault.Latency, fault.Jitter, fault.PacketLoss)
	f.registerApplication(fl, "task", "done", "delivery", "exclusive", "longest-task", "max-clock-skew")
	fl.DurationVar(&c.Needs.MaxFailover, "max-failover", 0,
		fmt.Sprintf("longest acceptable failover (default %s, without --survive and --ttl)", bench.DefaultMaxFailover))
	fl.DurationVar(&c.Needs.Survive, "survive", 0, "longest outage that must not cost a holder its lock")
	listVar(fl, &c.TTLs, parseTTL, "ttl", "measure these lease durations, and choose among them")
	listVar(fl, &c.Renewals, bench.ParseRenewal, "renew",
		"renewal intervals, as times or fractions of the ttl (default 1/3; for a library, then 1/10 if the needs are not met)")
	return cmd
}
