// Package lockbench implements the command lockbench. It turns flags into a configuration for
// package bench, which does the measuring. Begin with [Main], and with measure.go and failover.go, which have
// the commands that measure.
package lockbench

import (
	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
)

// errFailed means that a result was printed that fails the command: two holders at once, a regression,
// or needs that no setting meets.
const errFailed = cli.ExitError(1)

// errUnknown means that a result was printed of which some part is missing or cannot be trusted.
const errUnknown = cli.ExitError(2)

// Main runs the command with the given arguments, and returns its exit code.
func Main(args []string) int {
	return cli.Main(rootCommand(), args)
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "lockbench",
		Short: "Benchmark distributed locks",
		Long: `Lockbench measures the acquire latency and failover time of any lock that
locksim can test, with or without faults, and advises on lease settings.

Exit codes:
  0  success
  1  two holders at once, a regression, or no setting meets the needs
  2  unknown: interrupted, too few samples, too noisy, or an overloaded host
  3  could not run, or could not write a result
A crash ends it with SIGABRT, which a shell reports as 134 (Windows: 2).`,
		Example: `  lockbench acquire --latency 0,10ms,50ms
  lockbench failover --backend redis --subject 'exec:python3 adapter.py'
  lockbench failover --ttl 2s,5s,15s --latency 0,100ms
  lockbench tune --max-failover 15s --survive 5s`,
	}
	cli.AddGroup(root, "Measure a lock:", acquireCommand(), failoverCommand(), peersCommand())
	cli.AddGroup(root, "Choose lease settings:", tuneCommand())
	cli.AddGroup(root, "Work with results:", showCommand())
	root.AddCommand(clientcmd.New(lookup.Live()), failoverWorkerCommand())
	return root
}
