// Command lockrun holds a distributed lock while a command runs, as flock does on one
// machine:
//
//	lockrun --backend nats --lock nightly -- ./job args
//
// The command runs only while the lease is valid: it is ended before a lease ends that
// could not be renewed, and killed if lockrun itself dies. docs/lockrun.md says what holds
// on which system.
//
// Exit codes: that of the command, 128+N if signal N killed it; 75 the lock was not
// granted; 124 the lease was about to end, or lost, and the command was ended; 125 lockrun
// could not do its work; 126 the command cannot be run; 127 there is no such command.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// Exit codes of lockrun's own. 75 is EX_TEMPFAIL of sysexits.h, and the others are those
// of timeout(1) and env(1).
const (
	exitOK         = 0
	exitNotGranted = 75
	exitLost       = 124
	exitCannotHold = 125
	exitCannotRun  = 126
	exitNoCommand  = 127
	exitSignal     = 128 // plus the number of the signal
)

// ending is how lockrun ends.
type ending struct {
	code int
	// interrupted: an interrupt ended the command, or the wait for the lock. lockrun then
	// ends in the same way, by which a shell knows that it should not go on with a script.
	interrupted bool
	hadTerminal bool // the command, so that only it was interrupted
}

// exitError is an error with an exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// exitCode returns the exit code for an error.
func exitCode(err error) int {
	if coded := (*exitError)(nil); errors.As(err, &coded) {
		return coded.code
	}
	return exitCannotHold
}

func main() {
	if runInternal(os.Args[1:]) {
		return
	}
	run(os.Args[1:], os.Stdout, os.Stderr).exit()
}

// run is main without the end of the process.
func run(args []string, stdout, stderr io.Writer) ending {
	out := cli.NewOutput(stdout)
	var end ending
	root := command(&end, func(format string, args ...any) {
		fmt.Fprintln(stderr, "lockrun:", cli.Line(fmt.Sprintf(format, args...)))
	})
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(stderr)
	cli.Prepare(root)
	err := root.ExecuteContext(context.Background())
	if err == nil && out.Err() != nil {
		err = out.Err()
	}
	if err == nil {
		return end
	}
	end.code = exitCode(err)
	if end.code != exitOK { // with --conflict-exit-code 0 a held lock is nothing to tell
		fmt.Fprintln(stderr, "lockrun:", cli.ErrorLine(err))
	}
	return end
}

func command(end *ending, say func(format string, args ...any)) *cobra.Command {
	var o options
	root := &cobra.Command{
		Use:   "lockrun --backend NAME --lock NAME [flags] -- COMMAND [ARG...]",
		Short: "Hold a distributed lock while a command runs",
		Long: "lockrun acquires a lock, runs a command and releases the lock when the command\n" +
			"has ended. The command is ended before a lease ends that cannot be renewed. Its\n" +
			"environment has the lock's name, LOCKPROOF_LOCK, and the fencing token,\n" +
			"LOCKPROOF_TOKEN.\n\n" +
			"Exit codes: that of the command, 128+N if signal N killed it; 75 the lock was\n" +
			"not granted; 124 the lease was about to end, or lost, and the command was ended;\n" +
			"125 lockrun could not do its work; 126 the command cannot be run; 127 there is\n" +
			"no such command.",
		Example: "  lockrun --backend nats --lock nightly -- ./job args\n" +
			"  lockrun --backend file --container /var/lib/locks --lock a --try -- ./job",
		Args: func(cmd *cobra.Command, args []string) error { return o.takeCommand(cmd.ArgsLenAtDash(), args) },
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(cmd.Flags().Changed); err != nil {
				return err
			}
			var err error
			*end, err = hold(cmd.Context(), o, say)
			return err
		},
	}
	o.register(root)
	return root
}
