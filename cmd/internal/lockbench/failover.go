package lockbench

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

const failoverHelp = `Failover makes holders fail at random moments, and measures the time until a
waiting client has the lock. The failures are:

  crash               the holder is killed, which closes its connections
  partition           it is cut off, but keeps running
  partition-requests  only its requests are lost
  partition-replies   only the replies to it are lost
  pause               its process is stopped
  store-restart       the server is down for 1.5 ttl
  store-failover      a cluster's leader dies; counts how often that costs a
                      healthy holder its lock
  none                counts a healthy holder's lost locks, and its requests` + faultHelp + `
With several ttls, each row has the failover, the lost locks and the requests.

After --, an unmodified program runs as replicas, as in locksim probe, and the
time lasts until another replica works. Its failures are crash, partition, pause
and terminate, which sends SIGTERM.`

func failoverCommand() *cobra.Command {
	var f failoverFlags
	var fastForward bool
	cmd := &cobra.Command{
		Use:   "failover [-- COMMAND...]",
		Short: "Measure how long a failed holder blocks a lock",
		Long:  failoverHelp,
		Example: `  lockbench failover
  lockbench failover --ttl 2s,5s,15s --latency 0,100ms
  lockbench failover --failures none --packet-loss 5% --duration 10m
  lockbench failover --backend redis --subject 'exec:python3 adapter.py'
  lockbench failover --backend etcd --work '^tick' -- etcdctl lock {lock} ./job`,
		Args: f.application.Args,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.prepare(cmd); err != nil {
				return err
			}
			if !fastForward {
				return measure(cmd, &f.targetFlags, &f.c, &f.c.Target, bench.Failover)
			}
			if err := lookup.CanFastForward(f.backend); err != nil {
				return fmt.Errorf("--fast-forward: %w", err)
			}
			arguments := cli.Arguments(cmd.Flags(), f.application.Command, "fast-forward", "out", "json")
			return measure(cmd, &f.targetFlags, &f.c, &f.c.Target, func(ctx context.Context, c bench.FailoverConfig) (*result.Result, error) {
				return skipThrough(ctx, c, arguments)
			})
		},
	}
	f.register(cmd.Flags())
	cmd.Flags().BoolVar(&fastForward, "fast-forward", false, "skip the time in which all programs sleep, to measure long leases (Linux on amd64)")
	return cmd
}

// failoverFlags are the flags that say what lockbench failover measures.
type failoverFlags struct {
	targetFlags
	faults faultFlags
	c      bench.FailoverConfig
}

func (f *failoverFlags) register(fl *pflag.FlagSet) {
	f.targetFlags.register(fl)
	f.registerSubject(fl)
	listVar(fl, &f.c.TTLs, parseTTL, "ttl", fmt.Sprintf("lease durations to request (default %s)", bench.DefaultTTL))
	f.registerRenewal(fl)
	f.faults.register(fl, bench.Conditions()...)
	f.registerApplication(fl)
	// The flag may be a part of a program's description for locksim probe, but no clock of a program is wrong here.
	fl.Lookup("max-clock-skew").Hidden = true
	listVar(fl, &f.c.Failures, parseFailure, "failures", "failures to measure (default crash,partition, and on a cluster store-failover)")
	fl.IntVar(&f.c.Samples, "samples", 0, fmt.Sprintf("failures to time per row (default %d; %d for an application, %d for store-failover)",
		bench.DefaultFailures, bench.DefaultApplicationSamples, bench.DefaultStoreFailovers))
	fl.DurationVar(&f.c.Duration, "duration", 0, fmt.Sprintf("time limit per row, even if samples are missing; the failure none lasts this long, "+
		"or else %d ttl, or %d times the longest of several", bench.DefaultWatchTTLs, bench.GridWatchTTLs))
	fl.IntVar(&f.c.Parallel, "parallel", 0, fmt.Sprintf("number of holders that are measured side by side in a row (default %d)", bench.DefaultParallel))
}

// prepare checks the flags, and completes f.c apart from its Target.
func (f *failoverFlags) prepare(cmd *cobra.Command) error {
	if len(f.c.TTLs) > 0 {
		f.ttl = f.c.TTLs[0]
		f.application.TTL = scenario.Duration(f.ttl)
	}
	f.c.Faults = f.faults.all()
	f.processes = f.processes || slices.Contains(f.c.Failures, fault.Pause) && f.canRunProcesses()
	if err := cli.Positive(cmd, "renew", "samples", "duration", "parallel"); err != nil {
		return err
	}
	return lookup.CheckBackend(f.backend)
}
