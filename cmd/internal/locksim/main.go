// Package locksim implements the command locksim. Begin with [Main] and rootCommand, which lists
// the subcommands. Each subcommand is in the file of its name, such as probe.go or run.go.
package locksim

import (
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/report"
)

// Exit codes.
const (
	exitOK        = report.ExitOK
	exitViolation = report.ExitViolation
	exitUnknown   = report.ExitUnknown
	exitCannotRun = report.ExitCannotRun
)

// Help lists commands in the order in which they are added.
func init() { cobra.EnableCommandSorting = false }

// Main runs the command with the given arguments, and returns its exit code.
func Main(args []string) int {
	// A dependency links in the heap profiler, which then samples allocations that nobody looks at.
	runtime.MemProfileRate = 0
	return cli.Main(rootCommand(), args)
}

// HasCommand reports whether locksim has a command with the given name, which may be hidden.
func HasCommand(name string) bool {
	return slices.ContainsFunc(rootCommand().Commands(), func(c *cobra.Command) bool { return c.Name() == name })
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "locksim",
		Short: "Test a distributed lock under faults",
		Long: `Locksim tests a distributed lock under clock skew, partitions, latency, pauses,
crashes and lost responses, in a deterministic simulator and on real servers.

Exit codes:
  0  no violation, or only those that the baseline accepts
  1  violation
  2  unknown: a checker gave up, the run was cut short, too little happened,
     a stall may explain a failure, or the lock contradicts its declaration
  3  could not run, or could not write a result
A crash ends it with SIGABRT, which a shell reports as 134 (Windows: 2).

For shell completion, see locksim completion --help.`,
		Example: `  locksim init python mylock                 # write an adapter for your lock
  locksim probe --backend redis --subject 'exec:python3 mylock/adapter.py'
  locksim run                                # test our lock under random faults
  locksim replay nats-get-put                # see a known race, step by step`,
	}
	cli.AddGroup(root, "Test a lock:", probeCommand(), runCommand(), replayCommand(), checkCommand())
	cli.AddGroup(root, "Set up:", initCommand(), listCommand(), doctorCommand())
	cli.AddGroup(root, "Test at scale:", sweepCommand())
	root.AddCommand(clientcmd.New(lookup.Live()), fastForwardWorkerCommand())
	root.CompletionOptions.HiddenDefaultCmd = true
	return root
}
