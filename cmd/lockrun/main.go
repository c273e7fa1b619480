// Command lockrun holds a distributed lock while a command runs, as flock(1) does on one
// host:
//
//	lockrun --backend nats --lock nightly -- ./job args
//
// The command runs only while the lease is valid: it is terminated before a lease
// that cannot be renewed expires, and killed if lockrun itself dies. docs/lock/lockrun.md
// lists the guarantees on each operating system. The subcommands list, inspect,
// force-release and prune are for operators; see docs/lock/operate.md.
//
// The exit code is the command's, or 128+N if signal N killed it, except: 75, the
// lock was not granted; 124, the command was terminated because the lease was
// expiring or lost; 125, lockrun itself or the store failed; 126, the command cannot be
// run; 127, the command was not found.
//
// Begin reading the source at the function hold in hold_unix.go. watcher_unix.go explains the
// process that kills the command if lockrun dies.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// lockrun's own exit codes. 75 is EX_TEMPFAIL of sysexits.h, and the others are those
// of timeout(1) and env(1).
const (
	exitOK         = 0
	exitNotFound   = 1 // only from inspect and force-release
	exitNotGranted = 75
	exitLost       = 124
	exitInternal   = 125
	exitCannotRun  = 126
	exitNoCommand  = 127
	exitSignal     = 128 // plus the number of the signal
)

// exitStatus describes how lockrun exits.
type exitStatus struct {
	code int
	// interrupted is set if SIGINT ended the command or the wait for the lock.
	// lockrun then dies of SIGINT too, which tells a shell to abort its script.
	interrupted bool
	hadTerminal bool // the command had the terminal, so only it got the SIGINT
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
	return exitInternal
}

func main() {
	if runInternal(os.Args[1:]) {
		return
	}
	run(os.Args[1:], os.Stdout, os.Stderr).exit()
}

// run is main without the call of os.Exit.
func run(args []string, stdout, stderr io.Writer) exitStatus {
	out := cli.NewOutput(stdout)
	var end exitStatus
	root := command(&end, func(format string, args ...any) {
		cli.PrintMessage(stderr, "lockrun", cli.Line(fmt.Sprintf(format, args...)))
	})
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(stderr)
	cli.Prepare(root)
	// A subcommand comes first. After a flag, its name is that of a job that lacks the "--".
	if sub, _, _ := root.Find(args); sub != root && strings.HasPrefix(args[0], "-") {
		root.RemoveCommand(sub)
	}
	err := root.ExecuteContext(context.Background())
	if err == nil && out.Err() != nil {
		err = out.Err()
	}
	if err == nil {
		return end
	}
	end.code = exitCode(err)
	if end.code != exitOK { // with --conflict-exit-code 0 a held lock is not an error
		cli.PrintMessage(stderr, "lockrun", cli.ErrorLine(err))
	}
	return end
}

const description = `lockrun acquires a lock, runs a command, and releases the lock when the command
exits. If the lease cannot be renewed, the command is terminated before the
lease expires. The command gets the lock's name in LOCKPROOF_LOCK and the
fencing token in LOCKPROOF_TOKEN.

Exit codes: the command's own, or 128+N if signal N killed it, except:
   75  the lock was not granted (see --conflict-exit-code)
  124  the command was terminated because the lease was expiring or lost
  125  lockrun itself or the store failed
  126  the command cannot be run
  127  the command was not found`

const examples = `  # Wait for the lock, then run a job
  lockrun --backend nats --lock nightly -- ./job args

  # From cron on several hosts: run on one of them, skip on the others
  lockrun --backend redis --lock report --try -E 0 --at-least 1m -- ./report

  # Run at most three at a time, and give up after ten minutes
  lockrun --backend etcd --lock build --semaphore 3 --wait 10m -- make

  # On one host, without a server
  lockrun --backend file --namespace /var/lib/locks --lock db -- ./migrate`

func command(end *exitStatus, logf func(format string, args ...any)) *cobra.Command {
	var o options
	root := &cobra.Command{
		Use:     "lockrun --backend NAME --lock NAME [flags] -- COMMAND [ARG...]",
		Short:   "Hold a distributed lock while a command runs",
		Long:    description,
		Example: examples,
		Args:    func(cmd *cobra.Command, args []string) error { return o.setCommand(cmd.ArgsLenAtDash(), args) },
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(cmd.Flags().Changed); err != nil {
				return err
			}
			var err error
			*end, err = hold(cmd.Context(), o, logf)
			return err
		},
	}
	o.register(root)
	root.AddCommand(operatorCommands()...)
	return root
}
