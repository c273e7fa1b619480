// Package lockbench implements the command lockbench.
package lockbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Exit codes.
const (
	exitOK         = 0
	exitFailed     = 1
	exitIncomplete = 2
	exitCannotRun  = 3
)

// errIncomplete means that a partial result was printed.
var errIncomplete = errors.New("incomplete")

// errFailed means that a result was printed that fails the command: two holders at once, needs that no
// setting meets, or a regression.
var errFailed = errors.New("failed")

// Main runs the command with the given arguments, and returns its exit code.
func Main(args []string) int {
	return run(args, os.Stdout, os.Stderr)
}

// run runs the command and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := cli.Context(context.Background())
	defer stop()
	out := cli.NewOutput(stdout)
	root := rootCommand()
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(stderr)
	cli.Prepare(root) // after SetOut: the completion command keeps the writer it finds
	err := root.ExecuteContext(ctx)
	if h, ok := errors.AsType[*cli.HandOverError](err); ok {
		err = h.Exec(append([]string{root.Name()}, args...)...)
	}
	code := exitCode(ctx, err, stderr)
	if err := out.Err(); err != nil && code == exitOK {
		fmt.Fprintln(stderr, "lockbench:", err)
		return exitCannotRun
	}
	return code
}

const distantServer = "use acquire or failover, with --latency or --backend tcp://HOST:PORT"

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "lockbench",
		Short: "Benchmark distributed locks",
		Long: `Lockbench measures the acquire latency and failover time of any lock that
locksim can test, with or without faults, and advises on lease settings.

Exit codes:
  0  success
  1  two holders at once, no setting meets the needs, or diff --gate failed
  2  interrupted, or too few samples to report or compare
  3  could not run, or could not write a result`,
		Example: `  lockbench acquire --latency 0,10ms,50ms
  lockbench failover --backend redis --subject 'exec:python3 adapter.py'
  lockbench tune --max-failover 15s --survive 5s`,
		Annotations: map[string]string{"agent": distantServer, "machines": distantServer},
	}
	for _, g := range []struct {
		id, title string
		commands  []*cobra.Command
	}{
		{"measure", "Measure a lock:", []*cobra.Command{acquireCommand(), failoverCommand(), peersCommand()}},
		{"tune", "Choose lease settings:", []*cobra.Command{tuneCommand()}},
		{"results", "Work with results:", []*cobra.Command{showCommand(), diffCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, cmd := range g.commands {
			cmd.GroupID = g.id
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(clientcmd.New(lookup.Live()))
	return root
}

// noArgs rejects positional arguments.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fmt.Errorf("%s takes no argument, but %q was given", cmd.CommandPath(), args[0])
}

// fileArgs requires exactly n file arguments.
func fileArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return fmt.Errorf("%s takes %s, but got %d", cmd.CommandPath(), humanize.Counted(n, "file"), len(args))
		}
		return nil
	}
}

func exitCode(ctx context.Context, err error, stderr io.Writer) int {
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errFailed):
		return exitFailed
	case errors.Is(err, errIncomplete):
		return exitIncomplete
	case ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))):
		fmt.Fprintln(stderr, "lockbench: interrupted before there was a result")
		return exitIncomplete
	}
	fmt.Fprintln(stderr, "lockbench:", cli.ErrorText(err))
	return exitCannotRun
}
